// Package unlockcmd implements "redlock unlock", which deletes a lock or all permits of a semaphore,
// whoever holds them.
//
// The subcommand inspects the lock, asks for confirmation, calls ForceUnlock, and inspects the lock
// again. From the two inspections it tells the user whether the deletion has lasted, and for how long
// the old holder may still believe that it holds the lock.
package unlockcmd

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/cmd/redlock/internal/lockview"
	"github.com/quorumlock/redlock/redlock"
)

// Command holds the argument and the flags of "redlock unlock".
type Command struct {
	Name    string `arg:"" help:"Name of the lock, or of the semaphore."`
	Permits *int   `placeholder:"N" help:"Delete all permits of the semaphore that has so many."`
	Force   bool   `help:"Do not ask."`
	connect.Flags
}

// Run deletes the lock and returns the exit status.
func (c *Command) Run(streams cli.Streams) int {
	if !c.Force && !display.IsTerminal(os.Stdin) {
		return streams.Failf(cli.ExitUsage,
			"redlock: unlock asks before it deletes a lock: there is no terminal to ask in, give --force")
	}
	lockers, err := c.OpenUnguarded()
	if err != nil {
		return streams.Fail(err)
	}
	defer lockers.Close()
	inspector := lockview.Inspector{Lockers: lockers, Flags: &c.Flags}
	before, readErr := inspector.Inspect(c.Name, c.Permits)
	if err := c.VerifyRead(readErr, c.FleetOf(c.Name)); err != nil {
		return streams.Fail(err)
	}
	if readErr != nil {
		// The nodes may be back by now. Only their answers show what would be deleted, and whether --nodes is complete.
		if c.Permits == nil {
			before, err = inspector.Inspect(c.Name, nil)
		} else {
			// One slot shows whether they are back. A later slot that cannot be read must not keep the other permits.
			_, err = inspector.Inspect(c.Name, new(1))
		}
		if err == nil {
			err = c.VerifyRead(nil, c.FleetOf(c.Name))
		}
		if err != nil {
			return streams.Fail(err)
		}
	}
	if lock, isLock := before.(*lockview.Lock); isLock && lock.PermitsHeld > 0 {
		return streams.Failf(cli.ExitFailure,
			"redlock: %s is a semaphore, with %s held: to delete them all, give --permits N",
			c.Name, display.Plural(lock.PermitsHeld, "permit"))
	}
	if text, free := describeIfFree(before); free {
		fmt.Fprintf(streams.Stdout, "%s: %s, there is nothing to delete\n", display.Printable(c.Name), text)
		lockview.NoteIfPattern(display.NewPage(streams.Stdout), c.Name)
		return cli.ExitOK
	}
	if !c.Force && !c.confirm(streams, before) {
		return streams.Failf(cli.ExitFailure, "redlock: nothing was deleted")
	}
	if err := c.forceUnlock(lockers.For(c.Name)); err != nil {
		return streams.Fail(err)
	}
	after, _ := inspector.Inspect(c.Name, c.Permits)
	fmt.Fprintf(streams.Stdout, "%s: %s\n", display.Printable(c.Name), describeDeletion(before, after))
	return cli.ExitOK
}

// confirm shows the lock and asks the user whether to delete it. Only typing the lock's name counts as yes.
func (c *Command) confirm(streams cli.Streams, state cli.Report) bool {
	state.Print(display.NewPage(streams.Stdout))
	fmt.Fprint(streams.Stderr,
		"\nIf its holder lives, two may hold it until the old one notices. To delete it, type its name: ")
	answer, _ := bufio.NewReader(os.Stdin).ReadString('\n')
	return strings.TrimSpace(answer) == strings.TrimSpace(c.Name)
}

// forceUnlock deletes the lock, or all permits of the semaphore, from the nodes.
func (c *Command) forceUnlock(locker *redlock.Locker) error {
	if c.Permits != nil {
		return locker.Semaphore(c.Name, *c.Permits).ForceUnlock(context.Background())
	}
	return locker.ForceUnlock(context.Background(), c.Name)
}
