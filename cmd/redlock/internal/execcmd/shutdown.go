package execcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/chans"
	"github.com/quorumlock/redlock/cmd/redlock/internal/signals"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
)

const (
	// releaseWait is how long exec repeats the release of a long lock while the nodes are out of reach. It outlasts
	// a restart or a failover, and is short enough for a calling script.
	releaseWait = 30 * time.Second

	// rollbackWait replaces releaseWait if the locks were not acquired. It outlasts only a stall of the nodes, because
	// the user of --try or --wait counts on a prompt exit.
	rollbackWait = 2 * time.Second
)

// hasLongTTL reports whether a key that is left behind would block its name for so long that the exit should
// wait for its release. A shorter key expires about as soon as the wait would end.
func (c *Command) hasLongTTL(lockers *groups.Groups) bool {
	return c.TTL > min(c.shortestMaxTTL(lockers), releaseWait)
}

// announceReleaseWait tells the user why the exit is delayed after a release has failed.
func (c *Command) announceReleaseWait(lockers *groups.Groups, notices chan<- string) {
	if c.hasLongTTL(lockers) && !c.Quiet {
		chans.TrySend(notices, fmt.Sprintf("too few nodes confirmed the release of %s; retrying for up to %v",
			quoteNames(c.Names), releaseWait))
	}
}

// shutDown closes the Lockers, and returns the names that may stay locked. For long locks it waits through an outage
// for up to limit, or until a terminating signal arrives.
func (c *Command) shutDown(lockers *groups.Groups, limit time.Duration, received <-chan os.Signal) (unreleased []string) {
	if !c.hasLongTTL(lockers) {
		limit = 0
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- lockers.Shutdown(ctx) }()
	for {
		select {
		case sig := <-received:
			if signals.IsTerminating(sig) {
				cancel()
			}
		case err := <-result:
			if failure, ok := errors.AsType[*redlock.UnreleasedError](err); ok {
				return failure.Names
			}
			return nil
		}
	}
}

// warnOfUnreleased tells the user which long locks may remain held, and how to release them.
func (c *Command) warnOfUnreleased(lockers *groups.Groups, unreleased []string, notices chan<- string) {
	if len(unreleased) == 0 || !c.hasLongTTL(lockers) {
		return
	}
	advice := "release it with "
	if len(unreleased) > 1 {
		advice = "release each lock with a command such as "
	}
	advice += c.Advise("unlock") + keyspace.PrefixFlag(c.Prefix) + keyspace.NameArgument(unreleased[0])
	condition := "no other client has acquired the lock"
	if c.Shared {
		// A forced unlock deletes all readers, including other clients that share the lock.
		condition = "no other client holds or shares the lock"
	}
	chans.TrySend(notices, fmt.Sprintf("%s may remain locked for up to %v because too few nodes confirmed the "+
		"release; once the nodes recover, verify that %s, then %s", quoteNames(unreleased), c.TTL, condition, advice))
}
