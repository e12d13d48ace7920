package redlock_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// startupStall covers several periodic checks of a node.
const startupStall = 2500 * time.Millisecond

// stallingClient delays the creation of its node, as a slow DNS lookup or a busy machine can.
type stallingClient struct {
	node.Client
	once sync.Once
}

func (c *stallingClient) Target() node.Target {
	c.once.Do(func() { time.Sleep(startupStall) })
	return c.Client.Target()
}

// mustStartQuarantinedNodes returns nodes that report a quarantine. A new node reports none before a lock request.
func mustStartQuarantinedNodes(t *testing.T, count int) *redlocktest.Fleet {
	nodes := redlocktest.New(t, count, redlocktest.Piped())
	locker, err := redlock.New(nodes.Clients())
	require.NoError(t, err)
	defer locker.Close()
	_, err = locker.TryLock(t.Context(), "report")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	time.Sleep(time.Second)
	return nodes
}

// The first nodes must not report their quarantine to a Locker that is still creating the other nodes.
func TestConstructorSurvivesStallBetweenNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := mustStartQuarantinedNodes(t, 3)
		var clients []node.Client
		for i, client := range nodes.Clients() {
			clients = append(clients, &stallingClient{Client: goredis.New(client, time.Second, i+1)})
		}
		locker, err := redlock.NewClients(clients)
		require.NoError(t, err)
		defer locker.Close()

		// The periodic checks must run from now on, or this quarantine would begin only with the next call.
		for _, n := range nodes.Nodes() {
			require.NoError(t, n.Client().FlushAll(t.Context()).Err())
		}
		time.Sleep(time.Minute)
		_, err = locker.TryLock(t.Context(), "report")
		require.NoError(t, err)
	})
}

// NodeAdded implies that a node is up, so it must precede any event that reports a fault.
func TestSlowObserverReceivesNodeAddedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var kinds []redlock.EventKind
		observe := func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.NodeAdded {
				time.Sleep(startupStall)
			}
			mu.Lock()
			defer mu.Unlock()
			kinds = append(kinds, e.Kind)
		}
		locker, err := redlock.New(mustStartQuarantinedNodes(t, 2).Clients(), redlock.WithObserver(observe))
		require.NoError(t, err)
		time.Sleep(startupStall)
		require.NoError(t, locker.Close())

		want := []redlock.EventKind{redlock.NodeAdded, redlock.NodeAdded, redlock.NodeQuarantined}
		if len(kinds) < len(want) || !slices.Equal(kinds[:len(want)], want) {
			t.Errorf("got the events %v, want them to begin with %v", kinds, want)
		}
	})
}
