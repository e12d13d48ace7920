package fleet

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
)

// ErrNoMaxTTL is the reason why SetMaxTTL fails if no node has an epoch. It does not advise Bootstrap, because
// whoever changes the MaxTTL takes the nodes to be in use, so locks may be held.
var ErrNoMaxTTL = errors.New(
	"no MaxTTL is stored yet because the nodes are new or have lost their data: see docs/operations.md#maxttl")

// SetMaxTTL implements redlock.Locker.SetMaxTTL.
func (a *Admin) SetMaxTTL(ctx context.Context, maxTTL time.Duration) (changed bool, err error) {
	if faults := a.group.Settings.CheckUsable("MaxTTL", maxTTL); faults != nil {
		return false, errs.Config(faults)
	}
	// The nodes store whole milliseconds, rounded up.
	maxTTL = (maxTTL + time.Millisecond - 1).Truncate(time.Millisecond)
	hasMaxTTL := func(r protocol.Reply) bool { return r.MaxTTL != 0 }
	differs := func(r protocol.Reply) bool { return hasMaxTTL(r) && r.MaxTTL != maxTTL }
	wasChanged := func(r protocol.Reply) bool { return r.Err == nil && differs(r) }

	// Each pass first reads every node's MaxTTL, so that nothing is written while a node is down. After a write
	// the loop reads again, because a node that was catching up may have copied the old value meanwhile.
	for {
		read, err := a.readAllMarks(ctx)
		switch {
		case a.areAllMiniredis(read):
			return false, nil
		case err != nil:
			return changed, err
		case !slices.ContainsFunc(read.Replies, hasMaxTTL):
			return changed, errs.Detail(errs.ErrConfig, ErrNoMaxTTL)
		case !slices.ContainsFunc(read.Replies, differs):
			return changed, nil
		}

		written, err := a.askAll(ctx, protocol.SetMaxTTL{MaxTTL: maxTTL}.Request())
		if slices.ContainsFunc(written.Replies, wasChanged) {
			changed = true
		}
		if errors.Is(err, nodeerror.ErrClientConfig) {
			return changed, errs.Config(written.NodeErrors())
		}
		if err != nil {
			return changed, err
		}
	}
}
