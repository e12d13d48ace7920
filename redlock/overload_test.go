package redlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// serialNode takes a millisecond for each request, one after the other. So it can renew 3,300 locks at the default TTL.
type serialNode struct {
	node.Node
	mu        sync.Mutex
	busyUntil time.Time
}

func (n *serialNode) Send(req node.Request, done func(node.Reply)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delay := max(time.Until(n.busyUntil), 0) + ms
	n.busyUntil = time.Now().Add(delay)
	time.AfterFunc(delay, func() { n.Node.Send(req, done) })
}

// newOverloadedClient returns a client on slow nodes, after 1,000 goroutines have kept acquiring locks for the given time.
func (c *client) newOverloadedClient(during time.Duration, opts ...redlock.Option) *client {
	slow := c.withWrappedLinks(func(_ int, n *link) node.Node { return &serialNode{Node: n.backend} }, opts...)
	ctx := c.ctxWithTimeout(during)
	var names atomic.Int64
	var callers sync.WaitGroup
	for range 1000 {
		callers.Go(func() {
			for {
				lock, err := slow.Lock(ctx, fmt.Sprint("name", names.Add(1)))
				if err != nil {
					c.assertErrorIs(err, context.DeadlineExceeded, redlock.ErrNoQuorum, redlock.ErrOverloaded)
					return
				}
				c.mustLock(lock, nil)
			}
		})
	}
	callers.Wait()
	return slow
}

func (f *fleet) requireNoLockLost() {
	f.Helper()
	for _, lock := range f.acquired {
		if lock.Err() != nil {
			f.Fatalf("of %d locks, %s is lost: %v", len(f.acquired), lock.Name(), lock.Reason())
		}
	}
}

func TestOverload(t *testing.T) {
	t.Parallel()
	modelNodes(1).subtest(t, "held locks survive, and new ones wait or are refused with the reason", func(f *client) {
		var log strings.Builder
		c := f.newOverloadedClient(60*sec, f.withEventRecorder([]redlock.Option{redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))})...)
		c.requireNoLockLost()
		c.assertTrue(len(c.acquired) > 3300, "only %d locks were granted", len(c.acquired))

		c.resetStopwatch()
		for _, acquire := range []acquireFunc{tryLock, tryRLock, tryAcquirePermit(3), blockingLock.with(redlock.Wait(0))} {
			err := c.acquireErr(acquire)
			c.assertErrorIs(err, redlock.ErrNoQuorum, redlock.ErrOverloaded)
			c.assertErrorContains(err, "overdue renewals", "longer TTL")
		}
		c.assertElapsed(0)
		c.assertErrorIs(c.acquireErr(blockingLock, redlock.Wait(sec)), redlock.ErrNoQuorum, redlock.ErrOverloaded)
		c.assertElapsed(sec)

		c.assertErrorIs(c.acquireErr(blockingLock, redlock.Wait(sec), redlock.FailOnNoQuorum()), redlock.ErrNoQuorum, redlock.ErrOverloaded)
		c.assertElapsed(2 * sec)

		waiter := c.startAcquire(blockingLock)
		time.Sleep(2 * sec)
		waiter.requireWaiting()
		lastWait := f.lastEvent(redlock.WaitStarted)
		c.assertEqual("the name of the last call that began to wait", lastWait.Name, "x")
		c.assertErrorIs(lastWait.Err, redlock.ErrNoQuorum, redlock.ErrOverloaded)
		c.assertErrorIs(f.lastEvent(redlock.OverloadStarted, redlock.OverloadEnded).Err, redlock.ErrOverloaded)
		for _, lock := range c.acquired[1000:] {
			go lock.Unlock(background)
			time.Sleep(2 * ms)
		}
		c.unlock(waiter.waitForLock())
		c.assertNoError(c.acquireErr(tryLock))
		c.acquired = c.acquired[:1000]
		c.requireNoLockLost()
		c.assertEqual("the last event", f.lastEvent(redlock.OverloadStarted, redlock.OverloadEnded).Kind, redlock.OverloadEnded)

		c.assertNoError(c.Close())
		for _, line := range []string{`WARN msg="redlock: overload started" error=`, `INFO msg="redlock: overload ended"`} {
			c.assertTrue(strings.Contains(log.String(), line), "the log lacks %s", line)
		}
	})
	modelNodes(1).subtest(t, "a short lock survives among renewals that each need a request", func(f *client) {
		c := f.withWrappedLinks(func(_ int, n *link) node.Node { return &serialNode{Node: n.backend} })
		c.mustLock(c.TryLock(background, "short", redlock.TTL(600*ms)))
		for i := 0; ; i++ {
			lock, err := c.TryLock(background, fmt.Sprint("name", i), redlock.TTL(defaultTTL-time.Duration(i*37%1000)*ms))
			if err != nil {
				c.assertErrorIs(err, redlock.ErrNoQuorum, redlock.ErrOverloaded)
				break
			}
			c.mustLock(lock, nil)
		}
		time.Sleep(15 * sec)
		c.requireNoLockLost()
	})
	modelNodes(1).subtest(t, "Close ends a call that waits", func(f *client) {
		c := f.newOverloadedClient(20 * sec)
		waiter := c.enqueueWaiter(blockingLock)
		c.assertNoError(c.Close())
		c.assertErrorIs(waiter.waitForResult(), redlock.ErrClosed)
	})
}
