// Package benchcmd implements "redlock bench", which measures locks on the user's nodes, or on embedded
// nodes if none are given.
//
// A runner measures the round trip to each node, and then plays a fixed list of scenarios. These are a simple SET
// NX lock on one node as a baseline, locks without contention, locks with contention, and a lock that two holders
// pass back and forth. Each scenario gives one row of the report.
package benchcmd

import (
	"fmt"
	"io"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/redlocktest"
)

// Command holds the flags of "redlock bench".
type Command struct {
	connect.Flags
	connect.TTLFlags
	cli.FormatFlags
	RowDuration time.Duration `name:"each" default:"2s" help:"How long each row is measured (default: ${default})."`
}

// embeddedNodeCount is the number of nodes that are started in this process if the user gives none.
const embeddedNodeCount = 5

// eraseLine is the escape sequence that clears the current line of a terminal, so that one progress
// message replaces the previous one.
const eraseLine = "\r\x1b[K"

// Run measures all scenarios, prints the report, and returns the exit status.
func (c *Command) Run(streams cli.Streams) int {
	ctx, stop := cli.InterruptContext()
	defer stop()
	if c.RowDuration <= 0 {
		return streams.Failf(cli.ExitUsage, "redlock: --each must be above 0")
	}
	r := &runner{flags: c, report: report{nodesRunInProcess: len(c.Nodes) == 0}, progress: io.Discard}
	if display.IsTerminal(streams.Stderr) {
		r.progress = streams.Stderr
	}
	if r.report.nodesRunInProcess {
		fleet, err := redlocktest.Start(embeddedNodeCount)
		if err != nil {
			return streams.Fail(err)
		}
		defer fleet.Close()
		c.Nodes = fleet.URLs()
	}
	err := r.run(ctx, streams.Stderr)
	fmt.Fprint(r.progress, eraseLine)
	// After a failure, the rows measured so far are still printed as text. Incomplete JSON is never printed.
	if err == nil || len(r.report.Rows) > 0 && !c.WantsJSON(streams.Stdout) {
		c.WriteReport(streams.Stdout, &r.report)
	}
	switch {
	case ctx.Err() != nil:
		return streams.Failf(cli.ExitNoResult, "redlock: interrupted")
	case err != nil:
		return streams.Fail(err)
	}
	return cli.ExitOK
}
