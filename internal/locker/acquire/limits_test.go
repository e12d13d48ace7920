package acquire

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/admission"
	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/locker/waiting"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/test/fakenode"
)

// These tests check the time limits that a call derives from its options. They send no requests.

const (
	second      = time.Second
	ttl         = 10 * second
	maxTTL      = 20 * second
	nodeTimeout = 100 * time.Millisecond
	// minQuarantine is the shortest time after which a node that has lost a key votes again.
	minQuarantine = 8 * second
)

// callWith returns a call that starts now, for one lock on three nodes.
func callWith(options settings.Lock) *call {
	if options.TTL == 0 {
		options.TTL = ttl
	}
	group := &broadcast.Group{
		Nodes:     slices.Repeat([]nodeapi.Node{fakenode.WithMaxTTL(fullNode{}, maxTTL)}, 3),
		Settings:  &settings.Locker{TTL: ttl, MaxTTL: maxTTL, NodeTimeout: nodeTimeout, MinQuarantine: minQuarantine, Fencing: true},
		Clock:     bootclock.New(func(time.Time) time.Duration { return 0 }),
		Admission: admission.New(nodeTimeout),
	}
	return new((&Acquirer{Group: group}).newCall(context.Background(), options, "x"))
}

func withWait(d time.Duration) settings.Lock { return settings.Lock{Wait: d, WaitGiven: true} }

func asTryLock(options settings.Lock) settings.Lock {
	options.DisableWaiting()
	return options
}

// stallTimeout is how much longer a request may wait for unresponsive nodes, and pause is the longest delay before the
// next attempt.
func TestTimeLimitsOneSecondIntoACall(t *testing.T) {
	const forever = settings.Forever
	tests := []struct {
		name                string
		options             settings.Lock
		stallTimeout, pause time.Duration
	}{
		{"no limit", settings.Lock{}, forever, forever},
		{"a Wait", withWait(5 * second), 4 * second, 4 * second},
		{"TryLock with Wait", asTryLock(settings.Lock{Wait: 5 * second, WaitForNodes: time.Hour}), 4 * second, second},
		{"TryLock near the end of WaitForNodes", asTryLock(settings.Lock{WaitForNodes: second + 5}), forever, 5},
		{"MinHold alone", asTryLock(settings.Lock{MinHold: 6 * second}), forever, -second},
		{"MinHold and WaitForNodes", asTryLock(settings.Lock{MinHold: 6 * second, WaitForNodes: time.Hour}), 2 * second, second},
		{"MinHold, WaitForNodes and Wait", asTryLock(settings.Lock{MinHold: 6 * second, WaitForNodes: time.Hour, Wait: time.Hour}), 2 * second, second},
		{"MinHold of a multi-lock and WaitForNodes", asTryLock(settings.Lock{DeferredMinHold: 6 * second, WaitForNodes: time.Hour}), 2 * second, second},
	}
	synctest.Test(t, func(t *testing.T) {
		for _, test := range tests {
			c := callWith(test.options)
			time.Sleep(second)
			if stallTimeout, pause := c.stallTimeoutLeft(), c.longestPause(); stallTimeout != test.stallTimeout || pause != test.pause {
				t.Errorf("%s: the stall timeout is %v and the longest pause %v, want %v and %v",
					test.name, stallTimeout, pause, test.stallTimeout, test.pause)
			}
		}
	})
}

// Each pair is {MinHold, DeferredMinHold}. After it sees a quarantine, the call has half of that time to acquire the
// lock, however long it has already waited.
func TestQuarantineRestartsTimeLimitAndRaisesShortMinHold(t *testing.T) {
	const raised = settings.MinHoldAfterQuarantine
	synctest.Test(t, func(t *testing.T) {
		for _, test := range []struct{ given, want [2]time.Duration }{
			{[2]time.Duration{second, 0}, [2]time.Duration{raised, 0}},
			{[2]time.Duration{0, second}, [2]time.Duration{0, raised}},
			{[2]time.Duration{time.Hour, 0}, [2]time.Duration{time.Hour, 0}},
		} {
			c := callWith(asTryLock(settings.Lock{WaitForNodes: time.Hour, MinHold: test.given[0], DeferredMinHold: test.given[1]}))
			time.Sleep(time.Minute)
			c.recordQuarantine()
			got := [2]time.Duration{c.options.MinHold, c.options.DeferredMinHold}
			if got != test.want || c.timeToTakeLock() != max(got[0], got[1])/2 {
				t.Errorf("%v becomes %v, with %v to acquire the lock", test.given, got, c.timeToTakeLock())
			}
		}
	})
}

func TestWaitLimitsOnlyRetriesOfABlockingCall(t *testing.T) {
	tests := []struct {
		name             string
		options          settings.Lock
		isRetry          bool
		limited, overdue bool
	}{
		{"the first attempt", withWait(second), false, false, false},
		{"a retry when Wait elapses", withWait(second), true, true, true},
		{"a retry just before Wait elapses", withWait(second + 1), true, true, false},
		{"without a Wait", settings.Lock{}, true, false, false},
		{"a TryLock retry after a split vote", asTryLock(settings.Lock{}), true, false, false},
	}
	synctest.Test(t, func(t *testing.T) {
		for _, test := range tests {
			c := callWith(test.options)
			c.firstAttemptDone = test.isRetry
			time.Sleep(second)
			hasTimeout := c.attemptTimeout() != nil
			if c.attemptHasTimeLimit() != test.limited || hasTimeout != test.limited || c.attemptIsOverdue() != test.overdue {
				t.Errorf("%s: it has a timeout: %v, and is overdue: %v", test.name, hasTimeout, c.attemptIsOverdue())
			}
		}
	})
}

func TestDeadlineIsEarlierOfWaitAndContextDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withDeadline, cancel := context.WithTimeout(t.Context(), 5*second)
		defer cancel()
		for i, test := range []struct {
			ctx     context.Context
			options settings.Lock
			want    time.Time
		}{
			{t.Context(), settings.Lock{}, time.Time{}},
			{t.Context(), withWait(second), time.Now().Add(second)},
			{withDeadline, settings.Lock{}, time.Now().Add(5 * second)},
			{withDeadline, withWait(second), time.Now().Add(second)},
			{withDeadline, withWait(time.Hour), time.Now().Add(5 * second)},
		} {
			c := callWith(test.options)
			c.ctx = test.ctx
			if got := c.deadline(); !got.Equal(test.want) {
				t.Errorf("case %d: the deadline is %v, want %v", i, got, test.want)
			}
		}
	})
}

// A grant is a key that the previous holder handed off. A call uses it without another round of voting only if it is
// recent enough and has a fencing token where one is needed.
func TestCanKeepGrant(t *testing.T) {
	withTokens := []waiting.NodeGrant{{MessageReceived: true, Token: 7}, {MessageReceived: true, Token: 7}, {}}
	withoutTokens := []waiting.NodeGrant{{MessageReceived: true}, {MessageReceived: true}, {}}
	tests := []struct {
		name    string
		options settings.Lock
		fencing bool
		nodes   []waiting.NodeGrant
		// maxAge is the greatest age at which the key is kept, or -1 if it never is.
		maxAge time.Duration
	}{
		{"a lock that is renewed", settings.Lock{}, true, withTokens, ttl / 4},
		{"a lease", settings.Lock{LeaseGiven: true}, true, withTokens, ttl / 10},
		{"a lock that outlasts a quarantine", settings.Lock{TTL: time.Minute}, true, withTokens, minQuarantine / 2},
		{"the call needs a token", settings.Lock{}, true, withoutTokens, -1},
		{"fencing is disabled", settings.Lock{}, false, withoutTokens, ttl / 4},
	}
	synctest.Test(t, func(t *testing.T) {
		for _, test := range tests {
			c := callWith(test.options)
			c.settings().Fencing = test.fencing
			for _, age := range []time.Duration{max(test.maxAge, 0), test.maxAge + 1} {
				grant := waiting.Grant{Nodes: test.nodes, UsableUnchanged: true, ValidFrom: time.Now().Add(-age)}
				if got := c.canKeepGrant(&grant); got != (age <= test.maxAge) {
					t.Errorf("%s: at the age of %v, it is kept: %v", test.name, age, got)
				}
			}
		}
	})
}

// The limiter is saturated, and the event occurs one second into a three-second wait. The call must not leak its share
// of the limiter's capacity.
func TestAwaitAdmissionStopsOnOverloadTimeoutOrCancellation(t *testing.T) {
	const saturatingCost = 256
	overload := func(c *call, _ context.CancelFunc) { c.Group.Admission.SetOverloaded(true) }
	cancelled := func(_ *call, cancel context.CancelFunc) { cancel() }
	tests := []struct {
		name  string
		lane  admission.Lane
		event func(*call, context.CancelFunc)
		want  error
		after time.Duration
	}{
		{"an overload fails TryLock", admission.LanePrompt, overload, errOverloaded, second},
		{"a waiter outlasts an overload", admission.LaneWaiters, overload, errs.ErrWaitOver, 3 * second},
		{"nothing happens", admission.LanePrompt, func(*call, context.CancelFunc) {}, errs.ErrWaitOver, 3 * second},
		{"TryLock is cancelled", admission.LanePrompt, cancelled, context.Canceled, second},
		{"a waiter is cancelled", admission.LaneWaiters, cancelled, context.Canceled, second},
	}
	for _, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			c := callWith(withWait(3 * second))
			limiter := c.Group.Admission
			limiter.Enqueue(admission.LanePrompt, saturatingCost, 0)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			c.ctx = ctx
			c.admissionLane = test.lane
			time.AfterFunc(second, func() { test.event(c, cancel) })
			if err := c.awaitAdmission(saturatingCost); err != test.want || time.Since(c.began) != test.after {
				t.Errorf("%s: got %v after %v", test.name, err, time.Since(c.began))
			}
			if hasEmittedWait := !c.waitBegan.IsZero(); hasEmittedWait != (test.name == "a waiter outlasts an overload") {
				t.Errorf("%s: WaitStarted was emitted: %v", test.name, hasEmittedWait)
			}
			limiter.SetOverloaded(false)
			limiter.FinishUnused(saturatingCost)
			if !limiter.Enqueue(admission.LanePrompt, 1, 0).Immediate() {
				t.Errorf("%s: the call leaked its admission", test.name)
			}
		})
	}
}

func TestTimeoutErrorReportsLastFailureAndOverloadOnce(t *testing.T) {
	for _, lastFailure := range []error{nil, errs.ErrHeld, errOverloaded} {
		for _, overloaded := range []bool{false, true} {
			c := callWith(withWait(second))
			c.lastFailure = lastFailure
			c.Group.Admission.SetOverloaded(overloaded)
			err := c.emitEndAndConvertError(errs.ErrWaitOver)
			wasHeld := lastFailure == errs.ErrHeld
			hasRightKinds := errors.Is(err, errs.ErrHeld) == wasHeld && errors.Is(err, errs.ErrNoQuorum) != wasHeld
			if lastFailure == errOverloaded {
				hasRightKinds = err == errOverloaded
			} else if errors.Is(err, errs.ErrOverloaded) != overloaded {
				hasRightKinds = false
			}
			if !hasRightKinds {
				t.Errorf("after %v, overloaded: %v, the error is %v", lastFailure, overloaded, err)
			}
		}
	}
}
