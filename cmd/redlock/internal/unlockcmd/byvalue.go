package unlockcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/cmd/redlock/internal/lockview"
	"github.com/quorumlock/redlock/redlock"
)

// releaseByValue implements --value, and returns the exit status. It needs no confirmation, because a wrong name or
// prefix selects a key that does not store the value.
func (c *Command) releaseByValue(streams cli.Streams, inspector lockview.Inspector) int {
	// With an incomplete list of nodes, the command would report success although other nodes keep the lock.
	before, inspectErr := inspector.InspectLock(c.Name)
	if err := cmp.Or(c.VerifyRead(inspectErr, c.FleetOf(c.Name)), inspectErr); err != nil {
		return lockview.Fail(streams, err)
	}
	err := inspector.Lockers.For(c.Name).Release(context.Background(), c.Name, *c.Value)
	storesValue := func(n redlock.NodeState) bool { return n.Value == *c.Value }
	if errors.Is(err, redlock.ErrLost) && slices.ContainsFunc(before.State.Nodes, storesValue) {
		// Release also deletes a value that is on too few nodes to be a lock.
		fmt.Fprintf(streams.Stdout, "%s: deleted from a minority of the nodes%s\n", display.Printable(c.Name), inspectAgainAdvice)
		return cli.ExitOK
	}
	if errors.Is(err, redlock.ErrLost) {
		return streams.Failf(cli.ExitFailure, "redlock: %s is not held with this value%s", c.Name, inspectAgainAdvice)
	}
	if err != nil {
		return lockview.Fail(streams, err)
	}
	fmt.Fprintf(streams.Stdout, "%s: deleted; if the previous holder is still running, two clients may hold the lock\n",
		display.Printable(c.Name))
	return cli.ExitOK
}
