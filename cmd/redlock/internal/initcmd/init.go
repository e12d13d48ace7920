// Package initcmd implements "redlock init". It calls Locker.Bootstrap, so that new nodes vote without waiting for
// their quarantine. It does not change the MaxTTL of nodes that are in use, because the same command line would skip
// their quarantine after they have lost their data. Package maxttlcmd does that.
// With --force it calls Locker.ForceBootstrap, for nodes that cannot be verified as new or are waiting for an
// unresponsive node. With --recount-replicas it makes masters behind Sentinel forget permanently removed replicas.
package initcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/locker/fleet"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// Command holds the flags of "redlock init".
type Command struct {
	connect.Flags
	MaxTTL time.Duration `name:"max-ttl" placeholder:"DUR" group:"Initialization" help:"MaxTTL for new nodes (default: 10s). A restarted node grants no locks for this duration or 10s, whichever is longer. Use redlock max-ttl to change it later."`
	Force  bool          `group:"Initialization" help:"Also initialize nodes that contain other data or are quarantined, or end a wait for long locks while a node is down. You must ensure that no locks are held."`

	RecountReplicas bool `group:"Initialization" help:"Reset the expected replica count of each Sentinel master to its current count. You must ensure that the missing servers are permanently shut down."`
}

// commandLineError wraps an error that was caused by the command line rather than by a node.
type commandLineError struct{ error }

// Run bootstraps the nodes, and returns the exit status.
func (c *Command) Run(streams cli.Streams) int {
	if c.RecountReplicas {
		return c.recountReplicas(streams)
	}
	err := c.initialize(streams)
	isTransient := errors.Is(err, redlock.ErrNoQuorum) &&
		!errors.Is(err, redlock.ErrConfig) && !errors.Is(err, node.ErrReplica)
	switch {
	case err == nil:
		return cli.ExitOK
	case errors.As(err, new(commandLineError)):
		return streams.Failf(cli.ExitUsage, "%v", err)
	case isTransient:
		return streams.Failf(cli.ExitNoResult, "%v", err)
	}
	return streams.Failf(cli.ExitFailure, "%v", err)
}

// initialize bootstraps the nodes as the flags say, and reports what it has done.
func (c *Command) initialize(streams cli.Streams) error {
	switch {
	case c.IsGuardOff():
		return c.checkUnguardedNodes(streams.Stdout)
	case c.Force:
		return c.forceBootstrap(streams)
	}
	return c.bootstrap(streams)
}

// open returns Lockers that give new nodes the MaxTTL of the flag, or else the default.
func (c *Command) open() (*groups.Groups, error) {
	maxTTL := cmp.Or(c.MaxTTL, connect.DefaultMaxTTL)
	lockers, err := c.Open(redlock.WithTTL(maxTTL), redlock.WithMaxTTL(maxTTL))
	if cli.IsCommandLineError(err) {
		return nil, commandLineError{error: err}
	}
	return lockers, err
}

// checkUnguardedNodes only checks the list of nodes. It succeeds, so that one script can set up tests and production.
func (c *Command) checkUnguardedNodes(out io.Writer) error {
	lockers, err := c.open()
	if err != nil {
		return err
	}
	defer lockers.Close()
	fmt.Fprintf(out, "%s does not use a quarantine or a MaxTTL; nothing was changed\n", c.whatTurnsGuardOff())
	return nil
}

// whatTurnsGuardOff names the setting by which the nodes are used without the restart guard.
func (c *Command) whatTurnsGuardOff() string {
	if c.IsBestEffort() {
		return "best-effort mode"
	}
	return "?guard=off"
}

// bootstrap lets new nodes vote immediately, and reports that.
func (c *Command) bootstrap(streams cli.Streams) error {
	lockers, err := c.open()
	if err != nil {
		return err
	}
	defer lockers.Close()
	if err := c.checkMaxTTL(); err != nil {
		return err
	}
	if err := c.checkReplicas(); err != nil {
		return err
	}
	err = lockers.Bootstrap(context.Background())
	warnIfQuarantineSkipped(streams.Stderr, lockers)
	if err != nil {
		return err
	}
	fmt.Fprintln(streams.Stdout, describeVotingNodes(c.AllNodes(), slices.Min(maxTTLsOf(lockers))))
	return nil
}

// checkMaxTTL returns an error if --max-ttl is given for nodes that are in use, unless every group has that MaxTTL. An
// empty group among them may have lost its locks.
func (c *Command) checkMaxTTL() error {
	if c.MaxTTL == 0 {
		return nil
	}
	epochs, err := c.ReadEpochs(c.AllNodes())
	if err != nil {
		return err
	}
	maxTTL := (c.MaxTTL + time.Millisecond - 1).Truncate(time.Millisecond) // The nodes round up to milliseconds.
	isInUse := make([]bool, epochs[0].Node.Layout.Groups)
	for _, epoch := range epochs {
		switch {
		case epoch.Err != nil:
			return fmt.Errorf("%w: all nodes must respond; node %s: %v", redlock.ErrNoQuorum, epoch.Node.Name(), epoch.Err)
		case epoch.MaxTTL == maxTTL:
			isInUse[epoch.Node.Layout.Group] = true
		case epoch.MaxTTL != 0:
			return fmt.Errorf("redlock: node %s already has a MaxTTL of %v: to change it, run %s %v",
				epoch.Node.Name(), epoch.MaxTTL, c.Advise("max-ttl"), c.MaxTTL)
		}
	}
	if emptyGroup := slices.Index(isInUse, false); emptyGroup >= 0 && slices.Contains(isInUse, true) {
		return fmt.Errorf("redlock: some groups are empty while others are in use: group %d is new or has lost its data; "+
			"see docs/operations.md#maxttl", emptyGroup)
	}
	return nil
}

// forceBootstrap lets nodes vote immediately although they may not be new, and reports that. They keep their
// longest MaxTTL. If --max-ttl asks for a longer one, that is then set as on nodes in use.
func (c *Command) forceBootstrap(streams cli.Streams) error {
	lockers, err := c.open()
	if err != nil {
		return err
	}
	defer lockers.Close()
	if ended := c.endWaitsForUnresponsiveNodes(lockers, streams.Stdout); ended {
		return nil
	}
	if err := c.checkReplicas(); err != nil {
		return err
	}
	err = lockers.ForceBootstrap(context.Background())
	warnIfQuarantineSkipped(streams.Stderr, lockers)
	if err != nil {
		return err
	}
	keptMaxTTL := slices.Max(maxTTLsOf(lockers))
	if c.MaxTTL > keptMaxTTL {
		if _, err := lockers.SetMaxTTL(context.Background(), c.MaxTTL); err != nil {
			return fmt.Errorf("all nodes are voting, but setting the MaxTTL to %v failed (retry with %s %v): %w", c.MaxTTL, c.Advise("max-ttl"), c.MaxTTL, err)
		}
	}
	fmt.Fprintln(streams.Stdout, describeVotingNodes(c.AllNodes(), max(c.MaxTTL, keptMaxTTL)))
	if c.MaxTTL != 0 && c.MaxTTL < keptMaxTTL {
		fmt.Fprintf(streams.Stdout, "--force keeps the longest MaxTTL: to lower it, run %s %v\n", c.Advise("max-ttl"), c.MaxTTL)
	}
	return nil
}

// endWaitsForUnresponsiveNodes restores the vote of nodes that are waiting for long locks to expire because another
// node is unresponsive, and lists them on out. ForceBootstrap also restores them, but its result would not distinguish
// this case from a fleet whose nodes all vote.
func (c *Command) endWaitsForUnresponsiveNodes(lockers *groups.Groups, out io.Writer) (ended bool) {
	caughtUp := fleet.EndWaitsForSilentNodes(context.Background(), adminsOf(lockers)...)
	for _, name := range caughtUp {
		fmt.Fprintf(out, "%s is voting again after copying the long locks from the reachable nodes\n", name)
	}
	if len(caughtUp) > 0 && c.MaxTTL != 0 {
		fmt.Fprintf(out, "the MaxTTL is unchanged: once all nodes are reachable, run %s %v\n", c.Advise("max-ttl"), c.MaxTTL)
	}
	return len(caughtUp) > 0
}

// warnIfQuarantineSkipped prints a warning if any node has skipped its quarantine. The user may have assumed that the
// nodes were in use, while they have lost their data.
func warnIfQuarantineSkipped(out io.Writer, lockers *groups.Groups) {
	skipped := 0
	for _, admin := range adminsOf(lockers) {
		skipped += admin.VouchedNodes()
	}
	if skipped > 0 {
		fmt.Fprintf(out, "redlock: skipped the quarantine on %s: if an earlier lock is still held, "+
			"a second client can acquire it\n", display.Plural(skipped, "node"))
	}
}

// adminsOf returns the Admin of each group.
func adminsOf(lockers *groups.Groups) []*fleet.Admin {
	var admins []*fleet.Admin
	for _, locker := range lockers.Lockers() {
		admins = append(admins, opaque.Pointer(locker).Acquirer().Fleet)
	}
	return admins
}

// maxTTLsOf returns the MaxTTL of each group.
func maxTTLsOf(lockers *groups.Groups) []time.Duration {
	var maxTTLs []time.Duration
	for _, locker := range lockers.Lockers() {
		maxTTLs = append(maxTTLs, locker.MaxTTL())
	}
	return maxTTLs
}

// describeVotingNodes says that all nodes vote, and on what their clients must agree from now on.
func describeVotingNodes(nodes []connect.Node, maxTTL time.Duration) string {
	layout := nodes[0].Layout
	subject := fmt.Sprintf("all %d nodes are voting", len(nodes))
	switch {
	case len(nodes) == 1:
		subject = "the node is voting"
	case layout.Groups > 1:
		subject = fmt.Sprintf("all %d nodes in %d groups are voting", len(nodes), layout.Groups)
	}
	demand := fmt.Sprintf("list these %d nodes", len(nodes))
	switch {
	case slices.ContainsFunc(nodes, connect.Node.IsVoter):
		demand = "use the same ?voters= and ?groups= values"
	case layout.Groups > 1:
		demand += fmt.Sprintf(" in this order, with ?groups=%d", layout.Groups)
	case len(nodes) == 1:
		demand = "list only this node"
	}
	return fmt.Sprintf("%s, with a MaxTTL of %v; all clients must %s", subject, maxTTL, demand)
}
