package redlock_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

func (c *client) assertMeta(name, want string) {
	c.Helper()
	state, err := c.Inspect(background, name)
	c.assertNoError(err)
	c.assertTrue(state.Held && state.Meta == want, "got %+v, want a holder with Meta %q", state, want)
}

func TestWithMetaIsTheDefaultOfEveryCall(t *testing.T) {
	embeddedNodes(3, redlock.WithMeta("pod-7")).run(t, func(c *client) {
		holder, held, waiter := c.enqueueBehindHolder()
		holder.unlock(held)
		set, err := multilock.New(c.Locker, "a", "b").Lock(background)
		c.assertNoError(err)
		locks := append(set.Locks(),
			waiter.waitForLock(),
			c.mustLock(c.RLock(background, "shared")),
			c.mustLock(c.Semaphore("gpu", 2).Acquire(background)),
		)
		c.assertMeta("a", "pod-7")
		for _, lock := range locks {
			c.assertTrue(strings.HasSuffix(lock.Value(), ":pod-7"), "%s has the value %s", lock.Name(), lock.Value())
		}
	})
}

func TestMetaAndLeaderIdentityOverrideWithMeta(t *testing.T) {
	forEachValue(t, modelNodes(3, redlock.WithMeta("pod-7")), []string{"job-1", ""}, func(c *client, meta string) {
		lock := c.mustLock(c.Lock(background, "job", redlock.Meta(meta)))
		c.assertMeta("job", meta)
		c.unlock(lock)

		term, err := leader.New(c.Locker, "leader", meta).Campaign(background)
		c.assertNoError(err)
		c.assertMeta("leader", meta)
		c.assertNoError(term.Resign(background))
	})
}

func TestWithMetaIsLimited(t *testing.T) {
	modelNodes(1, redlock.WithMeta(strings.Repeat("m", 1024))).run(t, func(c *client) {
		_, err := redlock.NewClients(c.modelClients(), redlock.WithMeta(strings.Repeat("m", 1025)))
		c.assertConfigError(err, "WithMeta is too long")
	})
}

// The second Meta has the characters that mark readers, sets and permits in a value.
func TestWithMetaAddsNoRequests(t *testing.T) {
	wasHandedOff := func(e redlock.Event) bool { return e.Handed }
	var counts []int
	forEachValue(t, embeddedNodes(1), []string{"", "pod-7", "~*2#0|:"}, func(fleet *client, meta string) {
		first := fleet.newClient(redlock.WithMeta(meta))
		second := fleet.newClient(redlock.WithMeta(meta))
		// Without latency, the scheduler would decide the order of replies and messages.
		first.setLinks(latency(ms, ms))
		second.setLinks(latency(ms, ms))
		for _, acquire := range []acquireFunc{blockingLock, acquirePermit(1)} {
			held := first.mustAcquire(acquire)
			for _, next := range []*client{second, first, second} {
				held = next.enqueueWaiter(acquire).mustAcquireAfterUnlock(held)
			}
			fleet.unlock(held)
			time.Sleep(sec)
		}
		fleet.assertTrue(slices.ContainsFunc(second.events(), wasHandedOff), "the waiter got no handoff")
		counts = append(counts, first.totalRequests()+second.totalRequests())
		fleet.assertEqual("requests", counts[len(counts)-1], counts[0])
	})
}
