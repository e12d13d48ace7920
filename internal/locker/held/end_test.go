package held_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

var errLostInTest = errors.New("lost in the test")

// endings lists the ways in which a lock stops being held.
var endings = map[string]struct {
	end        func(f *fixture, lock *redlock.Lock)
	cause      error
	event      redlock.EventKind
	byValueErr error
	releases   int
}{
	"Unlock": {func(f *fixture, lock *redlock.Lock) { _ = lock.Unlock(f.Context()) },
		redlock.ErrReleased, redlock.ReleaseEnded, redlock.ErrLost, 1},
	"Release": {func(f *fixture, lock *redlock.Lock) { _ = f.locker.Release(f.Context(), "x", lock.Value()) },
		redlock.ErrReleased, redlock.ReleaseEnded, redlock.ErrLost, 1},
	"Detach": {func(_ *fixture, lock *redlock.Lock) { _, _ = lock.Detach() },
		redlock.ErrReleased, redlock.LockDetached, redlock.ErrNoQuorum, 0},
	"Close": {func(f *fixture, _ *redlock.Lock) { _ = f.locker.Close() },
		redlock.ErrClosed, redlock.LockDetached, redlock.ErrClosed, 0},
	"LoseByName": {func(f *fixture, _ *redlock.Lock) { f.table.LoseByName("x", errLostInTest) },
		redlock.ErrLost, redlock.LockLost, redlock.ErrLost, 1},
}

// A caller may see that a lock is held just before it is released or lost. The internal methods that it calls next must
// report the cause, and must not send requests or emit events.
func TestCallsOnAnEndedLockReportTheCause(t *testing.T) {
	for title, ending := range endings {
		runWithLocker(t, title, func(f *fixture) {
			lock := f.mustLock("x")
			h := opaque.Value(lock)
			f.sleepUntil(sec)
			ending.end(f, lock)
			heldFor := time.Since(f.began)

			var cause error
			h.Lock().OnCancel(func(_ *held.Lock, err error) { cause = err })
			require.ErrorIs(f, cause, ending.cause)
			work, stop := held.NewWorkContext(f.Context(), lock.Context(), h)
			defer stop()
			require.ErrorIs(f, context.Cause(work), ending.cause)
			require.ErrorIs(f, h.Lock().ReleaseByValue(f.Context()), ending.byValueErr)
			_, err := h.Lock().ExtendByValue(f.Context(), sec)
			require.ErrorIs(f, err, ending.byValueErr)
			require.Equal(f, "nested", h.Nest(f.Context(), true) != nil, false)
			lock.SetMinHold(time.Minute)
			_, _ = h.BeginUnlock()
			h.Lock().Lose(nil)

			require.Equal(f, "releases", len(f.sendTimes(isRelease)), ending.releases)
			require.Equal(f, "all requests", len(f.sendTimes(func(protocol.Request) bool { return true })), 1+ending.releases)
			require.Equal(f, "locks and timers", fmt.Sprint(len(f.table.Locks()), f.table.Scheduled()), "0 0")
			last := f.eventsOf(ending.event)
			require.Equal(f, "last events, and the time held", fmt.Sprint(len(last), last[0].Held), fmt.Sprint(1, heldFor))
			require.Equal(f, "name and token of the last event", fmt.Sprint(last[0].Name, " ", last[0].Token), "x 7")
			require.Equal(f, "losses", len(f.eventsOf(redlock.LockLost)) > 0, ending.cause == redlock.ErrLost)
		})
	}
}

func TestLoseByNameEndsOnlyTheLocksOnItsNameAndAwaitsTheirRelease(t *testing.T) {
	runWithLocker(t, "two on one name", func(f *fixture) {
		other := f.mustLock("y")
		first := f.mustLock("x")
		second := f.mustLock("x")
		f.setNodePolicy(grants.after(sec))
		require.Equal(f, "found", f.table.LoseByName("x", errLostInTest), true)
		require.Equal(f, "took", time.Since(f.began), time.Second)
		require.ErrorIs(f, first.Reason(), errLostInTest)
		require.ErrorIs(f, second.Reason(), errLostInTest)
		require.NoError(f, other.Err())
		require.Equal(f, "losses", len(f.eventsOf(redlock.LockLost)), 2)
		heldLockOf(other).Lose(nil)
		require.Equal(f, "found after its loss", f.table.LoseByName("y", errLostInTest), false)
	})
}

// The keys of an expired lease expire by themselves. A release is needed only if the lock was renewing, or an
// unconfirmed request of its handle may have extended the keys. releases lists when one is sent.
func TestExpiredLockIsReleasedOnlyIfItsKeysMayLiveLonger(t *testing.T) {
	lease := redlock.Lease(5 * sec)
	for title, row := range map[string]struct {
		option   redlock.LockOption
		use      func(f *fixture, lock *redlock.Lock)
		releases string
	}{
		"nothing happens": {lease, func(*fixture, *redlock.Lock) {}, "[]"},
		"its renewals have failed": {redlock.TTL(5 * sec), func(f *fixture, lock *redlock.Lock) {
			f.table.StopTimers()
		}, "[6s]"},
		"an Extend has failed": {lease, func(f *fixture, lock *redlock.Lock) {
			f.setNodePolicy(failsBusy)
			_ = lock.ExtendFor(f.contextWithTimeout(ms), shortTTL)
			_ = lock.ExtendFor(f.contextWithTimeout(ms), sec)
		}, "[4.998s]"},
		"an Extend by value has failed": {lease, func(f *fixture, lock *redlock.Lock) {
			f.setNodePolicy(failsBusy)
			_, _ = f.locker.Extend(f.Context(), "x", lock.Value(), shortTTL)
		}, "[]"},
		"it is lost for another reason at its end": {lease, func(f *fixture, lock *redlock.Lock) {
			f.table.StopTimers()
			f.sleepUntil(5 * sec)
			heldLockOf(lock).Lose(errLostInTest)
		}, "[]"},
		"Close comes before its timer": {lease, func(f *fixture, lock *redlock.Lock) {
			f.table.StopTimers()
			f.sleepUntil(5 * sec)
			_ = f.locker.Close()
		}, "[]"},
		"it was lost before": {lease, func(_ *fixture, lock *redlock.Lock) {
			heldLockOf(lock).Lose(nil)
		}, "[]"},
		"a Downgrade is in progress": {lease, func(f *fixture, lock *redlock.Lock) {
			f.setNodePolicy(grants.exceptFor(isResume, grants.after(time.Minute)))
			f.startCall(lock.Downgrade)
		}, "[4.998s 4.998s]"},
	} {
		runWithLocker(t, title, func(f *fixture) {
			lock := f.mustLock("x", row.option)
			row.use(f, lock)
			f.sleepUntil(6 * sec)
			require.Equal(f, "held", lock.Err() == nil, false)
			f.assertSentAt(isRelease, row.releases)
			require.Equal(f, "locks and claims", fmt.Sprint(len(f.table.Locks()), len(internalsOf(f.locker).Claims.Tracked())), "0 0")
		})
	}
}

func TestUnlockOfALostLockAwaitsBothValuesOfItsDowngrade(t *testing.T) {
	for _, slowOneIsOld := range []bool{true, false} {
		runWithLocker(t, fmt.Sprint("the old value is slow: ", slowOneIsOld), func(f *fixture) {
			lock := f.mustLock("x")
			old := lock.Value()
			f.setNodePolicy(failsBusy)
			require.ErrorIs(f, lock.Downgrade(f.Context()), redlock.ErrLost)
			isSlow := func(req protocol.Request) bool { return (req.Value == old) == slowOneIsOld }
			f.setNodePolicy(grants.exceptFor(isSlow, grants.after(sec)))
			require.ErrorIs(f, lock.Unlock(f.Context()), redlock.ErrLost)
			require.Equal(f, "took", time.Since(f.began), time.Second)
		})
	}
}

func TestReleaseByValueFreesTheKeysOfALostLock(t *testing.T) {
	runWithLocker(t, "immediately", func(f *fixture) {
		lock := f.mustLock("x")
		heldLockOf(lock).Lose(errLostInTest)
		require.ErrorIs(f, f.locker.Release(f.Context(), "x", lock.Value()), redlock.ErrLost)
		f.assertSentAt(isRelease, "[0s]")
	})
}

// Until the MinHold has elapsed, Unlock leaves a placeholder key instead of sending a plain release.
func TestElapsedMinHoldLeavesNoPlaceholder(t *testing.T) {
	for at, want := range map[time.Duration]int{sec - 1: 0, sec: 1} {
		runWithLocker(t, at.String(), func(f *fixture) {
			lock := f.mustLock("x", redlock.MinHold(sec))
			f.sleepUntil(at)
			require.NoError(f, lock.Unlock(f.Context()))
			require.Equal(f, "plain releases", len(f.sendTimes(isRelease)), want)
		})
	}
}

// The timer of the expiry is not moved by each extension, so it may fire early and find the lock lost already.
func TestLostLockIsReleasedWhenItsLastExtensionExpires(t *testing.T) {
	runWithLocker(t, "extended", func(f *fixture) {
		lock := f.mustLock("x", redlock.TTL(sec))
		require.NoError(f, lock.ExtendFor(f.Context(), 5*sec))
		heldLockOf(lock).Lose(errLostInTest)
		f.sleepUntil(6 * sec)
		f.assertSentAt(isRelease, "[4.998s]")
	})
}

func TestLostLockLeavesNoPlaceholder(t *testing.T) {
	runWithLocker(t, "despite its MinHold", func(f *fixture) {
		lock := f.mustLock("x", redlock.MinHold(time.Minute))
		heldLockOf(lock).Lose(nil)
		require.ErrorIs(f, lock.Unlock(f.Context()), redlock.ErrLost)
		f.assertSentAt(isRelease, "[0s]")
	})
}

// A direct send blocks its goroutine, which must therefore be one that waits for this release and no other.
func TestOnlyUnlockSendsItsReleaseDirectly(t *testing.T) {
	unlock := func(f *fixture, lock *redlock.Lock) { _ = lock.Unlock(f.Context()) }
	for title, row := range map[string]struct {
		end  func(f *fixture, lock *redlock.Lock)
		want bool
	}{
		"Unlock":       {unlock, true},
		"a multi-lock": {func(f *fixture, lock *redlock.Lock) { held.UnlockAll(f.Context(), []*held.Handle{opaque.Value(lock)}) }, false},
		"during a Downgrade": {func(f *fixture, lock *redlock.Lock) {
			f.setNodePolicy(grants.exceptFor(isResume, grants.after(sec)))
			f.startCall(lock.Downgrade)
			unlock(f, lock)
		}, false},
	} {
		runWithLocker(t, title, func(f *fixture) {
			row.end(f, f.mustLock("x"))
			require.Equal(f, "direct", f.requests(isRelease)[0].AllowsDirectSend, row.want)
		})
	}
}

// The lock is closed, lost or released after Unlock has seen it held. The test calls UnlockAll to start from that
// point.
func TestUnlockThatLosesARaceReportsTheOtherCause(t *testing.T) {
	runWithLocker(t, "Close", func(f *fixture) {
		lock := f.mustLock("x")
		_ = f.locker.Close()
		require.ErrorIs(f, held.UnlockAll(f.Context(), []*held.Handle{opaque.Value(lock)})[0], redlock.ErrClosed)
		require.Equal(f, "events of a release", len(f.eventsOf(redlock.ReleaseEnded)), 0)
	})
	runWithLocker(t, "a loss, whose release it awaits", func(f *fixture) {
		lock := f.mustLock("x")
		heldLockOf(lock).Lose(nil)
		f.setNodePolicy(grants.after(sec))
		require.ErrorIs(f, held.UnlockAll(f.Context(), []*held.Handle{opaque.Value(lock)})[0], redlock.ErrLost)
		require.Equal(f, "took", time.Since(f.began), time.Second)
		require.Equal(f, "events of a release", len(f.eventsOf(redlock.ReleaseEnded)), 0)
	})
	runWithLocker(t, "another Unlock", func(f *fixture) {
		handles := []*held.Handle{opaque.Value(f.mustLock("x"))}
		require.NoError(f, held.UnlockAll(f.Context(), handles)[0])
		require.ErrorIs(f, held.UnlockAll(f.Context(), handles)[0], redlock.ErrReleased)
		require.Equal(f, "last events", len(f.eventsOf(redlock.ReleaseEnded)), 1)
	})
}

func TestFinishedWorkDoesNotKeepItsHandle(t *testing.T) {
	runWithLocker(t, "nested", func(f *fixture) {
		outer := opaque.Value(f.mustLock("x"))
		inner := outer.Nest(f.Context(), false)
		work, stop := held.NewWorkContext(f.Context(), outer.Context(), inner)
		stop()
		require.ErrorIs(f, context.Cause(work), context.Canceled)
		pointer := weak.Make(inner)
		runtime.GC()
		require.Equal(f, "the handle is garbage", pointer.Value() == nil, true)
	})
}
