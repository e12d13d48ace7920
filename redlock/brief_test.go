package redlock_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// A brief lock is one that does not outlast two node timeouts, which by default are half a second.

var briefKinds = map[string]way{"Lock": locking, "Fair": fairly, "RLock": reading, "Acquire": acquiring(2)}

func TestBriefLeaseEndsWithItsValidity(t *testing.T) {
	each(t, modelled(3), []time.Duration{10 * ms, 100 * ms, 500 * ms}, func(c *client, d time.Duration) {
		k := c.get(trying, redlock.Lease(d))
		validity := d - d/100 - 2*ms
		c.until(k, validity)
		c.at(validity - 1)
		c.ok(k.Err())
		c.at(validity)
		c.ended(k, redlock.ErrLost)
		c.clean()
	})
}

func TestBriefTTLIsRenewed(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		k := c.plain().get(locking, redlock.TTL(100*ms))
		c.at(2 * sec)
		c.ok(k.ExtendFor(background, 100*ms))
		c.done(k)
	})
}

func TestWaitersForBriefLeasesTakeTurns(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		var holders atomic.Int32
		var clients sync.WaitGroup
		for range 3 {
			other := c.plain()
			clients.Go(func() {
				for range 4 {
					k, err := other.Lock(background, "x", redlock.Lease(100*ms), redlock.Wait(sec))
					c.ok(err)
					c.same("holders", holders.Add(1), 1)
					c.that(time.Until(k.Until()) >= 70*ms, "only %v are left", time.Until(k.Until()))
					time.Sleep(60 * ms)
					holders.Add(-1)
					c.ok(k.Unlock(background))
				}
			})
		}
		clients.Wait()
		c.clean()
	})
}

func TestWaiterForABriefLeaseDoesNotFloodTheNodes(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		_, held, waits := c.behind(redlock.Lease(20 * ms))
		before := c.asked(node.Poll)
		time.Sleep(sec)
		c.that(c.asked(node.Poll)-before <= 20, "%d polls in a second", c.asked(node.Poll)-before)
		k := waits.after(held)
		c.within(0, 15*ms)
		c.rises(held, k)
		c.done(k)
	})
}

// R4: the nodes answer well within the node timeout, but after the validity.
func TestCallGivesUpIfNodesAreTooSlowForItsLease(t *testing.T) {
	rows(t, scripted(3), briefKinds, func(c *client, take way) {
		for _, n := range c.embedded.Nodes() {
			n.Delay(30 * ms)
		}
		other := c.plain()
		c.is(other.err(trying, redlock.Lease(50*ms)), redlock.ErrNoQuorum)
		err := errOf(take(other, c.ending(10*sec), redlock.Lease(50*ms)))
		c.is(err, redlock.ErrNoQuorum)
		c.says(err, "too late", "valid for only 47.5ms", "increase its Lease")
		c.clean()
	})
}

// With 40 ms each part comes in time, but not both. With 60 ms the second part alone is too slow.
func TestJoinedSetGivesUpIfNodesAreTooSlowForItsLease(t *testing.T) {
	each(t, modelled(3), []time.Duration{40 * ms, 60 * ms}, func(c *client, roundTrip time.Duration) {
		other := c.client()
		c.set(takes(10*ms, 10*ms))
		other.set(takes(roundTrip/2, roundTrip/2))
		set := multilock.Join(multilock.On(c.Locker, "x"), multilock.On(other.Locker, "y"))
		err := errOf(set.Lock(c.ending(time.Minute), redlock.Lease(50*ms)))
		c.is(err, redlock.ErrNoQuorum)
		c.says(err, "too late", "increase its Lease")
		c.clean()
	})
}

// These rounds outlast their validity too.
func TestCallForABriefLeaseWaitsThroughAnOutage(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.set(hung, 1, 2)
		waits := c.ask(locking, redlock.Lease(100*ms))
		c.at(20 * sec)
		waits.still()
		c.set(well)
		c.done(waits.lock())
	})
}

func TestExtensionGivesUpIfNodesAreTooSlowForIt(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		k := c.hold()
		c.set(takes(30*ms, 30*ms))
		err := k.ExtendFor(c.ending(time.Minute), 50*ms)
		c.is(err, redlock.ErrNoQuorum)
		c.says(err, "validity expired before a quorum")
		c.done(k)
	})
}

// R6: on a new connection the release would be repeated, and would find nothing to confirm.
func TestBriefLockLeavesAStalledConnectionToOtherLocks(t *testing.T) {
	rows(t, scripted(1), map[string]redlock.LockOption{"Lease": redlock.Lease(100 * ms), "TTL": redlock.TTL(500 * ms)}, func(c *client, brief redlock.LockOption) {
		other := c.plain()
		k := other.hold()
		c.must(other.TryLock(background, "brief", brief))
		c.embedded.Node(0).Pause()
		time.AfterFunc(sec, c.embedded.Node(0).Resume)
		c.done(k)
	})
}
