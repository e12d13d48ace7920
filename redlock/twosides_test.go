package redlock_test

import (
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// In these tests two sides reach different majorities, which share the node in the middle.

// cutFrom loses all that passes between c and one node. The node does not notice that.
func (c *client) cutFrom(i int) {
	c.set(hung, i)
	c.set(deaf, i)
}

// The holder's value stays on the third node, which only the waiter reaches.
func TestWaiterReleasesWhatTheHolderCannotReach(t *testing.T) {
	each(t, scripted(3), []int{0, 2}, func(c *client, permits int) {
		held, _, waits := c.behindListeningHolder(permits)
		holder := c.clients[len(c.clients)-1]
		holder.cutFrom(2)
		c.cutFrom(0)
		waits.after(held)
		c.within(0, sec)
	})
}

func TestRelayReachesAWaiterThatComesLater(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		holder, held, waits := c.behind()
		waits.cancel()
		time.Sleep(100 * ms)
		holder.cutFrom(2)
		c.cutFrom(0)
		c.unlock(held)
		time.Sleep(2 * sec)
		c.start()
		c.get(locking)
		c.within(0, 2*sec)
	})
}

// The first node hands the key to a waiter that does not reach it, and that gives up afterwards.
func TestOtherWaitersReleaseAHandOverThatCannotBeTakenUp(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		holder, held, waits := c.behind()
		next := holder.queue(locking)
		holder.cutFrom(2)
		c.cutFrom(0)
		time.AfterFunc(50*ms, waits.cancel)
		next.after(held)
		c.within(0, sec)
	})
}

func TestBothSidesOfAPartitionGetTurns(t *testing.T) {
	rows(t, scripted(5), map[string]way{"lock": locking, "permit": acquiring(1)}, func(c *client, take way) {
		var callers sync.WaitGroup
		end := c.ending(4 * sec)
		for _, unreachable := range [][]int{{0, 1}, {3, 4}} {
			side := c.client(redlock.WithRevocation()) // It subscribes at once.
			side.unlock(side.get(trying))
			time.Sleep(100 * ms)
			for _, i := range unreachable {
				side.set(dead, i)
				side.links[i].up(false)
			}
			for range 3 {
				time.Sleep(ms)
				callers.Go(func() {
					time.Sleep(300 * ms)
					turns := 0
					for end.Err() == nil {
						if k, err := take(side, end); err == nil {
							turns++
							time.Sleep(50 * ms)
							c.unlock(k)
						}
					}
					c.that(turns >= 4, "a caller without the nodes %v has had %d turns", unreachable, turns)
				})
			}
		}
		callers.Wait()
	})
}

// The holder has never waited, and so is not subscribed.
func TestEachRelayedValueIsReleasedOnce(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		holder := c.plain()
		readers := []*redlock.Lock{holder.get(reading), holder.get(reading), holder.get(reading)}
		time.Sleep(100 * ms)
		c.queue(locking)
		c.embedded.Node(2).Cut()
		c.unlock(readers[:2]...)
		time.Sleep(ttl)
		for _, k := range readers[:2] {
			releases := c.requests(func(s sent) bool { return s.Value == k.Value() }, 2)
			c.same("releases", len(releases), 1)
		}
	})
}
