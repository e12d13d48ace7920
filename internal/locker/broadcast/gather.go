package broadcast

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// Gather sends a request to every node and waits for all replies. Its error is ErrClosed, or says that
// ctx has ended.
func (g *Group) Gather(ctx context.Context, req protocol.Request) (Tally, error) {
	t, err := g.GatherWithin(ctx, req, settings.Forever)
	return t, errs.OrGaveUp(ctx, err, nil)
}

// GatherWithin is like Gather, but limits the wait for silent nodes; see LimitStallTimeout. The error is ErrClosed or
// ctx.Err().
func (g *Group) GatherWithin(ctx context.Context, req protocol.Request, stallTimeout time.Duration) (Tally, error) {
	b := g.NewGather(req)
	b.LimitStallTimeout(stallTimeout)
	err := g.CheckOpen(ctx)
	if err == nil {
		// A node may drop a queued request once Request.Decided is closed. Gather wants every reply, so it allows
		// that only when ctx ends. It must allow it then, or a ForceUnlock could go out long after its caller has
		// given up.
		b.Request.Decided = ctx.Done()
		b.Send()
		err = g.Await(ctx, b.Complete())
	}
	return b.Tally(), err
}

// GatherPages sends each node its own request and waits for all replies. A node that answers a Survey or
// a Scan in pages is asked again until the last page, and its reply then has the keys of all pages. The
// error is ErrClosed or ctx.Err().
func (g *Group) GatherPages(ctx context.Context, requestFor func(i int) protocol.Request) (Tally, error) {
	// A page may arrive after the call has returned, when ctx must not be read. The Err of a child does not read its parent.
	paging, cancel := context.WithCancel(ctx)
	defer cancel()
	sendAllPages := func(n nodeapi.Node, req protocol.Request, done func(protocol.Reply)) {
		sendPaged(paging, n, req, nil, done)
	}
	return g.gatherWith(ctx, requestFor, sendAllPages)
}

// GatherFirstPages is like GatherPages with the same request for all nodes, but asks each node only once.
func (g *Group) GatherFirstPages(ctx context.Context, req protocol.Request) (Tally, error) {
	return g.gatherWith(ctx, func(int) protocol.Request { return req }, nodeapi.Node.Send)
}

// sendFunc sends a request to a node, and calls done once with the reply.
type sendFunc func(n nodeapi.Node, req protocol.Request, done func(protocol.Reply))

// gatherWith asks each node through send, waits for all replies, and notes when each has come.
func (g *Group) gatherWith(ctx context.Context, requestFor func(i int) protocol.Request, send sendFunc) (Tally, error) {
	if err := g.CheckOpen(ctx); err != nil {
		return Tally{}, err
	}
	b := g.NewGather(protocol.Request{})
	repliedAt := make([]time.Time, g.Size())
	for i, n := range g.Nodes {
		req := requestFor(i)
		req.StallTimeout = b.StallTimeout()
		if req.Op == protocol.OpScan {
			// A listing needs only a majority. Once a majority has sent its last page, a node that has
			// fallen behind may drop the Scan, so that it does not delay the caller.
			req.Decided = b.decided
		}
		send(n, req, func(reply protocol.Reply) {
			repliedAt[i] = time.Now()
			b.Record(i, reply)
		})
	}
	if err := g.Await(ctx, b.Complete()); err != nil {
		return Tally{}, err
	}
	tally := b.Tally()
	tally.RepliedAt = repliedAt
	return tally, nil
}

// sendPaged requests one page after the other, and calls done after the last. earlierKeys are the keys
// of the pages before req.
func sendPaged(ctx context.Context, n nodeapi.Node, req protocol.Request, earlierKeys []string, done func(protocol.Reply)) {
	n.Send(req, func(reply protocol.Reply) {
		reply.Keys = append(earlierKeys, reply.Keys...)
		next, more := protocol.NextPage(req, &reply)
		switch {
		case !more:
			done(reply)
		case ctx.Err() != nil:
			done(protocol.Reply{Vote: quorum.Unknown, Err: ctx.Err()})
		default:
			sendPaged(ctx, n, next, reply.Keys, done)
		}
	})
}
