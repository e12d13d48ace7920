package redlock_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// failing adds FailOnNoQuorum to a call, and a Wait that ends the call if the option does not.
func failing(take way) way { return take.with(redlock.FailOnNoQuorum(), redlock.Wait(time.Minute)) }

// doingSet takes a set and unlocks it at once.
func doingSet(newSet func(*client) *multilock.Set) way {
	return func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
		return nil, newSet(c).Do(ctx, func(context.Context, *multilock.Lock) error { return nil }, opts...)
	}
}

var (
	doingTwoNames   = doingSet(func(c *client) *multilock.Set { return multilock.New(c.Locker, "x", "y") })
	doingTwoPermits = doingSet(func(c *client) *multilock.Set { return multilock.Permits(c.Semaphore("x", 2), 2) })
)

// blockedCall is a call that waits, and a try whose lock is in its way.
type blockedCall struct{ waits, holds way }

var blockedCalls = map[string]blockedCall{
	"Lock":           {locking, trying},
	"Fair":           {fairly, trying},
	"RLock":          {reading, trying},
	"permit":         {acquiring(1), tryAcquiring(1)},
	"set":            {doingTwoNames, trying},
	"set of permits": {doingTwoPermits, tryAcquiring(2)},
}

func TestFailOnNoQuorumEndsEveryCallInEveryOutage(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	outages := map[string]struct {
		begin   func(*redlocktest.Node)
		tryTime time.Duration
		opts    []redlock.Option
	}{
		"killed":              {(*redlocktest.Node).Kill, 0, nil},
		"silent":              {(*redlocktest.Node).Pause, 3 * sec, nil},
		"quarantine":          {func(n *redlocktest.Node) { _ = n.RestartEmpty() }, 0, nil},
		"killed, best effort": {(*redlocktest.Node).Kill, 0, []redlock.Option{redlock.WithBestEffort()}},
		"silent, best effort": {(*redlocktest.Node).Pause, 3 * sec, []redlock.Option{redlock.WithBestEffort()}},
	}
	for name, outage := range outages {
		for _, n := range []int{1, 3} {
			t.Run(fmt.Sprint(name, "/", n), func(t *testing.T) {
				rows(t, scripted(n), blockedCalls, func(c *client, call blockedCall) {
					take := failing(call.waits)
					holder := c.plain(outage.opts...)
					newcomer := c.plain(outage.opts...)
					holder.get(call.holds, redlock.Lease(time.Hour))
					queued := []*waiter{holder.queue(take), c.plain(outage.opts...).queue(take)}
					for _, server := range c.embedded.Nodes()[:c.majority()] {
						outage.begin(server)
					}
					c.start()
					c.is(newcomer.err(take), redlock.ErrNoQuorum)
					c.within(0, outage.tryTime+2*nodeTimeout)
					for _, w := range queued {
						c.is(w.err(), redlock.ErrNoQuorum)
					}
					c.within(0, outage.tryTime+heartbeat+nodeTimeout)
				})
			})
		}
	}
}

func TestFailOnNoQuorumEndsOnlyItsOwnCallAndLeavesNothing(t *testing.T) {
	rows(t, scripted(3), blockedCalls, func(c *client, call blockedCall) {
		held := c.client().get(call.holds)
		patient := c.queue(call.waits)
		w := c.queue(failing(call.waits))
		time.Sleep(6 * sec) // A set has given way by now.
		w.still()

		c.set(dead, 0, 1)
		c.start()
		c.is(w.err(), redlock.ErrNoQuorum)
		c.says(w.err(), "2 of 3 nodes", "connection refused")
		c.within(0, heartbeat+50*ms)
		patient.still()

		c.set(well)
		c.unlock(held)
		c.ok(patient.err())
		_ = patient.k.Unlock(background) // A set is unlocked already.
		time.Sleep(4 * heartbeat)        // The nodes that were out of reach drop the queue entry by themselves.
		c.clean()
	})
}

func TestFailOnNoQuorumWaitsWhileATryFindsAHolder(t *testing.T) {
	faults := map[string]func(*client){
		"a dead minority":   func(c *client) { c.set(dead, 0) },
		"a silent minority": func(c *client) { c.set(hung, 0) },
		"lost messages":     func(c *client) { c.set(deaf) },
		"lost polls":        func(c *client) { c.set(loses(node.Poll, lostReply)) },
	}
	rows(t, scripted(3), faults, func(c *client, begin func(*client)) {
		held := c.client().hold()
		w := c.queue(failing(locking))
		begin(c)
		time.Sleep(3 * sec)
		w.still()
		c.unlock(w.after(held))
	})
}

func TestFailOnNoQuorum(t *testing.T) {
	modelled(3).run(t, "it excludes WaitForNodes", func(c *client) {
		err := c.err(trying, redlock.FailOnNoQuorum(), redlock.WaitForNodes(sec))
		c.is(err, redlock.ErrConfig)
		c.says(err, "WaitForNodes and FailOnNoQuorum")
	})
	modelled(3).run(t, "a tie is no outage", func(c *client) {
		c.servers[0].put("x", "one rival", sec)
		c.servers[1].put("x", "another", sec)
		c.done(c.get(failing(locking)))
	})
	modelled(3, every(time.Hour)).run(t, "neither a long back-off nor other retries delay it", func(c *client) {
		c.seize(time.Hour)
		w := c.queue(failing(locking))
		for i := range 10 {
			name := fmt.Sprint("name", i)
			for _, server := range c.servers {
				server.put(name, stranger, 200*ms)
			}
			c.ask(on(name, (*redlock.Locker).Lock))
		}
		time.Sleep(100 * ms)
		c.set(dead)
		c.is(w.err(), redlock.ErrNoQuorum)
		c.within(0, heartbeat+50*ms)
	})
	scripted(3).run(t, "a set lets the nodes catch up, as a try does", func(c *client) {
		for _, server := range c.embedded.Nodes() {
			c.ok(server.RestartEmpty())
		}
		c.is(c.err(failing(doingTwoNames)), redlock.ErrNoQuorum, node.ErrQuarantine)
		time.Sleep(2 * ttl)
		c.ok(c.err(failing(doingTwoNames)))
	})
}

func TestFailOnNoQuorumEndsASetIfOneOfItsLockersIsDown(t *testing.T) {
	each(t, modelled(3), []int{0, 1}, func(c *client, down int) {
		lockers := []*client{c, c.client()}
		joined := multilock.Join(multilock.On(lockers[0].Locker, "x"), multilock.On(lockers[1].Locker, "y"))
		lockers[down].set(dead)
		c.is(errOf(joined.Lock(background, redlock.FailOnNoQuorum(), redlock.Wait(time.Minute))), redlock.ErrNoQuorum)
		c.within(0, 50*ms)
		c.clean()
	})
}
