package benchcmd

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// skipQuarantine lets the reachable nodes of a private fleet vote immediately. This is safe only because the namespace
// is new and its locks protect nothing.
//
// Locker.Bootstrap does not fit. It needs a reply from every node and scans the whole database. It also starts the
// fencing tokens a minute ahead of the clocks, so that Lockers propose outdated tokens and need extra round trips.
func skipQuarantine(ctx context.Context, locker *redlock.Locker) error {
	group := opaque.Pointer(locker).Acquirer().Group
	// Only the identities are needed. With this pattern the survey stops at the first key.
	survey, err := group.GatherFirstPages(ctx, protocol.Survey{Pattern: "*"}.Request())
	if err != nil {
		return err
	}
	if err := requireMajority(survey); err != nil {
		return err
	}
	// A node that missed the survey refuses this request, because the identity does not match.
	vouched, err := group.GatherPages(ctx, func(i int) node.Request {
		return protocol.Vouch{
			Identity: survey.Replies[i].Identity,
			Floor:    uint64(time.Now().UnixMicro()),
			MaxTTL:   group.Settings.MaxTTLForBootstrap(),
			Force:    true, // A node that has evicted keys would refuse otherwise.
		}.Request()
	})
	if err != nil {
		return err
	}
	return requireMajority(vouched)
}

// requireMajority returns the errors of the nodes unless a majority has granted a request.
func requireMajority(tally broadcast.Tally) error {
	if tally.Count(quorum.Granted) >= quorum.Majority(len(tally.Votes)) {
		return nil
	}
	return errs.Join(append([]error{redlock.ErrNoQuorum}, tally.NodeErrors()...)...)
}
