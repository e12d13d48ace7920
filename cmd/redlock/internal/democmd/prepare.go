package democmd

import (
	"context"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/redlock"
)

const (
	// calibrationTime is how long the speed of the nodes is measured before the run.
	calibrationTime = 300 * time.Millisecond
	// maxLatencyWhenIdle is the longest that an acquisition takes on embedded nodes if the machine is not busy.
	maxLatencyWhenIdle = 25 * time.Millisecond
	// timeoutSafetyFactor is the ratio of the node timeout to the slowest measured acquisition. The margin is
	// needed because the machine may get busier during the run.
	timeoutSafetyFactor = 8
)

// openLockers returns a Locker for each group of the demo's nodes, with the given node timeout.
func (d *demo) openLockers(nodeTimeout time.Duration, opts ...redlock.Option) (*groups.Groups, error) {
	maxTTL := max(d.MaxTTL, d.TTL)
	minQuarantine := connect.DefaultMaxTTL
	if d.nodesRunInProcess {
		// No other client holds longer locks on embedded nodes. So a restarted node needs only a short quarantine,
		// and the viewer can see it end.
		maxTTL = d.TTL
		minQuarantine = d.TTL
	}
	opts = append(opts, redlock.WithTTL(d.TTL), redlock.WithMaxTTL(maxTTL), redlock.WithMinQuarantine(minQuarantine),
		redlock.WithNamespace(d.Namespace), redlock.WithKeyPrefix(keyPrefix), redlock.WithNodeTimeout(nodeTimeout))
	return d.dial(opts...)
}

// maxNodeTimeout returns the longest node timeout that the demo uses. The TTL must exceed two node timeouts.
func (d *demo) maxNodeTimeout() time.Duration { return d.TTL * 2 / 5 }

// prepareNodes makes sure that the nodes are ready to grant locks, and measures how fast they are. If it has to
// wait for their quarantine to end, it says so on stderr.
func (d *demo) prepareNodes(ctx context.Context, stderr io.Writer) error {
	lockers, err := d.openLockers(d.maxNodeTimeout())
	if err != nil {
		return err
	}
	defer lockers.Close()
	if d.nodesRunInProcess {
		d.bootstrap(ctx, lockers)
	} else if err := d.connectFlags().AwaitQuarantine(ctx, lockers, "", stderr); err != nil {
		return err
	}
	d.adaptTimeoutsToMachineSpeed(ctx, lockers)
	return nil
}

// bootstrap skips the initial quarantine of the embedded nodes. This is safe because the demo has just started them, so
// they hold no locks.
func (d *demo) bootstrap(ctx context.Context, lockers *groups.Groups) {
	err := lockers.Bootstrap(ctx)
	// On a busy machine the nodes may need longer than a node timeout to start answering.
	for retries := 0; retries < 2 && errs.BootstrapMayHaveStalled(err); retries++ {
		err = lockers.Bootstrap(ctx)
	}
	if err != nil {
		d.logf(display.Yellow, "bootstrap failed, so new nodes start in quarantine: %s", d.errorText(err))
	}
}

// adaptTimeoutsToMachineSpeed adapts the demo to the speed of the machine, so that a busy machine does not look like a
// fault. It measures the slowest acquisition under as many callers as there will be workers. From that it sets the node
// timeout, how long workers wait, and how long they rest.
func (d *demo) adaptTimeoutsToMachineSpeed(ctx context.Context, lockers *groups.Groups) {
	slowestByCaller := make([]time.Duration, d.Workers+len(extraWorkerRoles))
	// Errors are ignored here. A node that does not vote yet will do so later, and checkMajorityHasNoPermanentFault
	// reports faults that last.
	_, _ = load.Run(len(slowestByCaller), calibrationTime, func(caller int) (time.Duration, error) {
		name := "fit-" + strconv.Itoa(caller)
		began := time.Now()
		lock, err := lockers.For(name).TryLock(ctx, name)
		slowestByCaller[caller] = max(slowestByCaller[caller], time.Since(began))
		if err == nil {
			_ = lock.Unlock(ctx)
		}
		return 0, err
	})
	slowest := slices.Max(slowestByCaller)
	libraryDefault := max(10*time.Millisecond, min(d.TTL/20, connect.LockTimeout))
	d.nodeTimeout = max(libraryDefault, min(timeoutSafetyFactor*slowest, d.maxNodeTimeout()))
	d.lockWaitTimeout = max(d.lockWaitTimeout, 3*d.nodeTimeout)
	if d.nodesRunInProcess {
		// Embedded nodes are slow only if this machine is busy, so the workers should put less load on it.
		d.workerPauseMultiplier = min(1+slowest/maxLatencyWhenIdle, 20)
	}
	if slowest > libraryDefault/3 {
		d.logf(display.Yellow, "slow nodes or busy machine: lock latency %s, node timeout %s",
			display.Duration(slowest), display.Duration(d.nodeTimeout))
	}
}

// checkMajorityHasNoPermanentFault returns an error if permanent node errors rule out a quorum. Lock fails immediately
// in that case, whereas it retries after all other errors.
func (d *demo) checkMajorityHasNoPermanentFault(ctx context.Context, lockers *groups.Groups) error {
	ctx, cancel := context.WithTimeout(ctx, d.lockWaitTimeout)
	defer cancel()
	lock, err := lockers.For(longHoldName).Lock(ctx, longHoldName)
	switch {
	case err == nil:
		_ = lock.Unlock(ctx)
	case ctx.Err() == nil:
		return err
	}
	return nil
}
