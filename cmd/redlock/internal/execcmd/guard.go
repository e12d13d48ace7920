package execcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/chans"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/node"
)

// This file tells the user what the restart guard means for this run.

// longLockWaitCheckInterval is how often exec checks, while a node is down, whether other nodes are waiting for long
// locks to expire.
const longLockWaitCheckInterval = 5 * time.Second

// startExplainingGuard starts a goroutine that tells the user if the restart guard holds up the locks. A long wait is
// explained even to a user who has not asked for progress messages, because the command would seem to hang. No message
// is sent after stop has returned.
func (c *Command) startExplainingGuard(lockers *groups.Groups, progress *progressMonitor, notices chan<- string) (stop func()) {
	if c.Quiet {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		sleep(ctx, firstNoticeDelay)
		c.explainQuarantine(ctx, lockers, progress, notices)
		if !c.Try { // With --try, exec exits soon and its error contains the explanation.
			c.explainLongLockWait(ctx, lockers, progress, notices)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// explainQuarantine says how long the nodes stay in quarantine, if the locks have to wait for that.
func (c *Command) explainQuarantine(ctx context.Context, lockers *groups.Groups, progress *progressMonitor, notices chan<- string) {
	if !errors.Is(progress.lastWaitReason(), node.ErrQuarantine) {
		return
	}
	// The first reply of a new node does not say how long its quarantine lasts, so the nodes are asked again.
	var left time.Duration
	for _, fleet := range progress.fleets {
		locker := lockers.Lockers()[fleet[0].Layout.Group]
		left = max(left, connect.QuarantineLeft(locker.Ready(ctx), len(fleet)))
	}
	if left > connect.LongQuarantine || left > 0 && progress.notices != nil {
		chans.TrySend(notices, c.DescribeQuarantine(left))
	}
}

// explainLongLockWait reports once that there is no quorum because a restarted node is waiting for long locks to expire
// while another node is down (R19). This can happen at any time, so it keeps checking until ctx is cancelled.
func (c *Command) explainLongLockWait(ctx context.Context, lockers *groups.Groups, progress *progressMonitor, notices chan<- string) {
	for ; ctx.Err() == nil; sleep(ctx, longLockWaitCheckInterval) {
		for _, fleet := range progress.fleets {
			if !progress.hasNodeDown(fleet) {
				continue
			}
			err := lockers.Lockers()[fleet[0].Layout.Group].Ready(ctx)
			if failure := connect.FindLongLockWait(err); failure != nil {
				chans.TrySend(notices, fmt.Sprintf("waiting for %s: %s", quoteNames(c.Names), messageWithoutRedlockPrefix(failure)))
				return
			}
		}
	}
}

// warnIfGuardIsBypassed tells the user if this run has ?guard=off on nodes whose other clients rely on the guard.
func (c *Command) warnIfGuardIsBypassed(progress *progressMonitor, notices chan<- string) {
	if warning := progress.guardBypassWarning(); warning != "" && !c.Quiet {
		chans.TrySend(notices, warning)
	}
}
