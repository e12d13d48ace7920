package transport

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// Faults of real servers. See also testdata/servers.txt.

// faulty checks a permanent fault on every connection: the first one, and those of probes.
func (s *subject) faulty(kind, phrases string) {
	s.t.Helper()
	for range 3 {
		s.do("7x $op k $new ttl=1s -> unknown " + kind + " permanent unsent " + phrases)
		s.do("sleep 60ms")
	}
	s.do("check -> " + kind + " " + phrases)
}

func TestPermanentFaults(t *testing.T) {
	t.Parallel()
	s := process(t, testnode.Args("--requirepass", "secret"))
	s.faulty("error", `"NOAUTH" "configure the client with a password"`)
	s.another("password=guess").faulty("error", `"WRONGPASS" "check the username and password"`)
	s.another("user=nobody password=secret").faulty("error", `"WRONGPASS" "check the username and password"`)
	s.another("password=secret db=99").faulty("error", `"DB index is out of range" "database does not exist"`)
	s.do("demote")
	s.another("password=secret").faulty("replica", `"is a replica" "list its master"`)
	process(t, testnode.Args("--rename-command", "PEXPIRE", "")).faulty("config", `"cannot call PEXPIRE on"`)
}

func withTLS(o *redis.Options) { o.Dialer, o.TLSConfig = nil, &tls.Config{InsecureSkipVerify: true} }

// A server in protected mode says so before it is asked, and ends the connection.
func TestServerThatHangsUp(t *testing.T) {
	t.Parallel()
	s := process(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.Equal(t, "listen", err, nil)
	defer listener.Close()
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			fmt.Fprint(c, "-DENIED Redis is running in protected mode\r\n")
			_ = c.(*net.TCPConn).CloseWrite()
			go func() { _, _ = io.Copy(io.Discard, c); _ = c.Close() }()
		}
	}()
	there := func(o *redis.Options) { o.Dialer, o.Addr = nil, listener.Addr().String() }
	s.another("", there).faulty("error", `"protected mode" "configure a password"`)
	s.another("", there, withTLS).faulty("error", `"TLS is not enabled"`)
}

// Redis reads the start of TLS as a line without an end, and waits. It cannot be told
// from a silent node.
func TestTLSToAPlainPort(t *testing.T) {
	t.Parallel()
	s := process(t).another("timeout=200ms", withTLS)
	for range 5 { // then it is left out
		got, _ := s.try("acquire k mine")
		s.expect("acquire", got, "unknown timeout unsent?")
		require.Equal(t, "hints in "+got.err.Error(), strings.Count(got.err.Error(), "may not support TLS"), 1)
	}
	s.do(`check -> timeout "may not support TLS"`)
}

// Each version of each server words its refusals in its own way, and in scripts in another.
func TestWordsOfTheServer(t *testing.T) {
	t.Parallel()
	s := process(t)
	for i, c := range []struct{ before, rules, command, hint string }{
		{"PING", "-set", "SET k v", "+evalsha"},
		{"PING", "resetkeys ~lock:*", "SET k v", "access to the lock keys"},
		{"PING", "resetchannels &redlock:*", "PUBLISH other hi", "channels"},
		{"RPUSH list x", "", "GET list", "a different type"},
		{"PING", "", "NOSUCH k", "does not support"},
		{"PING", "", "SELECT 99", "database does not exist"},
		{"demote", "", "SET k v", "address of its master"},
	} {
		s.do(c.before)
		s.do(fmt.Sprintf("ACL SETUSER user%d on >secret ~* &* +@all %s", i, c.rules))
		client := s.another(fmt.Sprintf("user=user%d password=secret", i)).program
		for _, line := range []string{c.command, "EVAL return(redis.call(unpack(ARGV))) 0 " + c.command} {
			err, permanent := nodeerror.Explain(client.Do(t.Context(), arguments(split(line))...).Err())
			require.Equal(t, fmt.Sprint(line, ": ", err), permanent && strings.Contains(err.Error(), c.hint), true)
		}
	}
}

// A server that runs a long script, or loads its data, says so on an old connection and on a
// new one. That blocks no caller, and a release is repeated afterwards.
func TestServerThatIsOccupied(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ says, with, end string }{
		{"BUSY", `EVAL "while true do end" 0`, "SCRIPT KILL"},
		{"LOADING", "DEBUG RELOAD", "CONFIG SET key-load-delay 0"},
	} {
		s := process(t, testnode.Args("--lua-time-limit", "20", "--enable-debug-command", "yes", "--rdbcompression", "no",
			"--loading-process-events-interval-bytes", "1024"))
		s.do("acquire k mine -> granted")
		s.do("DEBUG POPULATE 3000 data 1100") // it answers after each
		s.do("CONFIG SET key-load-delay 10000")
		hog, fresh := s.another("", func(o *redis.Options) { o.MaxRetries, o.ReadTimeout = -1, -1 }).program, s.another("")
		over := make(chan error)
		go func() { over <- hog.Do(t.Context(), arguments(split(c.with))...).Err() }()
		refusal := fmt.Sprintf(" -> unknown error unsent? %q", c.says)
		s.do("until inspect k" + refusal)
		s.do("acquire k2 mine" + refusal)
		s.do("release k mine" + refusal)
		fresh.do("acquire k2 mine" + refusal)
		s.do(c.end)
		<-over
		s.do("until GET k -> nil")
		s.do("acquire k2 mine -> granted")
		fresh.do("until acquire k3 mine -> granted")
	}
}

// formCluster joins two servers in cluster mode. The key bar is then on a, and foo on b.
func formCluster(a, b *subject) {
	a.do("CLUSTER ADDSLOTSRANGE 0 8191")
	b.do("CLUSTER ADDSLOTSRANGE 8192 16383")
	a.do("CLUSTER MEET " + strings.Replace(b.server.Addr(), ":", " ", 1))
	b.do("until inspect foo -> refused")
}

// A Redis Cluster can be a node only as a whole.
func TestCluster(t *testing.T) {
	t.Parallel()
	a := process(t, testnode.Args("--cluster-enabled", "yes"))
	b := a.beside("")
	a.do(`acquire k mine -> unknown error "CLUSTERDOWN"`)                                // it may still be starting
	a.another("guard").do(`acquire k mine -> unknown config permanent unsent "Cluster"`) // epoch and counters are never on one server
	formCluster(a, b)
	a.do("until acquire bar mine -> granted")
	a.do(`acquire foo mine -> unknown error permanent "MOVED" "redis.ClusterClient"`)
	a.do("release bar mine -> granted")
	a.do("state -> up")

	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{a.server.Addr(), b.server.Addr()}})
	defer client.Close()
	s := a.another("").of(client, "")
	s.do("check -> none")
	s.do("383x + acquire k$i mine -> granted") // many slots in one batch
	s.do("acquire k1 theirs -> refused holder=mine")
	s.do("extend k1 mine ttl=2m -> granted")
	s.do("inspect k1 -> granted holder=mine")
	s.do(`scan k -> unknown error permanent unsent "cannot list the keys"`)
	s.do("SCRIPT FLUSH")
	s.do("383x + release k$i mine -> granted")
	s.do("inspect k1 -> refused")
	for _, keys := range []string{"foo,bar", "bar,foo", "{x}1,{x}2,bar"} {
		s.do("acquireall " + keys + ` us -> unknown config permanent unsent "{tag}"`)
	}
	s.do("acquireall {x}0,{x}1,{x}2 us -> granted")
	s.do("3x release {x}$i {x}$i-us -> granted")
	s.do("acquire {x}:permit:110 mine standing=new -> granted")
	s.do("poll {x}:permit A slots=120 keep=A-1#120@1 -> granted free=0..109,111..119")
	s.do("poll foo A keep=A-1@1 -> granted free=0")
	s.do("acquire foo mine standing=try -> granted") // Nobody listens on a Cluster.
	s.do("pass foo mine suffix=x -> granted")
	s.do("pass {x}:permit:110 mine slots=120 suffix=x -> granted")
	s.do("poll foo A -> granted free=0")
	s.do("poll {x}:permit A slots=120 -> granted free=0..119")
	client.Del(t.Context(), "redlock:queue:{x}:permit:free", "redlock:queue:{x}:permit:@AAAAAAAAAAA#120")
	a.do("DBSIZE -> 0")
	b.do("DBSIZE -> 0")

	s.Close()
	s.of(client, "timeout=500ms").do("until acquire bar mine -> granted")
	a.do("pause")
	b.do("pause")
	s.do("3x acquire bar mine -> unknown timeout after=0..4s") // our time-out, not the client's
	s.do("sleep 100ms")
	s.do("state -> down owing")
	a.do("continue")
	b.do("continue")
	s.do("until acquire bar mine -> granted")
	s.Close()
	require.Equal(t, "the program's client", client.Ping(t.Context()).Err(), nil)
}
