package ladder

import (
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/internal/scene"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlocktest"
)

const name = "ladder"

var plain workload.How

func lease(d time.Duration) workload.How { return workload.How{Lease: d} }

// schedule is one course of events that a lock has to survive. Its steps wait
// for one another, not for the clock, so that it shows the same on any machine.
type schedule struct {
	name string
	pair []int                  // the clients who hold at once because of its flaw; none for a name that is locked for ever
	play func(p *play, a actor) // a is client 1
}

var schedules = []schedule{
	{"dies holding", nil, func(p *play, a actor) {
		first := a.Gets(plain)
		a.dead.Store(true)
		first.Crash()
		p.actor().Needs(plain, p.Bound())
	}},
	{"dies acquiring", nil, func(p *play, a actor) {
		a.doomed.Store(true)
		a.Within(p.TTL / 3).Fails(plain)
		p.actor().Needs(plain, p.Bound())
	}},
	{"outlives its key", []int{1, 2}, func(p *play, a actor) {
		a.Gets(plain)
		p.actor().Try(plain)
	}},
	{"outlives its key, frees another's", []int{2, 3}, func(p *play, a actor) {
		first := a.Gets(lease(p.TTL / 3))
		p.actor().Gets(lease(p.TTL))
		first.Unlock()
		p.actor().Within(p.TTL / 8).Try(plain)
	}},
	// 1 unlocks in time, but is stopped before the command that deletes, until 2 has the lock.
	{"expires between compare and delete", []int{2, 3}, func(p *play, a actor) {
		first := a.Gets(lease(p.TTL / 3))
		a.deletes.Lock()
		p.Go(first.Unlock)
		second := p.actor().Try(lease(p.TTL))
		a.deletes.Unlock()
		p.Given(second != nil, "client 2 gets the lock")
		first.Unlock() // waits for the one above
		p.actor().Within(p.TTL / 8).Try(plain)
	}},
	// 1 holds on all servers, and one loses its data, as a replica does that is promoted before it
	// has heard of the lock.
	{"restarts empty", []int{1, 2}, func(p *play, a actor) {
		first := a.Gets(plain)
		for len(p.fleet.Keys(name)[name]) < p.fleet.Len() {
			p.inTime(first)
			time.Sleep(time.Millisecond)
		}
		p.forget(a, first, p.fleet.Node(0))
		p.actor().Within(p.TTL / 4).Try(plain)
	}},
	// 1 holds on nodes 1 to 3, since 4 and 5 are down. Node 3 restarts empty, 4 and 5 return,
	// and 2, which never saw the fleet before, tries.
	{"a voter restarts empty", []int{1, 2}, func(p *play, a actor) {
		p.fleet.Node(3).Kill()
		p.fleet.Node(4).Kill()
		p.forget(a, a.Gets(plain), p.fleet.Nodes()[2:]...)
		p.actor().Within(p.TTL / 4).Try(plain)
	}},
}

// forget restarts nodes empty while a holds the lock, and is cut off so that it does not hear of it.
func (p *play) forget(a actor, h *scene.Hold, nodes ...*redlocktest.Node) {
	a.dead.Store(true)
	var all sync.WaitGroup
	for _, n := range nodes {
		all.Go(func() { p.Check(n.RestartEmpty()) })
	}
	all.Wait()
	p.inTime(h)
}

// inTime ends a schedule that shows nothing, since a hold was nearly over when its turn came.
func (p *play) inTime(h *scene.Hold) {
	if p.Log.Now()-h.Record.Call > p.TTL/2 {
		p.Check(errors.New("the servers took too long"))
	}
}
