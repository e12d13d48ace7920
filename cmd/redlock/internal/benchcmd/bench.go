// Package benchcmd implements "redlock bench", which measures what a quorum costs compared with a plain lock on one
// node.
//
// A run (runner.go) first checks which nodes are usable (nodes.go). It then compares a plain SET NX lock (plain.go)
// with the library on one, three and all nodes (comparison.go), and measures contended locks on all nodes
// (contention.go).
//
// The library records the size of a fleet on its nodes. Each node count therefore gets a temporary fleet in a private
// namespace (fleet.go, lockers.go), and nothing is written to the user's own fleet.
package benchcmd

import (
	"errors"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/test/process"
	"github.com/quorumlock/redlock/redlocktest"
)

// Command holds the flags of "redlock bench".
type Command struct {
	connect.Flags
	connect.TTLFlags
	cli.FormatFlags
	RowDuration time.Duration `name:"each" default:"2s" placeholder:"DUR" group:"Benchmark" help:"Measurement time for each row (default: ${default})."`
	Local       bool          `group:"Benchmark" help:"Start and benchmark five temporary redis-server processes. Overrides REDLOCK_NODES."`
}

// startedNodeCount is the number of embedded nodes or local servers that the command starts.
const startedNodeCount = 5

// nodeSource says where the measured nodes come from.
type nodeSource string

const (
	givenNodes    nodeSource = "given"
	localNodes    nodeSource = "local"
	embeddedNodes nodeSource = "embedded"
)

// Validate is called by kong, which reports its error as bad usage. Kong's xor tag would also reject REDLOCK_NODES.
func (c *Command) Validate(parsed *kong.Context) error {
	for _, element := range parsed.Path {
		if c.Local && element.Flag != nil && element.Flag.Name == "nodes" {
			return errors.New("--local starts its own servers: remove either --local or --nodes")
		}
	}
	return nil
}

// Run runs the benchmark, prints the report, and returns the exit status.
func (c *Command) Run(streams cli.Streams) int {
	ctx, stop := cli.InterruptContext()
	defer stop()
	// The private keys do not expire, so they must also be deleted when the terminal closes. Under nohup the run
	// continues.
	if !signal.Ignored(syscall.SIGHUP) {
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	if c.RowDuration <= 0 {
		return streams.Failf(cli.ExitUsage, "redlock: --each must be positive")
	}
	if c.Local && !process.Available() {
		return streams.Failf(cli.ExitUsage,
			"redlock: --local needs a Unix system with redis-server on the PATH: install Redis, or use --nodes instead")
	}
	r := newRunner(c, streams.Stderr)
	err := r.run(ctx)
	// After a failure, the rows measured so far are still printed as text. Incomplete JSON is never printed.
	if err == nil || len(r.report.Comparison) > 0 && !c.WantsJSON(streams.Stdout) {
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

// source returns which nodes the flags select.
func (c *Command) source() nodeSource {
	switch {
	case c.Local:
		return localNodes
	case len(c.Nodes) == 0:
		return embeddedNodes
	}
	return givenNodes
}

// startNodes starts embedded nodes, or redis-server processes with --local.
func (c *Command) startNodes() (*redlocktest.Fleet, error) {
	var opts []redlocktest.Option
	if c.Local {
		opts = append(opts, redlocktest.Processes())
	}
	started, err := redlocktest.Start(startedNodeCount, opts...)
	if err != nil {
		return nil, fmt.Errorf("redlock: cannot start the nodes: %w", err)
	}
	return started, nil
}

// plainTimeout returns the timeout of the commands that are sent without the library. They are never retried, so a
// short --node-timeout must not apply to them.
func (c *Command) plainTimeout() time.Duration { return max(c.TimeoutOr(0), 2*time.Second) }
