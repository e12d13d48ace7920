package probe

import (
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
)

// regressionSchedules have no control. They are variants of other schedules, and minimal reproductions of bugs that
// random plans found in the library.
var regressionSchedules = schedules{
	"suspended reader":            suspendedHolder(shared, plain),
	"suspended permit holder":     suspendedHolder(permitOutOf(1), permitOutOf(1)),
	"suspended lease holder":      suspendedHolder(lease, plain),
	"suspended multi-lock holder": suspendedHolder(workload.How{With: []string{"other"}}, plain),
	// The machine of b is suspended before the message about its grant arrives. Meanwhile the keys expire, and
	// c acquires the lock.
	"suspended waiter": func(f *fixture) {
		first, b, c := f.prepareHandoff()
		b.LockInBackground(plain)
		b.partition()
		b.holdBackMessages()
		first.Unlock()
		f.suspendClients(2 * ttl)
		c.MustLock(plain)
		b.deliverHeldBack()
		b.heal()
		time.Sleep(nodeTimeout)
	},
	// The node's clock is set back by as much as the message is late, so the handoff seems to follow the
	// last poll.
	"a clock step hides a late message": lateMessage(7 * ttl / 10),
	// The keys that were handed off to b are deleted by force, and c acquires the lock. Client b polls before
	// the messages about the handoff arrive.
	"late message after ForceUnlock": func(f *fixture) {
		first, b, c := f.prepareHandoff()
		b.LockInBackground(plain)
		b.holdBackMessages()
		first.Unlock()
		time.Sleep(time.Millisecond)
		f.RequireNoError(c.locker.ForceUnlock(f.Ctx, lockName))
		c.MustLock(plain)
		time.Sleep(ttl / 8)
		b.deliverHeldBack()
		time.Sleep(nodeTimeout)
	},
	// Client b extends its lease on nodes 3 to 5, and detaches the lock. The messages about the handoff from
	// nodes 4 and 5 arrive when the original lease would have ended.
	"Detach after ExtendFor": func(f *fixture) {
		first, b, c := f.prepareHandoff()
		waitForLock := b.LockInBackground(workload.How{Lease: ttl / 4})
		b.holdBackMessages(4, 5)
		first.Unlock()
		second := waitForLock()
		b.partition(1, 2)
		f.RequireNoError(second.Held.(*redlock.Lock).ExtendFor(f.Ctx, ttl))
		_, err := freezeUntil(second).Detach()
		f.RequireNoError(err)
		time.Sleep(ttl/4 + nodeTimeout)
		b.deliverHeldBack()
		time.Sleep(nodeTimeout / 10)
		c.WithTimeout(2 * ttl).MustLock(plain).Unlock()
		time.Sleep(time.Until(second.Held.Until()))
	},
	"Lock pauses while a minority votes":    backsOff(plain, lockName),
	"Fair pauses while a minority votes":    backsOff(fair, lockName),
	"RLock pauses while a minority votes":   backsOff(shared, lockName),
	"Acquire pauses while a minority votes": backsOff(permitOutOf(1), lockName+":{"+lockName+"}:permit:0"),
	// The lock is handed off when nodes 4 and 5 have the queue entry of b, and nodes 2 and 3 do not yet. So b
	// gets grants from two nodes, and the key is free on three. Client b must release those grants before its
	// next round.
	"a waiter is not blocked by its own partial grant": func(f *fixture) {
		first, b, _ := f.prepareHandoff()
		f.flush(1)
		b.configure(func(l *link) { l.requestDelay = nodeTimeout * 9 / 10 }, 2, 3)
		waitForLock := b.LockInBackground(plain)
		first.Unlock()
		if free := time.Now(); waitForLock() == nil || time.Since(free) > ttl/2 {
			f.t.Errorf("the free lock was not acquired promptly: the call returned after %v", time.Since(free))
		}
	},
	// Node 1 is in quarantine and takes no part in the handoff, so it keeps the queue entry of b. Detach
	// must remove that entry as Unlock does, or later waiters would queue behind an entry without a waiter.
	"Detach leaves the queues": func(f *fixture) {
		first, b, _ := f.prepareHandoff()
		f.flush(1)
		waitForLock := b.LockInBackground(plain)
		first.Unlock()
		_, err := waitForLock().Held.(*redlock.Lock).Detach()
		f.RequireNoError(err)
		time.Sleep(nodeTimeout / 10)
		if n := f.db(1).ZCount(f.Ctx, keyspace.Queue(lockName), "0", "+inf").Val(); n > 0 {
			f.t.Errorf("node 1 has %d queue entries, want none", n)
		}
	},
}

// backsOff returns a schedule with two nodes in quarantine, and the key of a dead client on a third. A waiter
// must back off between its rounds until a quarantine ends or the key expires.
func backsOff(how workload.How, key string) func(*fixture) {
	return func(f *fixture) {
		f.subscribes = true
		a := f.newClient()
		a.configure(func(l *link) { l.requestDelay = time.Millisecond })
		f.RequireNoError(f.db(3).Set(f.Ctx, key, "of a dead client", ttl).Err())
		f.flush(4, 5)
		a.WithTimeout(3 * ttl).AttemptLock(how).Unlock()
		for i, l := range a.links {
			if n := l.sent.Load(); n > 200 { // The limit allows ten polls per TTL, and some rounds.
				f.t.Errorf("node %d got %d requests within %v", i+1, n, f.Log.Now())
			}
		}
	}
}
