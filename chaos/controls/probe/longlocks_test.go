package probe

import (
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/internal/scenario"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/redlock"
)

const (
	longTTL = 20 * ttl

	// catchUpTime is enough for clients to notice a restart, and to let the node vote again.
	catchUpTime = 2 * ttl
)

var longLease = workload.How{Lease: longTTL}

// longLockSchedules restart nodes while a long lock, whose TTL exceeds the MaxTTL, is held. After its quarantine, a
// node must copy such locks from the other nodes before it votes. That step is called the catch-up.
var longLockSchedules = schedules{
	"no copy":           oneNodeLosesLongLock,
	"grants not listed": oneNodeLosesLongLock,
	// The first node, from which the control copies, does not have the lock.
	"copy from one source": func(f *fixture) {
		a, b := f.newTwoClients()
		a.partition(1, 2)
		a.MustLock(longLease)
		a.disconnect()
		f.flush(3)
		b.WithTimeout(catchUpTime).AttemptLock(plain)
	},
	// Node 4 copies from nodes 1 to 3, of which only node 3 has the lock, and only by a copy.
	"copies not listed": func(f *fixture) {
		a, b := f.newTwoClients()
		a.partition(1, 2)
		a.MustLock(longLease)
		a.disconnect()
		f.flush(3)
		b.WithTimeout(catchUpTime).RequireLockFails(plain)
		f.flush(4)
		b.WithTimeout(catchUpTime).AttemptLock(plain)
	},
	"renewals not listed": func(f *fixture) {
		a, b := f.newTwoClients()
		a.partition(4, 5)
		f.RequireNoError(f.extendToLongTTL(a.MustLock(lease)))
		a.disconnect()
		f.flush(3)
		b.WithTimeout(catchUpTime).AttemptLock(plain)
	},
	// Node 3 has restarted with its data. It receives the extension just before its catch-up, and nodes 1 and 2
	// receive it just after. The catch-up therefore treats the lock as released.
	"long renewal in quarantine": func(f *fixture) {
		a, b := f.newTwoClients()
		a.partition(4, 5)
		hold := a.MustLock(plain)
		f.eachClient(func(ls links) { ls.dropRequests(hasOp(protocol.OpCatchUp), 3) })
		f.simulateRestartWithData(3)
		time.Sleep(catchUpTime + nodeTimeout*5/4) // The catch-up that the last periodic check started has timed out.
		a.configure(func(l *link) { l.blockAt = hasOp(protocol.OpExtend) }, 1, 2)
		f.Background.Go(func() { _ = f.extendToLongTTL(hold) }) // The unmodified library finds no majority.
		time.Sleep(nodeTimeout / 4)
		b.heal(3)
		b.WithTimeout(nodeTimeout / 2).RequireLockFails(plain) // This attempt starts the catch-up.
		a.deliverHeldBack()
		time.Sleep(nodeTimeout / 4)
		a.disconnect()
		b.WithTimeout(2 * ttl).AttemptLock(plain)
	},
	// Only the unreachable nodes 1 and 2 still have the lock. Nodes 4 and 5 know that long locks are in use, because
	// they have granted another one.
	"no wait for a silent node": func(f *fixture) {
		a, b := f.newTwoClients()
		a.WithName("other").MustLock(longLease)
		a.mustLockOnFirstThreeNodes(longLease)
		a.disconnect()
		b.partition(1, 2)
		f.flush(3)
		b.WithTimeout(2 * catchUpTime).AttemptLock(plain)
	},
	"long locks waited out": func(f *fixture) {
		a, b := f.newTwoClients()
		a.WithName("other").MustLock(longLease)
		f.flush(1, 2, 3)
		b.AssertCanLockWithin(plain, f.RecoveryLimit())
	},
	// Node 3 misses the release, and then restarts with its data.
	"released long lock kept": func(f *fixture) {
		a, b := f.newTwoClients()
		hold := a.MustLock(longLease)
		time.Sleep(nodeTimeout)
		a.partition(3)
		hold.Unlock()
		f.simulateRestartWithData(3)
		for range 4 { // These locks make client b notice the restart, and start the catch-up.
			b.WithName("other").MustLock(plain).Unlock()
			time.Sleep(catchUpTime / 2)
		}
		f.recordLeftovers()
	},
	"loss of a long lock unseen": func(f *fixture) {
		hold := f.newClient().MustLock(longLease)
		b := f.newClient()
		f.Go(func() {
			<-hold.Held.Context().Done()
			hold.Unlock()
		})
		f.flush(allNodes...)
		b.WithTimeout(2 * catchUpTime).MustLock(plain)
	},
}

func oneNodeLosesLongLock(f *fixture) {
	a, b := f.newTwoClients()
	a.mustLockOnFirstThreeNodes(longLease)
	a.disconnect()
	f.flush(3)
	b.WithTimeout(catchUpTime).AttemptLock(plain)
}

func (f *fixture) extendToLongTTL(hold *scenario.Hold) error {
	return hold.Held.(*redlock.Lock).ExtendFor(f.Ctx, longTTL)
}

// eachClient changes the links of every client, including the Locker that bootstrapped the fleet.
func (f *fixture) eachClient(change func(links)) {
	for ofClient := range slices.Chunk(f.links, nodeCount) {
		change(ofClient)
	}
}

func init() {
	maps.Copy(allSchedules, longLockSchedules)
	for name := range longLockSchedules {
		planChanges[name] = planWith(func(p fault.Plan) bool { return p.LongTTL > 0 && !p.Leases && !p.Routine })
	}
}
