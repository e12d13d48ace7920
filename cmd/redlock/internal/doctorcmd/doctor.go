// Package doctorcmd implements "redlock doctor", which checks each node's health and configuration, and whether a
// quorum is available.
//
// The work has two separate steps. First probeNodes reads the facts about each node into a nodeReport.
// It writes nothing, and does not even begin the quarantine of a restarted node. Whether a node votes is one of those
// facts: the node answers that by the same Lua function as for a lock. Then fleetReport.diagnose
// derives findings, the state of each node and a verdict from those facts alone, without any I/O.
//
// A voter is a hash slot of a Redis Cluster that acts as a node. It is probed on the master that owns the slot.
// probeClusters also probes the cluster's other servers, because the slot may move to any of them.
//
// The report never suggests "redlock init --force". That step is safe only if no lock is held, and the nodes that need
// it may have forgotten exactly the locks that are.
//
// With best effort the first step acquires and releases locks on random names instead, and most checks do not apply.
package doctorcmd

import (
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
)

// Command holds the flags of "redlock doctor".
type Command struct {
	connect.Flags
	MaxTTL time.Duration `name:"max-ttl" group:"Check" placeholder:"DUR" help:"Report a problem if the MaxTTL stored on a node differs from this value."`
	cli.FormatFlags
}

// Run examines the nodes, prints the report, and returns the exit status.
func (c *Command) Run(streams cli.Streams) int {
	// The Lockers are opened only to validate the URLs. They are used for that because their errors never reveal a
	// password.
	lockers, err := c.OpenUnguarded()
	if lockers != nil {
		_ = lockers.Close()
	}
	if cli.IsCommandLineError(err) {
		return streams.Failf(cli.ExitUsage, "%v", err)
	}
	report := &fleetReport{
		Nodes:          probeNodes(c.AllNodes(), c.Keys(), c.TimeoutOr(connect.DiagnosticTimeout)),
		keyPrefix:      c.Prefix,
		namespace:      c.Keys().Namespace,
		expectedMaxTTL: c.MaxTTL,
		nodeTimeout:    c.TimeoutOr(connect.LockTimeout),
	}
	report.diagnose()
	c.WriteReport(streams.Stdout, report)
	if !report.Verdict.isHealthy() {
		return cli.ExitFailure
	}
	return cli.ExitOK
}
