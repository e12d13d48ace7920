// Package unlockcmd implements "redlock unlock", which deletes a lock or all permits of a semaphore,
// whoever holds them. It deletes a value that this library did not write only if --value names it.
//
// The subcommand records the holders, inspects the lock, asks for confirmation, deletes the recorded holders, and
// inspects the lock again. From the two inspections it tells the user whether the deletion has lasted, and for how long
// the old holder may still believe that it holds the lock.
package unlockcmd

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/cmd/redlock/internal/lockview"
	"github.com/quorumlock/redlock/internal/locker/forceunlock"
	"github.com/quorumlock/redlock/internal/opaque"
)

// Command holds the argument and the flags of "redlock unlock".
type Command struct {
	Name    string  `arg:"" help:"Lock or semaphore name."`
	Permits *int    `placeholder:"N" group:"Unlock" xor:"target" help:"Delete all permits of a semaphore that has N permits."`
	Value   *string `group:"Unlock" xor:"target" help:"Delete the key only where it stores exactly this value, without a prompt. Use it for another library's lock."`
	Force   bool    `group:"Unlock" help:"Skip the confirmation prompt."`
	connect.Flags
}

// Run deletes the lock and returns the exit status.
func (c *Command) Run(streams cli.Streams) int {
	if !c.Force && c.Value == nil && !display.IsTerminal(os.Stdin) {
		return streams.Failf(cli.ExitUsage,
			"redlock: cannot prompt for confirmation because standard input is not a terminal: use --force to delete the lock")
	}
	lockers, err := c.OpenUnguarded()
	if err != nil {
		return streams.Fail(err)
	}
	defer lockers.Close()
	inspector := lockview.Inspector{Lockers: lockers, Flags: &c.Flags}
	if c.Value != nil {
		return c.releaseByValue(streams, inspector)
	}
	operation, err := c.newOperation(inspector)
	if err != nil {
		return streams.Fail(err)
	}
	// The holders are recorded first, so that a client which acquires the lock while this command runs keeps it.
	ctx := context.Background()
	holdersErr := operation.ReadHolders(ctx)
	before, inspectErr := inspector.Inspect(c.Name, c.Permits)
	if err := c.VerifyRead(inspectErr, c.FleetOf(c.Name)); err != nil {
		return streams.Fail(err)
	}
	if holdersErr != nil || inspectErr != nil {
		// The nodes may be back by now. Only their answers show what would be deleted, and whether --nodes is complete.
		holdersErr = operation.ReadHolders(ctx)
		if c.Permits == nil {
			before, err = inspector.Inspect(c.Name, nil)
		} else {
			// One slot shows whether the nodes have recovered. A later unreadable slot must not prevent the deletion of
			// the other permits.
			_, err = inspector.Inspect(c.Name, new(1))
		}
		if err == nil {
			err = c.VerifyRead(nil, c.FleetOf(c.Name))
		}
		if err != nil {
			return lockview.Fail(streams, err)
		}
	}
	if lock, isLock := before.(*lockview.Lock); isLock && lock.PermitsHeld > 0 {
		return streams.Failf(cli.ExitFailure,
			"redlock: %s is a semaphore with %s held: use --permits N to delete all of its permits",
			c.Name, display.Plural(lock.PermitsHeld, "permit"))
	}
	if err := operation.WrongKeyError(); err != nil {
		return streams.Failf(cli.ExitFailure, "%v", err)
	}
	if text, free := describeIfFree(before); free {
		c.printResult(streams, operation, text+"; nothing to delete")
		lockview.NoteIfPattern(display.NewPage(streams.Stdout), c.Name)
		return cli.ExitOK
	}
	if !c.Force && !c.confirm(streams, before) {
		return streams.Failf(cli.ExitFailure, "redlock: nothing was deleted")
	}
	deleteErr := operation.DeleteHolders(ctx)
	if err := cmp.Or(holdersErr, deleteErr); err != nil {
		return lockview.Fail(streams, err)
	}
	after, _ := inspector.Inspect(c.Name, c.Permits)
	c.printResult(streams, operation, describeDeletion(operation, before, after))
	if err := operation.BlockedError(); err != nil {
		return streams.Failf(cli.ExitFailure, "%v", err)
	}
	return cli.ExitOK
}

// printResult prints the outcome, and mentions any foreign value, because it suggests that --prefix is missing.
func (c *Command) printResult(streams cli.Streams, operation *forceunlock.Operation, outcome string) {
	fmt.Fprintf(streams.Stdout, "%s: %s\n", display.Printable(c.Name), outcome)
	if operation.ForeignValueError() != nil {
		display.NewPage(streams.Stdout).Note(foreignValueNote)
	}
}

// confirm shows the lock and asks the user whether to delete it. Only typing the lock's name counts as yes.
func (c *Command) confirm(streams cli.Streams, state cli.Report) bool {
	state.Print(display.NewPage(streams.Stdout))
	fmt.Fprintf(streams.Stderr, "\n%s\nType the lock name to confirm deletion: ", twoHoldersWarning)
	answer, _ := bufio.NewReader(os.Stdin).ReadString('\n')
	return strings.TrimSpace(answer) == strings.TrimSpace(c.Name)
}

// newOperation prepares the deletion of the lock, or of all permits of the semaphore.
func (c *Command) newOperation(inspector lockview.Inspector) (*forceunlock.Operation, error) {
	locker := inspector.Lockers.For(c.Name)
	group := opaque.Pointer(locker).Acquirer().Group
	if c.Permits == nil {
		return forceunlock.New(group, c.Name), nil
	}
	if err := inspector.CheckSlotsFitInMemory(c.Name, *c.Permits); err != nil {
		return nil, err
	}
	semaphore := locker.Semaphore(c.Name, *c.Permits)
	slotNames, err := opaque.Pointer(semaphore).SlotNames()
	if err != nil {
		return nil, err
	}
	return forceunlock.New(group, slotNames...), nil
}
