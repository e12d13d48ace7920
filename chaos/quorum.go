package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

const (
	// quorumTimeout is how long a majority may be missing for another reason than a quarantine.
	quorumTimeout = 30 * time.Second
	// quorumPoll is the pause between two attempts to reach a majority.
	quorumPoll = 100 * time.Millisecond
)

const quarantineNotice = "waiting for the quarantine of the nodes to end: they are new or have lost their data, " +
	"and may have forgotten locks that are still held. Only redlock init, run before the first lock, lets new nodes vote at once"

// awaitQuorum returns when a majority of the nodes grants locks. If it has to wait for a
// quarantine, it calls notify once, unless that is nil.
//
// It does not call Bootstrap, although that would save the wait. A node that was emptied looks
// like a new one, and only its operator can know that nobody holds a lock that it has forgotten.
func awaitQuorum(ctx context.Context, l *redlock.Locker, notify func(string)) error {
	deadline := time.Now().Add(quorumTimeout)
	for {
		err := l.Ready(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case !errors.Is(err, redlock.ErrNoQuorum):
			return err
		case errors.Is(err, node.ErrQuarantine):
			deadline = time.Now().Add(quorumTimeout)
			if notify != nil {
				notify(quarantineNotice)
				notify = nil
			}
		case time.Now().After(deadline):
			return fmt.Errorf("chaos: no majority of the nodes voted within %v: %w", quorumTimeout, err)
		}
		workload.Idle(ctx, quorumPoll)
	}
}
