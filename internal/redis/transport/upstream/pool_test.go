package upstream

import (
	"io"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

// fakeWrapper is a pooled client. Its pool leads to the servers of fakeClient, and new connections to those of address.
type fakeWrapper struct {
	*fakeClient
	address *fakeClient
}

func (fakeWrapper) CanBypassPool() bool            { return true }
func (w fakeWrapper) ConnectUnpooled() driver.Conn { return w.address.Connect() }

// newPooledFixture returns a node that is connected through a pool to master "a", and the client of its looks.
func newPooledFixture(t *testing.T, atAddress *fakeRedis) (f *fixture, address *fakeClient) {
	address = &fakeClient{route: []*fakeRedis{atAddress}}
	f = newFixture(t, config{target: driver.Target{Pooled: true}, address: address}, newReplicatedMaster())
	f.mustConnect()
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

// A wrapper may send its commands elsewhere than the client inside it. An unrelated master therefore counts as a
// successor only if that client has led to the node's master before.
func TestPooledNodeFollowsOnlyItsOwnAddress(t *testing.T) {
	runInBubble(t, "unrelated master", func(t *testing.T) {
		f, address := newPooledFixture(t, newMaster("unrelated"))
		f.runChecks(2 * routineLookInterval)
		f.requireReconnects( /* none */ )

		address.routeTo(newReplicatedMaster(), newMaster("unrelated"))
		f.runChecks(2 * routineLookInterval)
		f.requireReconnects(NewSocket)
	})
}

func TestWarningSaysIfTheClientCannotFollow(t *testing.T) {
	pooled := driver.Target{Pooled: true}
	for name, tt := range map[string]struct {
		cfg        config
		wantAdvice bool
	}{
		"own connections":         {config{}, false},
		"wrapper":                 {config{target: pooled, address: new(fakeClient)}, false},
		"wrapper without options": {config{target: pooled}, true},
	} {
		runInBubble(t, name, func(t *testing.T) {
			var warning error
			tt.cfg.options = Options{Rules: guarded, OnReplicas: func(_ string, err error) { warning = err }}
			newFixture(t, tt.cfg, newReplicatedMaster()).mustConnect()
			require.ErrorIs(t, warning, errHasReplicas)
			require.Equal(t, "advice", strings.Contains(warning.Error(), "pass the underlying *redis.Client"), tt.wantAdvice)
		})
	}
}
