package redlock_test

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// stored takes x, waits until all nodes have it, detaches it and starts the stopwatch. It returns the value.
func (c *client) stored(take way, opts ...redlock.LockOption) string {
	c.Helper()
	k := c.get(take, opts...)
	time.Sleep(20 * ms)
	value, err := k.Detach()
	c.ok(err)
	c.start()
	return value
}

func TestStoredValueIsExtendedRepeatedlyAndReleased(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	options := map[string][]redlock.Option{
		"defaults":                 nil,
		"without guard and tokens": {redlock.WithoutRestartGuard(), redlock.WithoutFencing()},
		"early unlock":             {redlock.WithEarlyUnlock()},
	}
	for kind, take := range map[string]way{"writer": trying, "reader": tryReading} {
		t.Run(kind, func(t *testing.T) {
			rows(t, scripted(3), options, func(c *client, opts []redlock.Option) {
				value := c.plain(opts...).stored(take, redlock.Lease(2*sec), redlock.Meta("a~b"))
				for _, d := range []time.Duration{2 * sec, 5 * sec, time.Minute} {
					other := c.plain(opts...)
					c.start()
					until, err := other.Extend(background, "x", value, d)
					c.ok(err)
					c.same("validity", until.Sub(c.began), d-d/100-2*ms)
					c.ok(other.Close())
					c.at(until.Sub(c.began) - 500*ms)
					c.is(c.err(trying), redlock.ErrHeld)
				}
				other := c.plain(opts...)
				c.ok(other.Release(background, "x", value))
				c.is(other.Release(background, "x", value), redlock.ErrLost)
				c.is(errOf(other.Extend(background, "x", value, sec)), redlock.ErrLost)
				c.clean()
			})
		})
	}
}

func TestExpiredValueLeavesTheNextHolderAlone(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		first := c.hold(redlock.Lease(sec))
		value, _ := first.Detach()
		c.ok(errOf(c.Extend(background, "x", value, sec)))
		c.at(1100 * ms)
		c.is(errOf(c.Extend(background, "x", value, ttl)), redlock.ErrLost)
		c.empty()
		next := c.hold(redlock.Lease(sec))
		c.rises(first, next)
		c.is(errOf(c.Extend(background, "x", value, ttl)), redlock.ErrLost)
		c.is(c.Release(background, "x", value), redlock.ErrLost)
		c.that(c.expiry(0) <= sec, "the next holder's key expires at %v", c.expiry(0))
		c.done(next)
	})
}

func TestValueOfAnotherLibrary(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		c.seize(sec)
		c.ok(errOf(c.plain().Extend(background, "x", stranger, time.Hour)))
		c.at(5 * sec)
		c.same("nodes with the value", c.have(stranger), "[0 1 2]")
		c.ok(c.Release(background, "x", stranger))
		c.at(6 * sec)
		c.same("nodes with the value", c.have(stranger), "[]")
	})
}

func TestReleaseByValueWakesAWaiter(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		value := c.stored(trying)
		waits := c.client().queue(locking)
		c.start()
		c.ok(c.Release(background, "x", value))
		k := waits.lock()
		c.within(0, 50*ms)
		c.done(k)
	})
}

func TestStoredValueWhileNodesAreDown(t *testing.T) {
	each(t, modelled(3), []string{"dead", "hung"}, func(c *client, fault string) {
		value := c.stored(trying)
		c.set(deadOrHung[fault], 0)
		c.ok(errOf(c.Extend(background, "x", value, ttl)))
		c.set(deadOrHung[fault], 1)
		c.is(errOf(c.Extend(background, "x", value, ttl)), redlock.ErrNoQuorum)
		c.same("nodes with the value", c.have(value), "[0 1 2]")
		err := c.Release(background, "x", value)
		c.is(err, redlock.ErrNoQuorum)
		c.blames(err, 0, 1)
		c.clean()
	})
	// The name is free, since a majority is without the value.
	modelled(3).run(t, "a bare majority", func(c *client) {
		value := c.stored(trying)
		c.del("x", 2)
		c.set(dead, 0)
		c.ok(c.Release(background, "x", value))
		c.clean()
	})
}

func TestShutdownNamesAStoredValueThatItCouldNotRelease(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		value := c.stored(trying)
		c.set(dead)
		c.is(c.Release(background, "x", value), redlock.ErrNoQuorum)
		c.is(c.Shutdown(c.ending(sec)), redlock.ErrUnreleased, expired)
		c.is(c.Release(background, "x", value), redlock.ErrClosed)
		c.is(errOf(c.Extend(background, "x", value, ttl)), redlock.ErrClosed)
		c.at(ttl + sec)
	})
}

func TestStoredValueAndAnEndedContext(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		value := c.stored(trying)
		c.is(errOf(c.Extend(cancelled(0), "x", value, ttl)), canceled, errOwn)
		c.same("extensions", c.asked(node.Extend), 0)
		c.ok(c.Release(cancelled(0), "x", value))
		c.empty()
	})
}

func TestExtendByValueThatComesTooLate(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		value := c.stored(trying)
		c.set(stalls(sec))
		c.is(errOf(c.Extend(background, "x", value, 2500*ms)), redlock.ErrNoQuorum)
	})
}

// R19: a catch-up could copy the key that the failed extension has prolonged.
func TestExtendByValueReleasesWhatAMinorityHasKept(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		value := c.stored(trying)
		c.del("x", 1, 2)
		c.is(errOf(c.plain().Extend(background, "x", value, time.Hour)), redlock.ErrLost)
		c.clean()
	})
}

// R11: only the key on the first node keeps others out until the end of the validity.
func TestExtendByValueKeepsTheKeysThatAnEmptiedNodeLeaves(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		value := c.stored(trying)
		c.del("x", 2)
		c.ok(c.embedded.Node(1).RestartEmpty())
		other := c.plain()
		c.is(errOf(other.Extend(background, "x", value, ttl)), redlock.ErrLost)
		c.at(sec)
		c.is(other.err(trying), redlock.ErrHeld)
	})
}

// R19: the extension lists the lock, so that each node gets a copy after its restart.
func TestLockThatWasMadeLongByValueOutlastsARollingRestart(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		value := c.stored(trying)
		other := c.plain()
		c.ok(errOf(other.Extend(background, "x", value, time.Hour)))
		for _, n := range c.embedded.Nodes() {
			time.Sleep(sec)
			c.ok(n.RestartEmpty())
			for range 15 {
				time.Sleep(sec)
				c.is(other.err(trying), redlock.ErrHeld)
			}
		}
		c.ok(other.Release(background, "x", value))
		c.clean()
	})
}

func TestCallsByValueGoThroughALockOfTheSameLocker(t *testing.T) {
	modelled(3).run(t, "Extend", func(c *client) {
		k := c.hold(redlock.Lease(sec))
		until, err := c.Extend(background, "x", k.Value(), 5*sec)
		c.ok(err)
		c.same("Until", k.Until(), until)
		c.at(4 * sec)
		c.ok(k.Err())
		c.set(dead)
		c.is(errOf(c.Extend(background, "x", k.Value(), 5*sec)), redlock.ErrNoQuorum)
		c.set(well)
		c.done(k)
	})
	modelled(3).run(t, "Release", func(c *client) {
		k := c.hold()
		nested := c.must(c.Lock(k.Context(), "x", redlock.Reentrant()))
		c.is(c.Release(background, "y", k.Value()), redlock.ErrLost)
		c.ok(k.Err())
		c.ok(c.Release(background, "x", k.Value()))
		c.ended(k, redlock.ErrReleased)
		c.ended(nested, redlock.ErrReleased)
		c.is(c.Release(background, "x", k.Value()), redlock.ErrLost)
		c.is(k.Unlock(background), redlock.ErrReleased)
		c.same("ends of releases", len(c.events(redlock.ReleaseEnded)), 1)
		c.clean()
	})
	modelled(3).run(t, "a lost lock", func(c *client) {
		k := c.hold()
		c.del("x", 1, 2)
		c.is(errOf(c.Extend(background, "x", k.Value(), ttl)), redlock.ErrLost)
		c.ended(k, redlock.ErrLost)
		c.is(c.Release(background, "x", k.Value()), redlock.ErrLost)
		c.clean()
	})
	scripted(3).run(t, "after a Downgrade", func(c *client) {
		k := c.hold()
		writer := k.Value()
		c.ok(k.Downgrade(background))
		c.is(c.Release(background, "x", writer), redlock.ErrLost)
		c.ok(k.Err())
		c.ok(c.Release(background, "x", k.Value()))
		c.ended(k, redlock.ErrReleased)
		c.clean()
	})
	modelled(3).run(t, "MinHold", func(c *client) {
		k := c.hold(redlock.MinHold(sec))
		c.ok(c.Release(background, "x", k.Value()))
		c.is(c.Release(background, "x", k.Value()), redlock.ErrLost)
		c.is(c.err(trying), redlock.ErrHeld)
	})
}

func TestValuesThatAreRefused(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		permit := c.get(tryAcquiring(2))
		before := c.total()
		for value, says := range map[string]string{
			"":                                  "value is empty",
			protocol.ReadersMarker:              "marker",
			protocol.ReadersMarker + ":team":    "marker",
			protocol.BarrierMarker:              "marker",
			strings.Repeat("a", 11) + "~theirs": "12th byte",
			permit.Value():                      "permit",
		} {
			c.refused(c.Release(background, "x", value), says)
			c.refused(errOf(c.Extend(background, "x", value, ttl)), says)
		}
		c.refused(c.Release(background, "", ""), "name is empty", "value is empty")
		c.refused(errOf(c.Extend(background, "x", "value", 0)), "TTL 0s")
		c.same("requests", c.total(), before)
		c.done(permit)
	})
}
