package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// extendElsewhere has another Locker extend x by the value of k, and returns that Locker.
func (c *client) extendElsewhere(k *redlock.Lock, d time.Duration) *client {
	c.Helper()
	other := c.plain()
	c.ok(errOf(other.Extend(background, "x", k.Value(), d)))
	return other
}

func (f *fleet) delayAll(d time.Duration) {
	for _, n := range f.embedded.Nodes() {
		n.Delay(d)
	}
}

func TestLockThatRunsOutLeavesTheExtensionOfAnotherLocker(t *testing.T) {
	ways := map[string]way{
		"Lease":   trying.with(redlock.Lease(sec)),
		"reader":  tryReading.with(redlock.Lease(sec)),
		"MaxHold": trying.with(redlock.TTL(sec), redlock.MaxHold(500*ms)),
	}
	rows(t, scripted(3), ways, func(c *client, take way) {
		k := c.get(take)
		c.start()
		other := c.extendElsewhere(k, time.Minute)
		c.at(3 * sec)
		c.ended(k, redlock.ErrLost)
		c.idle()
		c.is(other.err(trying), redlock.ErrHeld)
		c.ok(errOf(c.Extend(background, "x", k.Value(), ttl)))
		c.ok(c.Close())
		c.is(other.err(trying), redlock.ErrHeld)
		c.is(k.Unlock(background), redlock.ErrLost)
		c.ok(other.Release(background, "x", k.Value()))
		c.clean()
	})
}

func TestLeaseThatWasHandedOverLeavesTheExtensionOfAnotherLocker(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		first := c.plain().hold(redlock.Lease(2 * sec))
		k := c.queue(locking, redlock.Lease(2*sec)).after(first)
		c.start()
		other := c.extendElsewhere(k, time.Minute)
		c.at(30 * sec)
		c.is(other.err(trying), redlock.ErrHeld)
		c.ok(c.Release(background, "x", k.Value()))
		c.clean()
	})
}

func TestUnlockAfterTheLeaseReleasesWhatAnotherLockerHasExtended(t *testing.T) {
	each(t, scripted(3), []bool{false, true}, func(c *client, revocation bool) {
		if revocation {
			c = c.plain(redlock.WithRevocation())
		}
		k := c.hold(redlock.Lease(sec))
		c.extendElsewhere(k, time.Minute)
		c.at(2 * sec)
		c.is(k.Unlock(background), redlock.ErrLost)
		c.ok(errOf(c.get(trying).Detach()))
	})
}

// The timer of a Lease is late after a suspension, so each call may be the first to find that it is over.
func TestCallsByValueAskTheNodesAboutALeaseThatIsJustOver(t *testing.T) {
	overdue := func(c *client) *redlock.Lock {
		k := c.hold(redlock.Lease(5 * sec))
		c.ok(errOf(c.client().Extend(background, "x", k.Value(), ttl)))
		c.suspend(6 * sec)
		return k
	}
	modelled(3).run(t, "Extend", func(c *client) {
		k := overdue(c)
		c.ok(errOf(c.Extend(background, "x", k.Value(), ttl)))
		c.ok(c.Release(background, "x", k.Value()))
	})
	modelled(3).run(t, "Release", func(c *client) {
		c.ok(c.Release(background, "x", overdue(c).Value()))
		c.clean()
	})
	modelled(3).run(t, "Close", func(c *client) {
		k := overdue(c)
		c.ok(c.Close())
		c.ok(c.client().Release(background, "x", k.Value()))
	})
}

func TestExtensionThatFailsOnOneLockerIsRepeatedOnAnother(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		c = c.plain()
		k := c.hold(redlock.Lease(2 * sec))
		c.delayAll(50 * ms)
		c.is(errOf(c.Extend(c.ending(10*ms), "x", k.Value(), time.Hour)), expired, errOwn)
		c.delayAll(0)
		other := c.extendElsewhere(k, time.Hour)
		c.at(5 * sec)
		c.is(other.err(trying), redlock.ErrHeld)
		c.ok(other.Release(background, "x", k.Value()))
	})
}

func TestDroppedLockerLeavesTheExtensionOfAnotherLocker(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		u := c.unclosed()
		k, err := u.newLocker().Lock(background, "x", redlock.Lease(2*sec))
		c.ok(err)
		value := k.Value()
		c.ok(errOf(c.plain().Extend(background, "x", value, time.Hour)))
		c.at(5 * sec)
		u.wantClosed()
		c.ok(c.Release(background, "x", value))
	})
}

func TestLeaseThatRunsOutLeavesNothingLocked(t *testing.T) {
	scripted(3).run(t, "a long one", func(c *client) {
		_ = c.plain().hold(redlock.Lease(30 * sec)).Value()
		waits := c.plain().queue(locking)
		next := waits.lock()
		c.within(29*sec, 30*sec+100*ms)
		c.done(next)
	})
	scripted(3).run(t, "a hand-over from a longer lock", func(c *client) {
		first := c.plain().hold(redlock.Lease(time.Hour))
		k := c.queue(locking, redlock.Lease(sec)).after(first)
		_ = k.Value()
		time.Sleep(sec)
		c.clean()
	})
	scripted(3).run(t, "the Resume of a longer lock", func(c *client) {
		k := c.must(c.Resume(background, "x", c.plain().stored(trying, redlock.Lease(time.Hour)), redlock.Lease(sec)))
		_ = k.Value()
		time.Sleep(sec)
		c.clean()
	})
	modelled(3).run(t, "a late grant", func(c *client) {
		c.set(stalls(200*ms), 2)
		_ = c.hold(redlock.Lease(sec)).Value()
		c.at(sec)
		c.done(c.client().hold())
	})
	scripted(3).run(t, "a long extension without replies", func(c *client) {
		k := c.plain().hold(redlock.Lease(sec))
		c.delayAll(50 * ms)
		c.is(k.ExtendFor(c.ending(10*ms), time.Hour), expired, errOwn)
		c.at(500 * ms)
		c.that(c.expiry(0) > time.Minute, "the key expires at %v", c.expiry(0))
		c.at(sec)
		c.clean()
	})
	scripted(3).run(t, "a long extension that only a minority has", func(c *client) {
		c = c.plain()
		k := c.hold(redlock.Lease(sec))
		c.del("x", 1, 2)
		c.is(errOf(c.Extend(background, "x", k.Value(), time.Hour)), redlock.ErrLost)
		c.at(sec)
		c.clean()
	})
	scripted(3).run(t, "Close before its end", func(c *client) {
		c = c.plain()
		_ = c.hold(redlock.Lease(time.Hour)).Value()
		c.ok(c.Close())
		c.empty()
	})
}

func TestSetOfLeasesLeavesNamesThatWereExtendedElsewhere(t *testing.T) {
	rows(t, modelled(3), map[string]func(c *client, set *multilock.Lock){
		"all run out together": func(*client, *multilock.Lock) {},
		"one runs out first":   func(c *client, set *multilock.Lock) { c.ok(set.Locks()[1].ExtendFor(background, 2*sec)) },
	}, func(c *client, prepare func(*client, *multilock.Lock)) {
		set, err := multilock.New(c.Locker, "x", "y").Lock(background, redlock.Lease(sec))
		c.ok(err)
		prepare(c, set)
		other := c.client()
		for _, k := range set.Locks() {
			c.ok(errOf(other.Extend(background, k.Name(), k.Value(), ttl)))
		}
		time.Sleep(3 * sec)
		for _, k := range set.Locks() {
			c.is(errOf(other.TryLock(background, k.Name())), redlock.ErrHeld)
		}
	})
}
