package held_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

// The first renewal is due after about a third of the TTL. Rounding that time lets locks be renewed in one request.
func TestRenewalsAreRoundedDownSoThatLocksShareThem(t *testing.T) {
	for ttl, want := range map[time.Duration]string{
		40 * ms:   "[13ms]",
		70 * ms:   "[20ms]",
		sec:       "[300ms]",
		shortTTL:  "[3.3s]",
		time.Hour: "[19m48s]",
	} {
		runWithLocker(t, ttl.String(), func(f *fixture) {
			f.sleepUntil(ms)
			f.mustLock("x", redlock.TTL(ttl))
			f.sleepUntil(ttl / 2)
			f.assertSentAt(isRenewal, want)
		})
	}
}

func TestOutageIsLoggedOnceForEachLock(t *testing.T) {
	for title, opts := range map[string][]redlock.Option{"with an observer": nil, "without": {withoutObserver[redlock.Option]()}} {
		runWithLocker(t, title, func(f *fixture) {
			f.mustLock("x")
			for _, outageEnds := range []time.Duration{4 * sec, 8 * sec} {
				f.setNodePolicy(failsBusy)
				f.sleepUntil(outageEnds)
				f.setNodePolicy(grants)
				f.sleepUntil(outageEnds + sec)
			}
			require.Equal(f, "lines", strings.Count(f.log.String(), "renewal ended"), 2)
		}, opts...)
	}
	runWithLocker(t, "although short renewals succeed in between", func(f *fixture) {
		f.mustLock("x", barelyLong)
		f.setNodePolicy(quarantined)
		f.sleepUntil(8 * sec)
		require.Equal(f, "lines", strings.Count(f.log.String(), "renewal ended"), 1)
	})
}

// The lease is valid until 9.998 s, so Extend starts with 2 s left in the first case and 1.6 s in the second.
func TestLateExtendLeavesHalfOfTheValidityForAnotherAttempt(t *testing.T) {
	runWithLocker(t, "the wait for a stalled node is limited", func(f *fixture) {
		lock := f.mustLock("x", redlock.Lease(shortTTL))
		f.sleepUntil(7998 * ms)
		require.NoError(f, lock.Extend(f.Context()))
		require.Equal(f, "stall timeout", f.requests(isRenewal)[0].StallTimeout.Limit, time.Second)
	})
	runWithLocker(t, "the pauses between attempts shrink", func(f *fixture) {
		lock := f.mustLock("x", redlock.Lease(shortTTL))
		f.sleepUntil(8398 * ms)
		f.setNodePolicy(failsBusy)
		require.ErrorIs(f, lock.Extend(f.contextWithTimeout(800*ms)), context.DeadlineExceeded)
		f.assertSentAt(isRenewal, "[8.398s 8.798s 9.098s]")
	})
}

// Every reply takes a second, by which time the extension has expired. ExtendFor gives up after ten rounds if the
// requested TTL is at most two node timeouts. With a longer TTL, it retries until its context expires.
func TestExtendGivesUpOnLateRoundsOnlyForVeryShortTTL(t *testing.T) {
	for extension, want := range map[time.Duration]int{100 * ms: 10, 600 * ms: 12} {
		runWithLocker(t, extension.String(), func(f *fixture) {
			lock := f.mustLock("x", redlock.Lease(time.Minute))
			f.setNodePolicy(grants.after(sec))
			f.assertErrorIsAndContains(lock.ExtendFor(f.contextWithTimeout(23500*ms), extension), redlock.ErrNoQuorum, "validity expired before")
			require.Equal(f, "rounds", len(f.sendTimes(isRenewal)), want)
		})
	}
}

func TestExtendThatADowngradeOvertakesExtendsTheNewValue(t *testing.T) {
	runWithLocker(t, "by value, which otherwise makes one round", func(f *fixture) {
		lock := f.mustLock("x", redlock.Lease(shortTTL))
		f.setNodePolicy(grants.exceptFor(isRenewal, refuses.after(sec)))
		result := f.startCall(func(ctx context.Context) error {
			_, err := f.locker.Extend(ctx, "x", lock.Value(), shortTTL)
			return err
		})
		f.setNodePolicy(grants)
		require.NoError(f, lock.Downgrade(f.Context()))
		require.NoError(f, <-result)
		require.Equal(f, "extended value", f.requests(isRenewal)[1].Value, lock.Value())
	})
}

// The timers are stopped, so the lock is not renewed and expires after 9.998 s.
func TestReasonBlamesTheMaxHoldOnlyIfTheLockHasReachedIt(t *testing.T) {
	for maxHold, phrase := range map[time.Duration]string{9998 * ms: "MaxHold limit was reached", 9999 * ms: "this process was paused"} {
		runWithLocker(t, maxHold.String(), func(f *fixture) {
			lock := f.mustLock("x", redlock.MaxHold(maxHold))
			f.table.StopTimers()
			require.Equal(f, "timers", f.table.Scheduled(), 0)
			f.sleepUntil(shortTTL)
			f.assertErrorIsAndContains(lock.Reason(), redlock.ErrLost, phrase)
		})
	}
	runWithLocker(t, "an overload is reported as the reason", func(f *fixture) {
		lock := f.mustLock("x")
		f.table.StopTimers()
		internalsOf(f.locker).Group.Admission.SetOverloaded(true)
		f.sleepUntil(shortTTL)
		f.assertErrorIsAndContains(lock.Reason(), redlock.ErrLost, "too many locks")
	})
}

// The first renewal is sent at 3.3 s and answered 5 ms later. The node grants every lock with the token 7.
func TestRenewEndedEventFields(t *testing.T) {
	for want, answer := range map[error]replyPolicy{nil: grants, redlock.ErrLost: refuses, redlock.ErrNoQuorum: failsBusy} {
		runWithLocker(t, fmt.Sprint(want), func(f *fixture) {
			f.mustLock("x")
			f.setNodePolicy(answer.after(5 * ms))
			f.sleepUntil(3305 * ms)
			e := f.eventsOf(redlock.RenewEnded)[0]
			require.ErrorIs(f, e.Err, want)
			require.Equal(f, "name, token and duration", fmt.Sprintln(e.Name, e.Token, e.Duration), "x 7 5ms\n")
		})
	}
}

// A renewal is due 3.3 s after the last success. In both outages, the retries follow after 100 ms and 200 ms.
func TestRenewalBackoffResetsAfterEachOutage(t *testing.T) {
	runWithLocker(t, "unsent", func(f *fixture) {
		f.mustLock("x")
		f.setNodePolicy(down)
		f.sleepUntil(3500 * ms)
		f.setNodePolicy(grants)
		f.sleepUntil(4 * sec)
		f.setNodePolicy(down)
		f.sleepUntil(7200 * ms)
		f.assertSentAt(isRenewal, "[3.3s 3.4s 3.6s 6.9s 7s 7.2s]")
	})
}

func TestReasonBlamesOnlyASuspensionSinceTheLastGrant(t *testing.T) {
	for title, grant := range map[string]func(*redlock.Lock, context.Context) error{
		"Extend":    (*redlock.Lock).Extend,
		"Downgrade": (*redlock.Lock).Downgrade,
	} {
		runWithLocker(t, title, func(f *fixture) {
			lock := f.mustLock("x", redlock.Lease(shortTTL))
			f.suspend(sec)
			require.NoError(f, grant(lock, f.Context()))
			<-lock.Context().Done()
			f.assertErrorIsAndContains(lock.Reason(), redlock.ErrLost, "the Lease expired")
		})
	}
}
