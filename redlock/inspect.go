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

// State is a snapshot of a lock as reported by the nodes. It may already be stale when it is returned, so use it only
// for display, never to decide whether a client may proceed.
type State struct {
	// Name is the name of the inspected lock.
	Name string
	// Held reports whether a majority of the nodes store the same value.
	Held bool
	// Value is the value stored on a majority of the nodes, and Meta is the metadata that the holder attached with the
	// [Meta] option. Both are empty if the lock is free or shared. If it is shared by readers in a different namespace,
	// Value is the shared lock marker described in [NodeState].
	//
	// While a [MinHold] keeps a released lock, its Meta ends with "ended". If this library did not write the key, Meta
	// is empty and Value is the key's content. That may be application data, so log Meta rather than Value.
	Value, Meta string
	// Readers contains the value of each reader that holds the lock on a majority of the nodes. If there are any
	// readers, Held is true. Each node reports at most 100 readers, so a list of 100 or more may be incomplete. A node
	// that reaches this limit is assumed to also store the readers reported by other nodes.
	Readers []string
	// Left is how long the value will remain on a majority of the nodes unless it is extended. It is negative if the
	// key never expires, which means that it is not a lock created by this library.
	Left time.Duration
	// Nodes contains the response from each node.
	Nodes []NodeState
}

// NodeState is the state of a lock on a single node.
type NodeState struct {
	// Node is the node's address, or the name assigned with WithNodeNames.
	Node string
	// Value is the value of the lock's key on this node. It is empty if the lock is free. For a shared lock, it is the
	// marker "redlock:shared", followed by a colon and the readers' namespace if they use one.
	Value string
	// Left is the key's remaining TTL. It is negative if the key never expires.
	Left time.Duration
	// Err is a *NodeError if the node did not respond, or replied with an error such as WRONGTYPE or NOPERM.
	Err error
}

// Inspect returns the current state of the named lock without modifying it. It waits for every node to respond or time
// out. If too few nodes respond without an error, it returns [ErrNoQuorum] along with a State containing the responses
// received.
func (l *Locker) Inspect(ctx context.Context, name string) (State, error) {
	defer runtime.KeepAlive(l)
	return inspect(ctx, l.group(), strings.Clone(name))
}

// ForceUnlock deletes the named lock from all nodes, regardless of which client holds it. It is intended for
// administrative use. Two clients may hold the lock until the previous holder detects the loss, which happens at its
// next renewal and no later than [Lock.Until]. Holders that use [WithRevocation] are notified immediately.
//
// ForceUnlock first reads the current holders and then removes only those holders. If ownership changes between the two
// steps, for example through Unlock or [Locker.Resume], the new holder keeps the lock. It is not an error if this
// happens or if the lock is already free. If the nodes disagree about the holder, ForceUnlock waits up to 250 ms for
// any acquisition in progress to finish.
//
// ForceUnlock deletes only locks of this library, which it recognizes by their expiry and the format of their value. It
// leaves application data and other libraries' locks in place. If they keep the lock from being free on a majority of
// the nodes, it returns [ErrHeld] for a string, or [ErrWrongType] for a key of another type. It also returns ErrHeld if
// it finds such a string on any node and no lock, which suggests a missing key prefix. To remove another library's lock,
// pass the value that [Locker.Inspect] reports to [Locker.Release].
//
// An expiring string of exactly 38 base64url characters, optionally followed by a colon and any text, is taken for a
// lock unless those characters include a UUID. Use [WithKeyPrefix] to keep locks apart from such data.
//
// If some nodes that store the lock are unreachable, the previous holder may retain the lock, unless another client has
// acquired it by the next renewal. Unreachable nodes also keep the key until it expires or the previous holder releases
// it. Verify the result with [Locker.Inspect] and repeat the call if necessary.
//
// ForceUnlock returns [ErrNoQuorum] if a quorum did not confirm the deletion. The deletion may still take effect later,
// but it does not affect subsequent holders.
func (l *Locker) ForceUnlock(ctx context.Context, name string) error {
	defer runtime.KeepAlive(l)
	return forceunlock.New(l.group(), strings.Clone(name)).Run(ctx)
}

// Inspect returns the [State] of each permit without modifying it. State.Name is the name of the permit's slot, which
// can be passed to [Locker.Inspect] and [Locker.ForceUnlock]. If other clients use the semaphore with a higher permit
// count, the additional permits are not included.
//
// Inspect returns the same errors as [Locker.Inspect]. If the error is ErrNoQuorum, the States contain the responses
// received.
func (s *Semaphore) Inspect(ctx context.Context) ([]State, error) {
	defer runtime.KeepAlive(s)
	names, err := s.semaphore().SlotNames()
	if err != nil {
		return nil, err
	}
	return inspectAll(ctx, s.semaphore().Group(), names)
}

// ForceUnlock deletes all permits from all nodes, regardless of which clients hold them. See [Locker.ForceUnlock] for
// the effect on holders. If other clients use the semaphore with a higher permit count, the additional permits are not
// deleted.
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
			s.Readers = t.ReadersOnMajority()
			s.Held = len(s.Readers) > 0
			continue
		}
		s.Held = true
		s.Value = value
		// Every lock has an expiry, so a key without one is application data even if it resembles a lock.
		if s.Left >= 0 {
			s.Meta = claim.MetaOf(value)
		}
	}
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
