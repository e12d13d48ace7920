package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

type initCmd struct {
	fleetFlags
	MaxTTL time.Duration `name:"max-ttl" placeholder:"DUR" help:"The longest TTL that the nodes grant (default: 10s on new nodes; those in use keep theirs)."`
}

func (initCmd) Help() string {
	return `
On new nodes. A node that is new may be one that lost its data, and has forgotten
who holds what. So it does not vote until a quarantine after the first attempt to
lock. Who runs this command vouches that nobody holds a lock on these nodes. Run it
once, by hand or when a fleet is set up, and never when a service starts: there it
would lift a quarantine that is needed.

On nodes in use, --max-ttl changes their MaxTTL, up or down, while locks are held.
Longer locks are refused from then on, and those that are held stay held. A node that
restarts does not vote for that long, and at least 10s. No older client may be left,
of a version whose init cannot do this: with the MaxTTL of before it would get no new
lock, and could end a quarantine too early.

It reads all nodes first. If all of them vote already, with that MaxTTL, it does
nothing. It refuses, and changes nothing, if

  - a node does not answer, is a replica or is listed twice,
  - its other clients list another number of nodes,
  - there is no MaxTTL to change, and a node evicts keys, has restarted, is in
    quarantine, or has keys that may be locks: any key that begins with --prefix.

Nodes that restarted or have keys vote by themselves after their quarantine.

Examples:

    redlock init --nodes redis://a:6379,redis://b:6379,redis://c:6379
    redlock init --max-ttl 30s --prefix lock:

Exit status:

    0  all nodes vote, or their MaxTTL was changed
    1  refused
    2  bad usage
    3  not all nodes answered; if the MaxTTL was being changed, run it again
`
}

func (c *initCmd) run(a app) int {
	var changed bool
	var err error
	if c.MaxTTL != 0 {
		changed, err = c.change()
	}
	switch {
	case changed && err == nil:
		fmt.Fprintf(a.stdout, "the MaxTTL of all %d nodes is %v now; redlock doctor says how long a restart lasts\n", len(c.Nodes), c.MaxTTL)
		return exitOK
	case !changed && err == nil && c.MaxTTL != 0:
		if err = c.vouch(a.stdout); err != nil {
			err = fmt.Errorf("the MaxTTL is %v already, but not all nodes vote: %w", c.MaxTTL, err)
		}
	case !changed && (err == nil || misused(err)): // the nodes are new, or vouch will say the same
		err = c.vouch(a.stdout)
	}
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, new(usageError)):
		return a.refuse(exitUsage, "%v", err)
	case errors.Is(err, redlock.ErrNoQuorum) && !errors.Is(err, redlock.ErrConfig) && !errors.Is(err, node.ErrReplica):
		return a.refuse(exitNothing, "%v", err)
	}
	return a.refuse(exitBroken, "%v", err) // waiting does not mend it
}

// change gives nodes that are in use another MaxTTL.
func (c *initCmd) change() (changed bool, err error) {
	// Without the guard any TTL is let in, and no quarantine begins.
	l, err := c.open(redlock.WithTTL(c.MaxTTL), redlock.WithoutRestartGuard())
	if err != nil {
		return false, err
	}
	defer l.Close()
	return l.SetMaxTTL(context.Background(), c.MaxTTL)
}

// vouch lets new nodes vote.
func (c *initCmd) vouch(out io.Writer) error {
	l, err := c.open(redlock.WithTTL(cmp.Or(c.MaxTTL, usualMaxTTL)))
	if err != nil {
		return when[error](unreadable(err), usageError{err}, err)
	}
	defer l.Close()
	if err = l.Bootstrap(context.Background()); err == nil {
		fmt.Fprintf(out, "all %d nodes vote, with a MaxTTL of %v; all clients must list these %[1]d\n", len(c.Nodes), l.MaxTTL())
	}
	return err
}

type usageError struct{ error }
