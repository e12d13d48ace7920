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

// These tests cover errors from real servers. See also testdata/servers.txt.

// requirePermanentError checks that requests and Check fail with an error of the given kind that contains the quoted
// phrases. It repeats the requests to cover both the first connection and those of later probes.
func (f *nodeFixture) requirePermanentError(kind, phrases string) {
	f.t.Helper()
	for range 3 {
		f.run("7x $op k $new ttl=1s -> unknown " + kind + " permanent unsent " + phrases)
		f.run("sleep 60ms")
	}
	f.run("check -> " + kind + " " + phrases)
}

func TestMisconfigurationCausesPermanentErrors(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t, testnode.Args("--requirepass", "secret"))
	f.requirePermanentError("error", `"NOAUTH" "configure the client with a password"`)
	f.newNode("password=guess").requirePermanentError("error", `"WRONGPASS" "check the username and password"`)
	f.newNode("user=nobody password=secret").requirePermanentError("error", `"WRONGPASS" "check the username and password"`)
	f.newNode("password=secret db=99").requirePermanentError("error", `"DB index is out of range" "database does not exist"`)
	f.run("demote")
	f.newNode("password=secret").requirePermanentError("replica", `"is a replica" "list its master"`)
	newRealFixture(t, testnode.Args("--rename-command", "PEXPIRE", "")).requirePermanentError("config", `"cannot call PEXPIRE on"`)
}

func withTLS(o *redis.Options) { o.Dialer, o.TLSConfig = nil, &tls.Config{InsecureSkipVerify: true} }

// A server in protected mode sends an error before any command, and closes the connection.
func TestServerInProtectedMode(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			fmt.Fprint(c, "-DENIED Redis is running in protected mode\r\n")
			_ = c.(*net.TCPConn).CloseWrite()
			go func() {
				_, _ = io.Copy(io.Discard, c)
				_ = c.Close()
			}()
		}
	}()
	dialListener := func(o *redis.Options) { o.Dialer, o.Addr = nil, listener.Addr().String() }
	f.newNode("", dialListener).requirePermanentError("error", `"protected mode" "configure a password"`)
	f.newNode("", dialListener, withTLS).requirePermanentError("error", `"TLS is not enabled"`)
}

// Redis reads a TLS ClientHello as an unterminated line and waits for more. That looks like an unresponsive node, so
// the timeout error must mention TLS, exactly once.
// The question mark makes "unsent" optional, because later attempts find the circuit open.
func TestTLSToAPlainPort(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t).newNode("timeout=200ms", withTLS)
	for range 5 { // The last attempts find the circuit open.
		got, _ := f.runUnchecked("acquire k mine")
		f.requireOutcome("acquire", got, "unknown timeout unsent?")
		require.Equal(t, "hints in "+got.err.Error(), strings.Count(got.err.Error(), "may not support TLS"), 1)
	}
	f.run(`check -> timeout "may not support TLS"`)
}

// The wording of an error depends on the server, its version, and whether the command ran in a script. Each error must
// be recognised as permanent and get the right hint.
func TestServerErrorsGetAdvice(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t)
	for i, c := range []struct{ before, rules, command, hint string }{
		{"PING", "-set", "SET k v", "+evalsha"},
		{"PING", "resetkeys ~lock:*", "SET k v", "access to the lock keys"},
		{"PING", "resetchannels &redlock:*", "PUBLISH other hi", "channels"},
		{"RPUSH list x", "", "GET list", "a different type"},
		{"PING", "", "NOSUCH k", "does not support"},
		{"PING", "", "SELECT 99", "database does not exist"},
		{"demote", "", "SET k v", "address of its master"},
	} {
		f.run(c.before)
		f.run(fmt.Sprintf("ACL SETUSER user%d on >secret ~* &* +@all %s", i, c.rules))
		client := f.newNode(fmt.Sprintf("user=user%d password=secret", i)).appClient
		for _, line := range []string{c.command, "EVAL return(redis.call(unpack(ARGV))) 0 " + c.command} {
			err, permanent := nodeerror.Explain(client.Do(t.Context(), commandArgs(splitWords(line))...).Err())
			require.Equal(t, fmt.Sprint(line, ": ", err), permanent && strings.Contains(err.Error(), c.hint), true)
		}
	}
}

// A server that is running a long script or loading its data returns an error on both old and new connections. No
// caller blocks, and the failed release is retried afterwards.
func TestBusyOrLoadingServer(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ wantError, blockCommand, unblockCommand string }{
		{"BUSY", `EVAL "while true do end" 0`, "SCRIPT KILL"},
		{"LOADING", "DEBUG RELOAD", "CONFIG SET key-load-delay 0"},
	} {
		f := newRealFixture(t, testnode.Args("--lua-time-limit", "20", "--enable-debug-command", "yes", "--rdbcompression", "no",
			"--loading-process-events-interval-bytes", "1024"))
		f.run("acquire k mine -> granted")
		f.run("DEBUG POPULATE 3000 data 1100") // While loading, the server handles commands after each of these keys.
		f.run("CONFIG SET key-load-delay 10000")
		blockingClient := f.newNode("", func(o *redis.Options) { o.MaxRetries, o.ReadTimeout = -1, -1 }).appClient
		fresh := f.newNode("")
		done := make(chan error)
		go func() { done <- blockingClient.Do(t.Context(), commandArgs(splitWords(c.blockCommand))...).Err() }()
		refusal := fmt.Sprintf(" -> unknown error unsent? %q", c.wantError)
		f.run("until inspect k" + refusal)
		f.run("acquire k2 mine" + refusal)
		f.run("release k mine" + refusal)
		fresh.run("acquire k2 mine" + refusal)
		f.run(c.unblockCommand)
		<-done
		f.run("until GET k -> nil")
		f.run("acquire k2 mine -> granted")
		fresh.run("until acquire k3 mine -> granted")
	}
}

// formCluster joins two servers in cluster mode. The key bar is then on a, and foo on b.
func formCluster(a, b *nodeFixture) {
	a.run("CLUSTER ADDSLOTSRANGE 0 8191")
	b.run("CLUSTER ADDSLOTSRANGE 8192 16383")
	a.run("CLUSTER MEET " + strings.Replace(b.server.Addr(), ":", " ", 1))
	b.run("until inspect foo -> refused")
}

// A single member of a Redis Cluster is not usable as a node, but a ClusterClient for the whole cluster is.
func TestCluster(t *testing.T) {
	t.Parallel()
	a := newRealFixture(t, testnode.Args("--cluster-enabled", "yes"))
	b := a.newNodeOnNewServer("")
	// CLUSTERDOWN is not permanent, because the cluster may still be starting.
	a.run(`acquire k mine -> unknown error "CLUSTERDOWN"`)
	// The restart guard needs the epoch and the counters on one server, which a cluster does not provide.
	a.newNode("guard").run(`acquire k mine -> unknown config permanent unsent "Cluster"`)
	formCluster(a, b)
	a.run("until acquire bar mine -> granted")
	a.run(`acquire foo mine -> unknown error permanent "MOVED" "redis.ClusterClient"`)
	a.run("release bar mine -> granted")
	a.run("state -> up")

	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{a.server.Addr(), b.server.Addr()}})
	defer client.Close()
	f := a.newNode("").replaceNode(client, "")
	f.run("check -> none")
	f.run("383x + acquire k$i mine -> granted") // This batch spans many hash slots.
	f.run("acquire k1 theirs -> refused holder=mine")
	f.run("extend k1 mine ttl=2m -> granted")
	f.run("inspect k1 -> granted holder=mine")
	f.run(`scan k -> unknown error permanent unsent "cannot list the keys"`)
	f.run("SCRIPT FLUSH")
	f.run("383x + release k$i mine -> granted")
	f.run("inspect k1 -> refused")
	for _, keys := range []string{"foo,bar", "bar,foo", "{x}1,{x}2,bar"} {
		f.run("acquireall " + keys + ` us -> unknown config permanent unsent "{tag}"`)
	}
	f.run("acquireall {x}0,{x}1,{x}2 us -> granted")
	f.run("3x release {x}$i {x}$i-us -> granted")
	f.run("acquire {x}:permit:110 mine standing=new -> granted")
	f.run("poll {x}:permit A slots=120 keep=A-1#120@1 -> granted free=0..109,111..119")
	f.run("poll foo A keep=A-1@1 -> granted free=0")
	f.run("acquire foo mine standing=try -> granted") // Waiters do not subscribe on a cluster.
	f.run("handoff foo mine suffix=x -> granted")
	f.run("handoff {x}:permit:110 mine slots=120 suffix=x -> granted")
	f.run("poll foo A -> granted free=0")
	f.run("poll {x}:permit A slots=120 -> granted free=0..119")
	client.Del(t.Context(), "redlock:queue:{x}:permit:free", "redlock:queue:{x}:permit:@AAAAAAAAAAA#120")
	a.run("DBSIZE -> 0")
	b.run("DBSIZE -> 0")

	f.Close()
	f.replaceNode(client, "timeout=500ms").run("until acquire bar mine -> granted")
	a.run("pause")
	b.run("pause")
	f.run("3x acquire bar mine -> unknown timeout after=0..4s") // The node timeout applies, not the client's.
	// A batch does not count as failed if this process has stalled meanwhile, so a busy machine needs more than three.
	f.run(`until acquire bar mine -> unknown timeout unsent "marked as down"`)
	f.run("state -> down owing")
	a.run("continue")
	b.run("continue")
	f.run("until acquire bar mine -> granted")
	f.Close()
	require.Equal(t, "Ping on the application's client", client.Ping(t.Context()).Err(), nil)
}
