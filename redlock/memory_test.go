package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// instantNode grants every request immediately, and allocates nothing.
type instantNode struct{ nodeapi.Node }

func (instantNode) SendShared(req *protocol.Request, _ time.Time, handler protocol.ReplyHandler, index int) {
	handler.HandleReply(index, protocol.Reply{Vote: quorum.Granted, Sent: true, Token: req.Token})
}

// The limit covers the layers above the transport.
func TestAllocationsOfALockAndUnlock(t *testing.T) {
	limit := 28.0
	if slowtest.IsRaceBuild {
		limit++
	}
	only := fakenode.Client(func(options nodeapi.Options) nodeapi.Node {
		return instantNode{fakenode.New(newModelServer(0), options)}
	})
	locker, err := redlock.NewClients([]node.Client{only})
	if err != nil {
		t.Fatal(err)
	}
	defer locker.Close()
	got := testing.AllocsPerRun(1000, func() {
		lock, err := locker.TryLock(background, "name")
		if err == nil {
			err = lock.Unlock(background)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	if got > limit {
		t.Errorf("TryLock and Unlock make %v allocations, want at most %v", got, limit)
	}
}

func liveHeap() int {
	// The second collection empties the pools, and the third frees what cleanups have dropped.
	for range 3 {
		runtime.GC()
	}
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// heapOfLocker returns how much memory a Locker retains a minute after its last use. The servers share the heap, so it
// measures how much closing the Locker frees.
func heapOfLocker(t *testing.T, fleet *redlocktest.Fleet, use func(*redlock.Locker)) int {
	locker, err := redlock.New(fleet.Clients())
	if err != nil {
		t.Fatal(err)
	}
	use(locker)
	time.Sleep(time.Minute)
	withLocker := liveHeap()
	_ = locker.Close()
	time.Sleep(time.Minute)
	return withLocker - liveHeap()
}

// lockEachSecond acquires and releases a lock until ctx ends. All callers begin together, so that batches are large.
func lockEachSecond(ctx context.Context, locker *redlock.Locker, caller int) {
	options := []redlock.LockOption{redlock.Wait(time.Duration(caller%3) * sec)}
	if caller%10 == 0 {
		options = append(options, redlock.Lease(time.Hour))
	}
	for ctx.Err() == nil {
		if lock, err := locker.Lock(ctx, fmt.Sprint("x", caller), options...); err == nil {
			time.Sleep(500 * ms)
			_ = lock.Unlock(ctx)
		}
		time.Sleep(time.Until(time.Now().Truncate(sec).Add(sec)))
	}
}

func causeOutages(fleet *redlocktest.Fleet) {
	random := rand.New(rand.NewPCG(1, 2))
	faults := []func(*redlocktest.Node){(*redlocktest.Node).Cut, (*redlocktest.Node).Pause, (*redlocktest.Node).CutOut}
	for round := range 12 {
		time.Sleep(time.Duration(random.IntN(3000)) * ms)
		nodes := fleet.Nodes()[round%2:]
		for _, n := range nodes {
			faults[round%len(faults)](n)
		}
		time.Sleep(time.Duration(random.IntN(8000)) * ms)
		for _, n := range nodes {
			n.Resume()
			n.Mend()
		}
	}
}

func TestHeapShrinksAfterOutages(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		_ = fleet.Locker(t).Close() // It skips the first quarantine.
		for _, n := range fleet.Nodes() {
			n.Delay(2 * ms)
		}
		calm := heapOfLocker(t, fleet, func(locker *redlock.Locker) { lockEachSecond(ctxCanceledAfter(2*sec), locker, 1) })
		afterOutages := heapOfLocker(t, fleet, func(locker *redlock.Locker) {
			ctx, stop := context.WithCancel(background)
			var callers sync.WaitGroup
			for caller := range 200 {
				callers.Go(func() { lockEachSecond(ctx, locker, caller) })
			}
			causeOutages(fleet)
			stop()
			callers.Wait()
		})
		t.Logf("a Locker keeps %d KB, and %d KB after outages", calm>>10, afterOutages>>10)
		const allowance = 1 << 20
		if afterOutages > calm+allowance {
			t.Errorf("outages have left more than %d KB", allowance>>10)
		}
	})
}

// A Locker that receives messages must not keep a detached lock, which refers to the values of its caller's context.
func TestDetachedLockIsGarbage(t *testing.T) {
	for name, isHandedOff := range map[string]bool{"taken in a round": false, "handed off": true} {
		embeddedNodes(1).subtest(t, name, func(f *client) {
			c := f.newDirectClient()
			holder, held, waiter := c.enqueueBehindHolder()
			waiter.cancel()
			time.Sleep(100 * ms)
			if isHandedOff {
				time.AfterFunc(100*ms, func() { holder.unlock(held) })
			} else {
				holder.unlock(held)
			}

			request := new([1024]byte)
			weakRequest := weak.Make(request)
			lock, err := c.Lock(context.WithValue(background, contextKey{}, request), "x")
			c.assertNoError(err)
			c.assertEqual("handed off", c.lastEvent(redlock.AcquireEnded).Handed, isHandedOff)
			c.assertNoError(errOf(lock.Detach()))
			time.Sleep(2 * sec)
			runtime.GC()
			runtime.GC()
			c.assertTrue(weakRequest.Value() == nil, "the value of the context is still in memory")
		})
	}
}
