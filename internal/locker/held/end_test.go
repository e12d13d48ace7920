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
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

var errRevoked = errors.New("revoked by the test")

// endings has each way in which a lock ends, with its cause, its last event, and the error for a call with its value.
var endings = map[string]struct {
	end      func(f *fixture, k *redlock.Lock)
	cause    error
	event    redlock.EventKind
	forValue error
	releases int
}{
	"Unlock": {func(f *fixture, k *redlock.Lock) { _ = k.Unlock(f.Context()) },
		redlock.ErrReleased, redlock.ReleaseEnded, redlock.ErrLost, 1},
	"Release": {func(f *fixture, k *redlock.Lock) { _ = f.locker.Release(f.Context(), "x", k.Value()) },
		redlock.ErrReleased, redlock.ReleaseEnded, redlock.ErrLost, 1},
	"Detach": {func(_ *fixture, k *redlock.Lock) { _, _ = k.Detach() },
		redlock.ErrReleased, redlock.LockDetached, redlock.ErrNoQuorum, 0},
	"Close": {func(f *fixture, _ *redlock.Lock) { _ = f.locker.Close() },
		redlock.ErrClosed, redlock.ReleaseEnded, redlock.ErrClosed, 1},
	"Revoke": {func(f *fixture, _ *redlock.Lock) { f.table.Revoke("x", errRevoked) },
		redlock.ErrLost, redlock.LockLost, redlock.ErrLost, 1},
}

// The callers here have found the lock held, and are overtaken by its end.
func TestEveryEndReachesThoseWhoComeTooLate(t *testing.T) {
	for title, ending := range endings {
		play(t, title, func(f *fixture) {
			k := f.lock("x")
			h := opaque.Value(k)
			f.sleepUntil(sec)
			ending.end(f, k)

			var cause error
			h.Lock().OnEnd(func(_ *held.Lock, err error) { cause = err })
			f.wantError(cause, ending.cause, "")
			work, stop := held.NewWorkContext(f.Context(), k.Context(), h)
			defer stop()
			f.wantError(context.Cause(work), ending.cause, "")
			f.wantError(h.Lock().ReleaseByValue(f.Context()), ending.forValue, "")
			_, err := h.Lock().ExtendByValue(f.Context(), sec)
			f.wantError(err, ending.forValue, "")
			f.want("nested", h.Nest(f.Context(), true) != nil, "false")
			k.SetMinHold(time.Minute)
			_, _ = h.BeginUnlock()
			h.Lock().Lose(nil)

			f.want("releases", len(f.times(isRelease)), fmt.Sprint(ending.releases))
			f.want("all requests", len(f.times(func(node.Request) bool { return true })), fmt.Sprint(1+ending.releases))
			f.want("locks and timers", fmt.Sprint(len(f.table.Locks()), f.table.Scheduled()), "0 0")
			last := f.eventsOf(ending.event)
			f.want("last events, and the time held", fmt.Sprint(len(last), last[0].Held), "1 1s")
			f.want("name and token of the last event", fmt.Sprint(last[0].Name, " ", last[0].Token), "x 7")
			f.want("losses", len(f.eventsOf(redlock.LockLost)) > 0, fmt.Sprint(ending.cause == redlock.ErrLost))
		})
	}
}

func TestRevokeEndsOnlyTheLocksOnItsNameAndAwaitsTheirRelease(t *testing.T) {
	play(t, "two on one name", func(f *fixture) {
		other := f.lock("y")
		first := f.lock("x")
		second := f.lock("x")
		f.follow(grants.after(sec))
		f.want("revoked", f.table.Revoke("x", errRevoked), "true")
		f.want("took", time.Since(f.began), "1s")
		f.wantError(first.Reason(), errRevoked, "")
		f.wantError(second.Reason(), errRevoked, "")
		f.wantError(other.Err(), nil, "")
		f.want("losses", len(f.eventsOf(redlock.LockLost)), "2")
		lockOf(other).Lose(nil)
		f.want("revoked after its loss", f.table.Revoke("y", errRevoked), "false")
	})
}

func TestLockThatRunsOutLeavesItsKeysUnlessItHasAskedForMore(t *testing.T) {
	lease := redlock.Lease(5 * sec)
	for title, row := range map[string]struct {
		option   redlock.LockOption
		use      func(f *fixture, k *redlock.Lock)
		releases string
	}{
		"nothing happens": {lease, func(*fixture, *redlock.Lock) {}, "[]"},
		"its renewals have failed": {redlock.TTL(5 * sec), func(f *fixture, k *redlock.Lock) {
			f.table.StopTimers()
		}, "[6s]"},
		"an Extend has failed": {lease, func(f *fixture, k *redlock.Lock) {
			f.follow(fails)
			_ = k.ExtendFor(f.endingAfter(ms), shortTTL)
			_ = k.ExtendFor(f.endingAfter(ms), sec)
		}, "[4.998s]"},
		"an Extend by value has failed": {lease, func(f *fixture, k *redlock.Lock) {
			f.follow(fails)
			_, _ = f.locker.Extend(f.Context(), "x", k.Value(), shortTTL)
		}, "[]"},
		"it is lost for another reason at its end": {lease, func(f *fixture, k *redlock.Lock) {
			f.table.StopTimers()
			f.sleepUntil(5 * sec)
			lockOf(k).Lose(errRevoked)
		}, "[]"},
		"Close comes before its timer": {lease, func(f *fixture, k *redlock.Lock) {
			f.table.StopTimers()
			f.sleepUntil(5 * sec)
			_ = f.locker.Close()
		}, "[]"},
		"it was lost before": {lease, func(_ *fixture, k *redlock.Lock) {
			lockOf(k).Lose(nil)
		}, "[]"},
		"a Downgrade is in progress": {lease, func(f *fixture, k *redlock.Lock) {
			f.follow(grants.exceptFor(isResume, grants.after(time.Minute)))
			f.begin(k.Downgrade)
		}, "[4.998s 4.998s]"},
	} {
		play(t, title, func(f *fixture) {
			k := f.lock("x", row.option)
			row.use(f, k)
			f.sleepUntil(6 * sec)
			f.want("held", k.Err() == nil, "false")
			f.want("releases", f.times(isRelease), row.releases)
			f.want("locks and claims", fmt.Sprint(len(f.table.Locks()), len(partsOf(f.locker).Claims.Tracked())), "0 0")
		})
	}
}

func TestUnlockOfALostLockAwaitsBothValuesOfItsDowngrade(t *testing.T) {
	for _, slowOneIsOld := range []bool{true, false} {
		play(t, fmt.Sprint("the old value is slow: ", slowOneIsOld), func(f *fixture) {
			k := f.lock("x")
			old := k.Value()
			f.follow(fails)
			f.wantError(k.Downgrade(f.Context()), redlock.ErrLost, "")
			isSlow := func(req node.Request) bool { return (req.Value == old) == slowOneIsOld }
			f.follow(grants.exceptFor(isSlow, grants.after(sec)))
			f.wantError(k.Unlock(f.Context()), redlock.ErrLost, "")
			f.want("took", time.Since(f.began), "1s")
		})
	}
}

func TestReleaseByValueFreesTheKeysOfALostLock(t *testing.T) {
	play(t, "at once", func(f *fixture) {
		k := f.lock("x")
		lockOf(k).Lose(errRevoked)
		f.wantError(f.locker.Release(f.Context(), "x", k.Value()), redlock.ErrLost, "")
		f.want("releases", f.times(isRelease), "[0s]")
	})
}

func TestMinHoldThatIsJustOverLeavesNoPlaceholder(t *testing.T) {
	for at, want := range map[time.Duration]string{sec - 1: "0", sec: "1"} {
		play(t, at.String(), func(f *fixture) {
			k := f.lock("x", redlock.MinHold(sec))
			f.sleepUntil(at)
			f.wantError(k.Unlock(f.Context()), nil, "")
			f.want("plain releases", len(f.times(isRelease)), want)
		})
	}
}

// The timer of the expiry is not moved by each extension, so it may fire early and find the lock lost already.
func TestKeysOfALostLockGoAtTheEndOfItsLastExtension(t *testing.T) {
	play(t, "extended", func(f *fixture) {
		k := f.lock("x", redlock.TTL(sec))
		f.wantError(k.ExtendFor(f.Context(), 5*sec), nil, "")
		lockOf(k).Lose(errRevoked)
		f.sleepUntil(6 * sec)
		f.want("releases", f.times(isRelease), "[4.998s]")
	})
}

func TestLostLockLeavesNoPlaceholder(t *testing.T) {
	play(t, "despite its MinHold", func(f *fixture) {
		k := f.lock("x", redlock.MinHold(time.Minute))
		lockOf(k).Lose(nil)
		f.wantError(k.Unlock(f.Context()), redlock.ErrLost, "")
		f.want("plain releases", f.times(isRelease), "[0s]")
	})
}

// A direct send blocks its goroutine, which must therefore be one that waits for this release and no other.
func TestOnlyUnlockSendsItsReleaseDirectly(t *testing.T) {
	unlock := func(f *fixture, k *redlock.Lock) { _ = k.Unlock(f.Context()) }
	for title, row := range map[string]struct {
		end  func(f *fixture, k *redlock.Lock)
		want string
	}{
		"Unlock": {unlock, "true"},
		"a set":  {func(f *fixture, k *redlock.Lock) { held.UnlockAll(f.Context(), []*held.Handle{opaque.Value(k)}) }, "false"},
		"during a Downgrade": {func(f *fixture, k *redlock.Lock) {
			f.follow(grants.exceptFor(isResume, grants.after(sec)))
			f.begin(k.Downgrade)
			unlock(f, k)
		}, "false"},
	} {
		play(t, title, func(f *fixture) {
			partsOf(f.locker).Group.SendsDirectly = true
			row.end(f, f.lock("x"))
			f.want("direct", protocol.AllowsDirectSend(&f.requests(isRelease)[0].Request), row.want)
		})
	}
}

// Unlock has found the lock held here, and its end comes before the next step.
func TestUnlockThatIsOvertakenReportsTheOtherEnd(t *testing.T) {
	play(t, "Close", func(f *fixture) {
		k := f.lock("x")
		_ = f.locker.Close()
		f.wantError(held.UnlockAll(f.Context(), []*held.Handle{opaque.Value(k)})[0], redlock.ErrClosed, "")
		f.want("last events", len(f.eventsOf(redlock.ReleaseEnded)), "1")
	})
	play(t, "a loss, whose release it awaits", func(f *fixture) {
		k := f.lock("x")
		lockOf(k).Lose(nil)
		f.follow(grants.after(sec))
		f.wantError(held.UnlockAll(f.Context(), []*held.Handle{opaque.Value(k)})[0], redlock.ErrLost, "")
		f.want("took", time.Since(f.began), "1s")
		f.want("events of a release", len(f.eventsOf(redlock.ReleaseEnded)), "0")
	})
	play(t, "another Unlock", func(f *fixture) {
		handles := []*held.Handle{opaque.Value(f.lock("x"))}
		f.wantError(held.UnlockAll(f.Context(), handles)[0], nil, "")
		f.wantError(held.UnlockAll(f.Context(), handles)[0], redlock.ErrReleased, "")
		f.want("last events", len(f.eventsOf(redlock.ReleaseEnded)), "1")
	})
}

func TestFinishedWorkDoesNotKeepItsHandle(t *testing.T) {
	play(t, "nested", func(f *fixture) {
		outer := opaque.Value(f.lock("x"))
		inner := outer.Nest(f.Context(), false)
		inner.Pin() // The garbage collector must not call into the bubble.
		work, stop := held.NewWorkContext(f.Context(), outer.Context(), inner)
		stop()
		f.wantError(context.Cause(work), context.Canceled, "")
		pointer := weak.Make(inner)
		runtime.GC()
		f.want("the handle is garbage", pointer.Value() == nil, "true")
	})
}
