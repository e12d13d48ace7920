package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// This file tests locks whose Resume or Downgrade is undone, as by a failover to a replica that has missed it.

// replaceFunc replaces the value of a lease on the lock "x", and returns the resulting lock.
type replaceFunc func(c *client, lease *redlock.Lock) *redlock.Lock

func downgradeLease(c *client, lease *redlock.Lock) *redlock.Lock {
	c.assertNoError(lease.Downgrade(background))
	return lease
}

func resumeLease(opts ...redlock.LockOption) replaceFunc {
	return func(c *client, lease *redlock.Lock) *redlock.Lock {
		value, err := lease.Detach()
		c.assertNoError(err)
		return c.mustLock(c.Resume(background, "x", value, opts...))
	}
}

var replacements = map[string]replaceFunc{
	"Downgrade":               downgradeLease,
	"Resume":                  resumeLease(),
	"Resume as a short lease": resumeLease(redlock.Lease(5 * sec)),
	"Resume and Downgrade": func(c *client, lease *redlock.Lock) *redlock.Lock {
		return downgradeLease(c, resumeLease()(c, lease))
	},
}

// holdWithUndoneReplacement returns a lock whose original value is back on the given servers.
func (c *client) holdWithUndoneReplacement(replace replaceFunc, servers []keyStore) *redlock.Lock {
	lease := c.mustLock(c.Lock(background, "x", redlock.Lease(time.Hour)))
	original := lease.Value()
	lock := replace(c, lease)
	time.Sleep(sec)
	for _, s := range servers {
		s.put("x", original, time.Hour)
	}
	return lock
}

func (c *client) assertValueOnEachServer(want string) {
	c.Helper()
	time.Sleep(sec)
	for _, s := range c.servers {
		value, _ := s.get("x")
		c.assertEqual("value", value, want)
	}
}

func TestUnlockRemovesTheValueFromBeforeAnUndoneReplacement(t *testing.T) {
	for _, undoneOn := range []int{1, 3} {
		for _, unlockAfter := range []time.Duration{0, 15 * sec} {
			forEachCase(t, modelNodes(3, redlock.WithMaxTTL(time.Hour)), replacements, func(c *client, replace replaceFunc) {
				lock := c.holdWithUndoneReplacement(replace, c.servers[:undoneOn])
				time.Sleep(unlockAfter)
				_ = lock.Unlock(background)
				c.assertValueOnEachServer("")
			})
		}
	}
}

func TestUnlockAfterAnUndoneReplacementSparesTheNextHolder(t *testing.T) {
	forEachCase(t, modelNodes(3, redlock.WithMaxTTL(time.Hour)), replacements, func(c *client, replace replaceFunc) {
		lock := c.holdWithUndoneReplacement(replace, c.servers)
		original, _ := c.servers[0].get("x")
		other := c.newClient()
		next := other.mustLock(other.Resume(background, "x", original))
		c.assertErrorIs(lock.Unlock(background), redlock.ErrLost)
		c.assertValueOnEachServer(next.Value())
		other.unlock(next)
	})
}

func TestLostLockLeavesNoMinHoldInPlaceOfItsEarlierValue(t *testing.T) {
	modelNodes(3, redlock.WithMaxTTL(time.Hour)).run(t, func(c *client) {
		lock := c.holdWithUndoneReplacement(downgradeLease, c.servers)
		lock.SetMinHold(time.Hour)
		c.assertErrorIs(lock.Unlock(background), redlock.ErrLost)
		c.assertValueOnEachServer("")
	})
}

// One server stands for a replica that has missed both replacements.
func TestResumeOfAnOwnLockLeavesItsEarlierValue(t *testing.T) {
	modelNodes(3, redlock.WithMaxTTL(time.Hour)).run(t, func(c *client) {
		old := c.holdWithUndoneReplacement(resumeLease(), c.servers[:1])
		original, _ := c.servers[0].get("x")
		lock := c.mustLock(c.Resume(background, "x", old.Value()))
		time.Sleep(sec)
		value, _ := c.servers[0].get("x")
		c.assertEqual("value", value, original)
		c.servers[0].del("x")
		c.unlock(lock)
	})
}
