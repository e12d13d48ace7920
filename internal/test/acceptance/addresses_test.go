package acceptance_test

// These tests cover the address formats of cloud consoles and other client libraries.

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// requireLocksInDB acquires and releases a lock through address, and checks that its key is in database db of server n.
func (t *fixture) requireLocksInDB(address string, n *server, db int) {
	t.Helper()
	locker := t.lockerFromURLs(redlock.SplitNodes(address), minuteTTL, redlock.WithoutRestartGuard(),
		redlock.WithoutFencing())
	lock := t.mustTryAcquire(locker, "lock:a")
	databases := n.Client().Info(t.ctx(), "keyspace").Val()
	t.assertTrue(strings.Contains(databases, fmt.Sprintf("db%d:keys=1,expires=1", db)), "%s: %s", address, databases)
	t.mustUnlock(lock)
	require.NoError(t, locker.Close())
}

// assertAddressFails checks that Open or Lock fails with all the substrings, without waiting for the deadline and
// without revealing the password.
func (t *fixture) assertAddressFails(address string, substrings ...string) {
	t.Helper()
	locker, err := redlock.Open([]string{address}, testOptions(minuteTTL)...)
	if err == nil {
		_, err = t.mustOpen(locker, nil).Lock(t.ctx(), "lock:a")
	}
	text := fmt.Sprint(err)
	t.assertTrue(!strings.Contains(text, "secret") && !strings.Contains(text, "deadline"), "%s: %s", address, text)
	for _, substring := range substrings {
		t.assertTrue(strings.Contains(text, substring), "%s: %q does not contain %q", address, text, substring)
	}
}

// In redis://secret@host, "secret" is sent as a password only if the server requires one.
func TestPasswordWithoutColonInURL(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		n := t.Node(0)
		address := "redis://secret@" + n.Addr() + "/2"
		t.requireLocksInDB(address, n, 2)
		t.assertTrue(!strings.Contains(n.Client().Info(t.ctx(), "commandstats").Val(), "cmdstat_auth"),
			"AUTH was sent to a server without a password")

		protected := startServers(t.T, 1, redlocktest.Args("--requirepass", "secret")).Node(0)
		address = "redis://secret@" + protected.Addr() + "/2"
		t.requireLocksInDB(address, protected, 2)
		t.assertAddressFails("redis://secret2@"+protected.Addr()+"/2", "NOAUTH")

		options, err := node.ParseURL(address)
		require.NoError(t, err)
		require.NoError(t, t.closeOnCleanup(redis.NewClient(options)).Ping(t.ctx()).Err())

		locker := t.lockerFromURLs([]string{address}, minuteTTL, redlock.WithoutRestartGuard(), redlock.WithoutFencing())
		t.mustTryAcquire(locker, "lock:b")
		go func() { _, _ = locker.Lock(t.Context(), "lock:b") }()
		require.Eventually(t, hangTimeout, "a waiter subscribes", func() bool {
			return len(protected.Client().PubSubChannels(t.ctx(), "*").Val()) == 1
		})
	})
}

// tlsArgs returns the arguments that enable TLS on a port of a server or Sentinel.
func tlsArgs(port string, c certificate) []string {
	return []string{"--tls-port", port, "--tls-auth-clients", "no", "--tls-cert-file", c.cert, "--tls-key-file", c.key}
}

// Addresses may use the TLS options of other Redis clients. The last argument of requireLocksInDB is the database in
// which the lock's key must appear.
func TestTLSOptionsOfOtherLibraries(tt *testing.T) {
	tt.Parallel()
	t := &fixture{T: tt}
	serverCert, unrelatedCert, port := t.newCertificate("server"), t.newCertificate("stranger"), t.freePort()
	n := startServers(tt, 1, redlocktest.Args(append(tlsArgs(port, serverCert), "--requirepass", "secret+/=")...)).Node(0)
	byIP, byName := "127.0.0.1:"+port, "localhost:"+port
	const credentials = "?password=secret%2B/="

	t.requireLocksInDB(byIP+",password=secret+/=,ssl=True,abortConnect=False,defaultDatabase=1,cacert="+serverCert.cert,
		n, 1)
	t.requireLocksInDB(byName+",password=secret+/=,ssl=True,sslHost=127.0.0.1,cacert="+serverCert.cert, n, 0)
	t.requireLocksInDB("tcp://"+byName+credentials+"&ssl=true&ssl_cert_reqs=none&family=4", n, 0)
	t.requireLocksInDB("valkeys://"+byName+credentials+"&ssl_check_hostname=false&ssl_ca_certs="+serverCert.cert, n, 0)
	t.assertAddressFails("valkeys://"+byName+credentials+"&ssl_check_hostname=false&ssl_ca_certs="+unrelatedCert.cert,
		"not trusted")
	t.assertAddressFails("valkeys://"+byName+credentials+"&ssl_ca_certs="+serverCert.cert, "issued for a different host")
	t.requireErrorMatches(errOf(t.lockerFromURLs([]string{"rediss://" + byIP + "?family=6"}, minuteTTL).TryLock(t.ctx(), "lock:a")),
		redlock.ErrNoQuorum, "no suitable address")
}

// A Locker reads the CA file again when it reconnects.
func TestRenewedCAFileIsReloaded(tt *testing.T) {
	tt.Parallel()
	t := &fixture{T: tt}
	old, renewed, port := t.newCertificate("old"), t.newCertificate("renewed"), t.freePort()
	n := startServers(tt, 1, redlocktest.Args(tlsArgs(port, old)...)).Node(0)
	locker := t.mustBootstrap(t.lockerFromURLs([]string{"rediss://127.0.0.1:" + port + "?cacert=" + old.cert}, minuteTTL))

	t.runCommand(n, "CONFIG", "SET", "tls-cert-file", renewed.cert, "tls-key-file", renewed.key)
	require.NoError(t, os.Rename(renewed.cert, old.cert))
	t.runCommand(n, "CLIENT", "KILL", "TYPE", "normal")
	require.Eventually(t, hangTimeout, "the Locker connects again", func() bool { return locker.Ready(t.ctx()) == nil })
}

// A Sentinel may have no password, the master's password, or its own credentials.
func TestSentinelURLs(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		n := t.Node(0)
		t.runCommand(n, "ACL", "SETUSER", "app", "on", ">secret-app", "+@all", "~*", "&*")
		_, port, _ := strings.Cut(n.Addr(), ":")
		noPassword, samePassword := sentineltest.Start(t, port), sentineltest.Start(t, port, "--requirepass", "secret")

		t.requireLocksInDB("redis+sentinel://app:secret-app@127.0.0.1:"+t.freePort()+"/m/1?addr="+noPassword, n, 1)
		t.requireLocksInDB("redis+sentinel://:secret@"+samePassword+"/m", n, 0)
		t.requireLocksInDB("redis-sentinel://secret@"+samePassword+","+noPassword+"/2#m", n, 2)
		t.requireLocksInDB("redis+sentinel://app:secret-app@"+samePassword+"/m?sentinel_password=secret", n, 0)
		t.requireLocksInDB("redis://:secret@"+samePassword+"?master_name=m&username=app&password=secret-app", n, 0)

		t.assertAddressFails("redis+sentinel://app:secret-app@"+samePassword+"/m", "node "+samePassword+"/m: ",
			"sentinel_password")
		t.assertAddressFails("redis+sentinel://:secret@"+noPassword+"/other", `unknown master name "other"`)
		t.assertAddressFails("redis+sentinel://:secret@"+n.Addr()+"/m", "is not a Sentinel")
		t.assertAddressFails("redis+sentinel://:secret2@"+noPassword+"/m", "WRONGPASS")

		// The restart guard recognises a Sentinel URL, and therefore requires a replica.
		guarded := t.lockerFromURLs([]string{"redis+sentinel://:secret@" + noPassword + "/m/3"}, minuteTTL)
		require.NoError(t, guarded.Bootstrap(t.ctx()))
		err := guarded.Ready(t.ctx())
		t.assertTrue(strings.Contains(fmt.Sprint(err), "start a replica"), "a master without replicas: %v", err)
	}, redlocktest.Args("--requirepass", "secret"))
}

// requireWaiterSurvivesFault checks that Lock keeps waiting during a fault. It uses a Locker once, calls begin, and
// closes the connections to server n. When a NodeDown event contains wantError, it calls end, and Lock must succeed.
func (t *fixture) requireWaiterSurvivesFault(address string, n *server, wantError string, begin, end func()) {
	t.Helper()
	var events eventRecorder
	locker := t.lockerFromURLs([]string{address}, minuteTTL, redlock.WithoutRestartGuard(), redlock.WithoutFencing(),
		events.observer())
	t.mustUnlock(t.mustTryAcquire(locker, "lock:a"))
	begin()
	t.runCommand(n, "CLIENT", "KILL", "TYPE", "normal")
	waited := t.startWaiters("lock:a", locker)
	require.Eventually(t, hangTimeout, "a NodeDown event contains "+wantError, func() bool {
		return len(waited) > 0 || slices.ContainsFunc(events.ofKind(redlock.NodeDown), func(e redlock.Event) bool {
			return strings.Contains(e.Err.Error(), wantError)
		})
	})
	end()
	result := <-waited
	t.mustUnlock(t.mustLock(result.lock, result.err))
	require.NoError(t, locker.Close())
}

// Once a Sentinel has worked, its errors are treated as temporary, so Lock keeps waiting.
func TestWaitsOutlastRefusingSentinels(t *testing.T) {
	runOnServers(t, 1, func(t *fixture) {
		n := t.Node(0)
		_, port, _ := strings.Cut(n.Addr(), ":")
		sentinel := sentineltest.Start(t, port, "--requirepass", "secret")
		operator := t.closeOnCleanup(redis.NewClient(&redis.Options{Addr: sentinel, Password: "secret"}))
		runOnSentinel := func(args ...any) { require.NoError(t, operator.Do(t.ctx(), args...).Err()) }
		address := "redis+sentinel://" + sentinel + "/m?sentinel_username=app&sentinel_password=secret"
		allow := func() { runOnSentinel("ACL", "SETUSER", "app", "on", ">secret", "+@all", "&*") }
		allow()

		t.requireWaiterSurvivesFault(address, n, "WRONGPASS", func() { runOnSentinel("ACL", "DELUSER", "app") }, allow)
		t.requireWaiterSurvivesFault(address, n, `unknown master name "m"`,
			func() { runOnSentinel("SENTINEL", "REMOVE", "m") },
			func() { runOnSentinel("SENTINEL", "MONITOR", "m", "127.0.0.1", port, 2) })
	})
}

// A certificate or key file may be missing or half written while it is renewed. Lock keeps waiting until it is
// restored.
func TestWaitsOutlastTheRenewalOfFiles(tt *testing.T) {
	tt.Parallel()
	t := &fixture{T: tt}
	serverCert, client, port := t.newCertificate("server"), t.newCertificate("client"), t.freePort()
	args := append(tlsArgs(port, serverCert), "--tls-auth-clients", "yes", "--tls-ca-cert-file", client.cert)
	n := startServers(tt, 1, redlocktest.Args(args...)).Node(0)
	address := "rediss://127.0.0.1:" + port + "?cacert=" + serverCert.cert + "&cert=" + client.cert + "&key=" + client.key
	for _, file := range []string{serverCert.cert, client.key} {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		restore := func() { require.NoError(t, os.WriteFile(file, text, 0o600)) }
		t.requireWaiterSurvivesFault(address, n, "no such file", func() { require.NoError(t, os.Remove(file)) }, restore)
		t.requireWaiterSurvivesFault(address, n, "PEM",
			func() { require.NoError(t, os.WriteFile(file, text[:len(text)/2], 0o600)) }, restore)
	}
}

func TestSentinelURLWithTLS(tt *testing.T) {
	tt.Parallel()
	t := &fixture{T: tt}
	serverCert, masterPort, sentinelPort := t.newCertificate("server"), t.freePort(), t.freePort()
	n := startServers(tt, 1, redlocktest.Args(tlsArgs(masterPort, serverCert)...)).Node(0)
	sentineltest.Start(t, masterPort, tlsArgs(sentinelPort, serverCert)...)
	// The certificate is not valid for the first Sentinel's host name, so that name must not be used to verify the
	// other servers.
	t.requireLocksInDB("rediss+sentinel://localhost:"+sentinelPort+",127.0.0.1:"+sentinelPort+"/m?cacert="+serverCert.cert, n, 0)
	t.assertAddressFails("rediss+sentinel://localhost:"+sentinelPort+"/m?cacert="+serverCert.cert,
		"issued for a different host")
}

func TestNamespaceInURLs(t *testing.T) {
	t.Parallel()
	f := startNodesInRealTime(t, 1)
	urls := []string{f.Node(0).URL() + "?namespace=shop:"}
	for _, option := range []redlock.Option{nil, redlock.WithNamespace("shop:")} {
		lock := f.mustTryAcquire(f.mustBootstrap(f.lockerFromURLs(urls, minuteTTL, option)), "a")
		f.waitForValue(f.Nodes(), "shop:a", lock.Value())
		f.mustUnlock(lock)
	}
	f.requireErrorMatches(errOf(redlock.Open(urls, redlock.WithNamespace("bank:"))),
		redlock.ErrConfig, `"shop:"`, `"bank:"`)
}
