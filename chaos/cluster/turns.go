package cluster

import (
	"slices"
	"sync"

	"github.com/quorumlock/redlock/chaos/fault"
)

// turns gives the cluster to one fault at a time, in the order in which the faults ask for it. So the faults of a plan
// keep their order even when they run late. All nodes of a fault share its turn.
type turns struct {
	mu sync.Mutex
	// queue holds the turns that have not ended. The first one has the cluster.
	queue []*turn
}

// turn is the time for which one fault has the cluster.
type turn struct {
	// faultText tells the fault from the others of its plan.
	faultText string
	// unfinished counts the nodes of the fault for which done has not been called. turns.mu guards it.
	unfinished int
	// begun is closed when all earlier turns have ended.
	begun    chan struct{}
	prepared sync.Once
}

// await returns when it is the fault's turn. Each node of the fault calls await, and later done.
//
// Only one of these calls runs prepare and returns its error. The other calls wait for it and return nil.
func (t *turns) await(f fault.Fault, prepare func() error) (err error) {
	own := t.join(f)
	<-own.begun
	own.prepared.Do(func() { err = prepare() })
	return err
}

// join returns the turn of a fault, which it adds to the queue for the fault's first node.
func (t *turns) join(f fault.Fault) *turn {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := f.String()
	index := slices.IndexFunc(t.queue, func(queued *turn) bool { return queued.faultText == text })
	if index >= 0 {
		return t.queue[index]
	}
	// A fault at a point lists no nodes, and hits one.
	added := &turn{faultText: text, unfinished: max(1, len(f.Nodes)), begun: make(chan struct{})}
	t.queue = append(t.queue, added)
	if len(t.queue) == 1 {
		close(added.begun)
	}
	return added
}

// done ends the present turn once all nodes of its fault have called it.
func (t *turns) done() {
	t.mu.Lock()
	defer t.mu.Unlock()
	present := t.queue[0]
	present.unfinished--
	if present.unfinished > 0 {
		return
	}
	t.queue = t.queue[1:]
	if len(t.queue) > 0 {
		close(t.queue[0].begun)
	}
}
