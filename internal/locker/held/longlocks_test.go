package held_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

// A long lock has a TTL above shortTTL, so it can outlast a quarantine. While its full (long) renewals fail, it is kept
// alive by short renewals, which ask only for shortTTL. A check asks whether the nodes still have the lock, without
// extending it. CheckLongLocks schedules urgent checks, and CheckLongLocksNow ordinary ones.

// quarantined confirms only extensions that a quarantine covers.
var quarantined = grants.exceptFor(isLongRenewal, failsBusy)

// A lock with a TTL of 12 s is long. Its first renewal is due at 3.96 s, when it has less than the short TTL left.
var barelyLong = redlock.TTL(12 * sec)

// A 12 s lock (barelyLong) outlasts the 10 s quarantine, and is first renewed at 3.96 s. While its full (long) renewals
// fail, short renewals of 10 s keep it alive. A quarantined node grants only short ones. The node timeout is 250 ms,
// and retries are about a second apart.
func TestWhenShortRenewalsAreSent(t *testing.T) {
	runWithLocker(t, "never while the long ones are confirmed in time", func(f *fixture) {
		f.mustLock("x", barelyLong)
		f.setNodePolicy(grants.after(250*ms - 1))
		f.sleepUntil(13 * sec)
		f.assertSentAt(isShortRenewal, "[]")
	})
	runWithLocker(t, "after a node timeout without an answer", func(f *fixture) {
		f.mustLock("x", barelyLong)
		f.setNodePolicy(grants.exceptFor(isLongRenewal, grants.after(2*sec)))
		f.sleepUntil(7 * sec)
		f.assertSentAt(isShortRenewal, "[4.21s 5.2s]")
	})
	runWithLocker(t, "immediately after a failure, and until a long one succeeds", func(f *fixture) {
		f.mustLock("x", barelyLong)
		f.setNodePolicy(quarantined)
		f.sleepUntil(6 * sec)
		f.setNodePolicy(grants)
		f.sleepUntil(10 * sec)
		f.assertSentAt(isShortRenewal, "[3.96s 4.95s 5.95s]")
		require.Equal(f, "timers", f.table.Scheduled(), 2)
	})
	runWithLocker(t, "only once they prolong the lock", func(f *fixture) {
		f.mustLock("x", redlock.TTL(time.Minute))
		f.setNodePolicy(quarantined)
		f.sleepUntil(52 * sec)
		f.assertSentAt(isShortRenewal, "[51s 52s]")
	})
	runWithLocker(t, "one at a time", func(f *fixture) {
		f.mustLock("x", barelyLong)
		f.setNodePolicy(quarantined.exceptFor(isShortRenewal, grants.after(2*sec)))
		f.sleepUntil(7 * sec)
		f.assertSentAt(isShortRenewal, "[3.96s 6.06s]")
	})
	runWithLocker(t, "not beyond the MaxHold", func(f *fixture) {
		lock := f.mustLock("x", barelyLong, redlock.MaxHold(5*sec))
		f.setNodePolicy(quarantined)
		<-lock.Context().Done()
		f.assertSentAt(isShortRenewal, "[3.96s 4.95s]")
	})
	runWithLocker(t, "not after Unlock", func(f *fixture) {
		lock := f.mustLock("x", barelyLong)
		f.setNodePolicy(quarantined)
		f.sleepUntil(4 * sec)
		require.NoError(f, lock.Unlock(f.Context()))
		require.Equal(f, "timers", f.table.Scheduled(), 0)
	})
	runWithLocker(t, "not during a Downgrade", func(f *fixture) {
		lock := f.mustLock("x", barelyLong)
		f.setNodePolicy(quarantined.exceptFor(isResume, grants.after(2*sec)))
		f.sleepUntil(4 * sec)
		require.NoError(f, lock.Downgrade(f.Context()))
		f.assertSentAt(isShortRenewal, "[3.96s]")
	})
}

// The quarantined node rejects extensions above 10 s as busy. While the call retries, short renewals of 10 s keep the
// lease alive. They stop when the call gives up at 4.6 s.
func TestLeaseGetsShortRenewalsOnlyWhileACallWaitsForALongExtension(t *testing.T) {
	for title, extend := range map[string]func(*redlock.Lock, context.Context) error{
		"Extend":    (*redlock.Lock).Extend,
		"ExtendFor": func(lock *redlock.Lock, ctx context.Context) error { return lock.ExtendFor(ctx, time.Hour) },
	} {
		runWithLocker(t, title, func(f *fixture) {
			lock := f.mustLock("x", redlock.Lease(12*sec))
			f.setNodePolicy(quarantined)
			f.sleepUntil(100 * ms)
			f.assertErrorIsAndContains(extend(lock, f.contextWithTimeout(4500*ms)), context.DeadlineExceeded, "busy")
			<-lock.Context().Done()
			f.assertSentAt(isShortRenewal, "[3s 4s]")
		})
	}
	runWithLocker(t, "a short extension", func(f *fixture) {
		lock := f.mustLock("x", redlock.Lease(shortTTL))
		f.setNodePolicy(failsBusy)
		f.assertErrorIsAndContains(lock.Extend(f.contextWithTimeout(2500*ms)), context.DeadlineExceeded, "busy")
		f.assertSentAt(isShortRenewal, "[0s 1s 2s]")
	})
}

// Short renewals keep a lock alive while its full (long) renewal, due at 3.96 s, is unconfirmed. They start one node
// timeout later, and their pause doubles from 100 ms while the node is down. The long renewals are slow rather than
// failing, since each failure would bring the next short renewal forward.
func TestPauseBetweenShortRenewalsGrowsOnlyWhileTheyCannotBeSent(t *testing.T) {
	runWithLocker(t, "the pause resets after a short renewal is sent", func(f *fixture) {
		f.mustLock("x", barelyLong)
		f.setNodePolicy(down.exceptFor(isLongRenewal, grants.after(2*sec)))
		f.sleepUntil(4600 * ms)
		f.setNodePolicy(failsBusy)
		f.sleepUntil(5050 * ms)
		f.setNodePolicy(down)
		f.sleepUntil(5500 * ms)
		f.assertSentAt(isShortRenewal, "[4.21s 4.31s 4.51s 4.91s 5.01s 5.11s 5.21s 5.41s]")
	})
	runWithLocker(t, "the pause resets after a long renewal succeeds", func(f *fixture) {
		f.mustLock("x", barelyLong)
		f.setNodePolicy(down.exceptFor(isLongRenewal, grants.after(600*ms)))
		f.sleepUntil(9 * sec)
		f.assertSentAt(isShortRenewal, "[4.21s 4.31s 4.51s 8.17s 8.27s 8.47s]")
	})
}

// The full (long) renewal of a 12 s lock fails at 11.96 s, too late for a retry. A fallback renewal with a shorter TTL
// is confirmed 10 ms later, so a second long renewal must follow.
func TestLongRenewalsResumeAfterAShortOneHasSavedTheLock(t *testing.T) {
	runWithLocker(t, "late", func(f *fixture) {
		f.mustLock("x", barelyLong)
		f.setNodePolicy(failsBusy.after(8*sec).exceptFor(isShortRenewal, grants.after(7760*ms)))
		f.sleepUntil(12 * sec)
		f.setNodePolicy(grants)
		f.sleepUntil(16 * sec)
		require.Equal(f, "long renewals", len(f.sendTimes(isLongRenewal)), 2)
	})
}

// A check asks whether the nodes still have a lock, without extending its validity. Only long locks, whose TTL exceeds
// the quarantine, need one.
func TestCheckAsksForTheValidityThatIsLeft(t *testing.T) {
	runWithLocker(t, "only long locks are checked", func(f *fixture) {
		lock := f.mustLock("long", redlock.Lease(time.Hour))
		until := lock.Until()
		f.mustLock("short", redlock.Lease(shortTTL))
		f.sleepUntil(sec)
		f.table.CheckLongLocksNow()
		f.sleepUntil(5 * sec)
		f.assertSentAt(isCheck, "[1s]")
		check := f.requests(isCheck)[0]
		require.Equal(f, "key and TTL", fmt.Sprint(check.Key, " ", check.TTL), "long 59m59s")
		require.Equal(f, "Until has moved by", lock.Until().Sub(until), 0)
		f.assertSentAt(isRenewal, "[]")
	})
	runWithLocker(t, "renewals continue afterwards", func(f *fixture) {
		f.mustLock("x", redlock.TTL(30*sec))
		f.sleepUntil(sec)
		f.table.CheckLongLocksNow()
		f.sleepUntil(11 * sec)
		f.assertSentAt(isRenewal, "[9.9s]")
	})
}

// CheckLongLocks requests an urgent check that the nodes still have the lock. It is called every second here.
func TestUrgentChecksComeAtMostThreeTimesInAQuarantine(t *testing.T) {
	runWithLocker(t, "however often the nodes ask for them", func(f *fixture) {
		f.mustLock("x", redlock.Lease(time.Hour))
		for i := range time.Duration(7) {
			f.sleepUntil(i * sec)
			f.table.CheckLongLocks()
			f.sleepUntil(i * sec)
		}
		f.assertSentAt(isCheck, "[0s 3s 6s]")
	}, redlock.WithMinQuarantine(9*sec))
}

// A check asks whether the node still has the lock. CheckLongLocks requests an urgent check, and CheckLongLocksNow an
// ordinary one.
func TestOnlyAnUrgentCheckTreatsDataLossAsLockLoss(t *testing.T) {
	runWithLocker(t, "an urgent check stays urgent when an ordinary one is requested", func(f *fixture) {
		lock := f.mustLock("x", redlock.Lease(time.Hour))
		f.setNodePolicy(failsBusy)
		f.table.CheckLongLocks()
		f.sleepUntil(ms)
		f.setNodePolicy(lostData)
		f.table.CheckLongLocksNow()
		f.sleepUntil(2 * ms)
		f.assertErrorIsAndContains(lock.Reason(), redlock.ErrLost, "the node restarted, failed over or lost keys")
		f.table.CheckLongLocksNow()
		require.Equal(f, "timers of the lost lock", f.table.Scheduled(), 1)
	})
	runWithLocker(t, "an ordinary check follows a completed urgent one", func(f *fixture) {
		lock := f.mustLock("x", redlock.Lease(time.Hour))
		f.table.CheckLongLocks()
		f.sleepUntil(sec)
		f.setNodePolicy(lostData)
		f.table.CheckLongLocksNow()
		f.sleepUntil(2 * sec)
		require.NoError(f, lock.Err())
	})
}

// A check asks whether the node still has the lock. The pause between failed checks doubles from 100 ms. It stops
// growing at a third of the quarantine, unless the request could not be sent.
func TestFailedCheckIsRepeated(t *testing.T) {
	for title, row := range map[string]struct {
		policy replyPolicy
		want   string
	}{
		"three times in a quarantine": {failsBusy, "[3.1s 6.1s 9.1s 12.1s]"},
		"less often if it is unsent":  {down, "[3.1s 6.3s 12.7s]"},
	} {
		runWithLocker(t, title, func(f *fixture) {
			f.mustLock("x", redlock.Lease(time.Hour))
			f.setNodePolicy(row.policy)
			f.table.CheckLongLocksNow()
			f.sleepUntil(13 * sec)
			require.Equal(f, "checks after the fifth", fmt.Sprint(f.sendTimes(isCheck)[5:]), row.want)
		}, redlock.WithMinQuarantine(9*sec))
	}
	runWithLocker(t, "immediately after an extension, which does not replace it", func(f *fixture) {
		lock := f.mustLock("x", redlock.Lease(time.Hour))
		f.setNodePolicy(failsBusy)
		f.table.CheckLongLocksNow()
		f.sleepUntil(50 * ms)
		f.setNodePolicy(grants)
		require.NoError(f, lock.ExtendFor(f.Context(), sec))
		f.sleepUntil(sec)
		f.assertSentAt(isCheck, "[0s 50ms]")
	})
}

// The reply takes 10 s, a whole quarantine, in which a node could have lost the key and started voting again.
func TestLongExtensionThatTakesAQuarantineDoesNotCount(t *testing.T) {
	runWithLocker(t, "late", func(f *fixture) {
		lock := f.mustLock("x", redlock.Lease(time.Minute))
		until := lock.Until()
		f.setNodePolicy(grants.after(shortTTL))
		_, err := f.locker.Extend(f.Context(), "x", lock.Value(), time.Hour)
		f.assertErrorIsAndContains(err, redlock.ErrNoQuorum, "validity expired before")
		require.Equal(f, "Until has moved by", lock.Until().Sub(until), 0)
	})
}

func TestOneRequestAtATimeChecksOrRenewsALock(t *testing.T) {
	runWithLocker(t, "during a check", func(f *fixture) {
		f.mustLock("x", redlock.Lease(time.Hour))
		f.setNodePolicy(grants.after(2 * sec))
		f.table.CheckLongLocksNow()
		f.sleepUntil(sec)
		f.table.CheckLongLocksNow()
		f.sleepUntil(1500 * ms)
		f.assertSentAt(isCheck, "[0s]")
	})
	runWithLocker(t, "during a Downgrade", func(f *fixture) {
		lock := f.mustLock("x", redlock.Lease(time.Hour))
		f.setNodePolicy(grants.after(2 * sec))
		result := f.startCall(lock.Downgrade)
		f.table.CheckLongLocksNow()
		require.NoError(f, <-result)
		f.assertSentAt(isCheck, "[2s]")
	})
}

// A renewal runs on the goroutine that delivers the node's replies, which an observer must not block by calling Unlock.
func TestLossThatARenewalFindsIsEmittedOnAnotherGoroutine(t *testing.T) {
	for title, isRefused := range map[string]func(protocol.Request) bool{"long": isLongRenewal, "short": isShortRenewal} {
		runWithLocker(t, title, func(f *fixture) {
			unblock := make(chan struct{})
			defer close(unblock)
			internalsOf(f.locker).Group.Settings.Events.Observer = func(_ context.Context, e event.Event) {
				if e.Kind == event.LockLost {
					<-unblock
				}
			}
			lock := f.mustLock("x", barelyLong)
			f.setNodePolicy(failsBusy.exceptFor(isRefused, refuses))
			<-lock.Context().Done()
			f.setNodePolicy(grants)
			f.mustLock("y", redlock.TTL(3*sec))
			f.sleepUntil(8 * sec)
			require.NoError(f, f.acquired[1].Err())
		})
	}
}
