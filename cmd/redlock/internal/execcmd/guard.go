package execcmd

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/cmd/redlock/internal/chans"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/node"
)

// This file tells the user what the restart guard means for this run.

// startExplainingQuarantine starts a goroutine that says once how long the nodes stay in quarantine, if the locks
// have to wait for that. A long quarantine is explained even to a user who has not asked for progress messages,
// because the command would seem to hang. No message is sent after stop has returned.
func (c *Command) startExplainingQuarantine(lockers *groups.Groups, progress *progressMonitor, notices chan<- string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		workload.Idle(ctx, firstNoticeDelay)
		if c.Quiet || !errors.Is(progress.lastWaitReason(), node.ErrQuarantine) {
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
	}()
	return func() {
		cancel()
		<-done
	}
}

// warnIfGuardIsBypassed tells the user if this run has ?guard=off on nodes whose other clients rely on the guard.
func (c *Command) warnIfGuardIsBypassed(progress *progressMonitor, notices chan<- string) {
	if warning := progress.guardBypassWarning(); warning != "" && !c.Quiet {
		chans.TrySend(notices, warning)
	}
}
