package cluster

import (
	"slices"
	"sync"

	"github.com/quorumlock/redlock/chaos/fault"
)

// turns serializes faults in FIFO order, so that the faults of a plan keep their order even when they run late. All
// nodes of a fault share its turn.
type turns struct {
	mu sync.Mutex
	// queue holds the turns that have not ended. The first turn is active.
	queue []*turn
}

// turn is the period in which one fault has exclusive use of the cluster.
type turn struct {
	// faultText identifies the fault within its plan.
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
	// A fault with a failpoint lists no nodes, but affects one.
	added := &turn{faultText: text, unfinished: max(1, len(f.Nodes)), begun: make(chan struct{})}
	t.queue = append(t.queue, added)
	if len(t.queue) == 1 {
		close(added.begun)
	}
	return added
}

// done ends the active turn once it has been called for every node of the fault.
func (t *turns) done() {
	t.mu.Lock()
	defer t.mu.Unlock()
	active := t.queue[0]
	active.unfinished--
	if active.unfinished > 0 {
		return
	}
	t.queue = t.queue[1:]
	if len(t.queue) > 0 {
		close(t.queue[0].begun)
	}
}
