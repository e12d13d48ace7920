package ladder

import (
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/internal/scene"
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
	// doubleHolders are the two clients that hold a flawed lock at the same time. It is nil if the flaw leaves the name
	// locked for ever.
	doubleHolders []int
	// play runs the steps. The actor a is client 1.
	play func(p *play, a actor)
}

var schedules = []schedule{
	{"the holder crashes", nil, func(p *play, a actor) {
		first := a.Gets(plain)
		a.dead.Store(true)
		first.Crash()
		p.actor().Needs(plain, p.Bound())
	}},
	{"a client crashes during acquisition", nil, func(p *play, a actor) {
		a.diesAfterCommand.Store(true)
		a.Within(p.TTL / 3).Fails(plain)
		p.actor().Needs(plain, p.Bound())
	}},
	{"the key expires while the lock is in use", []int{1, 2}, func(p *play, a actor) {
		a.Gets(plain)
		p.actor().Try(plain)
	}},
	{"a holder unlocks after its key has expired", []int{2, 3}, func(p *play, a actor) {
		first := a.Gets(lease(p.TTL / 3))
		p.actor().Gets(lease(p.TTL))
		first.Unlock()
		p.actor().Within(p.TTL / 8).Try(plain)
	}},
	// Client 1 unlocks in time, but is paused before the command that deletes the key, until client 2 has the lock.
	{"the key expires between compare and delete", []int{2, 3}, func(p *play, a actor) {
		first := a.Gets(lease(p.TTL / 3))
		a.deleteGate.Lock()
		p.Go(first.Unlock)
		second := p.actor().Try(lease(p.TTL))
		a.deleteGate.Unlock()
		p.Given(second != nil, "client 2 acquires the lock")
		first.Unlock() // This call waits until the concurrent Unlock has returned.
		p.actor().Within(p.TTL / 8).Try(plain)
	}},
	// Client 1 holds the lock on all servers. One server then loses its data, like a replica that is promoted before it
	// has received the lock.
	{"a server restarts without data", []int{1, 2}, func(p *play, a actor) {
		first := a.Gets(plain)
		for len(p.fleet.Keys(lockName)[lockName]) < p.fleet.Len() {
			p.requireTimeLeft(first)
			time.Sleep(time.Millisecond)
		}
		p.restartEmpty(a, first, p.fleet.Node(0))
		p.actor().Within(p.TTL / 4).Try(plain)
	}},
	// Client 1 holds the lock on nodes 1 to 3, since nodes 4 and 5 are down. Node 3 restarts empty, and nodes 4 and 5
	// return. Then client 2, which has never seen the fleet, tries the lock.
	{"a member of the quorum restarts without data", []int{1, 2}, func(p *play, a actor) {
		p.fleet.Node(3).Kill()
		p.fleet.Node(4).Kill()
		p.restartEmpty(a, a.Gets(plain), p.fleet.Nodes()[2:]...)
		p.actor().Within(p.TTL / 4).Try(plain)
	}},
}

// restartEmpty restarts nodes without their data while an actor holds the lock. It first cuts the actor off, so that
// the actor cannot notice the loss.
func (p *play) restartEmpty(a actor, h *scene.Hold, nodes ...*redlocktest.Node) {
	a.dead.Store(true)
	var all sync.WaitGroup
	for _, n := range nodes {
		all.Go(func() { p.Check(n.RestartEmpty()) })
	}
	all.Wait()
	p.requireTimeLeft(h)
}

// requireTimeLeft ends the schedule with an error if half of a hold's TTL has passed. The hold could otherwise expire
// before the next step, which would hide the flaw.
func (p *play) requireTimeLeft(h *scene.Hold) {
	if p.Log.Now()-h.Record.Call > p.TTL/2 {
		p.Check(errors.New("the servers were too slow: more than half of the lock's TTL has elapsed"))
	}
}
