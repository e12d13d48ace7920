// Package maxttlcmd implements "redlock max-ttl", which shows or changes the MaxTTL of nodes that are in use.
//
// Unlike "redlock init", it never skips a quarantine. Its Lockers have no restart guard, so they do not start one
// either.
package maxttlcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/fleet"
	"github.com/quorumlock/redlock/redlock"
)

// Command holds the argument and the flags of "redlock max-ttl".
type Command struct {
	Duration *time.Duration `arg:"" optional:"" help:"New MaxTTL, such as 30s. Omit it to show the current value."`
	connect.Flags
	cli.FormatFlags
}

// Run shows or changes the MaxTTL, and returns the exit status.
func (c *Command) Run(streams cli.Streams) int {
	streams.OmitsBestEffortAdvice = true
	if c.IsGuardOff() {
		return streams.Failf(cli.ExitUsage, "redlock: ?guard=off and best-effort mode do not use a quarantine or a "+
			"MaxTTL: run max-ttl with the settings of the clients that use the restart guard")
	}
	if c.Duration != nil && *c.Duration <= 0 {
		return streams.Failf(cli.ExitUsage, "redlock: MaxTTL %v: must be positive; the default is %v", *c.Duration, connect.DefaultMaxTTL)
	}
	lockers, err := c.OpenUnguarded()
	if err != nil {
		return streams.Fail(err)
	}
	defer lockers.Close()
	if c.Duration == nil {
		return c.show(streams, false)
	}
	return c.change(streams, lockers)
}

// show prints the MaxTTL of the nodes that answer. changed says whether this run has changed it.
func (c *Command) show(streams cli.Streams, changed bool) int {
	epochs, err := c.ReadEpochs(c.AllNodes())
	if err != nil {
		return streams.Fail(err)
	}
	c.WriteReport(streams.Stdout, newReport(epochs, changed))
	if err := checkAllInUse(epochs); err != nil {
		return streams.Failf(statusOf(err), "%v", err)
	}
	return cli.ExitOK
}

// change sets the MaxTTL, and shows the result. It reads all groups first, because SetMaxTTL would change some
// although another fails.
func (c *Command) change(streams cli.Streams, lockers *groups.Groups) int {
	epochs, err := c.ReadEpochs(c.AllNodes())
	if err == nil {
		err = checkAllInUse(epochs)
	}
	if err != nil {
		return streams.Failf(statusOf(err), "%v; nothing was changed", err)
	}
	changed, err := lockers.SetMaxTTL(context.Background(), *c.Duration)
	switch {
	case err == nil:
		return c.show(streams, changed)
	case cli.IsUsageError(err) && !changed:
		return streams.Failf(statusOf(err), "%v", err)
	}
	return streams.Failf(statusOf(err), "%v; some nodes may already have the new MaxTTL, which is safe: "+
		"retry once all nodes are reachable", err)
}

// statusOf returns the exit status for an error.
func statusOf(err error) int {
	switch {
	case errors.Is(err, fleet.ErrNoMaxTTL):
		return cli.ExitFailure
	case cli.IsUsageError(err):
		return cli.ExitUsage
	}
	return cli.ExitNoResult
}

// checkAllInUse returns an error unless all nodes have answered, and some node of each group has a MaxTTL.
func checkAllInUse(epochs []connect.EpochReply) error {
	var failures []error
	isInUse := make([]bool, epochs[0].Node.Layout.Groups)
	for _, epoch := range epochs {
		if epoch.Err != nil {
			failures = append(failures, fmt.Errorf("node %s: %w", epoch.Node.Name(), epoch.Err))
		}
		if epoch.MaxTTL != 0 {
			isInUse[epoch.Node.Layout.Group] = true
		}
	}
	emptyGroup := slices.Index(isInUse, false)
	switch {
	case len(failures) > 0:
		return fmt.Errorf("%w: all nodes must respond; %v", redlock.ErrNoQuorum, errs.Join(failures...))
	case !slices.Contains(isInUse, true):
		return fmt.Errorf("redlock: %w; if the nodes are in use, check --namespace and the user's ACL permissions", fleet.ErrNoMaxTTL)
	case emptyGroup >= 0:
		return fmt.Errorf("redlock: group %d: %w", emptyGroup, fleet.ErrNoMaxTTL)
	}
	return nil
}
