package held_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/redlock"
)

func TestRenewalsAreRoundedDownSoThatLocksShareThem(t *testing.T) {
	for ttl, want := range map[time.Duration]string{
		40 * ms:   "[13ms]",
		70 * ms:   "[20ms]",
		sec:       "[300ms]",
		shortTTL:  "[3.3s]",
		time.Hour: "[19m48s]",
	} {
		play(t, ttl.String(), func(f *fixture) {
			f.sleepUntil(ms)
			f.lock("x", redlock.TTL(ttl))
			f.sleepUntil(ttl / 2)
			f.want("renewals", f.times(isRenewal), want)
		})
	}
}

func TestOutageIsLoggedOnceForEachLock(t *testing.T) {
	for title, opts := range map[string][]redlock.Option{"with an observer": nil, "without": {redlock.WithObserver(nil)}} {
		play(t, title, func(f *fixture) {
			f.lock("x")
			for _, outageEnds := range []time.Duration{4 * sec, 8 * sec} {
				f.follow(fails)
				f.sleepUntil(outageEnds)
				f.follow(grants)
				f.sleepUntil(outageEnds + sec)
			}
			f.want("lines", strings.Count(f.log.String(), "renewal ended"), "2")
		}, opts...)
	}
	play(t, "although short renewals succeed in between", func(f *fixture) {
		f.lock("x", barelyLong)
		f.follow(quarantined)
		f.sleepUntil(8 * sec)
		f.want("lines", strings.Count(f.log.String(), "renewal ended"), "1")
	})
}

func TestLateExtendLeavesHalfOfTheValidityForAnotherAttempt(t *testing.T) {
	play(t, "patience", func(f *fixture) {
		k := f.lock("x", redlock.Lease(shortTTL))
		f.sleepUntil(7998 * ms)
		f.wantError(k.Extend(f.Context()), nil, "")
		f.want("patience", protocol.PatienceOf(&f.requests(isRenewal)[0].Request).Limit, "1s")
	})
	play(t, "pauses", func(f *fixture) {
		k := f.lock("x", redlock.Lease(shortTTL))
		f.sleepUntil(8398 * ms)
		f.follow(fails)
		f.wantError(k.Extend(f.endingAfter(800*ms)), context.DeadlineExceeded, "")
		f.want("attempts", f.times(isRenewal), "[8.398s 8.798s 9.098s]")
	})
}

func TestExtendGivesUpOnLateRoundsOnlyIfItIsBrief(t *testing.T) {
	for extension, want := range map[time.Duration]string{100 * ms: "10", 600 * ms: "12"} {
		play(t, extension.String(), func(f *fixture) {
			k := f.lock("x", redlock.Lease(time.Minute))
			f.follow(grants.after(sec))
			f.wantError(k.ExtendFor(f.endingAfter(23500*ms), extension), redlock.ErrNoQuorum, "validity expired before")
			f.want("rounds", len(f.times(isRenewal)), want)
		})
	}
}

func TestExtendThatADowngradeOvertakesExtendsTheNewValue(t *testing.T) {
	play(t, "by value, which otherwise makes one round", func(f *fixture) {
		k := f.lock("x", redlock.Lease(shortTTL))
		f.follow(grants.exceptFor(isRenewal, refuses.after(sec)))
		result := f.begin(func(ctx context.Context) error {
			_, err := f.locker.Extend(ctx, "x", k.Value(), shortTTL)
			return err
		})
		f.follow(grants)
		f.wantError(k.Downgrade(f.Context()), nil, "")
		f.wantError(<-result, nil, "")
		f.want("extended value", f.requests(isRenewal)[1].Value, k.Value())
	})
}

func TestReasonBlamesTheMaxHoldOnlyIfTheLockHasReachedIt(t *testing.T) {
	for maxHold, phrase := range map[time.Duration]string{9998 * ms: "MaxHold limit was reached", 9999 * ms: "this process was paused"} {
		play(t, maxHold.String(), func(f *fixture) {
			k := f.lock("x", redlock.MaxHold(maxHold))
			f.table.StopTimers()
			f.want("timers", f.table.Scheduled(), "0")
			f.sleepUntil(shortTTL)
			f.wantError(k.Reason(), redlock.ErrLost, phrase)
		})
	}
	play(t, "and an overload if there is one", func(f *fixture) {
		k := f.lock("x")
		f.table.StopTimers()
		partsOf(f.locker).Group.Admission.SetOverloaded(true)
		f.sleepUntil(shortTTL)
		f.wantError(k.Reason(), redlock.ErrLost, "too many locks")
	})
}

func TestEventOfARenewalDescribesIt(t *testing.T) {
	for want, answer := range map[error]policy{nil: grants, redlock.ErrLost: refuses, redlock.ErrNoQuorum: fails} {
		play(t, fmt.Sprint(want), func(f *fixture) {
			f.lock("x")
			f.follow(answer.after(5 * ms))
			f.sleepUntil(3305 * ms)
			e := f.eventsOf(redlock.RenewEnded)[0]
			f.wantError(e.Err, want, "")
			f.want("name, token and duration", fmt.Sprintln(e.Name, e.Token, e.Duration), "x 7 5ms\n")
		})
	}
}

func TestPauseBetweenRenewalsBeginsAnewInEachOutage(t *testing.T) {
	play(t, "unsent", func(f *fixture) {
		f.lock("x")
		f.follow(down)
		f.sleepUntil(3500 * ms)
		f.follow(grants)
		f.sleepUntil(4 * sec)
		f.follow(down)
		f.sleepUntil(7200 * ms)
		f.want("renewals", f.times(isRenewal), "[3.3s 3.4s 3.6s 6.9s 7s 7.2s]")
	})
}

func TestReasonBlamesOnlyASuspensionSinceTheLastGrant(t *testing.T) {
	for title, grant := range map[string]func(*redlock.Lock, context.Context) error{
		"Extend":    (*redlock.Lock).Extend,
		"Downgrade": (*redlock.Lock).Downgrade,
	} {
		play(t, title, func(f *fixture) {
			k := f.lock("x", redlock.Lease(shortTTL))
			f.suspend(sec)
			f.wantError(grant(k, f.Context()), nil, "")
			<-k.Context().Done()
			f.wantError(k.Reason(), redlock.ErrLost, "the Lease expired")
		})
	}
}
