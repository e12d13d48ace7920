package acceptance_test

// Addresses in the forms of consoles and of other client libraries.

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// locksAt takes and releases a lock on one node, and checks that its key is in this database of the server.
func (t *bed) locksAt(address string, n *server, db int) {
	t.Helper()
	l := t.lockerAt(redlock.SplitNodes(address), long, redlock.WithoutRestartGuard(), redlock.WithoutFencing())
	k := t.try(l, "lock:a")
	databases := n.Client().Info(t.ctx(), "keyspace").Val()
	t.check(strings.Contains(databases, fmt.Sprintf("db%d:keys=1,expires=1", db)), "%s: %s", address, databases)
	t.unlock(k)
	t.ok(l.Close())
}

// refusedAt checks that an address gives no lock, and that a waiting call says why at once.
func (t *bed) refusedAt(address string, says ...string) {
	t.Helper()
	l, err := redlock.Open([]string{address}, patient(long, nil)...)
	if err == nil {
		_, err = t.closing(l, nil).Lock(t.ctx(), "lock:a")
	}
	text := fmt.Sprint(err)
	t.check(!strings.Contains(text, "secret") && !strings.Contains(text, "deadline"), "%s: %s", address, text)
	for _, words := range says {
		t.check(strings.Contains(text, words), "%s: %q does not say %q", address, text, words)
	}
}

// The word before the @ is a password only for a server that asks for one.
func TestLoneSecret(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		n := t.Node(0)
		address := "redis://secret@" + n.Addr() + "/2"
		t.locksAt(address, n, 2)
		t.check(!strings.Contains(n.Client().Info(t.ctx(), "commandstats").Val(), "cmdstat_auth"), "sent to a server that did not ask")

		asking := servers(t.T, 1, redlocktest.Args("--requirepass", "secret")).Node(0)
		address = "redis://secret@" + asking.Addr() + "/2"
		t.locksAt(address, asking, 2)
		t.refusedAt("redis://secret2@"+asking.Addr()+"/2", "NOAUTH")

		options, err := node.ParseURL(address)
		t.ok(err)
		t.ok(t.owned(redis.NewClient(options)).Ping(t.ctx()).Err())

		l := t.lockerAt([]string{address}, long, redlock.WithoutRestartGuard(), redlock.WithoutFencing())
		t.try(l, "lock:b")
		go func() { _, _ = l.Lock(t.Context(), "lock:b") }()
		t.eventually("a waiter subscribes", func() bool { return len(asking.Client().PubSubChannels(t.ctx(), "*").Val()) == 1 })
	})
}

// tlsArgs makes a server or a Sentinel speak TLS on a port.
func tlsArgs(port string, c certificate) []string {
	return []string{"--tls-port", port, "--tls-auth-clients", "no", "--tls-cert-file", c.cert, "--tls-key-file", c.key}
}

func TestTLSOptionsOfOtherLibraries(tt *testing.T) {
	tt.Parallel()
	t := &bed{T: tt}
	own, stranger, port := t.certificate("server"), t.certificate("stranger"), t.freePort()
	n := servers(tt, 1, redlocktest.Args(append(tlsArgs(port, own), "--requirepass", "secret+/=")...)).Node(0)
	byIP, byName := "127.0.0.1:"+port, "localhost:"+port
	const login = "?password=secret%2B/="

	t.locksAt(byIP+",password=secret+/=,ssl=True,abortConnect=False,defaultDatabase=1,cacert="+own.cert, n, 1)
	t.locksAt(byName+",password=secret+/=,ssl=True,sslHost=127.0.0.1,cacert="+own.cert, n, 0)
	t.locksAt("tcp://"+byName+login+"&ssl=true&ssl_cert_reqs=none&family=4", n, 0)
	t.locksAt("valkeys://"+byName+login+"&ssl_check_hostname=false&ssl_ca_certs="+own.cert, n, 0)
	t.refusedAt("valkeys://"+byName+login+"&ssl_check_hostname=false&ssl_ca_certs="+stranger.cert, "not trusted")
	t.refusedAt("valkeys://"+byName+login+"&ssl_ca_certs="+own.cert, "issued for a different host")
	t.fails(errOf(t.lockerAt([]string{"rediss://" + byIP + "?family=6"}, long).TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum, "no suitable address")
}

// A Locker trusts the authorities that the file has when it connects.
func TestRenewedAuthority(tt *testing.T) {
	tt.Parallel()
	t := &bed{T: tt}
	old, renewed, port := t.certificate("old"), t.certificate("renewed"), t.freePort()
	n := servers(tt, 1, redlocktest.Args(tlsArgs(port, old)...)).Node(0)
	l := t.bootstrap(t.lockerAt([]string{"rediss://127.0.0.1:" + port + "?cacert=" + old.cert}, long))

	t.do(n, "CONFIG", "SET", "tls-cert-file", renewed.cert, "tls-key-file", renewed.key)
	t.ok(os.Rename(renewed.cert, old.cert))
	t.do(n, "CLIENT", "KILL", "TYPE", "normal")
	t.eventually("the Locker connects again", func() bool { return l.Ready(t.ctx()) == nil })
}

// Sentinels have no password, that of the master, or their own.
func TestSentinelURLs(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		n := t.Node(0)
		t.do(n, "ACL", "SETUSER", "app", "on", ">secret-app", "+@all", "~*", "&*")
		_, port, _ := strings.Cut(n.Addr(), ":")
		open, same := sentineltest.Start(t, port), sentineltest.Start(t, port, "--requirepass", "secret")

		t.locksAt("redis+sentinel://app:secret-app@127.0.0.1:"+t.freePort()+"/m/1?addr="+open, n, 1)
		t.locksAt("redis+sentinel://:secret@"+same+"/m", n, 0)
		t.locksAt("redis-sentinel://secret@"+same+","+open+"/2#m", n, 2)
		t.locksAt("redis+sentinel://app:secret-app@"+same+"/m?sentinel_password=secret", n, 0)
		t.locksAt("redis://:secret@"+same+"?master_name=m&username=app&password=secret-app", n, 0)

		t.refusedAt("redis+sentinel://app:secret-app@"+same+"/m", "node "+same+"/m: ", "sentinel_password")
		t.refusedAt("redis+sentinel://:secret@"+open+"/other", `unknown master name "other"`)
		t.refusedAt("redis+sentinel://:secret@"+n.Addr()+"/m", "is not a Sentinel")
		t.refusedAt("redis+sentinel://:secret2@"+open+"/m", "WRONGPASS")

		// The guard knows of the Sentinel, and so wants a replica.
		guarded := t.lockerAt([]string{"redis+sentinel://:secret@" + open + "/m/3"}, long)
		t.ok(guarded.Bootstrap(t.ctx()))
		err := guarded.Ready(t.ctx())
		t.check(strings.Contains(fmt.Sprint(err), "start a replica"), "a master without replicas: %v", err)
	}, redlocktest.Args("--requirepass", "secret"))
}

// waitsThrough wants a call to go on waiting through a fault, of which an event says these words. The Locker has
// worked, and its connections to the server n are closed when the fault has begun.
func (t *bed) waitsThrough(address string, n *server, words string, begin, end func()) {
	t.Helper()
	var events witness
	l := t.lockerAt([]string{address}, long, redlock.WithoutRestartGuard(), redlock.WithoutFencing(), events.watch())
	t.unlock(t.try(l, "lock:a"))
	begin()
	t.do(n, "CLIENT", "KILL", "TYPE", "normal")
	waited := t.asks(l)
	t.eventually("an event says "+words, func() bool {
		return len(waited) > 0 || slices.ContainsFunc(events.of(redlock.NodeDown), func(e redlock.Event) bool {
			return strings.Contains(e.Err.Error(), words)
		})
	})
	end()
	result := <-waited
	t.unlock(t.got(result.k, result.err))
	t.ok(l.Close())
}

// Sentinels that have led to the master may refuse for a while.
func TestWaitsOutlastRefusingSentinels(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		n := t.Node(0)
		_, port, _ := strings.Cut(n.Addr(), ":")
		sentinel := sentineltest.Start(t, port, "--requirepass", "secret")
		operator := t.owned(redis.NewClient(&redis.Options{Addr: sentinel, Password: "secret"}))
		tell := func(words ...any) { t.ok(operator.Do(t.ctx(), words...).Err()) }
		address := "redis+sentinel://" + sentinel + "/m?sentinel_username=app&sentinel_password=secret"
		allow := func() { tell("ACL", "SETUSER", "app", "on", ">secret", "+@all", "&*") }
		allow()

		t.waitsThrough(address, n, "WRONGPASS", func() { tell("ACL", "DELUSER", "app") }, allow)
		t.waitsThrough(address, n, `unknown master name "m"`,
			func() { tell("SENTINEL", "REMOVE", "m") },
			func() { tell("SENTINEL", "MONITOR", "m", "127.0.0.1", port, 2) })
	})
}

// While a file is renewed, it may be missing or half written.
func TestWaitsOutlastTheRenewalOfFiles(tt *testing.T) {
	tt.Parallel()
	t := &bed{T: tt}
	own, client, port := t.certificate("server"), t.certificate("client"), t.freePort()
	args := append(tlsArgs(port, own), "--tls-auth-clients", "yes", "--tls-ca-cert-file", client.cert)
	n := servers(tt, 1, redlocktest.Args(args...)).Node(0)
	address := "rediss://127.0.0.1:" + port + "?cacert=" + own.cert + "&cert=" + client.cert + "&key=" + client.key
	for _, file := range []string{own.cert, client.key} {
		text, err := os.ReadFile(file)
		t.ok(err)
		restore := func() { t.ok(os.WriteFile(file, text, 0o600)) }
		t.waitsThrough(address, n, "no such file", func() { t.ok(os.Remove(file)) }, restore)
		t.waitsThrough(address, n, "PEM", func() { t.ok(os.WriteFile(file, text[:len(text)/2], 0o600)) }, restore)
	}
}

func TestSentinelURLWithTLS(tt *testing.T) {
	tt.Parallel()
	t := &bed{T: tt}
	own, masterPort, sentinelPort := t.certificate("server"), t.freePort(), t.freePort()
	n := servers(tt, 1, redlocktest.Args(tlsArgs(masterPort, own)...)).Node(0)
	sentineltest.Start(t, masterPort, tlsArgs(sentinelPort, own)...)
	// The certificate does not name the first Sentinel, whose name therefore must not be asked of the others.
	t.locksAt("rediss+sentinel://localhost:"+sentinelPort+",127.0.0.1:"+sentinelPort+"/m?cacert="+own.cert, n, 0)
	t.refusedAt("rediss+sentinel://localhost:"+sentinelPort+"/m?cacert="+own.cert, "issued for a different host")
}

func TestNamespaceInURLs(t *testing.T) {
	t.Parallel()
	bed := inRealTime(t, 1)
	urls := []string{bed.Node(0).URL() + "?namespace=shop:"}
	for _, option := range []redlock.Option{nil, redlock.WithNamespace("shop:")} {
		k := bed.try(bed.bootstrap(bed.lockerAt(urls, long, option)), "a")
		bed.all(bed.Nodes(), "shop:a", k.Value())
		bed.unlock(k)
	}
	bed.fails(errOf(redlock.Open(urls, redlock.WithNamespace("bank:"))), redlock.ErrConfig, `"shop:"`, `"bank:"`)
}
