package execcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/node"
)

// graceRule determines how long before its locks expire a job receives SIGTERM.
//
// Quarantined nodes renew a long lock only for their MaxTTL (a short renewal). A job with a longer grace period would
// be terminated although its lock is still held. The default grace period therefore shrinks: while a majority confirms
// the lock, SIGTERM is postponed until only leastGrace remains. If the nodes are unreachable, the job gets the full
// grace period. An explicit --grace never shrinks. In every case the job is killed before its locks expire.
type graceRule struct {
	// grace is the usual time between SIGTERM and SIGKILL.
	grace time.Duration
	// chosen is true if the user has given --grace.
	chosen bool
	// ttl is the TTL of the locks, and maxTTL the MaxTTL of their nodes.
	ttl, maxTTL time.Duration
}

func (c *Command) newGraceRule(maxTTL time.Duration) graceRule {
	rule := graceRule{grace: c.TTL / 5, ttl: c.TTL, maxTTL: maxTTL}
	if c.Grace != nil {
		rule.grace = *c.Grace
		rule.chosen = true
	}
	return rule
}

// graceAfterSIGTERM returns how long the processes that outlive the command may clean up after a SIGTERM from outside,
// while the locks are still renewed. An explicit --grace limits this wait too.
func (r graceRule) graceAfterSIGTERM() time.Duration {
	if r.chosen {
		return r.grace
	}
	return 30 * time.Second
}

// killMargin returns how long before its locks expire a job is killed at the latest. Killing takes time, so there is a
// margin even with --grace 0. It must fit into a short renewal, whatever the TTL. The supervisor widens it for a job
// that gets a long grace.
func (r graceRule) killMargin() time.Duration { return min(r.ttl/50, r.maxTTL/10) }

// leastGrace returns the time to which the default grace may shrink, which is also the longest --grace that fits into
// short renewals. With a MaxTTL of 10 s those keep 9 s of the lock, so a grace of 4 s lets the job outlast an outage
// of 5 s. That matches a job with a TTL of 10 s, which keeps 6.7 s and has a grace of 2 s.
func (r graceRule) leastGrace() time.Duration { return r.maxTTL * 2 / 5 }

// postponement returns how long a job may continue after a majority has confirmed its lock. It equals the time allowed
// to a job whose TTL is the MaxTTL and whose grace period is the default.
func (r graceRule) postponement() time.Duration { return r.maxTTL / 5 * 4 }

// exceedsShortRenewals reports whether the grace period is too long for a lock that gets only short renewals.
func (r graceRule) exceedsShortRenewals() bool { return r.ttl > r.maxTTL && r.grace > r.leastGrace() }

// startPostponing returns a channel of times until which SIGTERM can be postponed, and a function that stops the
// updates. The channel is nil if the grace period cannot shrink or does not need to.
func (r graceRule) startPostponing(held heldLocks) (postponements <-chan time.Time, stop func()) {
	if r.chosen || !r.exceedsShortRenewals() {
		return nil, func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	times := make(chan time.Time)
	go r.postponeWhileConfirmed(ctx, held, times)
	return times, cancel
}

// postponeWhileConfirmed sends a postponement whenever the job is about to be ended and a majority confirms the lock
// that expires first. A lock whose renewals succeed never gets that far, and causes no request.
func (r graceRule) postponeWhileConfirmed(ctx context.Context, held heldLocks, postponements chan<- time.Time) {
	for {
		lock := held.firstToExpire()
		untilNeeded := time.Until(lock.Until()) - r.grace - r.postponement()
		if untilNeeded <= 0 && lock.ExtendFor(ctx, r.maxTTL) == nil {
			select {
			case postponements <- time.Now().Add(r.postponement()):
			case <-ctx.Done():
			}
		}
		select {
		case <-time.After(max(untilNeeded, r.maxTTL/10)):
		case <-ctx.Done():
			return
		}
	}
}

// withAdvice adds advice to lossErr if the job was ended for the sake of its --grace, while nodes in quarantine
// refused its long renewal with renewalErr. maxTTLCommand is how the user runs "redlock max-ttl" on these nodes.
func (r graceRule) withAdvice(lossErr, renewalErr error, maxTTLCommand string) error {
	endedForGrace := errors.Is(lossErr, errRenewalFailed) && errors.Is(renewalErr, node.ErrQuarantine)
	if !endedForGrace || !r.chosen || !r.exceedsShortRenewals() {
		return lossErr
	}
	return fmt.Errorf("%w; quarantined nodes renew a lock for only %v, which is too short for --grace %v: "+
		"omit the flag, set it to at most %v, or run %s %v",
		lossErr, r.maxTTL, r.grace, r.leastGrace(), maxTTLCommand, r.ttl)
}
