package redlock

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// listPageSize is how many names List inspects in one step. The limit keeps a long list from delaying the
// requests that take and renew locks.
const listPageSize = 256

// List returns the locks whose names begin with prefix, sorted by name, as [Locker.Inspect] shows
// them. A permit is listed under the name of its slot. A lock is listed with Held set to false if
// it is held or not depending on nodes that did not answer. If too few nodes answered, List returns
// [ErrNoQuorum], together with a list that may be incomplete.
//
// List scans the keys of each node, so it takes longer on a larger database. It leaves out all
// other data, including the locks of other libraries. It does not work with a ClusterClient in [New].
// If the other data has large values, allow the Redis user to call STRLEN. Otherwise List reads those
// values, which stalls the server.
func (l *Locker) List(ctx context.Context, prefix string) ([]State, error) {
	defer runtime.KeepAlive(l)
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
	t, err := group.GatherPages(ctx, func(int) node.Request { return scan })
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
