package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

const (
	// quorumTimeout is how long a majority may be missing, beyond the length of a quarantine.
	quorumTimeout = 30 * time.Second
	// quorumPoll is the pause between two attempts to reach a majority.
	quorumPoll = 100 * time.Millisecond
	// maxQuarantineWait is the longest quarantine of existing masters that Attack waits for. It is half of the default
	// timeout of go test.
	maxQuarantineWait = 5 * time.Minute
)

const quarantineNotice = "waiting for the quarantine of the nodes to end: about %v. They are new or have lost data, " +
	"so they may have forgotten locks that are still held"

// awaitQuorum polls ready, which is Locker.Ready, until a majority of the nodes grants locks. If it has to wait for a
// quarantine, it calls notify once, unless notify is nil. It allows for only one quarantine, because a node that keeps
// evicting keys would begin new ones for ever.
//
// It does not call Bootstrap, although that would save the wait. A node that was emptied looks
// like a new one, and only its operator can know that nobody holds a lock that it has forgotten.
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
			return fmt.Errorf("chaos: no majority of the nodes voted within %v: %w", waited.Round(time.Second), err)
		}
		workload.Idle(ctx, quorumPoll)
	}
}

// awaitUserNodes is awaitQuorum for existing masters. It needs a Locker with the application's own options, because new
// nodes permanently store the MaxTTL of the first Locker that asks for a lock.
func awaitUserNodes(ctx context.Context, app *redlock.Locker, notify func(string)) error {
	s := settingsOf(app)
	quarantine := max(s.MaxTTLForNewNodes(), s.MinQuarantine)
	// This check comes before Ready, which would start the quarantine and so make Bootstrap refuse the nodes.
	if s.RestartGuard && quarantine > maxQuarantineWait && !anyNodeVotes(ctx, app) {
		return fmt.Errorf("chaos: no node votes, and these options would quarantine new nodes for %v: "+
			"check that the nodes are reachable, and initialize new nodes with redlock init or Bootstrap", quarantine)
	}
	ready := func(ctx context.Context) error {
		err := app.Ready(ctx)
		if left := longestQuarantine(err); left > maxQuarantineWait {
			return fmt.Errorf("chaos: no quorum, and a node is in quarantine for another %v: run the suite afterwards", left.Round(time.Second))
		}
		return err
	}
	return awaitQuorum(ctx, ready, notify)
}

// anyNodeVotes reports whether a node of the Locker grants locks. Unlike Ready, it starts no quarantine on new nodes.
func anyNodeVotes(ctx context.Context, l *redlock.Locker) bool {
	survey, err := opaque.Pointer(l).Acquirer().Group.GatherFirstPages(ctx, protocol.Survey{Pattern: "*"}.Request())
	return err == nil && slices.ContainsFunc(survey.Replies, func(r node.Reply) bool { return r.State == node.Valid })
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
