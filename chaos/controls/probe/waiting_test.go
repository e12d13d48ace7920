package probe

import (
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/internal/scenario"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// prepareHandoff has client 1 hold the lock after waiting for it. That client is therefore subscribed to
// messages, and hands the lock off if b waits. Client c does not subscribe, and only retries.
func (f *fixture) prepareHandoff() (first *scenario.Hold, b, c client) {
	f.subscribes = true
	a, b := f.newTwoClients()
	f.subscribes = false
	before := b.MustLock(plain)
	waitForLock := a.LockInBackground(plain)
	// Without a delay, the request of client 1 could overtake the release on some nodes. These would lack its key,
	// and so hand nothing off.
	a.configure(func(l *link) { l.requestDelay = time.Microsecond })
	before.Unlock()
	first = waitForLock()
	a.configure(func(l *link) { l.requestDelay = 0 })
	time.Sleep(time.Microsecond) // The call has returned with a majority, and the other nodes follow.
	f.Require(first != nil, "client 1 gets the lock")
	f.Require(len(f.fleet.Keys(lockName)[lockName]) == nodeCount, "all nodes have the key of client 1")
	b.Patience = 4 * ttl
	return first, b, f.newClient()
}

// lateMessage returns a schedule in which b is partitioned until the keys that were handed off to it have expired, and
// c holds the lock. Then the clocks of the nodes are set back by setBack. The handoff messages reach b after the
// replies to its next poll.
func lateMessage(setBack time.Duration) func(*fixture) {
	return func(f *fixture) {
		first, b, c := f.prepareHandoff()
		b.LockInBackground(halfTTLLease)
		b.partition()
		b.holdBackMessages()
		first.Unlock()
		time.Sleep(ttl / 2)
		c.MustLock(plain)
		b.configure(func(l *link) { l.nodeClockStep = -setBack })
		b.heal()
		time.Sleep(ttl / 5)
		b.dropRequests(hasOp(protocol.OpExtend)) // An extension would reveal that the keys are gone.
		b.deliverHeldBack()
		time.Sleep(nodeTimeout)
	}
}

// waitingSchedules test handoffs (R13), and the liveness (C3) and server load (C4) of waiters.
var waitingSchedules = schedules{
	// The messages about the grant reach b half a TTL late, and the polls of b get no reply meanwhile.
	"validity from the message": func(f *fixture) {
		first, b, c := f.prepareHandoff()
		waitForLock := b.LockInBackground(lease)
		b.configure(func(l *link) { l.drops, l.messageDelay = hasOp(protocol.OpPoll), ttl/2 })
		first.Unlock()
		waitForLock()
		b.configure(func(l *link) { l.drops, l.messageDelay = nil, 0 })
		c.WithTimeout(2 * ttl).MustLock(plain)
	},
	"late message":                  lateMessage(0),
	"hand-over across a clock step": lateMessage(time.Hour),
	// Only nodes 1 and 2 have a queue entry for b. The other nodes have lost theirs.
	"hand-over by a minority": func(f *fixture) {
		first, b, c := f.prepareHandoff()
		b.LockInBackground(plain)
		for _, n := range []int{3, 4, 5} {
			f.RequireNoError(f.db(n).Del(f.Ctx, keyspace.Queue(lockName)).Err())
		}
		b.partition(3, 4, 5)
		first.Unlock()
		third := c.MustLock(plain)
		time.Sleep(nodeTimeout)
		third.Unlock()
		b.heal()
	},
	// Two calls wait in the Locker of b. The messages from nodes 4 and 5 about the handoff arrive when the
	// first call already has the lock.
	"value given out twice": func(f *fixture) {
		first, b, _ := f.prepareHandoff()
		waitForLock := b.LockInBackground(plain)
		f.NewActor(b.Locker).WithTimeout(ttl).LockInBackground(plain)
		b.configure(func(l *link) { l.messageDelay = nodeTimeout / 10 }, 4, 5)
		first.Unlock()
		second := waitForLock()
		time.Sleep(nodeTimeout)
		second.Unlock()
	},
	// Client a has waited for its permit, so it hands the permit off to c. Client a proposes a token from its
	// own clock, and has not seen the token of b, whose clock is ahead.
	"permit below its floor": func(f *fixture) {
		f.subscribes = true
		a, b, c := f.newThreeClients()
		one, other := b.MustLock(permitOutOf(2)), b.MustLock(permitOutOf(2))
		waitForLock := a.LockInBackground(permitOutOf(2))
		one.Unlock()
		first := waitForLock()
		other.Unlock()
		time.Sleep(nodeTimeout) // Client a sends its last poll during this time.
		b.configure(func(l *link) { l.clientClockLead = 30 * time.Second })
		b.MustLock(permitOutOf(2))
		time.Sleep(nodeTimeout)
		waitForLock = c.WithTimeout(ttl).LockInBackground(permitOutOf(2))
		first.Unlock()
		f.Require(waitForLock() != nil, "client 3 gets a permit")
	},
	// The messages from nodes 4 and 5 about the grant to b are held back, and b is partitioned from node 1. After
	// the key has expired on node 1, b detaches the lock for another process, which relies on its Until. Then
	// the messages arrive.
	"detached and forgotten": func(f *fixture) {
		first, b, c := f.prepareHandoff()
		waitForLock := b.LockInBackground(plain)
		b.holdBackMessages(4, 5)
		first.Unlock()
		second := waitForLock()
		b.partition(1)
		time.Sleep(ttl)
		_, err := freezeUntil(second).Detach()
		f.RequireNoError(err)
		b.deliverHeldBack()
		time.Sleep(nodeTimeout / 10)
		c.WithTimeout(2 * ttl).MustLock(plain).Unlock()
		time.Sleep(time.Until(second.Held.Until()))
	},
	"Fair unheeded":       fairCallAfterPlainRelease,
	"Fair does not yield": fairCallAfterPlainRelease,
	// Client c has read the clocks of the nodes, which are then set forward. Client c begins to wait after b.
	"old clocks": func(f *fixture) {
		f.subscribes, f.checks.Progress = true, true
		a, b, c := f.newThreeClients()
		f.waitForAnotherLock(c)
		time.Sleep(ttl / 4)
		c.configure(func(l *link) { l.nodeClockStep = time.Hour })
		first := a.MustLock(plain)
		f.Go(func() { b.AssertCanLockWithin(fair, f.RecoveryLimit()) })
		waitForLock := c.WithTimeout(2 * f.RecoveryLimit()).LockInBackground(fair)
		first.Unlock()
		waitForLock()
		time.Sleep(f.RecoveryLimit())
	},
	// Client c uses TryLock, because a waiting call would skip the queue entry of b after a while.
	"one queue for two names": func(f *fixture) {
		f.subscribes, f.checks.Progress = true, true
		a, b, c := f.newThreeClients()
		a.MustLock(plain)
		b.WithTimeout(4 * ttl).LockInBackground(plain)
		for range 20 {
			c.WithName("{" + lockName + "}").AttemptLock(workload.How{Try: true}).Unlock()
			time.Sleep(nodeTimeout)
		}
	},
	// The lock of a is released when the schedule returns. Client b must then acquire it promptly.
	"deaf waiter": func(f *fixture) {
		f.subscribes, f.checks.Progress = true, true
		a, b := f.newTwoClients()
		a.MustLock(plain)
		b.WithTimeout(2*ttl + nodeTimeout).LockInBackground(plain)
	},
	// Client b misses its deadline, which demotes c. The lock is then free, and c is its only waiter.
	"demoted calls never served": func(f *fixture) {
		f.subscribes, f.checks.Progress = true, true
		a, b, c := f.newThreeClients()
		first := a.MustLock(plain)
		waitForMiss := b.WithTimeout(4 * ttl).LockInBackground(plain)
		time.Sleep(3 * ttl)
		c.WithTimeout(4 * ttl).LockInBackground(plain)
		waitForMiss()
		time.Sleep(nodeTimeout)
		first.Unlock()
	},
	// Client b misses a deadline, but has a Fair call that keeps polling. Client c arrives later, and must stay ahead of d.
	"demotion after the miss": func(f *fixture) {
		f.subscribes, f.checks.Progress = true, true
		a, b, c := f.newThreeClients()
		d := f.newClient()
		first := a.MustLock(plain)
		waitForTimeout := f.NewActor(b.Locker).WithTimeout(6 * ttl).LockInBackground(fair)
		b.WithTimeout(4 * ttl).RequireLockFails(plain)
		time.Sleep(ttl)
		f.Go(func() { c.WithTimeout(4 * ttl).MustLock(plain).Unlock() })
		waitForTimeout()
		f.Go(func() { d.WithTimeout(4 * ttl).MustLock(plain).Unlock() })
		first.Unlock()
	},
	// A waiter must not poll so often that it exceeds the limit on server load.
	"fast looks": func(f *fixture) {
		f.subscribes = true
		a, b := f.newTwoClients()
		a.MustLock(plain)
		b.WithTimeout(4 * ttl).LockInBackground(plain)
		time.Sleep(ttl / 2)
		f.recordLoad()
	},
	"wait without a pause": func(f *fixture) {
		a := f.newClient()
		a.configure(func(l *link) { l.requestDelay = time.Millisecond }) // Without a delay, no time would pass in the bubble.
		f.flush(allNodes...)
		a.WithTimeout(3 * ttl).MustLock(plain)
		f.recordLoad()
	},
	// Fifty calls on one Locker wait through an outage.
	"no gate": func(f *fixture) {
		a := f.newClient()
		a.partition(1, 2, 3)
		time.AfterFunc(4*ttl, func() { a.heal() })
		for i := range 50 {
			one := f.NewActor(a.Locker).WithName(fmt.Sprint(lockName, i)).WithTimeout(5 * ttl)
			f.Background.Go(func() { one.MustLock(plain).Unlock() })
		}
		f.recordLoad()
	},
}

// Client a releases the lock without knowing the next waiter, and c asks before b gets the message. Client b has waited so
// briefly that the nodes would let a call without Fair overtake it.
func fairCallAfterPlainRelease(f *fixture) {
	f.subscribes = true
	a, b, c := f.newThreeClients()
	first := a.MustLock(plain)
	f.Background.Go(func() { b.AssertCanLockWithin(fair, f.RecoveryLimit()) })
	time.Sleep(nodeTimeout / 10)
	b.configure(func(l *link) { l.messageDelay = nodeTimeout / 10 })
	first.Unlock()
	time.Sleep(time.Millisecond) // A node that still had the key would split the vote, and c would join the queue.
	// With a short timeout, the call would queue without an attempt.
	c.WithTimeout(4 * ttl).MustLock(fair)
	time.Sleep(f.RecoveryLimit()) // Client c holds the lock for longer than b may have to wait.
}
