package benchcmd

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// skipQuarantine lets the reachable nodes of a private fleet vote immediately. This is safe only because the namespace
// is new and its locks protect nothing.
//
// Locker.Bootstrap is unsuitable. It needs a reply from every node and scans the whole database. It also starts the
// fencing tokens a minute ahead of the clocks, so that Lockers propose outdated tokens and need extra round trips.
func skipQuarantine(ctx context.Context, locker *redlock.Locker) error {
	group := opaque.Pointer(locker).Acquirer().Group
	if !group.Settings.RestartGuard || isMiniredis(ctx, group) {
		return nil
	}
	// Only the identities are needed. A Survey also returns them, but requires the permission for SCAN.
	pages, err := group.Gather(ctx, protocol.ReadLongLocks{}.Request())
	if err != nil {
		return err
	}
	if err := requireMajority(pages); err != nil {
		return err
	}
	// A node that did not reply refuses this request, because the identity does not match.
	vouched, err := group.GatherPages(ctx, func(i int) protocol.Request {
		identity, _, _ := strings.Cut(protocol.LongLockPageOf(&pages.Replies[i]).Data, "|")
		return protocol.Vouch{
			Identity: identity,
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

// isMiniredis reports whether the nodes are miniredis, which has no quarantine.
func isMiniredis(ctx context.Context, group *broadcast.Group) bool {
	marks, _ := group.Gather(ctx, protocol.Mark{}.Request()) // The caller's next request returns the same error.
	count := broadcast.Count(marks.Replies, func(r *protocol.Reply) bool { return errors.Is(r.Err, nodeerror.ErrMiniredis) })
	return count >= quorum.Majority(group.Size())
}

// requireMajority returns the errors of the nodes unless a majority has replied without an error.
func requireMajority(tally broadcast.Tally) error {
	total := len(tally.Replies)
	usable := total - len(tally.NodeErrors())
	if usable >= quorum.Majority(total) {
		return nil
	}
	return tally.Explain(redlock.ErrNoQuorum, "%d of %d nodes usable", usable, total)
}
