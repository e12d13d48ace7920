package probe

import (
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/internal/scene"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

const (
	longTTL = 20 * ttl

	// catchUpTime is enough for clients to notice a restart, and to let the node vote again.
	catchUpTime = 2 * ttl
)

var longLease = workload.How{Lease: longTTL}

// longLocks are the schedules in which nodes restart under a lock that is longer than the MaxTTL.
var longLocks = schedules{
	"no copy":           oneNodeLosesLongLock,
	"grants not listed": oneNodeLosesLongLock,
	// The first node, from which the control copies, does not have the lock.
	"copy from one source": func(w *world) {
		a, b := w.twoWithLongLocks()
		a.cut(1, 2)
		a.Gets(longLease)
		w.flush(3)
		b.Within(catchUpTime).Try(plain)
	},
	// Node 4 copies from nodes 1 to 3, of which only node 3 has the lock, and only by a copy.
	"copies not listed": func(w *world) {
		a, b := w.twoWithLongLocks()
		a.cut(1, 2)
		a.Gets(longLease)
		w.flush(3)
		b.Within(catchUpTime).Fails(plain)
		w.flush(4)
		b.Within(catchUpTime).Try(plain)
	},
	"renewals not listed": func(w *world) {
		a, b := w.twoWithLongLocks()
		a.cut(4, 5)
		w.Check(w.extendForLong(a.Gets(lease)))
		w.flush(3)
		b.Within(catchUpTime).Try(plain)
	},
	// Node 3 has restarted with its data. It gets the extension just before its catch-up, and nodes 1 and 2
	// get it just after. So the catch-up takes the lock for a released one.
	"long renewal in quarantine": func(w *world) {
		a, b := w.twoWithLongLocks()
		a.cut(4, 5)
		hold := a.Gets(plain)
		w.eachClient(func(ls links) { ls.drop(op(node.Settle), 3) })
		w.shiftEpoch(identity, 0, 3)
		time.Sleep(catchUpTime)
		a.configure(func(l *link) { l.blockAt = op(node.Extend) }, 1, 2)
		w.Beside.Go(func() { _ = w.extendForLong(hold) }) // The unchanged library finds no majority.
		time.Sleep(timeout / 4)
		b.mend(3)
		b.Within(timeout / 2).Fails(plain) // This attempt starts the catch-up.
		a.deliverHeldBack()
		time.Sleep(timeout / 4)
		a.cut()
		b.Within(2 * ttl).Try(plain)
	},
	// Only the silent nodes 1 and 2 still have the lock. Nodes 4 and 5 have the note of another long lock.
	"no wait for a silent node": func(w *world) {
		a, b := w.twoWithLongLocks()
		a.On("other").Gets(longLease)
		a.onThree(longLease)
		w.eachClient(func(ls links) { ls.cut(1, 2) })
		w.flush(3)
		b.Within(2 * catchUpTime).Try(plain)
	},
	"long locks waited out": func(w *world) {
		a, b := w.twoWithLongLocks()
		a.On("other").Gets(longLease)
		w.flush(1, 2, 3)
		b.Needs(plain, w.Bound())
	},
	// Node 3 misses the release, and then restarts with its data.
	"released long lock kept": func(w *world) {
		a, b := w.twoWithLongLocks()
		hold := a.Gets(longLease)
		time.Sleep(timeout)
		a.cut(3)
		hold.Unlock()
		w.shiftEpoch(identity, 0, 3)
		for range 4 { // These locks make client b notice the restart, and start the catch-up.
			b.On("other").Gets(plain).Unlock()
			time.Sleep(catchUpTime / 2)
		}
		w.recordLeftovers()
	},
	// A Locker learns from its nodes that no majority votes only if it has created those nodes itself.
	"loss of a long lock unseen": func(w *world) {
		hold := w.Actor(workload.Redlock{Locker: w.lockerWithoutLinks()}).Gets(longLease)
		b := w.client()
		w.Go(func() {
			<-hold.Held.Context().Done()
			hold.Unlock()
		})
		w.flush(allNodes...)
		b.Within(2 * catchUpTime).Gets(plain)
	},
}

func oneNodeLosesLongLock(w *world) {
	a, b := w.twoWithLongLocks()
	a.onThree(longLease)
	w.flush(3)
	b.Within(catchUpTime).Try(plain)
}

func (w *world) twoWithLongLocks() (a, b client) {
	w.ttlLimit = longTTL
	return w.two()
}

func (w *world) extendForLong(hold *scene.Hold) error {
	return hold.Held.(*redlock.Lock).ExtendFor(w.Ctx, longTTL)
}

// eachClient changes the links of every client, and those of the operator.
func (w *world) eachClient(change func(links)) {
	for ofClient := range slices.Chunk(w.links, nodes) {
		change(ofClient)
	}
}

func init() {
	maps.Copy(all, longLocks)
	for name := range longLocks {
		planChanges[name] = planWith(func(p fault.Plan) bool { return p.LongTTL > 0 && !p.Leases && !p.Routine })
	}
}
