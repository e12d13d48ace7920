package probe

import (
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// tokenSchedules check that fencing tokens increase, even after a client whose clock is ahead has proposed one. A node
// that has lost its data resumes from a lower bound, the token floor, which a client stores after the quarantine.
var tokenSchedules = schedules{
	// Client a pauses for longer than its lease, and then writes without checking its lock.
	"unfenced store": func(f *fixture) {
		f.Store.Checks = !f.controlActive
		a, b := f.newTwoClients()
		read := a.Read(f.Ctx, lockName, a.MustLock(lease).Held.Token())
		time.Sleep(ttl)
		second := b.WithTimeout(ttl).MustLock(plain)
		b.Write(f.Ctx, b.Read(f.Ctx, lockName, second.Held.Token()))
		second.Unlock()
		a.Write(f.Ctx, read)
	},
	// Client a raises the counter of node 1 only, so that the nodes that grant the lock to b report different
	// tokens.
	"no write-back": func(f *fixture) {
		a, b, c := f.newThreeClients()
		a.partition(2, 3, 4, 5)
		a.configure(func(l *link) { l.clientClockLead = 30 * time.Second })
		a.RequireLockFails(plain)
		time.Sleep(nodeTimeout) // Client a rolls back during this time.
		b.mustLockOnFirstThreeNodes(plain).Unlock()
		c.partition(1)
		c.MustLock(plain)
	},
	// Node 5 loses its data. After the quarantine, client a reads the tokens of the other nodes, but its
	// request to store the token floor is held back. Client b completes the catch-up instead, and c locks on
	// nodes 1, 2 and 5. Node 5 loses its data again, and the request of a arrives after the second quarantine.
	// Then d locks on nodes 3 to 5.
	"early floor": func(f *fixture) {
		a, b, c := f.newThreeClients()
		d := f.newClient()
		lockAndUnlockOther := func(c client) {
			other := c.WithName("other").MustLock(plain)
			time.Sleep(nodeTimeout) // The slowest node replies during this time.
			other.Unlock()
			time.Sleep(nodeTimeout)
		}
		flushAndWaitOutQuarantine := func(observer client) {
			f.flush(5)
			lockAndUnlockOther(observer)
			time.Sleep(ttl + nodeTimeout)
		}
		for _, other := range []client{b, c, d} {
			other.dropRequests(hasOp(protocol.OpCatchUp), 5)
		}
		a.configure(func(l *link) { l.blockAt = hasOp(protocol.OpCatchUp) }, 5)
		flushAndWaitOutQuarantine(a)
		lockAndUnlockOther(a)
		b.heal(5)
		time.Sleep(ttl / 4) // The next periodic check of b starts its catch-up.
		b.dropRequests(hasOp(protocol.OpCatchUp), 5)
		f.Require(a.links[4].heldBackCount() > 0, "client 1 sends the token floor to node 5")
		c.partition(3, 4)
		c.configure(func(l *link) { l.clientClockLead = 30 * time.Second })
		c.MustLock(plain).Unlock()
		time.Sleep(nodeTimeout)
		flushAndWaitOutQuarantine(b)
		a.deliverHeldBack()
		time.Sleep(nodeTimeout)
		d.heal(5)
		d.dropRequests(hasOp(protocol.OpAcquire), 1, 2)
		d.WithTimeout(ttl).MustLock(plain)
	},
	"floor without a lead": func(f *fixture) {
		a, b := f.newTwoClients()
		a.configure(func(l *link) { l.clientClockLead = 50 * time.Second })
		a.mustLockOnFirstThreeNodes(plain).Unlock()
		time.Sleep(nodeTimeout) // The release reaches all nodes.
		a.disconnect()
		f.flush(3)
		b.partition(1, 2)
		b.WithTimeout(3 * ttl).MustLock(plain)
	},
	"Bootstrap without a lead": func(f *fixture) {
		a := f.newClient()
		a.configure(func(l *link) { l.clientClockLead = 50 * time.Second })
		a.MustLock(plain).Unlock()
		time.Sleep(nodeTimeout) // The release reaches all nodes.
		f.RequireNoError(a.locker.Close())
		f.restartEmpty(allNodes...)
		b := f.newClient()
		f.Bootstrap(b.locker)
		b.MustLock(plain)
	},
	// The nodes restart one at a time, each after the previous node has regained its vote.
	"floor of its own": func(f *fixture) {
		a, b := f.newTwoClients()
		a.configure(func(l *link) { l.clientClockLead = 50 * time.Second })
		a.MustLock(plain).Unlock()
		for _, n := range allNodes {
			f.restartEmpty(n)
			for range 4 { // These locks start the node's quarantine, and later its catch-up.
				b.WithName("other").MustLock(plain).Unlock()
				time.Sleep(ttl / 2)
			}
		}
		b.MustLock(plain)
	},
	// A clock was ten minutes ahead when the fleet was set up, so all tokens are ten minutes ahead.
	"caught up alone": func(f *fixture) {
		a, b, c := f.newThreeClients()
		f.shiftEpoch(epochTokenFloor, (10 * time.Minute).Microseconds(), allNodes...)
		for range 3 {
			a.mustLockOnFirstThreeNodes(plain).Unlock()
		}
		time.Sleep(nodeTimeout) // The release reaches all nodes.
		a.disconnect()
		c.partition()
		f.flush(3)
		b.partition(1, 2, 4, 5)
		b.WithTimeout(2 * ttl).RequireLockFails(plain)
		c.heal()
		c.partition(1, 2)
		c.WithTimeout(3 * ttl).MustLock(plain)
	},
	"hand-over without a token": func(f *fixture) {
		f.subscribes, f.Fencing = true, false
		holder := f.newClient()
		f.waitForAnotherLock(holder) // A holder that has subscribed to messages hands its lock off.
		first, err := holder.locker.Lock(f.Ctx, lockName)
		f.RequireNoError(err)
		f.Fencing = true
		f.newClient().WithTimeout(ttl).LockInBackground(plain)
		f.RequireNoError(first.Unlock(f.Ctx))
	},
}
