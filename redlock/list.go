package redlock

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// List returns the locks whose names begin with prefix, sorted by name, as Inspect shows them.
// A permit has the name of its slot. Held is false where nodes that did not answer make the
// difference. ErrNoQuorum: too few nodes answered, and the list may lack some.
//
// List scans the keys of each node, so its time grows with the database. It leaves out other
// data, and with it the locks of other libraries. It does not work on a Redis Cluster. If other data
// has large values, let the user call STRLEN: or else they are read, which stalls the server.
func (l *Locker) List(ctx context.Context, prefix string) ([]State, error) {
	names, incomplete := l.names(ctx, prefix)
	if incomplete != nil && !errors.Is(incomplete, ErrNoQuorum) {
		return nil, incomplete
	}
	var list []State
	for page := range slices.Chunk(names, 256) { // locks are not kept waiting behind all of them
		states := make([]State, len(page))
		err := each(page, func(i int, name string) (err error) {
			states[i], err = l.Inspect(ctx, name)
			return err
		})
		if err != nil && !errors.Is(err, ErrNoQuorum) {
			return nil, err
		}
		incomplete = cmp.Or(incomplete, err)
		list = append(list, slices.DeleteFunc(states, State.free)...)
	}
	return list, incomplete
}

// free reports whether the name is not held, and nodes that did not answer cannot change that.
func (s State) free() bool {
	silent := slices.ContainsFunc(s.Nodes, func(n NodeState) bool { return n.Err != nil })
	return !s.Held && !slices.ContainsFunc(s.Nodes, func(one NodeState) bool {
		return silent && one.Value != "" && majority(s.Nodes, func(n *NodeState) bool { return n.Value == one.Value || n.Err != nil })
	})
}

// names returns the names with this prefix that any node has a lock on.
func (l *Locker) names(ctx context.Context, prefix string) (names []string, err error) {
	q := l.newPoll(node.Request{Op: node.Scan, Other: globEscape(l.key(prefix)) + "*", TTL: l.cfg.ttl})
	if err = l.ready(ctx); err == nil {
		for i, n := range l.nodes {
			survey(ctx, n, q.req, nil, func(reply node.Reply) { q.hear(i, reply) })
		}
		err = cmp.Or(await(ctx, l, q.complete), l.ready(ctx))
	}
	if err != nil {
		return nil, orGaveUp(ctx, err, nil)
	}
	t := q.tally()
	for _, reply := range t.replies {
		for _, key := range reply.Keys {
			if name := strings.TrimPrefix(key, l.cfg.prefix); l.cfg.checkName(name) == nil && !strings.HasPrefix(name, probePrefix) {
				names = append(names, name)
			}
		}
	}
	if t.count(quorum.Granted) < quorum.Majority(len(l.nodes)) {
		err = t.noQuorum()
	}
	slices.Sort(names)
	return slices.Compact(names), err
}
