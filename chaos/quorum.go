package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

const (
	// quorumTimeout is how long a majority may be missing, beyond the length of a quarantine.
	quorumTimeout = 30 * time.Second
	// quorumPoll is the pause between two attempts to reach a majority.
	quorumPoll = 100 * time.Millisecond
)

const quarantineNotice = "waiting about %v for the nodes to leave quarantine: they are new or have lost " +
	"data, so they may be missing locks that are still held"

// awaitQuorum polls ready, which is Locker.Ready, until a majority of the nodes grants locks. If it has to wait for a
// quarantine, it calls notify once, unless notify is nil. It allows for only one quarantine, because a node that keeps
// evicting keys would start new ones indefinitely.
//
// It does not call Bootstrap, although that would avoid the wait. A node that has lost its data looks like a new one,
// and only its operator can know that none of the lost locks is still held.
func awaitQuorum(ctx context.Context, ready func(context.Context) error, notify func(string)) error {
	began := time.Now()
	var quarantine time.Duration
	for {
		err := ready(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !errors.Is(err, redlock.ErrNoQuorum) {
			return err
		}
		quarantine = max(quarantine, longestQuarantine(err))
		if quarantine > 0 && notify != nil {
			notify(fmt.Sprintf(quarantineNotice, max(time.Second, quarantine.Round(time.Second))))
			notify = nil
		}
		if waited := time.Since(began); waited >= quarantine+quorumTimeout {
			return fmt.Errorf("chaos: no quorum became available within %v: %w", waited.Round(time.Second), err)
		}
		workload.Idle(ctx, quorumPoll)
	}
}

// longestQuarantine returns the longest remaining quarantine that err reports, or 0 if it reports none with a known
// end. It walks the error tree itself, because errors.As would stop at the first node.
func longestQuarantine(err error) (longest time.Duration) {
	switch err := err.(type) {
	case interface{ Left() time.Duration }:
		return err.Left()
	case interface{ Unwrap() error }:
		return longestQuarantine(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, reason := range err.Unwrap() {
			longest = max(longest, longestQuarantine(reason))
		}
	}
	return longest
}
