package redlock

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// listPageSize is how many names List inspects in one step. The limit keeps a long list from delaying the
// requests that take and renew locks.
const listPageSize = 256

// List returns the state of every lock whose name starts with prefix, sorted by name, as reported by [Locker.Inspect].
// Each semaphore permit is listed as a separate lock, with a name such as "pool:{pool}:permit:3". If unresponsive nodes
// make it impossible to determine whether a lock is held, the lock is included with Held set to false. If too few nodes
// respond, List returns [ErrNoQuorum] along with a possibly incomplete list.
//
// List scans the keyspace of each node, so its running time grows with the size of the database. Unrelated keys,
// including locks created by other libraries, are omitted. If the database contains large values, grant the Redis user
// permission to call STRLEN. Without it, List has to read those values, which stalls the server.
//
// List is not supported if a ClusterClient was passed to [New]. It returns [ErrConfig] if prefix is longer than about
// 128 KiB, the maximum length of a permit's name.
func (l *Locker) List(ctx context.Context, prefix string) ([]State, error) {
	defer runtime.KeepAlive(l)
	if err := limits.CheckLength("the prefix", prefix, keyspace.MaxSlotNameBytes); err != nil {
		return nil, errs.Detail(ErrConfig, err)
	}
	group := l.group()
	names, noQuorum := scanNames(ctx, group, prefix)
	if noQuorum != nil && !errors.Is(noQuorum, ErrNoQuorum) {
		return nil, noQuorum
	}
	var list []State
	for page := range slices.Chunk(names, listPageSize) {
		states, err := inspectAll(ctx, group, page)
		if err != nil && !errors.Is(err, ErrNoQuorum) {
			return nil, err
		}
		noQuorum = cmp.Or(noQuorum, err)
		list = append(list, slices.DeleteFunc(states, State.certainlyFree)...)
	}
	return list, noQuorum
}

// certainlyFree reports whether the name is free for certain, even if the nodes that did not answer have a lock.
func (s State) certainlyFree() bool {
	if s.Held {
		return false
	}
	anyNodeFailed := slices.ContainsFunc(s.Nodes, func(n NodeState) bool { return n.Err != nil })
	if !anyNodeFailed {
		return true
	}
	for _, candidate := range s.Nodes {
		mayHaveValue := func(n *NodeState) bool { return n.Value == candidate.Value || n.Err != nil }
		if candidate.Value != "" && broadcast.IsMajority(s.Nodes, mayHaveValue) {
			return false
		}
	}
	return true
}

// scanNames returns the sorted names with this prefix on which any node has a lock. With ErrNoQuorum it still
// returns the names from the nodes that have answered.
func scanNames(ctx context.Context, group *broadcast.Group, prefix string) ([]string, error) {
	keys := group.Settings.Keys
	scan := protocol.Scan{Pattern: keys.Pattern(prefix)}.Request()
	t, err := group.GatherPages(ctx, func(int) protocol.Request { return scan })
	// If Close or the end of ctx has made the requests fail, no node is to blame.
	err = cmp.Or(err, group.CheckOpen(ctx))
	if err != nil {
		return nil, errs.OrGaveUp(ctx, err, nil)
	}
	var names []string
	for _, reply := range t.Replies {
		for _, key := range reply.Keys {
			name := keys.Name(key)
			if group.Settings.CheckNameOrSlot(name) == nil && !keyspace.IsProbeName(name) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if t.Count(quorum.Granted) < group.Majority() {
		return names, t.NoQuorumError()
	}
	return names, nil
}
