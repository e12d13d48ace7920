package redlock_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

func TestLateForceUnlockSparesLaterHolders(t *testing.T) {
	type row struct {
		take way
		// stays is true if the earlier holder is still there when the request arrives.
		stays bool
	}
	rows(t, scripted(3), map[string]row{
		"writer":                        {take: trying},
		"reader":                        {take: tryReading},
		"reader beside the earlier one": {take: tryReading, stays: true},
	}, func(c *client, row row) {
		earlier := c.get(row.take)
		operator := c.client()
		operator.set(loses(node.Force, lostRequest))
		c.is(operator.ForceUnlock(background, "x"), redlock.ErrNoQuorum)
		if !row.stays {
			c.unlock(earlier)
		}
		later := c.get(row.take)
		for _, n := range operator.links {
			n.to.Send(*operator.sent(node.Force)[0].Request, func(node.Reply) {})
		}
		time.Sleep(100 * ms)
		c.ok(later.Extend(background))
		if row.stays {
			c.is(earlier.Unlock(background), redlock.ErrLost)
		}
		c.done(later)
	})
}

func TestForceUnlockEndsMoreReadersThanInspectLists(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		for range 101 {
			c.get(tryReading)
		}
		c.ok(c.ForceUnlock(background, "x"))
		c.empty()
	})
}

func TestForceUnlockSparesAHolderThatArrivesBeforeTheDeletion(t *testing.T) {
	type holders struct{ first, next way }
	rows(t, scripted(3), map[string]holders{
		"writer, then writer":                    {trying, trying},
		"writer, then reader of the same Locker": {trying, tryReading},
		"reader, then reader":                    {tryReading, tryReading},
		"reader, then writer":                    {tryReading, trying},
	}, func(c *client, row holders) {
		first := c.get(row.first)
		operator := c.client()
		operator.set(takes(ms, 150*ms))
		awaitForceUnlock := beginForceUnlock(operator)
		time.Sleep(80 * ms)
		c.unlock(first)
		next := c.get(row.next)

		c.ok(awaitForceUnlock())
		c.ok(next.Extend(background))
		c.done(next)
	})
}

func TestOverlappingForceUnlocksSpareTheNextHolder(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.hold()
		operator := c.client()
		operator.set(takes(ms, 100*ms))
		awaitForceUnlock := beginForceUnlock(operator)
		time.Sleep(10 * ms)
		c.ok(c.ForceUnlock(background, "x"))
		next := c.get(trying)

		c.ok(awaitForceUnlock())
		c.ok(next.Extend(background))
	})
}

func TestForceUnlockSparesTheNextHolderThatASlowNodeReports(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		first := c.hold()
		operator := c.client()
		operator.set(takes(100*ms, ms), 2)
		awaitForceUnlock := beginForceUnlock(operator)
		time.Sleep(10 * ms)
		c.unlock(first)
		next := c.get(trying)

		c.ok(awaitForceUnlock())
		c.same("nodes with the next holder", c.have(next.Value()), "[0 1 2]")
	})
}

func TestForceUnlockSparesTheNextHolderAfterItsDowngrade(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		first := c.hold()
		operator := c.client()
		operator.set(takes(100*ms, 50*ms), 2)
		awaitForceUnlock := beginForceUnlock(operator)
		time.Sleep(10 * ms)
		c.unlock(first)
		next := c.get(trying)
		time.Sleep(100 * ms)
		c.ok(next.Downgrade(background))

		c.ok(awaitForceUnlock())
		c.ok(next.Extend(background))
	})
}

func TestForceUnlockSparesAnAcquireThatIsInFlight(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		operator := c.client()
		operator.set(takes(5*ms, 5*ms))
		c.set(takes(20*ms, 20*ms), 1, 2)
		awaitForceUnlock := beginForceUnlock(operator)
		next := c.get(trying)

		c.ok(awaitForceUnlock())
		c.same("nodes with the next holder", c.have(next.Value()), "[0 1 2]")
	})
}

func TestForceUnlockDeletesAMinHoldThatBeginsMeanwhile(t *testing.T) {
	each(t, modelled(3), []bool{false, true}, func(c *client, downgradesFirst bool) {
		holder := c.hold(redlock.MinHold(time.Hour))
		operator := c.client()
		operator.set(takes(ms, 100*ms))
		awaitForceUnlock := beginForceUnlock(operator)
		time.Sleep(10 * ms)
		if downgradesFirst {
			c.ok(holder.Downgrade(background))
		}
		c.unlock(holder)

		c.ok(awaitForceUnlock())
		c.done(c.get(trying))
	})
}

func TestForceUnlockDeletesALeftoverKeyOnAMinority(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.seize(time.Hour, 2)
		c.hold()
		c.ok(c.ForceUnlock(background, "x"))
		c.empty()
	})
}

func TestForceUnlockDeletesAHolderThatDowngradesMeanwhile(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		holder := c.hold(redlock.Meta("web-1"))
		operator := c.client()
		operator.set(takes(ms, 100*ms))
		awaitForceUnlock := beginForceUnlock(operator)
		time.Sleep(10 * ms)
		c.ok(holder.Downgrade(background))
		laterReader := c.get(tryReading)

		c.ok(awaitForceUnlock())
		c.is(holder.Extend(background), redlock.ErrLost)
		c.ok(laterReader.Extend(background))
	})
}

// A deletion wakes waiters, which may then acquire any slot. So no slot may be read after the first deletion.
func TestSemaphoreForceUnlockReadsAllSlotsBeforeItDeletesAny(t *testing.T) {
	const permits = 250
	modelled(1).play(t, func(c *client) {
		for range permits {
			c.get(tryAcquiring(permits))
		}
		c.ok(c.Semaphore("x", permits).ForceUnlock(background))
		lastRead := slices.Max(c.times(c.sent(node.Inspect)))
		firstDeletion := slices.Min(c.times(c.sent(node.Force)))
		c.that(lastRead < firstDeletion, "a slot was read at %v, after a deletion at %v", lastRead, firstDeletion)
		c.same("deletions", c.count(node.Force), permits)
	})
}

// beginForceUnlock starts a ForceUnlock of "x", and returns a function that waits for its result.
func beginForceUnlock(operator *client) func() error {
	return begin(func(ctx context.Context) error { return operator.ForceUnlock(ctx, "x") })
}
