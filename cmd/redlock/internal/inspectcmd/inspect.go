// Package inspectcmd implements "redlock inspect", which shows who holds a lock or the permits of a
// semaphore according to each node. Package lockview does the reading and the formatting.
package inspectcmd

import (
	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/lockview"
)

// Command holds the argument and the flags of "redlock inspect".
type Command struct {
	Name    string `arg:"" help:"Lock or semaphore name."`
	Permits *int   `placeholder:"N" group:"Lock" help:"Inspect a semaphore that has N permits."`
	Values  bool   `group:"Output" help:"Print full values, including application data. Anyone with the full value of a lock can take it over."`
	connect.Flags
	cli.FormatFlags
}

// Run prints the state of the lock and returns the exit status. If too few nodes answer, it prints
// what the other nodes have reported, and fails.
func (c *Command) Run(streams cli.Streams) int {
	lockers, err := c.OpenUnguarded()
	if err != nil {
		return streams.Fail(err)
	}
	defer lockers.Close()
	inspector := lockview.Inspector{Lockers: lockers, Flags: &c.Flags, ShowValues: c.Values}
	report, readErr := inspector.Inspect(c.Name, c.Permits)
	if err := c.VerifyRead(readErr, c.FleetOf(c.Name)); err != nil {
		return streams.Fail(err)
	}
	c.WriteReport(streams.Stdout, report)
	if c.WantsJSON(streams.Stdout) {
		lockview.FailuresIn(readErr).PrintAdvice(streams.Stderr) // The JSON has no place for a note.
	}
	if readErr != nil {
		return cli.ExitNoResult
	}
	return cli.ExitOK
}
