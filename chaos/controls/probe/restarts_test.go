package probe

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/redlock"
)

// restartSchedules test the quarantine of nodes that have lost their data: when it begins, how long it lasts, and that
// it ends.
var restartSchedules = schedules{
	"no restart guard": func(f *fixture) {
		f.Guard = !f.controlActive
		a, b := f.newTwoClients()
		a.mustLockOnFirstThreeNodes(lease)
		f.restartEmpty(3)
		b.AttemptLock(plain)
	},
	// Client b has nodes 4 and 5, and its request to node 3 is in transit when node 4 is flushed. Client a
	// extends its lock: node 3 is out of reach, and node 4 lacks the value. Then the key of a expires on node
	// 3, and the request of b arrives there.
	"unguarded repair": func(f *fixture) {
		a, b := f.newTwoClients()
		first := a.mustLockOnFirstThreeNodes(workload.How{Lease: 4 * nodeTimeout})
		a.partition(3)
		time.Sleep(4*nodeTimeout - nodeTimeout*9/10)
		b.configure(func(l *link) { l.requestDelay = nodeTimeout * 19 / 20 }, 3)
		time.AfterFunc(nodeTimeout/20, func() {
			f.flush(4)
			for range 2 { // The first extension repairs node 4, and the second counts its vote.
				ctx, stop := context.WithTimeout(f.Ctx, nodeTimeout/10)
				_ = first.Held.(*redlock.Lock).Extend(ctx)
				stop()
			}
		})
		b.WithTimeout(ttl).MustLock(plain)
	},
	// Client b is a service that calls Bootstrap at every start.
	"naive Bootstrap": func(f *fixture) {
		a, b := f.newTwoClients()
		a.mustLockOnFirstThreeNodes(lease)
		f.flush(3)
		_ = b.locker.Bootstrap(f.Ctx) // The unmodified library refuses this call.
		b.AttemptLock(plain)
	},
	"MaxTTL not learnt": func(f *fixture) {
		f.MinQuarantine, f.Fencing = shortTTL, false
		f.lockAndDisconnect()
		f.flush(3)
		// A client that reaches only node 3 starts the quarantine. Any other would know the MaxTTL of the fleet.
		f.MaxTTL = shortTTL
		f.newNode(f.db(3)).Send(protocol.Acquire{Key: "other", Value: "v", TTL: shortTTL}.Request(), func(protocol.Reply) {})
		time.Sleep(nodeTimeout)
		f.attemptLockWithShortTTLClient()
	},
	"no least quarantine": func(f *fixture) {
		f.lockAndDisconnect()
		f.flush(allNodes...)
		f.attemptLockWithShortTTLClient()
	},
	"longer locks forgotten": func(f *fixture) {
		f.MinQuarantine = shortTTL
		a := f.newClient()
		a.mustLockOnFirstThreeNodes(lease)
		_, err := a.locker.SetMaxTTL(f.Ctx, shortTTL)
		f.RequireNoError(err)
		time.Sleep(nodeTimeout) // The slowest node gets the new MaxTTL.
		a.disconnect()
		f.flush(3)
		f.attemptLockWithShortTTLClient()
	},
	"longer locks forgotten by clients": func(f *fixture) {
		f.MinQuarantine = shortTTL
		a, b := f.newTwoClients()
		a.mustLockOnFirstThreeNodes(lease)
		_, err := a.locker.SetMaxTTL(f.Ctx, shortTTL)
		f.RequireNoError(err)
		time.Sleep(ttl/8 + nodeTimeout) // All clients learn the new MaxTTL.
		a.disconnect()
		f.flush(allNodes...)
		b.WithTimeout(2 * ttl).MustLock(workload.How{Lease: shortTTL})
	},
	"renewal beside a double": twoMasters,
	"least quarantine only":   restartFromOldSnapshots,
	"settings forgotten":      restartFromOldSnapshots,
	"clock set forward": func(f *fixture) {
		a, b := f.newTwoClients()
		a.mustLockOnFirstThreeNodes(lease)
		f.flush(3)
		b.RequireLockFails(plain) // This attempt starts the quarantine of node 3.
		f.shiftEpoch(epochQuarantineStart, -time.Hour.Milliseconds(), 3)
		b.WithTimeout(ttl / 2).AttemptLock(plain)
	},
	"clock set back": func(f *fixture) {
		a := f.newClient()
		f.flush(allNodes...)
		a.RequireLockFails(plain) // This attempt starts the quarantines.
		f.shiftEpoch(epochQuarantineStart, time.Minute.Milliseconds(), allNodes...)
		a.AssertCanLockWithin(plain, 2*f.RecoveryLimit())
	},
	// The only clients are short-lived ones that make one attempt, like cron jobs. Ten of them start per TTL.
	"quarantine without end": func(f *fixture) {
		f.flush(allNodes...)
		_, err := f.tryWithNewLocker()
		f.Require(err != nil, "flushed nodes do not vote")
		time.Sleep(ttl)
		f.NewActor(lockFunc(func(ctx context.Context) (*redlock.Lock, error) {
			for ; ; time.Sleep(ttl / 10) {
				if lock, err := f.tryWithNewLocker(); err == nil || ctx.Err() != nil {
					return lock, err
				}
			}
		})).AssertCanLockWithin(plain, f.RecoveryLimit())
	},
	"restart unseen": func(f *fixture) {
		f.checks.Progress = true
		a := f.newClient()
		a.MustLock(plain).Unlock()
		time.Sleep(nodeTimeout) // A request that is still in flight would notice the restart.
		f.restartEmpty(allNodes...)
		time.Sleep(2 * ttl) // No client asks for a lock during this time.
		a.WithTimeout(2 * ttl).MustLock(plain)
	},
	// All nodes are backed up at the same time, which gives each a new master_replid.
	"backup for a restart": func(f *fixture) {
		f.checks.Progress = true
		a := f.newClient()
		a.MustLock(plain).Unlock()
		for _, n := range allNodes {
			f.RequireNoError((&procs.Nodes{Fleet: f.fleet}).Begin(f.Ctx, fault.Fault{Kind: fault.Backup}, n))
		}
		a.WithTimeout(2 * ttl).MustLock(plain)
	},
}

// shortTTL is the TTL of a client that is configured differently from the fleet.
const shortTTL = ttl / 4

// lockAndDisconnect leaves a lease on nodes 1 to 3, and no client that knows the settings of the fleet.
func (f *fixture) lockAndDisconnect() {
	a := f.newClient()
	a.mustLockOnFirstThreeNodes(lease)
	a.disconnect()
}

// attemptLockWithShortTTLClient starts a client that has a short TTL and knows nothing about the fleet. The client
// waits for the lock for most of the fleet's TTL.
func (f *fixture) attemptLockWithShortTTLClient() {
	f.MaxTTL = shortTTL
	f.newClient().WithTimeout(ttl * 3 / 4).AttemptLock(plain)
}

// restartFromOldSnapshots simulates a restart of all nodes from a snapshot taken before the lock was acquired.
func restartFromOldSnapshots(f *fixture) {
	f.MinQuarantine = shortTTL
	f.lockAndDisconnect()
	f.simulateRestartWithData(allNodes...)
	for _, n := range allNodes {
		f.RequireNoError(f.db(n).Del(f.Ctx, lockName).Err())
	}
	f.attemptLockWithShortTTLClient()
}

// lockerWithoutLinks returns a Locker that makes its own connections to the nodes.
func (f *fixture) lockerWithoutLinks() *redlock.Locker {
	l, err := redlock.New(f.fleet.Clients(), redlock.WithTTL(ttl), redlock.WithMinQuarantine(ttl), redlock.WithNodeTimeout(nodeTimeout))
	f.RequireNoError(err)
	f.Defer(func() { _ = l.Close() })
	return l
}

// tryWithNewLocker makes one attempt with a new Locker, and closes the Locker immediately if the attempt fails.
func (f *fixture) tryWithNewLocker() (*redlock.Lock, error) {
	l := f.lockerWithoutLinks()
	lock, err := l.TryLock(f.Ctx, lockName)
	if err != nil {
		_ = l.Close()
	}
	return lock, err
}
