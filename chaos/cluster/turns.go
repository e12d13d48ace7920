package cluster

import (
	"sync"

	"github.com/quorumlock/redlock/chaos/fault"
)

// turns lets one fault at a time have the cluster. The nodes of a fault share its turn.
type turns struct {
	mu sync.Mutex
	// idle is signalled when a turn ends.
	idle *sync.Cond
	// current is the text of the fault that has the turn.
	current string
	// unfinished counts the nodes of that fault for which done has not been called. It is 0 between turns.
	unfinished int
}

// await returns when it is the fault's turn. Each node of the fault calls await, and later done.
//
// The first node of a fault to get here calls prepare, while the others wait. They get no error from it.
func (t *turns) await(f fault.Fault, prepare func() error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.unfinished > 0 && t.current != f.String() {
		t.idle.Wait()
	}
	if t.unfinished > 0 {
		return nil
	}
	t.current = f.String()
	t.unfinished = max(1, len(f.Nodes))
	return prepare()
}

// done ends the turn once all nodes of the fault have called it.
func (t *turns) done() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unfinished--
	t.idle.Broadcast()
}
