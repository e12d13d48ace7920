package held_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

var (
	slotMoves  = grants.exceptFor(isResume, always(protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: nodeerror.ErrSlotMoving}))
	bestEffort = redlock.WithBestEffort()
)

// In best-effort mode, Downgrade retries once a second while a Redis Cluster slot is migrating. Each attempt is a
// Resume request.
func TestDowngradeWaitsForAMovingSlot(t *testing.T) {
	runWithLocker(t, "until it has moved", func(f *fixture) {
		lock := f.mustLock("x")
		f.setNodePolicy(slotMoves)
		time.AfterFunc(1500*ms, func() { f.setNodePolicy(grants) })
		require.NoError(f, lock.Downgrade(f.Context()))
		f.assertSentAt(isResume, "[0s 1s 2s]")
		require.Equal(f, "validity", time.Until(lock.Until()), 9998*ms)
	}, bestEffort)
	runWithLocker(t, "until its context expires", func(f *fixture) {
		lock := f.mustLock("x")
		f.setNodePolicy(slotMoves)
		f.assertErrorIsAndContains(lock.Downgrade(f.contextWithTimeout(1500*ms)), redlock.ErrLost, "deadline")
		f.assertSentAt(isResume, "[0s 1s]")
	}, bestEffort)
	runWithLocker(t, "until Unlock", func(f *fixture) {
		lock := f.mustLock("x")
		f.setNodePolicy(slotMoves)
		result := f.startCall(lock.Downgrade)
		require.NoError(f, lock.Unlock(f.Context()))
		require.ErrorIs(f, <-result, redlock.ErrReleased)
		f.assertSentAt(isResume, "[0s]")
	}, bestEffort)
	runWithLocker(t, "until the validity ends, even if its timer is late", func(f *fixture) {
		lock := f.mustLock("x", redlock.Lease(sec))
		f.table.StopTimers()
		f.setNodePolicy(slotMoves)
		f.assertErrorIsAndContains(lock.Downgrade(f.contextWithTimeout(2*sec)), redlock.ErrLost, "being migrated")
		rounds := f.sendTimes(isResume)
		require.Equal(f, "the last round was in time", rounds[len(rounds)-1] < 998*ms, true)
	}, bestEffort)
	for title, option := range map[string]redlock.Option{"not with the guard": redlock.WithoutFencing(), "not with fencing": redlock.WithoutRestartGuard()} {
		runWithLocker(t, title, func(f *fixture) {
			lock := f.mustLock("x")
			f.setNodePolicy(slotMoves)
			f.assertErrorIsAndContains(lock.Downgrade(f.Context()), redlock.ErrLost, "being migrated")
			f.assertSentAt(isResume, "[0s]")
		}, option)
	}
	runWithLocker(t, "other errors are not retried", func(f *fixture) {
		lock := f.mustLock("x")
		f.setNodePolicy(failsBusy)
		f.assertErrorIsAndContains(lock.Downgrade(f.Context()), redlock.ErrLost, "busy")
		f.assertSentAt(isResume, "[0s]")
	}, bestEffort)
}

func TestDowngradeWithExpiredContextKeepsTheLock(t *testing.T) {
	runWithLocker(t, "no request is sent", func(f *fixture) {
		lock := f.mustLock("x")
		require.ErrorIs(f, lock.Downgrade(f.contextWithTimeout(0)), context.DeadlineExceeded)
		require.NoError(f, lock.Err())
		f.assertSentAt(isResume, "[]")
	})
}

func TestFailedDowngradeSaysWhyAndEmitsTheLoss(t *testing.T) {
	for title, row := range map[string]struct {
		policy replyPolicy
		phrase string
	}{
		"refused":  {refuses, "its key was deleted"},
		"failed":   {failsBusy, "busy"},
		"given up": {grants.after(time.Minute), "abandoned before a quorum"},
		"too late": {grants.after(11 * sec), "Downgrade was not confirmed by a quorum in time"},
	} {
		runWithLocker(t, title, func(f *fixture) {
			lock := f.mustLock("x", redlock.Lease(time.Hour))
			f.setNodePolicy(row.policy)
			if err := lock.Downgrade(f.contextWithTimeout(20 * sec)); !errors.Is(err, redlock.ErrLost) || errors.Is(err, redlock.ErrHeld) {
				f.Errorf("Downgrade returns %v", err)
			}
			f.assertErrorIsAndContains(lock.Reason(), redlock.ErrLost, row.phrase)
			blamesTime := strings.Contains(lock.Reason().Error(), "in time")
			require.Equal(f, "blames the time", blamesTime, title == "too late")
			require.Equal(f, "losses", len(f.eventsOf(redlock.LockLost)), 1)
		})
	}
}

func TestDowngradedLockIsFoundOnlyByItsNewValue(t *testing.T) {
	runWithLocker(t, "the old value is released", func(f *fixture) {
		lock := f.mustLock("x")
		old := lock.Value()
		require.NoError(f, lock.Downgrade(f.Context()))
		require.Equal(f, "found by the old and the new value", fmt.Sprint(f.table.Find(old) != nil, f.table.Find(lock.Value()) != nil), "false true")
		require.Equal(f, "released value", f.requests(isRelease)[0].Value, old)
		require.NoError(f, lock.Downgrade(f.Context()))
		f.assertSentAt(isResume, "[0s]")
	})
}

func TestDowngradeResetsLockState(t *testing.T) {
	runWithLocker(t, "the renewal schedule restarts", func(f *fixture) {
		lock := f.mustLock("x")
		f.sleepUntil(sec)
		require.NoError(f, lock.Downgrade(f.Context()))
		f.setNodePolicy(failsBusy)
		f.sleepUntil(4300 * ms)
		f.assertSentAt(isRenewal, "[4.3s]")
		require.Equal(f, "logged failures", strings.Count(f.log.String(), "renewal ended"), 1)
	})
	runWithLocker(t, "Unlock does not count the release of the old value", func(f *fixture) {
		lock := f.mustLock("x")
		require.NoError(f, lock.Downgrade(f.Context()))
		f.setNodePolicy(refuses)
		require.ErrorIs(f, lock.Unlock(f.Context()), redlock.ErrLost)
	})
}
