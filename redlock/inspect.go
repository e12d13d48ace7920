package redlock

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/forceunlock"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// State is what the nodes say about a name at one moment. It may be out of date when it
// arrives. Use it for display, never to decide who may act.
type State struct {
	// Name is the name that was inspected.
	Name string
	// Held says that a majority of the nodes has the same value.
	Held bool
	// Value is the value that a majority of the nodes has, and Meta is the text that its holder
	// gave to the option [Meta]. Both are empty if nobody holds the lock, or if readers do. If the
	// readers have another namespace, Value is their marker; see [NodeState].
	Value, Meta string
	// Readers are the values of the readers that share the name, each on a majority of
	// the nodes. With readers, Held is true. A node reports at most a hundred, and then counts
	// as having those of the other nodes too. So a list of a hundred or more may be incomplete.
	Readers []string
	// Left is how long a majority will keep the value, unless it is extended. It is
	// negative if the value never expires; such a key is not a lock of this library.
	Left time.Duration
	// Nodes has the answer of each node.
	Nodes []NodeState
}

// NodeState is what one node says about a name.
type NodeState struct {
	// Node is the address of the node, or its name from WithNodeNames.
	Node string
	// Value is what the key holds there. It is empty if the name is free, and "redlock:shared" if readers
	// share it. For readers with a namespace, a colon and the namespace follow.
	Value string
	// Left is how long the value will live. It is negative if the value never expires.
	Left time.Duration
	// Err is a *NodeError if the node did not answer.
	Err error
}

// Inspect asks all nodes who holds name, and changes nothing. It waits until every node has
// answered or has timed out. If too few nodes answered, it returns [ErrNoQuorum], together with a
// State that has the answers that did arrive.
func (l *Locker) Inspect(ctx context.Context, name string) (State, error) {
	defer runtime.KeepAlive(l)
	return inspect(ctx, l.group(), strings.Clone(name))
}

// ForceUnlock deletes the lock on name on all nodes, whoever holds it. It is meant for operators.
// The old holder does not know yet that it has lost the lock, so for a while two clients may hold
// it. The old holder learns of the loss from its next renewal, and at its Until at the latest. With
// [WithRevocation] it learns at once.
//
// If some nodes that have the lock cannot be reached, and nobody else has it at its next renewal, the old
// holder may keep it. Such a node also keeps its key until the key expires, unless the old holder
// releases it. Check with [Locker.Inspect], and repeat the call if necessary. A key of another
// Redis type is not a lock, and is left alone.
//
// ForceUnlock first reads who holds the lock, and deletes only those holders. If the lock changes hands in between,
// as through Unlock or [Locker.Resume], the new holder keeps it. That is not an error, and neither is a free lock.
// If the nodes disagree about the holder, the call takes up to 250 ms longer, to let an acquisition in progress finish.
//
// ForceUnlock returns [ErrNoQuorum] if no majority has confirmed the deletion. The deletion may then still happen, but
// it does not affect later holders.
func (l *Locker) ForceUnlock(ctx context.Context, name string) error {
	defer runtime.KeepAlive(l)
	return forceunlock.New(l.group(), strings.Clone(name)).Run(ctx)
}

// Inspect asks all nodes who holds the permits, and changes nothing. It returns a [State]
// for each permit. State.Name is the name of the slot; [Locker.Inspect] and
// [Locker.ForceUnlock] accept it as a name. If others use this semaphore with more
// permits, the additional ones are not shown. The errors are those of [Locker.Inspect];
// with ErrNoQuorum, the States have the answers that came.
func (s *Semaphore) Inspect(ctx context.Context) ([]State, error) {
	defer runtime.KeepAlive(s)
	names, err := s.semaphore().SlotNames()
	if err != nil {
		return nil, err
	}
	return inspectAll(ctx, s.semaphore().Group(), names)
}

// ForceUnlock deletes all permits on all nodes, whoever holds them. See
// [Locker.ForceUnlock] for what that means for a holder. If others use this semaphore
// with more permits, the additional ones stay.
func (s *Semaphore) ForceUnlock(ctx context.Context) error {
	defer runtime.KeepAlive(s)
	names, err := s.semaphore().SlotNames()
	if err != nil {
		return err
	}
	return forceunlock.New(s.semaphore().Group(), names...).Run(ctx)
}

func inspect(ctx context.Context, group *broadcast.Group, name string) (State, error) {
	state := State{Name: name}
	if err := group.Settings.CheckNameOrSlot(name); err != nil {
		return state, errs.Detail(ErrConfig, err)
	}
	t, err := group.Gather(ctx, protocol.Inspect{Key: group.Settings.Keys.Key(name)}.Request())
	if err != nil {
		return state, err
	}
	for i, reply := range t.Replies {
		nodeState := NodeState{Node: group.Nodes[i].Addr(), Value: reply.Holder, Left: reply.Left}
		if reply.Err != nil {
			nodeState.Err = group.NodeError(i, reply.Err)
		}
		state.Nodes = append(state.Nodes, nodeState)
	}
	state.setHolder(t, group.Majority(), protocol.ReadersMarkerIn(group.Settings.Keys.Namespace))
	if t.TooFewVoted() {
		return state, t.NoQuorumError()
	}
	return state, nil
}

// setHolder fills in who holds the name, if a majority of the replies agrees on that.
func (s *State) setHolder(t broadcast.Tally, majority int, readersMarker string) {
	lifetimesByValue := make(map[string][]time.Duration)
	for _, reply := range t.Replies {
		if reply.Vote == quorum.Granted {
			lifetimesByValue[reply.Holder] = append(lifetimesByValue[reply.Holder], reply.Left)
		}
	}
	for value, lifetimes := range lifetimesByValue {
		if len(lifetimes) < majority {
			continue
		}
		s.Left = majorityLifetime(lifetimes, majority)
		if value == readersMarker {
			s.Readers = readersOnMajority(t, majority)
			s.Held = len(s.Readers) > 0
			continue
		}
		s.Held = true
		s.Value = value
		if !protocol.IsReadersMarker(value) {
			s.Meta = claim.MetaOf(value)
		}
	}
}

// readersOnMajority returns the listed readers that a majority of the nodes has, in sorted order.
//
// A node whose list is cut off counts for every reader. It lists those that expire first, and one batch of renewals
// replaces all of these. So two nodes with the same thousand readers may list none in common.
func readersOnMajority(t broadcast.Tally, majority int) []string {
	cutLists := 0
	var listed []string
	wholeListsByReader := make(map[string]int)
	for _, reply := range t.Replies {
		listed = append(listed, reply.Readers...)
		if len(reply.Readers) >= protocol.MaxListedReaders {
			cutLists++
			continue
		}
		for _, reader := range reply.Readers {
			wholeListsByReader[reader]++
		}
	}
	slices.Sort(listed)
	var readers []string
	for _, reader := range slices.Compact(listed) {
		if wholeListsByReader[reader]+cutLists >= majority {
			readers = append(readers, reader)
		}
	}
	return readers
}

// majorityLifetime returns how long a majority of the nodes will keep a key, given its lifetime on each node
// that has it. A negative lifetime means that the key never expires.
func majorityLifetime(lifetimes []time.Duration, majority int) time.Duration {
	finite := make([]time.Duration, 0, len(lifetimes))
	for _, lifetime := range lifetimes {
		if lifetime >= 0 {
			finite = append(finite, lifetime)
		}
	}
	if len(lifetimes)-len(finite) >= majority {
		return -1
	}
	slices.Sort(finite)
	return finite[len(lifetimes)-majority]
}

// maxConcurrentNames is how many names inspectAll works on concurrently. It is high enough for requests to be sent
// in batches, and low enough not to delay the requests that acquire and renew locks.
const maxConcurrentNames = 100

// inspectAll inspects many names. After an error, the states still have the replies that have arrived. It returns only
// the first error, since the others would report the same failed nodes.
func inspectAll(ctx context.Context, group *broadcast.Group, names []string) ([]State, error) {
	states := make([]State, len(names))
	results := make([]error, len(names))
	running := make(chan struct{}, maxConcurrentNames)
	var calls sync.WaitGroup
	for i, name := range names {
		running <- struct{}{}
		calls.Go(func() {
			states[i], results[i] = inspect(ctx, group, name)
			<-running
		})
	}
	calls.Wait()
	return states, cmp.Or(results...)
}
