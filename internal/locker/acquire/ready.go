package acquire

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// Ready implements redlock.Locker.Ready.
func (a *Acquirer) Ready(ctx context.Context) error {
	if err := a.Fleet.ConfirmGroupCount(ctx, settings.Forever); err != nil {
		return errs.OrGaveUp(ctx, err, nil)
	}
	var lastResult error
	for range a.Fleet.MaxCatchUpAttempts() {
		t, err := a.probe(ctx, settings.Forever)
		if err != nil {
			return errs.OrGaveUp(ctx, err, lastResult)
		}
		if t.Outcome == quorum.Won {
			return nil
		}
		lastResult = t.RoundError()
		if caughtUp := a.Fleet.AwaitCatchUp(ctx, t, nil); !caughtUp {
			break
		}
	}
	return lastResult
}

// probe asks the nodes once to lock a random, unused name, and releases it again. It returns their replies.
// stallTimeout limits the wait for silent nodes.
func (a *Acquirer) probe(ctx context.Context, stallTimeout time.Duration) (broadcast.Tally, error) {
	if err := a.Group.CheckOpen(ctx); err != nil {
		return broadcast.Tally{}, err
	}
	probe := protocol.Acquire{
		Key:           a.Group.Settings.Keys.Key(keyspace.ProbeName(rand.Text())),
		Value:         a.Claims.NewValue(false, ""),
		TTL:           a.Group.Settings.TTL,
		ProposedToken: a.Tokens.Propose(),
	}
	c := a.Claims.New(probe.Request(), new(sync.Mutex))
	if !a.Claims.Track(c) {
		return broadcast.Tally{}, errs.ErrClosed
	}
	defer c.Release(nil)
	bid := a.Claims.NewBid(c.FirstRequest(), a.Group.Clock.Now(), []*claim.Claim{c})
	bid.LimitStallTimeout(stallTimeout)
	bid.Send()
	err := a.Group.Await(ctx, bid.Decided())
	return bid.Tally(), err
}
