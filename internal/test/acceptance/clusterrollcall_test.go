package acceptance_test

// The roll call, which ends the lag in the quarantine of a hash slot (R18). clusterfaults_test.go has it meet a double.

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
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	// endlessLag makes the lag outlast any test, so that a voter in quarantine votes only after a roll call.
	endlessLag = "&cluster_node_timeout=1h"
	// briefTTL is the rest of such a quarantine.
	briefTTL = 2 * time.Second
)

// endlessLagOptions is endlessLag for NewCluster.
var endlessLagOptions = redlock.ClusterOptions{ClusterNodeTimeout: time.Hour}

func TestClusterRollCallKeepsLocksThroughFailovers(tt *testing.T) {
	slowtest.SkipUnlessEnabled(tt)
	const ttl = 6 * time.Second
	t := newClusterBed(tt, 3, redlocktest.ClusterReplicas(1))
	l := t.bootstrap(t.open(endlessLag, ttl))
	held := t.lock(l, "held")
	for _, replica := range t.servers[3:] {
		t.ok(replica.Failover())
	}
	for voter, master := range t.servers[3:] {
		t.awaitVote(master, voter)
	}
	k := t.lock(l, "afterwards")
	t.ok(held.Err())
	t.check(k.Token() > held.Token(), "token %d after %d", k.Token(), held.Token())
}

// Each kind of Locker gets its first lock on a fleet of its own. TestClusterWithTLS adds TLS and host names.
func TestClusterRollCallOfEveryLocker(tt *testing.T) {
	t := newClusterBed(tt, 3, redlocktest.ClusterReplicas(1))
	g, err := groups.Open([]string{t.cluster.URL() + endlessLag + "&groups=2&namespace=groups:"}, patient(briefTTL, nil)...)
	t.ok(err)
	defer g.Close()
	withLeastRights := t.lockerAt([]string{t.addDocumentedUser(nil) + endlessLag}, briefTTL, redlock.WithKeyPrefix("lock:"))
	opts := patient(briefTTL, []redlock.Option{redlock.WithNamespace("client:")})
	ofClient := t.closing(redlock.NewCluster(t.cluster.Client(), endlessLagOptions, opts...))
	t.await("all fleets vote", func() bool {
		return errors.Join(withLeastRights.Ready(t.ctx()), ofClient.Ready(t.ctx()), g.Ready(t.ctx())) == nil
	})
	t.wantNoDenials()
}

func TestClusterRollCallWithTheWitnessGuard(tt *testing.T) {
	tt.Parallel()
	t := &clusterBed{bed: servers(tt, 1, redlocktest.Args(serviceproxy.ServerArgs()...), redlocktest.Args("--cluster-enabled", "yes"))}
	proxy := serviceproxy.Start(t, t.Node(0).Addr()).Addr()
	_, port, _ := net.SplitHostPort(proxy)
	t.do(t.Node(0), "CONFIG", "SET", "cluster-announce-port", port)
	t.do(t.Node(0), "CLUSTER", "ADDSLOTSRANGE", 0, keyspace.HashSlotCount-1)
	t.lock(t.lockerAt([]string{"redis+cluster://" + proxy + "?voters=1&guard=witness" + endlessLag}, briefTTL), "name")
	t.check(t.get(t.Node(0), keyspace.SlotTag(voterSlots[2])+keyspace.Witness) != "", "there is no witness")
}

// The user has the pattern with which the docs keep the whole lag.
func TestClusterKeepsTheLagWithoutTheOwnerRecord(tt *testing.T) {
	t := newClusterBed(tt, 3)
	docs, err := os.ReadFile("../../../docs/internals/servers.md")
	t.ok(err)
	patterns := regexp.MustCompile("replace\\s+`(~\\S+)` by `(~\\S+)`").FindStringSubmatch(string(docs))
	url := t.addDocumentedUser(strings.NewReplacer(patterns[1], patterns[2]))
	prefix := redlock.WithKeyPrefix("lock:")
	l := t.lockerAt([]string{url + endlessLag}, briefTTL, prefix)
	t.fails(errOf(l.Lock(t.ctx(), "name", redlock.Wait(2*time.Second))), redlock.ErrNoQuorum, "in quarantine for another 1h3")
	t.ok(l.Close())

	t.doOnAll("FLUSHALL")
	t.takeEveryKind(func(opts ...redlock.Option) *redlock.Locker {
		return t.lockerAt([]string{url}, long, append(opts, prefix)...)
	})
	t.wantNoDenials()
}

// The recorded address of a master that has restarted elsewhere may belong to anybody by now.
func TestClusterRollCallSendsNoPasswordToAnOldAddress(tt *testing.T) {
	t := newClusterBed(tt, 3)
	stranger, err := net.Listen("tcp", "127.0.0.1:0")
	t.ok(err)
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
	t.do(master.Node, "SET", keyspace.SlotTag(voterSlots[0])+keyspace.Owner, record)

	l := t.lockerAt([]string{t.addDocumentedUser(nil) + endlessLag}, briefTTL, redlock.WithKeyPrefix("lock:"))
	t.lock(l, "name")
	t.awaitVote(master, 0)
	t.check(!strings.Contains(*received.Load(), "secret"), "the old address has received %q", *received.Load())
}

// These steps are sent by hand, to a voter whose Locker makes no roll call.
func TestClusterRollCallScript(tt *testing.T) {
	t := newClusterBed(tt, 3)
	master := t.servers[0]
	masters := [3]*redlocktest.ClusterServer(t.servers)
	t.fails(t.partitioned(masters, endlessLagOptions, briefTTL).Ready(t.ctx()), redlock.ErrNoQuorum)
	t.await("the quarantine has begun", func() bool { return t.epochOn(master, 0).Identity != "" })
	lag := servercheck.ClusterLag(time.Hour)
	send := func(req wire.RollCall, want wire.RollCallState) wire.RollCallReply {
		t.Helper()
		reply := t.sendRollCall(master, req, lag, briefTTL)
		t.check(reply.State == want, "%+v: %q, want %q", req, reply.State, want)
		return reply
	}

	// A client that remembers the previous owner restores the record.
	send(wire.RollCall{Step: wire.RollCallLook, KnownOwner: "old@host:1"}, wire.RollCallLags)
	turn := send(wire.RollCall{Step: wire.RollCallBegin, KnownOwner: "other@host:2"}, wire.RollCallTurn)
	t.check(turn.PreviousOwner == "old@host:1", "the previous owner is %q", turn.PreviousOwner)

	// A roll call counts only for its own quarantine, and up to the latest clock.
	send(wire.RollCall{Step: wire.RollCallEnd, Quarantine: turn.Quarantine + "0", LatestClock: time.Now()}, wire.RollCallLags)
	send(wire.RollCall{Step: wire.RollCallEnd, Quarantine: turn.Quarantine, LatestClock: time.Now().Add(2 * lag)}, wire.RollCallLags)
	ahead := time.Now().Add(time.Second)
	send(wire.RollCall{Step: wire.RollCallEnd, Quarantine: turn.Quarantine, LatestClock: ahead}, wire.RollCallProven)
	shortened := t.epochOn(master, 0)
	end := shortened.Admitted.Add(shortened.Quarantine)
	t.check(end.Sub(ahead.Add(briefTTL)).Abs() <= time.Millisecond, "the quarantine ends at %v, want %v after %v", end, briefTTL, ahead)

	// An older client puts the lag back, and a look takes it out again.
	epochKey := keyspace.SlotTag(voterSlots[0]) + keyspace.Epoch
	length := func(d time.Duration) string { return fmt.Sprintf("|%d|", d.Milliseconds()) }
	text := t.get(master.Node, epochKey)
	t.do(master.Node, "SET", epochKey, strings.Replace(text, length(shortened.Quarantine), length(briefTTL+lag), 1))
	t.sendRollCall(master, wire.RollCall{Step: wire.RollCallLook}, lag, briefTTL)
	t.check(t.epochOn(master, 0).Quarantine < lag, "the lag has stayed")

	// An older client renews a lock only if the whole lag seems to be over.
	t.awaitVote(master, 0)
	admitted := t.epochOn(master, 0).Admitted
	t.check(time.Since(admitted) > lag, "the voter was admitted at %v", admitted)
}

// A promoted master has received data by replication, as has one that has imported hash slots on Redis 8.4. A new
// master_replid costs it its vote only if it has received more since a client has last looked.
func TestClusterNewIdentityAfterReceivedData(tt *testing.T) {
	t := newClusterBed(tt, 1, redlocktest.ClusterReplicas(1), redlocktest.Args("--enable-debug-command", "yes"))
	master := t.servers[1]
	t.ok(master.Failover())
	t.ok(t.bootstrap(t.open("&voters=1", long)).Close())
	t.do(master.Node, "DEBUG", "CHANGE-REPL-ID")
	l := t.open("&voters=1", long)
	t.try(l, "name")
	t.ok(l.Close())

	receivedKey := keyspace.SlotTag(voterSlots[2]) + keyspace.Received
	t.do(master.Node, "SET", receivedKey, t.epochOn(master, 2).Identity+"|1")
	t.do(master.Node, "DEBUG", "CHANGE-REPL-ID")
	t.fails(errOf(t.open("&voters=1", long).TryLock(t.ctx(), "other")), redlock.ErrNoQuorum, "quarantine")
}

// sendRollCall runs a step of a roll call on the first of three voters, for a client with this lag and TTL.
func (t *clusterBed) sendRollCall(master *redlocktest.ClusterServer, req wire.RollCall, lag, ttl time.Duration) wire.RollCallReply {
	t.Helper()
	req.Server = master.ID() + "@" + master.Addr()
	rules := protocol.Rules{N: 3, Guard: true, Lag: lag, MinQuarantine: ttl, HashTag: keyspace.SlotTag(voterSlots[0])}
	result, err := master.Client().Do(t.ctx(), req.Command(&rules, wire.NoReceipt)...).Result()
	t.ok(err)
	return wire.ParseRollCallReply(result)
}
