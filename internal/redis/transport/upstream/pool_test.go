package upstream

import (
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

// fakeWrapper is a pooled client. Its pool leads to the servers of fakeClient, and new connections to those of address.
type fakeWrapper struct {
	*fakeClient
	address *fakeClient
}

func (w fakeWrapper) CanBypassPool() bool          { return !w.address.cannotBeUsed }
func (w fakeWrapper) ConnectUnpooled() driver.Conn { return w.address.Connect() }

// newPooledFixture returns a node that is connected through a pool to master "a", and the client of its looks.
// The address switches to atAddress immediately after the node has connected.
func newPooledFixture(t *testing.T, atAddress *fakeRedis) (f *fixture, address *fakeClient) {
	address = &fakeClient{route: []*fakeRedis{newReplicatedMaster()}}
	f = newFixture(t, config{target: driver.Target{Pooled: true}, address: address}, newReplicatedMaster())
	f.mustConnect()
	address.routeTo(atAddress)
	return f, address
}

// newPromotedReplica returns the successor of master "a".
func newPromotedReplica() *fakeRedis {
	return newMaster("b").withReply("info replication", "role:master\nmaster_replid:b\nmaster_replid2:a\n")
}

func TestPooledNodeRejectsAReplacedMaster(t *testing.T) {
	promotedAgain := newMaster("a").withReply("info replication", "role:master\nmaster_replid:c\n")
	for _, tt := range []struct {
		name              string
		inPool, atAddress *fakeRedis
		want              error
	}{
		{"the pool reaches the old master", newReplicatedMaster(), newPromotedReplica(), errReplacedMaster},
		{"new connections fail", newReplicatedMaster(), newMaster("b").withReply("info server", io.EOF), errReplacedMaster},
		{"the pool reaches the successor", newPromotedReplica(), newPromotedReplica(), nil},
		{"the address has returned", newReplicatedMaster(), newReplicatedMaster(), nil},
		{"the old master was promoted again", promotedAgain, newReplica("b"), nil},
	} {
		runInBubble(t, tt.name, func(t *testing.T) {
			f, address := newPooledFixture(t, newPromotedReplica())
			f.runChecks(routineLookInterval)
			f.requireReconnects(NewSocket)

			f.client.routeTo(tt.inPool)
			address.routeTo(tt.atAddress)
			require.ErrorIs(t, f.connect(), tt.want)
		})
	}
}

// The application has opened a connection to the successor, so its pool leads to both masters in turn.
func TestPooledNodeDoesNotReturnToTheOldMaster(t *testing.T) {
	runInBubble(t, "before any look", func(t *testing.T) {
		f, _ := newPooledFixture(t, newPromotedReplica())
		f.client.routeTo(newPromotedReplica(), newReplicatedMaster())
		f.mustConnect()
		require.ErrorIs(t, f.connect(), errReplacedMaster)
	})
}

// warningLog records the calls of OnReplicas. A handshake and its look may call it concurrently, and in either order.
type warningLog struct {
	mu   sync.Mutex
	errs []error
}

func (l *warningLog) add(_ string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.errs = append(l.errs, err)
}

// requireOnly checks that there was each of these warnings once, and no other.
func (l *warningLog) requireOnly(t *testing.T, want ...error) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	byText := func(a, b error) int { return strings.Compare(a.Error(), b.Error()) }
	slices.SortFunc(l.errs, byText)
	slices.SortFunc(want, byText)
	requireSliceEqual(t, "warnings", l.errs, want)
}

// newWarnedFixture returns a pooled node with the restart guard, which is connected to master "a", and its warnings.
func newWarnedFixture(t *testing.T, address *fakeClient) (f *fixture, warnings *warningLog) {
	warnings = new(warningLog)
	options := nodeapi.Options{Rules: guarded, OnReplicas: warnings.add}
	f = newFixture(t, config{options: options, target: driver.Target{Pooled: true}, address: address}, newReplicatedMaster())
	f.mustConnect()
	return f, warnings
}

// A wrapper may send its commands elsewhere than the client inside it. Another master therefore counts as a successor
// only if that client has led to the node's master before.
func TestPooledNodeFollowsOnlyItsOwnAddress(t *testing.T) {
	for name, route := range map[string][]*fakeRedis{
		"unrelated master":          {newMaster("unrelated")},
		"replica that is detached":  {newReplica("b"), newPromotedReplica()},
		"replica that was detached": {newPromotedReplica()},
		"unreachable server":        {newMaster("b").withReply("info server", io.EOF)},
	} {
		runInBubble(t, name, func(t *testing.T) {
			address := &fakeClient{route: route}
			f, warnings := newWarnedFixture(t, address)
			f.runChecks(2 * routineLookInterval)
			f.requireReconnects( /* none */ )
			warnings.requireOnly(t, errHasReplicas, errHasReplicasAndCannotFollow)

			address.routeTo(newReplicatedMaster(), newMaster("unrelated"))
			f.runChecks(2 * routineLookInterval)
			f.requireReconnects(NewSocket)
		})
	}
}

func TestPooledNodeWarnsIfItsAddressSwitchedBeforeItConnected(t *testing.T) {
	runInBubble(t, "the old master has only a backlog", func(t *testing.T) {
		var warnings warningLog
		options := nodeapi.Options{Rules: guarded, OnReplicas: warnings.add}
		address := &fakeClient{route: []*fakeRedis{newPromotedReplica()}}
		oldMaster := newMaster("a").withReply("info replication", "role:master\nmaster_replid:a\nrepl_backlog_active:1\n")
		f := newFixture(t, config{options: options, target: driver.Target{Pooled: true}, address: address}, oldMaster)
		f.mustConnect()
		f.runChecks(2 * routineLookInterval)
		warnings.requireOnly(t, errHasReplicasAndCannotFollow)
	})
}

func TestOneFailedLookCausesNoWarning(t *testing.T) {
	runInBubble(t, "first look", func(t *testing.T) {
		unreachable := newMaster("a").withReply("info server", io.EOF)
		f, warnings := newWarnedFixture(t, &fakeClient{route: []*fakeRedis{unreachable, newReplicatedMaster()}})
		f.runChecks(2 * routineLookInterval)
		warnings.requireOnly(t, errHasReplicas)
	})
}

func TestWarningIsRepeatedWhenTheClientStopsBypassingItsPool(t *testing.T) {
	runInBubble(t, "inner client closed", func(t *testing.T) {
		address := &fakeClient{route: []*fakeRedis{newReplicatedMaster()}}
		f, warnings := newWarnedFixture(t, address)
		address.cannotBeUsed = true
		f.deliverReply(protocol.OpReadReplication, infoWithReplica)
		f.deliverReply(protocol.OpReadReplication, infoWithReplica)
		warnings.requireOnly(t, errHasReplicas, errHasReplicasAndCannotFollow)
	})
}

// Each handshake and each additional request to close connections counts as one dial of the fake pool.
func TestDrainingSpeedsUpForALimitedTime(t *testing.T) {
	runInBubble(t, "the pool never reaches the successor", func(t *testing.T) {
		f, _ := newPooledFixture(t, newPromotedReplica())
		f.runChecks(routineLookInterval)
		dialsOfOneConnect := func() int32 {
			before := f.client.dials.Load()
			require.ErrorIs(t, f.connect(), errReplacedMaster)
			return f.client.dials.Load() - before
		}

		require.Equal(t, "first attempt", dialsOfOneConnect(), 1+2+3+4)
		f.runChecks(routineLookInterval) // Finding the successor again must not restart the count.
		require.Equal(t, "second attempt", dialsOfOneConnect(), 5+6+7+8)
		for range maxGrowingDrainRounds/maxConnectTries - 2 {
			dialsOfOneConnect()
		}
		require.Equal(t, "after the limit", dialsOfOneConnect(), maxConnectTries)
	})
}

func TestWarningSaysIfTheClientCannotFollow(t *testing.T) {
	pooled := driver.Target{Pooled: true}
	for name, tt := range map[string]struct {
		cfg        config
		wantAdvice bool
	}{
		"own connections":         {config{}, false},
		"wrapper":                 {config{target: pooled, address: &fakeClient{route: []*fakeRedis{newReplicatedMaster()}}}, false},
		"wrapper without options": {config{target: pooled}, true},
	} {
		runInBubble(t, name, func(t *testing.T) {
			var warning error
			tt.cfg.options = nodeapi.Options{Rules: guarded, OnReplicas: func(_ string, err error) { warning = err }}
			newFixture(t, tt.cfg, newReplicatedMaster()).mustConnect()
			require.ErrorIs(t, warning, errHasReplicas)
			require.Equal(t, "advice", strings.Contains(warning.Error(), "pass the underlying *redis.Client"), tt.wantAdvice)
		})
	}
}
