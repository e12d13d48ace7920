package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// awaitQuarantine gives up after so many attempts in a row that fail for another reason than a
// quarantine. Each takes a second at most.
const (
	// The first answer of a new node does not say how long its quarantine lasts.
	attemptsBeforeQuarantine = 2
	// Nodes catch up with each other before they vote.
	attemptsAfterQuarantine = 10
)

// quarantineSlack is how much longer than the nodes have said awaitQuarantine waits for them.
const quarantineSlack = 10 * time.Second

// quarantineNotice does not advise to run init at once: init refuses nodes whose quarantine has begun.
const quarantineNotice = `redlock: waiting about %v for nodes in quarantine. They are new, or have lost keys,
so they may have forgotten locks that are still held. They vote by themselves afterwards.
To skip this wait on another new fleet, run redlock init before anything else locks there.
`

// awaitQuarantine waits while a quarantine keeps a majority of the n nodes from voting, and says
// so on out. It takes and releases a lock whose name begins with prefix. It returns an error if
// the quarantine does not end when it should, as on nodes that keep evicting or restarting. Other
// faults of the nodes are left to the caller, whose next lock meets them too.
//
// Bootstrap would be quicker, but an emptied node looks like a new one, and only an operator can
// know that nobody holds a lock there (R9).
func awaitQuarantine(ctx context.Context, l *redlock.Locker, n int, prefix string, out io.Writer) error {
	name := prefix + "quarantine-" + rand.Text()
	began := time.Now()
	var longest time.Duration // It is 0 until a quarantine has been announced.
	for attempts := attemptsBeforeQuarantine; attempts > 0 && ctx.Err() == nil; {
		k, err := l.Lock(ctx, name, redlock.Wait(time.Second))
		if err == nil {
			_ = k.Unlock(ctx)
			return nil
		}
		left := quarantineLeft(err, n)
		if left == 0 {
			attempts--
			continue
		}
		attempts = attemptsAfterQuarantine
		if longest == 0 {
			fmt.Fprintf(out, quarantineNotice, max(time.Second, left.Round(time.Second)))
		}
		longest = max(longest, left)
		if time.Since(began) > longest+quarantineSlack {
			return fmt.Errorf("redlock: gave up waiting, since the quarantine has begun again: %w", err)
		}
	}
	return nil
}

// quarantineLeft is the longest quarantine that the error of a lock on n nodes reports. It is 0
// if so many nodes failed for other reasons that the end of a quarantine would bring no majority.
func quarantineLeft(err error, n int) time.Duration {
	var longest time.Duration
	usable := n
	for _, failure := range nodeFailures(err) {
		var quarantine interface{ Left() time.Duration }
		if errors.As(failure, &quarantine) {
			longest = max(longest, quarantine.Left())
		} else {
			usable--
		}
	}
	if usable < quorum.Majority(n) {
		return 0
	}
	return longest
}

// nodeFailures returns every NodeError in err, where errors.As finds only the first.
func nodeFailures(err error) []*redlock.NodeError {
	switch err := err.(type) {
	case *redlock.NodeError:
		return []*redlock.NodeError{err}
	case interface{ Unwrap() error }:
		return nodeFailures(err.Unwrap())
	case interface{ Unwrap() []error }:
		var all []*redlock.NodeError
		for _, reason := range err.Unwrap() {
			all = append(all, nodeFailures(reason)...)
		}
		return all
	}
	return nil
}
