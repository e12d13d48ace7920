package acceptance_test

// The quarantine of a voter includes a lag: the time for which a replaced master may still be granting locks. A roll
// call ends the lag early, by asking the cluster's members whether another server still serves the hash slot (R18).
// clusterfaults_test.go tests roll calls while such a server exists.

import (
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	// endlessLag makes the lag outlast any test, so that a voter in quarantine votes only after a roll call.
	endlessLag = "&cluster_node_timeout=1h"
	// briefTTL is also the length of the quarantine that remains after a roll call.
	briefTTL = 2 * time.Second
)

// endlessLagOptions is endlessLag for NewCluster.
var endlessLagOptions = redlock.ClusterOptions{ClusterNodeTimeout: time.Hour}

// All three masters fail over, and a held lock survives. The lag is over an hour, so the new masters vote only after a
// roll call.
//
// The lag is extra quarantine time during which a replaced master may still grant locks. A roll call ends the lag
// early, once all other cluster members confirm that they do not own the hash slot.
func TestClusterRollCallKeepsLocksThroughFailovers(tt *testing.T) {
	slowtest.SkipUnlessEnabled(tt)
	const ttl = 6 * time.Second
	t := newClusterFixture(tt, 3, redlocktest.ClusterReplicas(1))
	locker := t.mustBootstrap(t.openWithQuery(endlessLag, ttl))
	held := t.mustAcquire(locker, "held")
	for _, replica := range t.servers[3:] {
		require.NoError(t, replica.Failover())
	}
	for voter, master := range t.servers[3:] {
		t.waitForVoter(master, voter)
	}
	lock := t.mustAcquire(locker, "afterwards")
	require.NoError(t, held.Err())
	t.assertTrue(lock.Token() > held.Token(), "token %d after %d", lock.Token(), held.Token())
}

// Each kind of Locker completes a roll call on its own new fleet. TestClusterWithTLS adds TLS and host names.
//
// The lag is extra quarantine time during which a replaced master may still grant locks. A roll call ends the lag
// early, once all other cluster members confirm that they do not own the hash slot. Here the lag is over an hour, so
// Ready succeeds only after a roll call.
func TestClusterRollCallOfEveryLocker(tt *testing.T) {
	t := newClusterFixture(tt, 3, redlocktest.ClusterReplicas(1))
	g, err := groups.Open([]string{t.cluster.URL() + endlessLag + "&groups=2&namespace=groups:"}, testOptions(briefTTL)...)
	require.NoError(t, err)
	defer g.Close()
	withLeastPrivilege := t.lockerFromURLs([]string{t.addDocumentedUser(nil) + endlessLag}, briefTTL,
		redlock.WithKeyPrefix("lock:"))
	opts := testOptions(briefTTL, redlock.WithNamespace("client:"))
	ofClient := t.mustOpen(redlock.NewCluster(t.cluster.Client(), endlessLagOptions, opts...))
	require.Eventually(t, clusterTimeout, "all fleets vote", func() bool {
		return errors.Join(withLeastPrivilege.Ready(t.ctx()), ofClient.Ready(t.ctx()), g.Ready(t.ctx())) == nil
	})
	t.assertNoACLDenials()
}

// The proxy forbids INFO in scripts. The witness guard detects a restart or failover from the encoding of a key,
// instead of from INFO. The new node's quarantine would last over an hour, so Lock succeeds only if a roll call (a
// check that no other server claims the hash slot) shortens it.
func TestClusterRollCallWithTheWitnessGuard(tt *testing.T) {
	tt.Parallel()
	t := &clusterFixture{fixture: startServers(tt, 1, redlocktest.Args(serviceproxy.ServerArgs()...),
		redlocktest.Args("--cluster-enabled", "yes"))}
	proxy := serviceproxy.Start(t, t.Node(0).Addr()).Addr()
	_, port, _ := net.SplitHostPort(proxy)
	t.runCommand(t.Node(0), "CONFIG", "SET", "cluster-announce-port", port)
	t.runCommand(t.Node(0), "CLUSTER", "ADDSLOTSRANGE", 0, keyspace.HashSlotCount-1)
	t.mustAcquire(t.lockerFromURLs([]string{"redis+cluster://" + proxy + "?voters=1&guard=witness" + endlessLag}, briefTTL), "name")
	t.assertTrue(t.mustGet(t.Node(0), keyspace.SlotTag(voterSlots[2])+keyspace.Witness) != "", "there is no witness")
}

// The docs give an ACL pattern that disables roll calls by excluding the owner record. With it, the full lag applies,
// and locks work without ACL denials.
//
// The lag is extra quarantine time during which a replaced master may still grant locks. A roll call ends the lag
// early, once all other cluster members confirm that they do not own the hash slot. Here the lag is about 1h30m.
func TestClusterKeepsTheLagWithoutTheOwnerRecord(tt *testing.T) {
	t := newClusterFixture(tt, 3)
	docs, err := os.ReadFile("../../../docs/internals/servers.md")
	require.NoError(t, err)
	patterns := regexp.MustCompile("replace\\s+`(~\\S+)` by `(~\\S+)`").FindStringSubmatch(string(docs))
	url := t.addDocumentedUser(strings.NewReplacer(patterns[1], patterns[2]))
	prefix := redlock.WithKeyPrefix("lock:")
	locker := t.lockerFromURLs([]string{url + endlessLag}, briefTTL, prefix)
	t.requireErrorMatches(errOf(locker.Lock(t.ctx(), "name", redlock.Wait(2*time.Second))),
		redlock.ErrNoQuorum, "in quarantine for another 1h3")
	require.NoError(t, locker.Close())

	t.runCommandOnCluster("FLUSHALL")
	t.requireAllLockKindsWork(func(opts ...redlock.Option) *redlock.Locker {
		return t.lockerFromURLs([]string{url}, minuteTTL, append(opts, prefix)...)
	})
	t.assertNoACLDenials()
}

// If a master has restarted elsewhere, its recorded address may now belong to an unrelated server. A roll call, which
// checks that no other server claims a hash slot, contacts that address but must not send the password "secret".
func TestClusterRollCallSendsNoPasswordToAnOldAddress(tt *testing.T) {
	t := newClusterFixture(tt, 3)
	stranger, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer stranger.Close()
	var received atomic.Pointer[string]
	go func() {
		for conn, err := stranger.Accept(); err == nil; conn, err = stranger.Accept() {
			buffer := make([]byte, 1000)
			count, _ := conn.Read(buffer)
			received.CompareAndSwap(nil, new(string(buffer[:count])))
			_ = conn.Close()
		}
	}()
	master := t.servers[0]
	record := master.ID() + "@" + stranger.Addr().String() + "|"
	t.runCommand(master.Node, "SET", keyspace.SlotTag(voterSlots[0])+keyspace.Owner, record)

	locker := t.lockerFromURLs([]string{t.addDocumentedUser(nil) + endlessLag}, briefTTL, redlock.WithKeyPrefix("lock:"))
	t.mustAcquire(locker, "name")
	t.waitForVoter(master, 0)
	t.assertTrue(!strings.Contains(*received.Load(), "secret"), "the old address has received %q", *received.Load())
}

// This test sends the steps of a roll call directly, to a voter whose Locker performs no roll calls.
//
// The lag is extra quarantine time during which a replaced master may still grant locks. A roll call ends the lag
// early, once all other cluster members confirm that they do not own the hash slot.
func TestClusterRollCallScript(tt *testing.T) {
	t := newClusterFixture(tt, 3)
	master := t.servers[0]
	masters := [3]*redlocktest.ClusterServer(t.servers)
	t.requireErrorMatches(t.lockerWithMasters(masters, endlessLagOptions, briefTTL).Ready(t.ctx()), redlock.ErrNoQuorum)
	require.Eventually(t, clusterTimeout, "the quarantine has begun", func() bool {
		return t.epochOn(master, 0).Identity != ""
	})
	lag := servercheck.ClusterLag(time.Hour)
	send := func(req wire.RollCall, want wire.RollCallState) wire.RollCallReply {
		t.Helper()
		reply := t.sendRollCall(master, req, lag, briefTTL)
		t.assertTrue(reply.State == want, "%+v: %q, want %q", req, reply.State, want)
		return reply
	}

	// A client that remembers the previous owner restores the record.
	send(wire.RollCall{Step: wire.RollCallLook, KnownOwner: "old@host:1"}, wire.RollCallLags)
	turn := send(wire.RollCall{Step: wire.RollCallBegin, KnownOwner: "other@host:2"}, wire.RollCallTurn)
	t.assertTrue(turn.PreviousOwner == "old@host:1", "the previous owner is %q", turn.PreviousOwner)

	// A roll call has no effect on a different quarantine, or if the latest clock among the members is beyond the lag.
	// Otherwise the quarantine ends one TTL after that clock.
	send(wire.RollCall{Step: wire.RollCallEnd, Quarantine: turn.Quarantine + "0", LatestClock: time.Now()},
		wire.RollCallLags)
	send(wire.RollCall{Step: wire.RollCallEnd, Quarantine: turn.Quarantine, LatestClock: time.Now().Add(2 * lag)},
		wire.RollCallLags)
	ahead := time.Now().Add(time.Second)
	send(wire.RollCall{Step: wire.RollCallEnd, Quarantine: turn.Quarantine, LatestClock: ahead}, wire.RollCallProven)
	shortened := t.epochOn(master, 0)
	end := shortened.Admitted.Add(shortened.Quarantine)
	t.assertTrue(end.Sub(ahead.Add(briefTTL)).Abs() <= time.Millisecond,
		"the quarantine ends at %v, want %v after %v", end, briefTTL, ahead)

	// A client that may not read the owner record restores the lag, and RollCallLook removes it again.
	epochKey := keyspace.SlotTag(voterSlots[0]) + keyspace.Epoch
	length := func(d time.Duration) string { return fmt.Sprintf("|%d|", d.Milliseconds()) }
	text := t.mustGet(master.Node, epochKey)
	t.runCommand(master.Node, "SET", epochKey, strings.Replace(text, length(shortened.Quarantine), length(briefTTL+lag), 1))
	t.sendRollCall(master, wire.RollCall{Step: wire.RollCallLook}, lag, briefTTL)
	t.assertTrue(t.epochOn(master, 0).Quarantine < lag, "the lag was not removed")
	t.waitForVoter(master, 0)
}

// A promoted master has received data by replication, as has a master that imported hash slots on Redis 8.4. A new
// master_replid causes a quarantine only if the master has received more data since a client last checked.
func TestClusterNewIdentityAfterReceivedData(tt *testing.T) {
	t := newClusterFixture(tt, 1, redlocktest.ClusterReplicas(1), redlocktest.Args("--enable-debug-command", "yes"))
	master := t.servers[1]
	require.NoError(t, master.Failover())
	require.NoError(t, t.mustBootstrap(t.openWithQuery("&voters=1", minuteTTL)).Close())
	t.runCommand(master.Node, "DEBUG", "CHANGE-REPL-ID")
	locker := t.openWithQuery("&voters=1", minuteTTL)
	t.mustUnlock(t.mustTryAcquire(locker, "name"))
	require.NoError(t, locker.Close())

	receivedKey := keyspace.SlotTag(voterSlots[2]) + keyspace.Received
	t.runCommand(master.Node, "SET", receivedKey, t.epochOn(master, 2).Identity+"|1")
	t.runCommand(master.Node, "DEBUG", "CHANGE-REPL-ID")
	t.requireErrorMatches(errOf(t.openWithQuery("&voters=1", minuteTTL).TryLock(t.ctx(), "other")),
		redlock.ErrNoQuorum, "quarantine")
}

// sendRollCall runs a step of a roll call on the first of three voters, for a client with this lag and TTL.
func (t *clusterFixture) sendRollCall(
	master *redlocktest.ClusterServer, req wire.RollCall, lag, ttl time.Duration,
) wire.RollCallReply {
	t.Helper()
	req.Server = master.ID() + "@" + master.Addr()
	rules := protocol.Rules{N: 3, Guard: true, Lag: lag, MinQuarantine: ttl, HashTag: keyspace.SlotTag(voterSlots[0])}
	result, err := master.Client().Do(t.ctx(), req.Command(&rules, wire.NoReceipt)...).Result()
	require.NoError(t, err)
	return wire.ParseRollCallReply(result)
}
