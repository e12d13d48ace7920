package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// putReaders gives x to the readers with the numbers from first to last on one node. They expire in that order.
func (f *fleet) putReaders(node, first, last int) {
	step := 1
	if last < first {
		step = -1
	}
	var readers []redis.Z
	for number := first; number != last+step; number += step {
		expiry := time.Now().Add(defaultTTL/2).UnixMilli() + int64(len(readers))
		readers = append(readers, redis.Z{Score: float64(expiry), Member: fmt.Sprintf("0123456789a~%04d", number)})
	}
	f.servers[node].put("x", protocol.ReadersMarker, defaultTTL)
	f.assertNoError(f.embedded.Node(node).Client().ZAdd(background, keyspace.Readers("x"), readers...).Err())
}

// A node lists only the readers that expire first, so two nodes with the same readers may list none in common.
// Readers expire in the given order, so {1000, 1} reverses {1, 1000}. A truncated list counts as a vote for every
// reader that any node lists.
func TestInspectWithManyReaders(t *testing.T) {
	const most = protocol.MaxListedReaders
	type row struct {
		onNodes [][2]int // Each entry has the numbers of the first and last reader on one node.
		readers int
	}
	forEachCase(t, embeddedNodes(3), map[string]row{
		"both lists are cut":           {[][2]int{{1, 1000}, {1000, 1}}, 2 * most},
		"one list is cut":              {[][2]int{{1, 1000}, {998, 1000}}, 3},
		"on a minority":                {[][2]int{{1, 1000}}, 0},
		"whole lists with none shared": {[][2]int{{1, most - 1}, {most + 1, 2*most - 1}}, 0},
	}, func(c *client, row row) {
		for node, numbers := range row.onNodes {
			c.putReaders(node, numbers[0], numbers[1])
		}
		state, err := c.Inspect(background, "x")
		c.assertNoError(err)
		c.assertEqual("Held", state.Held, row.readers > 0)
		c.assertEqual("readers", len(state.Readers), row.readers)
		list, err := c.List(background, "")
		c.assertNoError(err)
		c.assertEqual("listed", len(list) > 0, row.readers > 0)
	})
}

// Inspect shows the holder of each permit in one round trip, and ForceUnlock deletes all permits.
func TestInspectPermits(t *testing.T) {
	modelNodes(3, redlock.WithKeyPrefix("p/")).run(t, func(c *client) {
		holders := func(permits int) (metas []string) {
			c.resetStopwatch()
			states, err := c.Semaphore("x", permits).Inspect(background)
			c.assertNoError(err)
			c.assertElapsedBetween(0, 7*ms)
			for _, state := range states {
				if state.Held {
					metas = append(metas, state.Meta)
				}
				slot, err := c.Inspect(background, state.Name)
				c.assertTrue(err == nil && slot.Value == state.Value, "%s: %+v, %v", state.Name, slot, err)
			}
			return slices.Sorted(slices.Values(metas))
		}
		s := c.Semaphore("x", 3)
		a := c.mustAcquire(tryAcquirePermit(3), redlock.Meta("a"))
		b := c.mustAcquire(tryAcquirePermit(3), redlock.Meta("b"))
		c.assertEqual("holders of 3 and of 100", []any{holders(3), holders(100)}, "[[a b] [a b]]")
		c.assertNoError(s.ForceUnlock(background))
		c.assertEqual("holders", holders(3), "[]")
		c.assertErrorIs(a.Unlock(background), redlock.ErrLost)
		c.assertErrorIs(b.Unlock(background), redlock.ErrLost)
		c.setLinks(refuseConnections, node0, node1)
		c.assertErrorIs(errOf(s.Inspect(background)), redlock.ErrNoQuorum)
		c.assertErrorIs(s.ForceUnlock(background), redlock.ErrNoQuorum)
	})
}

// List finds every kind of lock among unrelated keys, and includes locks whose state is uncertain because nodes are
// down. Each expected entry has the form "name held readerCount meta".
func TestList(t *testing.T) {
	embeddedNodes(3, redlock.WithKeyPrefix("a[:")).run(t, func(c *client) {
		list := func(prefix string, want ...error) (found []string) {
			states, err := c.List(background, prefix)
			c.assertErrorIs(err, want...)
			for _, s := range states {
				found = append(found, strings.TrimSpace(fmt.Sprint(s.Name, " ", s.Held, " ", len(s.Readers), " ", s.Meta)))
			}
			return found
		}
		c.assertEqual("nothing", list(""), "[]")
		for i, s := range c.servers {
			s.put("a[:data", "the session of a user, which has just as many bytes", time.Hour)
			s.put(fmt.Sprint("a[:leftover", i), strings.Repeat("v", 38), time.Hour)
			s.put("a[:redlock:ready:1", strings.Repeat("v", 38), time.Hour)
			s.put("a[:", strings.Repeat("v", 38), time.Hour) // The lock name would be empty.
			s.put("a[:large", strings.Repeat("v", 38)+strings.Repeat(":", 2000), time.Hour)
			s.put("a[:without readers", protocol.ReadersMarker, time.Hour)
		}
		c.mustAcquire(blockingLock, redlock.Meta("me"))
		c.mustAcquire(acquireNamed("r*", (*redlock.Locker).RLock))
		c.mustAcquire(acquireNamed("ra", (*redlock.Locker).Lock))
		c.mustAcquire(acquirePermit(1))
		c.mustLock(c.newClient().Lock(background, "elsewhere"))
		c.assertEqual("all", list(""), "[r* true 1 ra true 0 x true 0 me x:{x}:permit:0 true 0]")
		c.assertEqual("by prefix", list("r*"), "[r* true 1]")
		c.setLinks(dropOp(protocol.OpInspect, lostRequest), node0, node1)
		c.assertEqual("if the majority fails after the scan", list("ra", redlock.ErrNoQuorum), "[ra false 0]")
		c.setLinks(healthy)
		c.setLinks(refuseConnections, node0)
		c.assertEqual("with one node down", list("l"), "[leftover1 false 0 leftover2 false 0]")
		c.setLinks(refuseConnections, node1)
		c.assertEqual("without a majority", list("ra", redlock.ErrNoQuorum), "[ra false 0]")
		c.assertErrorIs(errOf(c.List(c.ctxWithTimeout(ms), "")), context.DeadlineExceeded)
	})
}

// List leaves out a key that is on too few nodes to be a lock, even if every unresponsive node has it too.
func TestListShowsOnlyNamesThatMayBeHeld(t *testing.T) {
	embeddedNodes(5).run(t, func(c *client) {
		c.mustTryLockAndSleep(redlock.Lease(defaultTTL))
		c.setLinks(refuseConnections, node4)

		c.deleteKey("x", node2, node3)
		states, err := c.List(background, "")
		c.assertNoError(err)
		c.assertEqual("names listed with the key on two nodes and one node down", len(states), 1)

		c.deleteKey("x", node1)
		states, err = c.List(background, "")
		c.assertNoError(err)
		c.assertEqual("names listed with the key on one node and one node down", len(states), 0)
	})
}

// The name of a slot is twice as long as that of its semaphore.
func TestSlotsOfTheLongestNameCanBeListedInspectedAndDeleted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		locker := redlocktest.NewLocker(t)
		semaphore := locker.Semaphore(strings.Repeat("n", 64<<10), 1)
		if _, err := semaphore.Acquire(t.Context(), redlock.Lease(10*time.Second)); err != nil {
			t.Fatalf("Acquire: %.200v", err)
		}
		if held, err := locker.List(t.Context(), ""); len(held) != 1 {
			t.Errorf("List: %d permits, error %.200v", len(held), err)
		}
		if _, err := semaphore.Inspect(t.Context()); err != nil {
			t.Errorf("Inspect: %.200v", err)
		}
		if err := semaphore.ForceUnlock(t.Context()); err != nil {
			t.Errorf("ForceUnlock: %.200v", err)
		}
	})
}

// An application may use the key of a record as a lock name. Value then has the record, but Meta must not.
func TestInspectReportsNoRecordAsMeta(t *testing.T) {
	type row struct {
		record string
		ttl    time.Duration
	}
	forEachCase(t, embeddedNodes(3), map[string]row{
		"without an expiry":        {`{"total":99}`, 0},
		"with an expiry":           {`{"total":99}`, time.Minute},
		"resembles a lock's value": {strings.Repeat("a", 38) + ":secret", 0},
	}, func(c *client, row row) {
		for i := range 3 {
			c.assertNoError(c.embedded.Node(i).Client().Set(background, "x", row.record, row.ttl).Err())
		}
		state, err := c.Inspect(background, "x")
		c.assertNoError(err)
		c.assertEqual("Held", state.Held, true)
		c.assertEqual("Value", state.Value, row.record)
		c.assertEqual("Meta", state.Meta, "")
		list, err := c.List(background, "")
		c.assertNoError(err)
		c.assertEqual("listed", len(list), 0)
	})
}
