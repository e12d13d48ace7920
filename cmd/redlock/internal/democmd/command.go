// Package democmd implements "redlock demo", which shows locks at work while nodes fail.
//
// A demo starts five embedded nodes (servers inside this process), or uses the user's nodes. Workers then acquire locks
// of every kind (worker.go). Meanwhile a fault plan, derived from a seed, kills, pauses and partitions the embedded
// nodes (plan.go, nodes.go). No faults are injected on the user's nodes.
//
// Workers and faults record what happens in one [demo] struct. The checkers of the chaos suite search those
// records for two holders of one lock, and for fencing tokens that do not increase (record.go). The screen is redrawn
// from the struct (screen.go, frame.go). A summary with the verdict ends the run (summary.go).
package democmd

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Command holds the flags of "redlock demo".
type Command struct {
	Duration  time.Duration    `group:"Demo" placeholder:"DUR" default:"15s" help:"How long to run the demo (default: ${default})."`
	Seed      *uint64          `group:"Demo" placeholder:"N" help:"Seed for the fault plan. To repeat the faults of an earlier run, use the same seed, --duration and --ttl (default: random)."`
	Nodes     connect.NodeList `group:"Connection" placeholder:"URL" env:"REDLOCK_NODES" help:"Run against these masters instead of embedded nodes, without injecting faults. Use redis://user:password@host:6379/0, or redis+cluster://host:6379 for a Redis Cluster. Passwords must be percent-encoded."`
	Namespace string           `group:"Connection" env:"REDLOCK_NAMESPACE" help:"Prefix for all keys and channels, like the library's WithNamespace option (default: the ?namespace= parameter of the URLs)."`
	Workers   int              `group:"Demo" placeholder:"N" default:"8" help:"Number of workers that contend for locks (default: ${default})."`
	TTL       time.Duration    `name:"ttl" group:"Lock" placeholder:"DUR" default:"2s" help:"Lock TTL, which also determines the node timeout and the length of an embedded node's quarantine (default: ${default})."`
	MaxTTL    time.Duration    `name:"max-ttl" group:"Lock" placeholder:"DUR" default:"10s" help:"MaxTTL to store on the nodes given with --nodes, if all of them are new (default: ${default})."`
	// BestEffort exists only so that Validate can explain why it is unsupported.
	BestEffort connect.Switch `hidden:"" env:"REDLOCK_BEST_EFFORT"`
	connect.VerbatimFlag
}

const (
	// embeddedNodeCount is the number of nodes that the demo starts in this process if the user gives none.
	embeddedNodeCount = 5
	// lockerCount is the number of Lockers over which the workers are spread. With ?groups= there are that many
	// for each group.
	lockerCount = 2
	// keyPrefix is the prefix of the Redis keys of all the demo's locks.
	keyPrefix = "redlock-demo:"
)

// Validate checks the ranges of the flags. The parser, kong, calls it and reports its error as bad usage. The
// library makes further checks of the TTL.
func (c *Command) Validate() error {
	var mistakes cli.Clauses
	mistakes.AddIf(c.Duration < time.Second || c.Duration > 24*time.Hour, "--duration %s: must be from 1s to 24h", c.Duration)
	mistakes.AddIf(c.Workers < 1 || c.Workers > 100, "--workers %d: must be from 1 to 100", c.Workers)
	mistakes.AddIf(c.TTL < 100*time.Millisecond || c.TTL > time.Minute, "--ttl %s: must be from 100ms to 1m", c.TTL)
	err := c.connectFlags().RefuseBestEffort("demo")
	mistakes.AddIf(len(c.Nodes) > 0 && err != nil, "%v", err)
	return mistakes.Err()
}

// connectFlags returns the flags of the demo that other subcommands have too.
func (c *Command) connectFlags() *connect.Flags {
	return &connect.Flags{Nodes: c.Nodes, Namespace: c.Namespace, Prefix: keyPrefix, BestEffort: c.BestEffort}
}

// Run runs the demo and returns the exit status.
func (c *Command) Run(streams cli.Streams) int {
	ctx, stopCatchingSignals := cli.InterruptContext()
	defer stopCatchingSignals()
	streams.OmitsBestEffortAdvice = true
	d := newDemo(*c)
	if d.nodesRunInProcess {
		fleet, err := redlocktest.Start(embeddedNodeCount)
		if err != nil {
			return streams.Fail(err)
		}
		defer fleet.Close()
		d.fleet = fleet
		d.Nodes = fleet.URLs()
	}
	d.dial = func(opts ...redlock.Option) (*groups.Groups, error) { return groups.Open(d.Nodes, opts...) }
	// Signal handling stops when the workers are done, so that Ctrl-C then terminates the process immediately.
	return d.runAndPrintSummary(ctx, streams, stopCatchingSignals)
}

// runAndPrintSummary runs the demo from start to end, and returns the exit status. It calls onWorkersDone when only
// the summary remains.
func (d *demo) runAndPrintSummary(ctx context.Context, streams cli.Streams, onWorkersDone func()) int {
	err := d.prepareNodes(ctx, streams.Stderr)
	if ctx.Err() != nil {
		return streams.Failf(cli.ExitNoResult, "redlock: interrupted")
	}
	if err != nil {
		return streams.Fail(err)
	}
	var lockers [lockerCount]*groups.Groups
	for i := range lockers {
		lockers[i], err = d.openLockers(d.nodeTimeout, redlock.WithObserver(d.onLockerEvent))
		if err != nil {
			return streams.Fail(err)
		}
		defer lockers[i].Close()
	}
	// The groups are inspected only to learn the addresses of their nodes. The screen shows failing nodes later.
	nodesByGroup := inspectEachGroup(ctx, lockers[0])
	forceUnlock := lockers[0].For(longHoldName).ForceUnlock
	driveNodes := d.injectFaults
	if !d.nodesRunInProcess {
		if err := d.checkMajorityHasNoPermanentFault(ctx, lockers[0]); err != nil {
			return streams.Fail(err)
		}
		forceUnlock = nil
		driveNodes = func(ctx context.Context) { d.monitorUserNodes(ctx, lockers[0]) }
	}
	// Every lock value of this run ends in runTag. The final search for leftover keys uses the tag to ignore the
	// locks of other demos.
	runTag := "demo-" + rand.Text()
	d.startClockWithNodesUp(nodesByGroup...)
	page, stopScreen := d.startScreen(streams.Stdout)
	d.runWorkers(ctx, d.newAcquireFunc(lockers, runTag), forceUnlock, driveNodes)
	stopScreen()
	onWorkersDone()
	return d.printSummary(page, awaitNoLeftovers(lockers[0], runTag, d.TTL))
}
