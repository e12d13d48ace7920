package held_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

var (
	slotMoves  = grants.exceptFor(isResume, always(node.Reply{Vote: quorum.Unknown, Sent: true, Err: nodeerror.ErrSlotMoving}))
	bestEffort = redlock.WithBestEffort()
)

func TestDowngradeWaitsForAMovingSlot(t *testing.T) {
	play(t, "until it has moved", func(f *fixture) {
		k := f.lock("x")
		f.follow(slotMoves)
		time.AfterFunc(1500*ms, func() { f.follow(grants) })
		f.wantError(k.Downgrade(f.Context()), nil, "")
		f.want("rounds", f.times(isResume), "[0s 1s 2s]")
		f.want("validity", time.Until(k.Until()), "9.998s")
	}, bestEffort)
	play(t, "until its context ends", func(f *fixture) {
		k := f.lock("x")
		f.follow(slotMoves)
		f.wantError(k.Downgrade(f.endingAfter(1500*ms)), redlock.ErrLost, "deadline")
		f.want("rounds", f.times(isResume), "[0s 1s]")
	}, bestEffort)
	play(t, "until Unlock", func(f *fixture) {
		k := f.lock("x")
		f.follow(slotMoves)
		result := f.begin(k.Downgrade)
		f.wantError(k.Unlock(f.Context()), nil, "")
		f.wantError(<-result, redlock.ErrReleased, "")
		f.want("rounds", f.times(isResume), "[0s]")
	}, bestEffort)
	play(t, "until the validity ends, even if its timer is late", func(f *fixture) {
		k := f.lock("x", redlock.Lease(sec))
		f.table.StopTimers()
		f.follow(slotMoves)
		f.wantError(k.Downgrade(f.endingAfter(2*sec)), redlock.ErrLost, "being migrated")
		rounds := f.times(isResume)
		f.want("the last round was in time", rounds[len(rounds)-1] < 998*ms, "true")
	}, bestEffort)
	for title, option := range map[string]redlock.Option{"not with the guard": redlock.WithoutFencing(), "not with fencing": redlock.WithoutRestartGuard()} {
		play(t, title, func(f *fixture) {
			k := f.lock("x")
			f.follow(slotMoves)
			f.wantError(k.Downgrade(f.Context()), redlock.ErrLost, "being migrated")
			f.want("rounds", f.times(isResume), "[0s]")
		}, option)
	}
	play(t, "and for nothing else", func(f *fixture) {
		k := f.lock("x")
		f.follow(fails)
		f.wantError(k.Downgrade(f.Context()), redlock.ErrLost, "busy")
		f.want("rounds", f.times(isResume), "[0s]")
	}, bestEffort)
}

func TestDowngradeWhoseContextHasEndedKeepsTheLock(t *testing.T) {
	play(t, "and sends nothing", func(f *fixture) {
		k := f.lock("x")
		f.wantError(k.Downgrade(f.endingAfter(0)), context.DeadlineExceeded, "")
		f.wantError(k.Err(), nil, "")
		f.want("rounds", f.times(isResume), "[]")
	})
}

func TestFailedDowngradeSaysWhyAndEmitsTheLoss(t *testing.T) {
	for title, row := range map[string]struct {
		policy policy
		phrase string
	}{
		"refused":  {refuses, "its key was deleted"},
		"failed":   {fails, "busy"},
		"given up": {grants.after(time.Minute), "abandoned before a quorum"},
		"too late": {grants.after(11 * sec), "Downgrade was not confirmed by a quorum in time"},
	} {
		play(t, title, func(f *fixture) {
			k := f.lock("x", redlock.Lease(time.Hour))
			f.follow(row.policy)
			if err := k.Downgrade(f.endingAfter(20 * sec)); !errors.Is(err, redlock.ErrLost) || errors.Is(err, redlock.ErrHeld) {
				f.Errorf("Downgrade returns %v", err)
			}
			f.wantError(k.Reason(), redlock.ErrLost, row.phrase)
			blamesTime := strings.Contains(k.Reason().Error(), "in time")
			f.want("blames the time", blamesTime, fmt.Sprint(title == "too late"))
			f.want("losses", len(f.eventsOf(redlock.LockLost)), "1")
		})
	}
}

func TestDowngradedLockIsFoundOnlyByItsNewValue(t *testing.T) {
	play(t, "and its old value is released", func(f *fixture) {
		k := f.lock("x")
		old := k.Value()
		f.wantError(k.Downgrade(f.Context()), nil, "")
		f.want("found by the old and the new value", fmt.Sprint(f.table.Find(old) != nil, f.table.Find(k.Value()) != nil), "false true")
		f.want("released value", f.requests(isRelease)[0].Value, old)
		f.wantError(k.Downgrade(f.Context()), nil, "")
		f.want("rounds", f.times(isResume), "[0s]")
	})
}

func TestDowngradedLockBeginsAnew(t *testing.T) {
	play(t, "with its renewals", func(f *fixture) {
		k := f.lock("x")
		f.sleepUntil(sec)
		f.wantError(k.Downgrade(f.Context()), nil, "")
		f.follow(fails)
		f.sleepUntil(4300 * ms)
		f.want("renewals", f.times(isRenewal), "[4.3s]")
		f.want("logged failures", strings.Count(f.log.String(), "renewal ended"), "1")
	})
	play(t, "and its release does not count that of the old value", func(f *fixture) {
		k := f.lock("x")
		f.wantError(k.Downgrade(f.Context()), nil, "")
		f.follow(refuses)
		f.wantError(k.Unlock(f.Context()), redlock.ErrLost, "")
	})
}
