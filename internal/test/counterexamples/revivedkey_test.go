package counterexamples

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// holdTime separates a release from the preceding write-back. If both shared a connection, loseWriteBacks would also
// drop the release.
const holdTime = time.Millisecond

// This test reproduces "tokens revived_key". A handoff reaches node 0 so long before the other nodes that its key
// expires there, and node 0 grants a token to a contender. If a restart revives the key, node 0 also confirms the
// waiter's write-back of the same token, because a quarantine does not prevent that.
func TestRestartWithClockSetBackRepeatsAToken(t *testing.T) {
	const waiterTTL = time.Second
	for _, test := range []struct {
		name       string
		stepBack   time.Duration
		wantRepeat bool
	}{
		{"step of one TTL", waiterTTL, true},
		{"control without a step", 0, false},
	} {
		simulate(t, test.name, func(t *testing.T) {
			fleet := newFleet(t, 3)
			node := fleet.Node(0)
			mustBootstrap(t, fleet)
			holder := connect(t, fleet, nil, redlock.WithRevocation(), redlock.WithNodeTimeout(3*time.Second))
			waiter := connect(t, fleet, nil)
			contender := connect(t, fleet, []int{2})
			held := holder.mustTryLock(t, redlock.Lease(maxTTL))

			// A failed attempt on a lock that shares the counter can raise it on one node only.
			counter := keyspace.CounterMember(lockName)
			require.NoError(t, fleet.Node(2).Client().ZIncrBy(t.Context(), "redlock:tokens", 1, counter).Err())

			loseMessages := interceptNewConnections(waiter.links[0])
			waiterToken := startLockAndUnlock(t, waiter, redlock.TTL(waiterTTL))
			time.Sleep(250 * time.Millisecond)

			// Only node 0 executes the handoff. Its message is lost, and the waiter cannot poll it.
			mustDeliverHandoff1 := delayNext(t, fleet.Node(1), protocol.OpHandoff)
			mustDeliverHandoff2 := delayNext(t, fleet.Node(2), protocol.OpHandoff)
			loseMessages.Store(true)
			start := time.Now()
			go held.Unlock(t.Context())
			synctest.Wait()
			waiter.links[0].cut()
			mustSaveSnapshot(t, node)

			// The key expires on node 0, which then votes for the contender.
			sleepUntil(start, waiterTTL+50*time.Millisecond)
			mustDeliverAcquire := delayNext(t, fleet.Node(1), protocol.OpAcquire)
			contenderToken := startLockAndUnlock(t, contender)

			node.Kill()
			mustSetClock(t, node, -test.stepBack)
			require.NoError(t, node.Restart())
			loseMessages.Store(false)
			waiter.links[0].mend()
			// The waiter reconnects. It polls every 100 ms, and a poll must not coincide with the handoffs below. The
			// revived key expires after 950 ms.
			time.Sleep(910 * time.Millisecond)

			// Nodes 1 and 2 hand off with different tokens, and the write-back does not reach node 1.
			stopLosingWriteBacks := loseWriteBacks(fleet.Node(1))
			mustDeliverHandoff1()
			mustDeliverHandoff2()
			time.Sleep(2 * holdTime) // The waiter releases the lock before the contender's request arrives.
			stopLosingWriteBacks()

			mustDeliverAcquire()
			require.Equal(t, "the token is repeated", <-waiterToken == <-contenderToken, test.wantRepeat)
		})
	}
}

// startLockAndUnlock calls Lock in the background, and waits until the call is blocked. The returned channel receives
// the token after the lock has been released.
func startLockAndUnlock(t *testing.T, c *client, opts ...redlock.LockOption) <-chan uint64 {
	token := make(chan uint64, 1)
	go func() {
		defer close(token)
		lock, err := c.Lock(t.Context(), lockName, append(opts, redlock.Wait(time.Minute))...)
		if err != nil {
			t.Errorf("Lock: %v", err)
			return
		}
		time.Sleep(holdTime)
		_ = lock.Unlock(t.Context()) // Only the token matters, and the faults may keep a majority from confirming.
		token <- lock.Token()
	}()
	synctest.Wait()
	return token
}

// loseWriteBacks aborts every connection on which a write-back arrives at the node, until stop is called.
func loseWriteBacks(node *redlocktest.Node) (stop func()) {
	node.Tap(func(command redlocktest.Command) redlocktest.Action {
		if op, _, ok := wire.ValuesInCommand(command.Args()); ok && op == protocol.OpFence {
			return redlocktest.Action{Fate: redlocktest.Reset}
		}
		return redlocktest.Action{}
	})
	return func() { node.Tap(nil) }
}

// interceptNewConnections returns a switch that discards what the link's future connections receive. They stay open,
// because a node hands off only to a waiter that is still subscribed.
func interceptNewConnections(l *link) (discard *atomic.Bool) {
	discard = new(atomic.Bool)
	l.mu.Lock()
	defer l.mu.Unlock()
	dialNode := l.dialNode
	l.dialNode = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dialNode(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return lossyConn{Conn: conn, discard: discard}, nil
	}
	return discard
}

type lossyConn struct {
	net.Conn
	discard *atomic.Bool
}

func (c lossyConn) Read(buffer []byte) (int, error) {
	for {
		n, err := c.Conn.Read(buffer)
		if err != nil || !c.discard.Load() {
			return n, err
		}
	}
}
