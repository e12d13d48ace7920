package redlockgocron

import (
	"errors"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

const (
	// defaultLongestQuarantine exceeds every quarantine with the default settings, including on a cluster.
	defaultLongestQuarantine = time.Minute

	// waitBeyondQuarantine is added to the remaining quarantine that the nodes report. They also need time to catch up,
	// and behind Sentinel they report no duration until a replica is replicating from the master.
	waitBeyondQuarantine = 20 * time.Second
)

// SetLongestQuarantine sets the maximum remaining quarantine time that Lock will wait for. The default is one minute.
// If more time remains, or if d is zero or negative, Lock does not wait and the run is skipped. Call it before starting
// the scheduler.
func (l *Locker) SetLongestQuarantine(d time.Duration) { l.longestQuarantine = d }

// SetLongestQuarantine is like [Locker.SetLongestQuarantine], but applies to IsLeader.
func (e *Elector) SetLongestQuarantine(d time.Duration) { e.longestQuarantine = d }

// timeToWaitOut returns how long to wait for the nodes after TryLock has returned err. The result is 0 unless nodes are
// quarantined and the remaining time is at most longest.
func timeToWaitOut(err error, longest time.Duration) time.Duration {
	if longest <= 0 || !errors.Is(err, redlock.ErrNoQuorum) || !errors.Is(err, node.ErrQuarantine) {
		return 0
	}
	left := quarantineLeft(err)
	if left > longest {
		return 0
	}
	return left + waitBeyondQuarantine
}

// quarantineLeft returns the longest remaining quarantine that any node reports in err, or 0.
func quarantineLeft(err error) (longest time.Duration) {
	switch err := err.(type) {
	case interface{ Left() time.Duration }:
		return err.Left()
	case interface{ Unwrap() error }:
		return quarantineLeft(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, reason := range err.Unwrap() {
			longest = max(longest, quarantineLeft(reason))
		}
	}
	return longest
}
