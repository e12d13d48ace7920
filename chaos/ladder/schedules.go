package ladder

import (
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/internal/scenario"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlocktest"
)

const lockName = "ladder"

var plain workload.How

func lease(d time.Duration) workload.How { return workload.How{Lease: d} }

// schedule is one sequence of events that a lock has to survive. Its steps wait for one another, not for the clock, so
// that it has the same result on any machine.
type schedule struct {
	name string
	// doubleHolders are the two clients that hold a flawed lock at the same time. It is nil if the flaw leaves the lock
	// held permanently.
	doubleHolders []int
	// run executes the steps. The actor a is client 1.
	run func(f *fixture, a actor)
}

var schedules = []schedule{
	{"the holder crashes", nil, func(f *fixture, a actor) {
		first := a.MustLock(plain)
		a.dead.Store(true)
		first.Crash()
		f.newActor().AssertCanLockWithin(plain, f.RecoveryLimit())
	}},
	{"a client crashes during acquisition", nil, func(f *fixture, a actor) {
		a.diesAfterCommand.Store(true)
		a.WithTimeout(f.TTL / 3).RequireLockFails(plain)
		f.newActor().AssertCanLockWithin(plain, f.RecoveryLimit())
	}},
	{"the key expires while the lock is in use", []int{1, 2}, func(f *fixture, a actor) {
		a.MustLock(plain)
		f.newActor().AttemptLock(plain)
	}},
	{"a holder unlocks after its key has expired", []int{2, 3}, func(f *fixture, a actor) {
		first := a.MustLock(lease(f.TTL / 3))
		f.newActor().MustLock(lease(f.TTL))
		first.Unlock()
		f.newActor().WithTimeout(f.TTL / 8).AttemptLock(plain)
	}},
	// Client 1 unlocks in time, but is paused before the command that deletes the key, until client 2 has the lock.
	{"the key expires between compare and delete", []int{2, 3}, func(f *fixture, a actor) {
		first := a.MustLock(lease(f.TTL / 3))
		a.deleteGate.Lock()
		f.Go(first.Unlock)
		second := f.newActor().AttemptLock(lease(f.TTL))
		a.deleteGate.Unlock()
		f.Require(second != nil, "client 2 acquires the lock")
		first.Unlock() // This call waits until the concurrent Unlock has returned.
		f.newActor().WithTimeout(f.TTL / 8).AttemptLock(plain)
	}},
	// Client 1 holds the lock on all servers. One server then loses its data, like a replica that is promoted before it
	// has received the lock.
	{"a server restarts without data", []int{1, 2}, func(f *fixture, a actor) {
		first := a.MustLock(plain)
		for len(f.fleet.Keys(lockName)[lockName]) < f.fleet.Len() {
			f.requireTimeLeft(first)
			time.Sleep(time.Millisecond)
		}
		f.restartEmpty(a, first, f.fleet.Node(0))
		f.newActor().WithTimeout(f.TTL / 4).AttemptLock(plain)
	}},
	// Client 1 holds the lock on nodes 1 to 3, since nodes 4 and 5 are down. Node 3 restarts empty, and nodes 4 and 5
	// return. Then client 2, which has never seen the fleet, tries the lock.
	{"a member of the quorum restarts without data", []int{1, 2}, func(f *fixture, a actor) {
		f.fleet.Node(3).Kill()
		f.fleet.Node(4).Kill()
		f.restartEmpty(a, a.MustLock(plain), f.fleet.Nodes()[2:]...)
		f.newActor().WithTimeout(f.TTL / 4).AttemptLock(plain)
	}},
}

// restartEmpty restarts nodes without their data while an actor holds the lock. It first disconnects the actor, so that
// the actor cannot notice the loss.
func (f *fixture) restartEmpty(a actor, h *scenario.Hold, nodes ...*redlocktest.Node) {
	a.dead.Store(true)
	var all sync.WaitGroup
	for _, n := range nodes {
		all.Go(func() { f.RequireNoError(n.RestartEmpty()) })
	}
	all.Wait()
	f.requireTimeLeft(h)
}

// requireTimeLeft ends the schedule with an error if half of a hold's TTL has passed. The hold could otherwise expire
// before the next step, which would hide the flaw.
func (f *fixture) requireTimeLeft(h *scenario.Hold) {
	if f.Log.Now()-h.Record.Call > f.TTL/2 {
		f.RequireNoError(errors.New("the servers were too slow: more than half of the lock's TTL has elapsed"))
	}
}
