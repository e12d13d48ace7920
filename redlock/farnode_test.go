package redlock_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// distantMaster is a node.Client for a master that is a given round trip away.
type distantMaster struct {
	*modelServer
	roundTrip time.Duration
	isDead    atomic.Bool
}

func (m *distantMaster) Connect() node.Conn { return distantConn{m} }

// distantConn is a node.DuplexConn. The master executes a pipeline as soon as it is written, which keeps their order.
type distantConn struct{ to *distantMaster }

func (distantConn) Close(bool) {}

func (c distantConn) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	return c.Exchange(ctx, commands, results, func() {})
}

func (c distantConn) Exchange(_ context.Context, commands [][]any, results []node.Result, onWritten func()) error {
	if c.to.isDead.Load() {
		return syscall.ECONNREFUSED
	}
	c.to.mu.Lock()
	for i, words := range commands {
		results[i] = c.to.execute(words)
	}
	c.to.mu.Unlock()
	onWritten()
	time.Sleep(c.to.roundTrip)
	return nil
}

// countLostAfterNearNodeFails acquires locks on two near nodes and a far one, kills a near one, and returns how many locks are
// lost then. The TTLs are spread evenly over the given span below longestTTL.
func (f *fleet) countLostAfterNearNodeFails(count int, longestTTL, span time.Duration) (lost int) {
	doomed := &distantMaster{modelServer: newModelServer(0), roundTrip: 2 * ms}
	near := &distantMaster{modelServer: newModelServer(1), roundTrip: 2 * ms}
	far := &distantMaster{modelServer: newModelServer(2), roundTrip: 150 * ms}
	locker, err := redlock.NewClients([]node.Client{doomed, near, far})
	if err != nil {
		f.Fatal(err)
	}
	defer locker.Close()
	f.assertNoError(locker.Bootstrap(background))
	time.Sleep(61 * sec) // Tokens then need no second round trip.

	const callsAtATime = 50
	locks := make([]*redlock.Lock, count)
	var calls sync.WaitGroup
	for i := range locks {
		if i%callsAtATime == 0 {
			time.Sleep(longestTTL * 3 / 10 * callsAtATime / time.Duration(count))
		}
		lockTTL := longestTTL - span*time.Duration(i*37%1000)/1000
		calls.Go(func() {
			var err error
			locks[i], err = locker.TryLock(background, fmt.Sprint("session/", i), redlock.TTL(lockTTL))
			f.assertNoError(err)
		})
	}
	calls.Wait()
	if f.Failed() {
		f.FailNow()
	}
	time.Sleep(longestTTL * 4 / 10)
	doomed.isDead.Store(true)
	time.Sleep(longestTTL * 12 / 10)
	for _, lock := range locks {
		if lock.Err() != nil {
			lost++
		}
	}
	return lost
}

// The renewals of these locks fit through the link to the far node only if they share requests.
func TestLocksWithDifferentTTLsSurviveOnANearAndAFarNode(t *testing.T) {
	t.Parallel()
	modelNodes(3).run(t, func(c *client) {
		c.assertEqual("lost locks", c.countLostAfterNearNodeFails(4000, 3*sec, 300*ms), 0)
	})
}
