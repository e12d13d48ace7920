package redlock

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// State is what the nodes say about a name at one moment. It may be out of date when it
// arrives. Use it for display, never to decide who may act.
type State struct {
	Name string
	// Held says that a majority of the nodes has the same value.
	Held bool
	// Value is that value, and Meta is the text that the holder gave. Both are empty if
	// nobody holds the lock, or if readers do.
	Value, Meta string
	// Readers are the values of the readers that share the name, each on a majority of
	// the nodes. Each node reports its first hundred. With readers, Held is true.
	Readers []string
	// Left is how long a majority will keep the value, unless it is extended. It is
	// negative if the value never expires; such a key is not a lock of this library.
	Left time.Duration
	// Nodes has the answer of each node.
	Nodes []NodeState
}

// NodeState is what one node says about a name.
type NodeState struct {
	Node  string        // its address, or its name (WithNodeNames)
	Value string        // empty if the name is free there, node.ReadersHold if readers share it
	Left  time.Duration // how long the value will live; negative: for ever
	Err   error         // a *NodeError if the node did not answer
}

// Inspect asks all nodes who holds name, and changes nothing. It waits for every node that is
// not silent. ErrNoQuorum: too few nodes answered; State has the answers that
// came.
func (l *Locker) Inspect(ctx context.Context, name string) (State, error) {
	t, err := l.pollName(ctx, name, node.Inspect)
	if err != nil {
		return State{Name: name}, err
	}
	s := State{Name: name}
	on := make(map[string][]time.Duration)
	for i, reply := range t.replies {
		ns := NodeState{Node: l.nodes[i].Addr(), Value: reply.Holder, Left: reply.Left}
		if reply.Err != nil {
			ns.Err = &NodeError{ns.Node, reply.Err}
		}
		s.Nodes = append(s.Nodes, ns)
		if reply.Vote == quorum.Granted {
			on[reply.Holder] = append(on[reply.Holder], reply.Left)
		}
	}
	need := quorum.Majority(len(l.nodes))
	for value, left := range on {
		if len(left) >= need {
			s.Held, s.Value, s.Left = true, value, majorityLeft(left, need)
			_, s.Meta, _ = strings.Cut(value, metaMark)
		}
	}
	if s.Value == node.ReadersHold {
		s.Value, s.Meta = "", ""
		s.Readers = t.readers(need)
		s.Held = len(s.Readers) > 0
	}
	if t.silent() {
		return s, t.noQuorum()
	}
	return s, nil
}

// ForceUnlock deletes the lock on name on all nodes, whoever holds it. It is for
// operators. The old holder does not know yet that it has lost the lock, so for a while
// two clients may hold it. The old holder learns it from its next renewal, at its Until
// at the latest; WithRevocation tells it at once.
//
// If nodes that have the lock cannot be reached, and nobody else takes the lock, the old
// holder may keep it. Look with Inspect, and repeat. It is no error if nobody holds the
// name. ErrNoQuorum: no majority confirmed the deletion. A key that is not a lock, of
// another type, is left alone.
func (l *Locker) ForceUnlock(ctx context.Context, name string) error {
	t, err := l.pollName(ctx, name, node.Force)
	if err != nil {
		return err
	}
	if t.silent() {
		return t.noQuorum()
	}
	return nil
}

func (l *Locker) pollName(ctx context.Context, name string, op node.Op) (tally, error) {
	if err := l.cfg.checkName(name); err != nil {
		return tally{}, detail(ErrConfig, err)
	}
	return l.poll(ctx, node.Request{Op: op, Key: l.key(name), TTL: l.cfg.ttl})
}

// poll asks every node and waits for all answers.
func (l *Locker) poll(ctx context.Context, req node.Request) (tally, error) {
	q, err := l.newPoll(req), l.ready(ctx)
	if err == nil {
		q.req.Decided = ctx.Done() // it wants all answers, but a ForceUnlock must not go out long after it has given up
		q.ask(nil)
		err = await(ctx, l, q.complete)
	}
	return q.tally(), orGaveUp(ctx, err, nil)
}

// readers returns the values that at least need nodes list as readers of the key.
func (t tally) readers(need int) []string {
	on := make(map[string]int)
	var readers []string
	for _, reply := range t.replies {
		for _, value := range reply.Readers {
			if on[value]++; on[value] == need {
				readers = append(readers, value)
			}
		}
	}
	slices.Sort(readers)
	return readers
}

// majorityLeft is how long a majority of the nodes will keep these keys.
func majorityLeft(left []time.Duration, need int) time.Duration {
	finite := make([]time.Duration, 0, len(left))
	for _, d := range left {
		if d >= 0 {
			finite = append(finite, d)
		}
	}
	if len(left)-len(finite) >= need {
		return -1
	}
	slices.Sort(finite)
	return finite[len(left)-need]
}

// Inspect asks all nodes who holds the permits, and changes nothing. It returns a [State]
// for each permit. State.Name is the name of the slot; [Locker.Inspect] and
// [Locker.ForceUnlock] accept it as a name. If others use this semaphore with more
// permits, the additional ones are not shown. The errors are those of [Locker.Inspect];
// with ErrNoQuorum, the States have the answers that came.
func (s *Semaphore) Inspect(ctx context.Context) ([]State, error) {
	names, err := s.slots()
	if err != nil {
		return nil, err
	}
	states := make([]State, len(names))
	err = each(names, func(i int, name string) (err error) {
		states[i], err = s.l.Inspect(ctx, name)
		return err
	})
	return states, err
}

// ForceUnlock deletes all permits on all nodes, whoever holds them. See
// [Locker.ForceUnlock] for what that means for a holder. If others use this semaphore
// with more permits, the additional ones stay.
func (s *Semaphore) ForceUnlock(ctx context.Context) error {
	names, err := s.slots()
	if err != nil {
		return err
	}
	return each(names, func(_ int, name string) error { return s.l.ForceUnlock(ctx, name) })
}

// slots returns the names of the slots. Each slot is an ordinary lock.
func (s *Semaphore) slots() ([]string, error) {
	if _, err := s.lockConfig(nil); err != nil {
		return nil, err
	}
	names := make([]string, s.permits)
	for i := range names {
		names[i] = strings.TrimPrefix(node.SlotKey(s.family, i), s.l.cfg.prefix)
	}
	return names, nil
}

// each calls f for a hundred names at a time, so that the requests to a node go out in few
// batches, and do not crowd out those of locks. It returns the first error, since all errors are about the same nodes.
func each(names []string, f func(i int, name string) error) error {
	errs := make([]error, len(names))
	running := make(chan struct{}, node.MaxSlots)
	var all sync.WaitGroup
	for i, name := range names {
		running <- struct{}{}
		all.Go(func() {
			errs[i] = f(i, name)
			<-running
		})
	}
	all.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
