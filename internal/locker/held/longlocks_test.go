package held_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// quarantined confirms only extensions that a quarantine covers.
var quarantined = grants.exceptFor(isLong, fails)

// A lock with a TTL of 12 s is long. Its first renewal is due at 3.96 s, when it has less than the short TTL left.
var barelyLong = redlock.TTL(12 * sec)

func TestWhenShortRenewalsAreSent(t *testing.T) {
	play(t, "never while the long ones are confirmed in time", func(f *fixture) {
		f.lock("x", barelyLong)
		f.follow(grants.after(250*ms - 1))
		f.sleepUntil(13 * sec)
		f.want("short renewals", f.times(isShort), "[]")
	})
	play(t, "after a node timeout without an answer", func(f *fixture) {
		f.lock("x", barelyLong)
		f.follow(grants.exceptFor(isLong, grants.after(2*sec)))
		f.sleepUntil(7 * sec)
		f.want("short renewals", f.times(isShort), "[4.21s 5.2s]")
	})
	play(t, "at once after a failure, and until a long one succeeds", func(f *fixture) {
		f.lock("x", barelyLong)
		f.follow(quarantined)
		f.sleepUntil(6 * sec)
		f.follow(grants)
		f.sleepUntil(10 * sec)
		f.want("short renewals", f.times(isShort), "[3.96s 4.95s 5.95s]")
		f.want("timers", f.table.Scheduled(), "2")
	})
	play(t, "only once they prolong the lock", func(f *fixture) {
		f.lock("x", redlock.TTL(time.Minute))
		f.follow(quarantined)
		f.sleepUntil(52 * sec)
		f.want("short renewals", f.times(isShort), "[51s 52s]")
	})
	play(t, "one at a time", func(f *fixture) {
		f.lock("x", barelyLong)
		f.follow(quarantined.exceptFor(isShort, grants.after(2*sec)))
		f.sleepUntil(7 * sec)
		f.want("short renewals", f.times(isShort), "[3.96s 6.06s]")
	})
	play(t, "not beyond the MaxHold", func(f *fixture) {
		k := f.lock("x", barelyLong, redlock.MaxHold(5*sec))
		f.follow(quarantined)
		<-k.Context().Done()
		f.want("short renewals", f.times(isShort), "[3.96s 4.95s]")
	})
	play(t, "not after Unlock", func(f *fixture) {
		k := f.lock("x", barelyLong)
		f.follow(quarantined)
		f.sleepUntil(4 * sec)
		f.wantError(k.Unlock(f.Context()), nil, "")
		f.want("timers", f.table.Scheduled(), "0")
	})
	play(t, "not during a Downgrade", func(f *fixture) {
		k := f.lock("x", barelyLong)
		f.follow(quarantined.exceptFor(isResume, grants.after(2*sec)))
		f.sleepUntil(4 * sec)
		f.wantError(k.Downgrade(f.Context()), nil, "")
		f.want("short renewals", f.times(isShort), "[3.96s]")
	})
}

func TestLeaseGetsShortRenewalsOnlyWhileACallWaitsForALongExtension(t *testing.T) {
	for title, extend := range map[string]func(*redlock.Lock, context.Context) error{
		"Extend":    (*redlock.Lock).Extend,
		"ExtendFor": func(k *redlock.Lock, ctx context.Context) error { return k.ExtendFor(ctx, time.Hour) },
	} {
		play(t, title, func(f *fixture) {
			k := f.lock("x", redlock.Lease(12*sec))
			f.follow(quarantined)
			f.sleepUntil(100 * ms)
			f.wantError(extend(k, f.endingAfter(4500*ms)), context.DeadlineExceeded, "busy")
			<-k.Context().Done()
			f.want("short renewals", f.times(isShort), "[3s 4s]")
		})
	}
	play(t, "a short extension", func(f *fixture) {
		k := f.lock("x", redlock.Lease(shortTTL))
		f.follow(fails)
		f.wantError(k.Extend(f.endingAfter(2500*ms)), context.DeadlineExceeded, "busy")
		f.want("extensions", f.times(isShort), "[0s 1s 2s]")
	})
}

// The long renewals take their time here, since each failure of one brings the next short renewal forward.
func TestPauseBetweenShortRenewalsGrowsOnlyWhileTheyCannotBeSent(t *testing.T) {
	play(t, "and begins anew after one was sent", func(f *fixture) {
		f.lock("x", barelyLong)
		f.follow(down.exceptFor(isLong, grants.after(2*sec)))
		f.sleepUntil(4600 * ms)
		f.follow(fails)
		f.sleepUntil(5050 * ms)
		f.follow(down)
		f.sleepUntil(5500 * ms)
		f.want("short renewals", f.times(isShort), "[4.21s 4.31s 4.51s 4.91s 5.01s 5.11s 5.21s 5.41s]")
	})
	play(t, "and after a long one has succeeded", func(f *fixture) {
		f.lock("x", barelyLong)
		f.follow(down.exceptFor(isLong, grants.after(600*ms)))
		f.sleepUntil(9 * sec)
		f.want("short renewals", f.times(isShort), "[4.21s 4.31s 4.51s 8.17s 8.27s 8.47s]")
	})
}

// The long renewal fails so late that no repetition is scheduled, and the short one is confirmed just after that.
func TestLongRenewalsResumeAfterAShortOneHasSavedTheLock(t *testing.T) {
	play(t, "late", func(f *fixture) {
		f.lock("x", barelyLong)
		f.follow(fails.after(8*sec).exceptFor(isShort, grants.after(7760*ms)))
		f.sleepUntil(12 * sec)
		f.follow(grants)
		f.sleepUntil(16 * sec)
		f.want("long renewals", len(f.times(isLong)), "2")
	})
}

func TestCheckAsksForTheValidityThatIsLeft(t *testing.T) {
	play(t, "of long locks only", func(f *fixture) {
		k := f.lock("long", redlock.Lease(time.Hour))
		until := k.Until()
		f.lock("short", redlock.Lease(shortTTL))
		f.sleepUntil(sec)
		f.table.CheckLongLocksNow()
		f.sleepUntil(5 * sec)
		f.want("checks", f.times(isCheck), "[1s]")
		check := f.requests(isCheck)[0]
		f.want("key and TTL", fmt.Sprint(check.Key, " ", check.TTL), "long 59m59s")
		f.want("Until has moved by", k.Until().Sub(until), "0s")
		f.want("renewals", f.times(isRenewal), "[]")
	})
	play(t, "and the renewals go on afterwards", func(f *fixture) {
		f.lock("x", redlock.TTL(30*sec))
		f.sleepUntil(sec)
		f.table.CheckLongLocksNow()
		f.sleepUntil(11 * sec)
		f.want("renewals", f.times(isRenewal), "[9.9s]")
	})
}

func TestUrgentChecksComeAtMostThreeTimesInAQuarantine(t *testing.T) {
	play(t, "however often the nodes ask for them", func(f *fixture) {
		f.lock("x", redlock.Lease(time.Hour))
		for i := range time.Duration(7) {
			f.sleepUntil(i * sec)
			f.table.CheckLongLocks()
			f.sleepUntil(i * sec)
		}
		f.want("checks", f.times(isCheck), "[0s 3s 6s]")
	}, redlock.WithMinQuarantine(9*sec))
}

func TestOnlyAnUrgentCheckTakesAnEmptiedNodeForALoss(t *testing.T) {
	play(t, "urgent, although a later cause is not", func(f *fixture) {
		k := f.lock("x", redlock.Lease(time.Hour))
		f.follow(fails)
		f.table.CheckLongLocks()
		f.sleepUntil(ms)
		f.follow(emptied)
		f.table.CheckLongLocksNow()
		f.sleepUntil(2 * ms)
		f.wantError(k.Reason(), redlock.ErrLost, "the node restarted, failed over or lost keys")
		f.table.CheckLongLocksNow()
		f.want("timers of the lost lock", f.table.Scheduled(), "1")
	})
	play(t, "not urgent, although an earlier one was", func(f *fixture) {
		k := f.lock("x", redlock.Lease(time.Hour))
		f.table.CheckLongLocks()
		f.sleepUntil(sec)
		f.follow(emptied)
		f.table.CheckLongLocksNow()
		f.sleepUntil(2 * sec)
		f.wantError(k.Err(), nil, "")
	})
}

func TestFailedCheckIsRepeated(t *testing.T) {
	for title, row := range map[string]struct {
		policy policy
		want   string
	}{
		"three times in a quarantine": {fails, "[3.1s 6.1s 9.1s 12.1s]"},
		"less often if it is unsent":  {down, "[3.1s 6.3s 12.7s]"},
	} {
		play(t, title, func(f *fixture) {
			f.lock("x", redlock.Lease(time.Hour))
			f.follow(row.policy)
			f.table.CheckLongLocksNow()
			f.sleepUntil(13 * sec)
			f.want("checks after the fifth", f.times(isCheck)[5:], row.want)
		}, redlock.WithMinQuarantine(9*sec))
	}
	play(t, "at once after an extension, which does not replace it", func(f *fixture) {
		k := f.lock("x", redlock.Lease(time.Hour))
		f.follow(fails)
		f.table.CheckLongLocksNow()
		f.sleepUntil(50 * ms)
		f.follow(grants)
		f.wantError(k.ExtendFor(f.Context(), sec), nil, "")
		f.sleepUntil(sec)
		f.want("checks", f.times(isCheck), "[0s 50ms]")
	})
}

func TestLongExtensionThatTakesAQuarantineDoesNotCount(t *testing.T) {
	play(t, "late", func(f *fixture) {
		k := f.lock("x", redlock.Lease(time.Minute))
		until := k.Until()
		f.follow(grants.after(shortTTL))
		_, err := f.locker.Extend(f.Context(), "x", k.Value(), time.Hour)
		f.wantError(err, redlock.ErrNoQuorum, "validity expired before")
		f.want("Until has moved by", k.Until().Sub(until), "0s")
	})
}

func TestOneRequestAtATimeChecksOrRenewsALock(t *testing.T) {
	play(t, "beside a check", func(f *fixture) {
		f.lock("x", redlock.Lease(time.Hour))
		f.follow(grants.after(2 * sec))
		f.table.CheckLongLocksNow()
		f.sleepUntil(sec)
		f.table.CheckLongLocksNow()
		f.sleepUntil(1500 * ms)
		f.want("checks", f.times(isCheck), "[0s]")
	})
	play(t, "beside a Downgrade", func(f *fixture) {
		k := f.lock("x", redlock.Lease(time.Hour))
		f.follow(grants.after(2 * sec))
		result := f.begin(k.Downgrade)
		f.table.CheckLongLocksNow()
		f.wantError(<-result, nil, "")
		f.want("checks", f.times(isCheck), "[2s]")
	})
}

// A renewal runs on the goroutine that delivers the node's replies, which an observer must not hold up with Unlock.
func TestLossThatARenewalFindsIsEmittedOnAnotherGoroutine(t *testing.T) {
	for title, isRefused := range map[string]func(node.Request) bool{"long": isLong, "short": isShort} {
		play(t, title, func(f *fixture) {
			unblock := make(chan struct{})
			defer close(unblock)
			partsOf(f.locker).Group.Settings.Events.Observer = func(_ context.Context, e event.Event) {
				if e.Kind == event.LockLost {
					<-unblock
				}
			}
			k := f.lock("x", barelyLong)
			f.follow(fails.exceptFor(isRefused, refuses))
			<-k.Context().Done()
			f.follow(grants)
			f.lock("y", redlock.TTL(3*sec))
			f.sleepUntil(8 * sec)
			f.wantError(f.kept[1].Err(), nil, "")
		})
	}
}
