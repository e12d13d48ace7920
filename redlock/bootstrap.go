package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// Bootstrap lets a new fleet vote at once, without the quarantine of new nodes. An
// operator calls it once, before the first lock is taken, and thereby confirms that
// nobody holds a lock. Do not call it whenever a service starts: it would end the
// quarantine of nodes that have lost their data.
//
// The nodes get the MaxTTL of this Locker. Their tokens begin a minute ahead of their clocks,
// above any that they gave before they were emptied. If all nodes vote already, Bootstrap does
// nothing.
//
// ErrNoQuorum: a node did not answer, or cannot vote, as a replica; all must. Some nodes may
// vote then; call it again on the same Locker, within half a MaxTTL, to go on. Each call confirms
// anew that nobody holds a lock. ErrConfig: a node has been in use, or has a key that may be a
// lock. In that case wait for the quarantine, from the first attempt to lock: the nodes then vote
// by themselves. ErrClosed: the Locker was closed.
func (l *Locker) Bootstrap(ctx context.Context) error {
	if !l.cfg.guard {
		return l.ready(context.Background()) // There is nothing to do, unless it is to report ErrClosed.
	}
	l.booting.Lock()
	defer l.booting.Unlock()
	survey, began := node.SurveyFor(globEscape(l.cfg.prefix)+"*"), time.Now()
	t, err := l.all(ctx, func(int) node.Request { return survey })
	if err != nil {
		return err
	}
	var wrong []error
	var clock uint64
	valid := 0
	for i, reply := range t.replies {
		clock = max(clock, reply.Now)
		if reply.State == node.Valid {
			valid++
		} else if why := unfit[reply.State]; why != "" {
			wrong = append(wrong, &NodeError{l.nodes[i].Addr(), errors.New(why)})
		}
	}
	switch {
	case valid == len(l.nodes):
		l.surveyed = nil // what is new from now on has lost its data
		return nil
	case len(wrong) == 0 && l.surveyed.unchanged(t, l.cfg.maxTTL/2):
	case valid > 0:
		wrong = append(wrong, fmt.Errorf("%d of %d nodes are in use already", valid, len(l.nodes)))
	}
	if len(wrong) > 0 {
		wrong = append(wrong, fmt.Errorf("only new and empty nodes can skip their quarantine: wait %v from the first attempt to lock, and they vote by themselves", max(l.MaxTTL(), l.cfg.minQuarantine)))
		return detail(ErrConfig, wrong...)
	}
	if valid == 0 {
		l.surveyed = newBlankFleet(t)
	}
	// Empty nodes may have given tokens before they lost their data.
	floor := floorByClocks(clock+uint64(bootstrapMargin.Microseconds()), 0)
	t, err = l.all(ctx, func(i int) node.Request {
		if t.replies[i].State == node.Valid {
			return survey // it votes since an earlier call
		}
		until := t.replies[i].Now + uint64((time.Since(began) + 2*l.cfg.nodeTimeout).Microseconds()) // the others may have had more keys to look at
		return node.VouchFor(t.replies[i].Identity, floor, until)
	})
	if err != nil {
		return err
	}
	if t.count(quorum.Granted) < len(l.nodes) {
		return detail(ErrConfig, fmt.Errorf("a node changed while Bootstrap looked at it: wait %v", max(l.MaxTTL(), l.cfg.minQuarantine)))
	}
	l.sees(floor)
	l.surveyed = nil
	return nil
}

// bootstrapMargin covers tokens that were counted up from an earlier floor while the clocks of
// the nodes did not move, as coarse and simulated clocks do. After a quarantine its length
// covers them, but Bootstrap has none.
const bootstrapMargin = 10 * time.Millisecond

// blankFleet is what Bootstrap saw when all nodes were new. A call that reached only some
// of them may go on for as long as none of the others can have voted: to do that it would
// have to be admitted first, and then to wait in quarantine, for a MaxTTL at least.
type blankFleet struct {
	at         time.Time
	identities []string
}

func newBlankFleet(t tally) *blankFleet {
	f := &blankFleet{at: time.Now()}
	for _, reply := range t.replies {
		f.identities = append(f.identities, reply.Identity)
	}
	return f
}

// unchanged says whether the nodes still have the data that they had, and not for long.
func (f *blankFleet) unchanged(t tally, most time.Duration) bool {
	return f != nil && time.Since(f.at) < most &&
		slices.EqualFunc(f.identities, t.replies, func(id string, r node.Reply) bool { return id == r.Identity })
}

// unfit says why Bootstrap refuses a node in this state.
var unfit = map[node.State]string{
	node.Epoch:   "has an epoch that is not valid: it restarted, is in quarantine, or is used with another number of nodes",
	node.Keys:    "has keys that may be locks",
	node.Replica: "is a replica",
}

// all asks every node and needs an answer from each.
func (l *Locker) all(ctx context.Context, req func(i int) node.Request) (tally, error) {
	if err := l.ready(ctx); err != nil {
		return tally{}, orGaveUp(ctx, err, nil)
	}
	q := l.newPoll(node.Request{TTL: l.cfg.ttl})
	for i, n := range l.nodes {
		survey(ctx, n, req(i), nil, func(reply node.Reply) { q.hear(i, reply) })
	}
	if err := await(ctx, l, q.complete); err != nil {
		return tally{}, orGaveUp(ctx, err, nil)
	}
	t := q.tally()
	if t.nodeErrors() == nil {
		return t, nil
	}
	if err := l.ready(ctx); err != nil { // Close or ctx has ended the requests, and no node is to blame.
		return t, orGaveUp(ctx, err, nil)
	}
	return t, t.explain(ErrNoQuorum, "all nodes must answer")
}

// survey sends a request to a node. A Survey or Scan of many keys takes several; found are the
// keys of those before.
func survey(ctx context.Context, n node.Node, req node.Request, found []string, hear func(node.Reply)) {
	n.Send(req, func(reply node.Reply) {
		reply.Keys = append(found, reply.Keys...)
		switch {
		case reply.State != node.More:
			hear(reply)
		case ctx.Err() != nil:
			hear(node.Reply{Vote: quorum.Unknown, Err: ctx.Err()})
		default:
			req.Value = reply.Key
			survey(ctx, n, req, reply.Keys, hear)
		}
	})
}

// globEscape makes a pattern that matches s and nothing else.
func globEscape(s string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`).Replace(s)
}
