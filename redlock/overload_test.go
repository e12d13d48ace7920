package redlock_test

import (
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

// overloaded returns a client whose 1,000 goroutines have asked for ever more locks, for the given time.
func (c *client) overloaded(during time.Duration, opts ...redlock.Option) *client {
	slow := c.through(func(_ int, n *link) node.Node { return &serialNode{Node: n.to} }, opts...)
	ctx := c.ending(during)
	var names atomic.Int64
	var callers sync.WaitGroup
	for range 1000 {
		callers.Go(func() {
			for {
				k, err := slow.Lock(ctx, fmt.Sprint("name", names.Add(1)))
				if err != nil {
					c.is(err, expired, redlock.ErrNoQuorum, redlock.ErrOverloaded)
					return
				}
				c.must(k, nil)
			}
		})
	}
	callers.Wait()
	return slow
}

func (f *fleet) noneLost() {
	f.Helper()
	for _, k := range f.kept {
		if k.Err() != nil {
			f.Fatalf("of %d locks, %s is lost: %v", len(f.kept), k.Name(), k.Reason())
		}
	}
}

func TestOverload(t *testing.T) {
	t.Parallel()
	modelled(1).run(t, "held locks survive, and new ones wait or are refused with the reason", func(f *client) {
		var log strings.Builder
		c := f.overloaded(60*sec, f.observing([]redlock.Option{redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))})...)
		c.noneLost()
		c.that(len(c.kept) > 3300, "only %d locks were granted", len(c.kept))

		c.start()
		for _, take := range []way{trying, tryReading, tryAcquiring(3), locking.with(redlock.Wait(0))} {
			err := c.err(take)
			c.is(err, redlock.ErrNoQuorum, redlock.ErrOverloaded)
			c.says(err, "overdue renewals", "longer TTL")
		}
		c.took(0)
		c.is(c.err(locking, redlock.Wait(sec)), redlock.ErrNoQuorum, redlock.ErrOverloaded)
		c.took(sec)

		c.is(c.err(locking, redlock.Wait(sec), redlock.FailOnNoQuorum()), redlock.ErrNoQuorum, redlock.ErrOverloaded)
		c.took(2 * sec)

		waiter := c.ask(locking)
		time.Sleep(2 * sec)
		waiter.still()
		lastWait := f.last(redlock.WaitStarted)
		c.same("the name of the last call that began to wait", lastWait.Name, "x")
		c.is(lastWait.Err, redlock.ErrNoQuorum, redlock.ErrOverloaded)
		c.is(f.last(redlock.OverloadStarted, redlock.OverloadEnded).Err, redlock.ErrOverloaded)
		for _, k := range c.kept[1000:] {
			go k.Unlock(background)
			time.Sleep(2 * ms)
		}
		c.unlock(waiter.lock())
		c.ok(c.err(trying))
		c.kept = c.kept[:1000]
		c.noneLost()
		c.same("the last event", f.last(redlock.OverloadStarted, redlock.OverloadEnded).Kind, redlock.OverloadEnded)

		c.ok(c.Close())
		for _, line := range []string{`WARN msg="redlock: overload started" error=`, `INFO msg="redlock: overload ended"`} {
			c.that(strings.Contains(log.String(), line), "the log lacks %s", line)
		}
	})
	modelled(1).run(t, "a short lock survives among renewals that each need a request", func(f *client) {
		c := f.through(func(_ int, n *link) node.Node { return &serialNode{Node: n.to} })
		c.must(c.TryLock(background, "short", redlock.TTL(600*ms)))
		for i := 0; ; i++ {
			k, err := c.TryLock(background, fmt.Sprint("name", i), redlock.TTL(ttl-time.Duration(i*37%1000)*ms))
			if err != nil {
				c.is(err, redlock.ErrNoQuorum, redlock.ErrOverloaded)
				break
			}
			c.must(k, nil)
		}
		time.Sleep(15 * sec)
		c.noneLost()
	})
	modelled(1).run(t, "Close ends a call that waits", func(f *client) {
		c := f.overloaded(20 * sec)
		waiter := c.queue(locking)
		c.ok(c.Close())
		c.is(waiter.err(), redlock.ErrClosed)
	})
}
