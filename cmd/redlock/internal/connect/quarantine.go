package connect

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// AwaitQuarantine stops waiting after several attempts in a row have failed for a reason other than
// a quarantine. Each attempt takes at most a second.
const (
	// maxFailuresBeforeQuarantineSeen is how many attempts may fail while no node has reported a quarantine
	// yet. One is not enough, because the first reply of a new node does not say how long its quarantine
	// lasts.
	maxFailuresBeforeQuarantineSeen = 2
	// maxFailuresAfterQuarantineSeen is how many attempts in a row may fail once a node has reported a
	// quarantine. It is higher because nodes must catch up with each other after the quarantine before they
	// vote.
	maxFailuresAfterQuarantineSeen = 10
)

// extraWaitAfterQuarantine is how long AwaitQuarantine keeps waiting after the quarantine should have ended.
const extraWaitAfterQuarantine = 10 * time.Second

// LongQuarantine exceeds every quarantine with the default settings, even on a cluster.
const LongQuarantine = time.Minute

// DescribeQuarantine explains to the user a wait of this length for nodes in quarantine, and how to end it.
func (f *Flags) DescribeQuarantine(left time.Duration) string {
	text := fmt.Sprintf("waiting about %v for quarantined nodes. These nodes are new or have lost keys, "+
		"so they may be missing locks that are still held. "+
		"They start voting automatically after the quarantine. While another node is down, "+
		"they may also have to wait for locks with a TTL above the MaxTTL to expire; run %s to see the remaining time. "+
		"If no node is voting, no master has just failed over and no locks are held, "+
		"you can skip the wait with %s --force.",
		max(time.Second, left.Round(time.Second)), f.Advise("doctor"), f.Advise("init"))
	if left > LongQuarantine {
		text += fmt.Sprintf(" Every restart triggers a quarantine that lasts for the MaxTTL, "+
			"which was set by init or by the first client. To shorten future quarantines, run %s %v; "+
			"the change takes effect once the old MaxTTL has elapsed.", f.Advise("max-ttl"), DefaultMaxTTL)
	}
	return text
}

// AwaitQuarantine waits while too few nodes of a group vote because some are in quarantine, the period in which a new
// or restarted node grants no locks. It explains the wait on out. It tests the nodes by acquiring and releasing a lock
// whose name begins with namePrefix. It returns an error if the quarantine does not end when it should, as on nodes
// that keep evicting keys or restarting. It ignores other faults of the nodes, which the caller will see at its next
// lock.
//
// Calling Bootstrap would skip the wait, but is not safe here. A node that has lost its data looks like a new
// one, and only an operator can know that nobody holds a lock there (R9).
func (f *Flags) AwaitQuarantine(ctx context.Context, lockers *groups.Groups, namePrefix string, out io.Writer) error {
	var once sync.Once
	announce := func(left time.Duration) {
		once.Do(func() { fmt.Fprintln(out, "redlock: "+f.DescribeQuarantine(left)) })
	}
	// The groups are tested at the same time, because the quarantine of a new node begins only with its first lock.
	fleets := f.Fleets()
	errs := make([]error, len(fleets))
	var wg sync.WaitGroup
	for group, locker := range lockers.Lockers() {
		name := randomNameFor(locker, lockers, namePrefix+"quarantine-")
		wg.Go(func() { errs[group] = awaitQuarantineOfFleet(ctx, locker, len(fleets[group]), name, announce) })
	}
	wg.Wait()
	for _, locker := range lockers.Lockers() {
		// The caller's next lock would seem to hang, perhaps for hours.
		if failure := FindLongLockWait(locker.Ready(ctx)); failure != nil {
			fmt.Fprintln(out, display.Printable(failure.Error()))
		}
	}
	return cmp.Or(errs...)
}

// randomNameFor returns a random name that begins with namePrefix, and is in the group of one of the Lockers.
func randomNameFor(locker *redlock.Locker, lockers *groups.Groups, namePrefix string) string {
	for {
		name := namePrefix + rand.Text()
		if lockers.For(name) == locker {
			return name
		}
	}
}

// awaitQuarantineOfFleet is [Flags.AwaitQuarantine] for one group, which it tests with the lock of this name. It
// calls announce whenever it finds that it has to wait.
func awaitQuarantineOfFleet(
	ctx context.Context, locker *redlock.Locker, fleetSize int, name string, announce func(left time.Duration),
) error {
	began := time.Now()
	var longestAnnounced time.Duration
	for attemptsLeft := maxFailuresBeforeQuarantineSeen; attemptsLeft > 0 && ctx.Err() == nil; {
		lock, err := locker.Lock(ctx, name, redlock.Wait(time.Second))
		if err == nil {
			_ = lock.Unlock(ctx)
			return nil
		}
		left := QuarantineLeft(err, fleetSize)
		if left == 0 {
			attemptsLeft--
			continue
		}
		attemptsLeft = maxFailuresAfterQuarantineSeen
		announce(left)
		longestAnnounced = max(longestAnnounced, left)
		if time.Since(began) > longestAnnounced+extraWaitAfterQuarantine {
			return fmt.Errorf("redlock: stopped waiting because the nodes were quarantined again: %w", err)
		}
	}
	return nil
}

// QuarantineLeft returns the longest remaining quarantine that the error of a failed lock reports.
// It returns 0 if so many nodes failed for other reasons that no majority could vote after the quarantine.
func QuarantineLeft(err error, fleetSize int) time.Duration {
	var longest time.Duration
	usable := fleetSize
	for _, failure := range AllNodeErrors(err) {
		var quarantine interface{ Left() time.Duration }
		if errors.As(failure, &quarantine) {
			longest = max(longest, quarantine.Left())
		} else {
			usable--
		}
	}
	if usable < quorum.Majority(fleetSize) {
		return 0
	}
	return longest
}

// FindLongLockWait returns the error of a node that is waiting for long locks to expire, or nil if err contains none.
func FindLongLockWait(err error) *redlock.NodeError {
	for _, failure := range AllNodeErrors(err) {
		if nodeerror.IsWaitingOutLongLocks(failure) {
			return failure
		}
	}
	return nil
}
