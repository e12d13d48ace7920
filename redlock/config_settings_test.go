package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

// These tests cover the packages settings and errs. Linking separate test binaries would take longer than running them.

// assertOnlyProblem checks that there is exactly one error and that it contains phrase, or no error if phrase is empty.
func assertOnlyProblem(t *testing.T, what string, problems []error, phrase string) {
	t.Helper()
	if len(problems) != min(len(phrase), 1) || !strings.Contains(fmt.Sprint(problems), phrase) {
		t.Errorf("%s: got %q, want %q", what, problems, phrase)
	}
}

func TestLimitsOfTheOptionsOfALocker(t *testing.T) {
	t.Parallel()
	// Without drift, a TTL loses 2 ms.
	const twoTimeouts = 2*time.Second + 2*time.Millisecond
	for name, c := range map[string]struct {
		change  func(*settings.Locker)
		wantErr string
	}{
		"no TTL":                    {func(s *settings.Locker) { s.TTL = 0 }, "TTL 0s: must be positive"},
		"a TTL of 1 ns":             {func(s *settings.Locker) { s.TTL = 1 }, "twice the node timeout"},
		"a TTL of two timeouts":     {func(s *settings.Locker) { s.TTL = twoTimeouts }, "increase the TTL"},
		"the shortest TTL":          {func(s *settings.Locker) { s.TTL = twoTimeouts + 1 }, ""},
		"the longest TTL":           {func(s *settings.Locker) { s.TTL = settings.MaxDuration }, ""},
		"too long a TTL":            {func(s *settings.Locker) { s.TTL = settings.MaxDuration + 1 }, "100 years"},
		"too long a MaxTTL":         {func(s *settings.Locker) { s.MaxTTL = settings.MaxDuration + 1 }, "MaxTTL 876000h"},
		"a MaxTTL below the TTL":    {func(s *settings.Locker) { s.MaxTTL = s.TTL - 1 }, "WithMaxTTL"},
		"too short a quarantine":    {func(s *settings.Locker) { s.MinQuarantine = twoTimeouts }, "increase the MinQuarantine"},
		"a negative drift":          {func(s *settings.Locker) { s.DriftFactor = -0.01 }, "drift factor"},
		"a drift of 1":              {func(s *settings.Locker) { s.DriftFactor = 1 }, "drift factor"},
		"a drift that is no number": {func(s *settings.Locker) { s.DriftFactor = math.NaN() }, "drift factor"},
		"a negative node timeout":   {func(s *settings.Locker) { s.NodeTimeout = -1 }, "node timeout -1ns"},
		"no backoff":                {func(s *settings.Locker) { s.Backoff = nil }, "retry function"},
		"no logger":                 {func(s *settings.Locker) { s.Events.Logger = nil }, "logger"},
		"slow nodes with the default quarantine": {func(s *settings.Locker) {
			s.TTL = time.Minute
			s.NodeTimeout = s.MinQuarantine
		}, ""},
	} {
		s := settings.Defaults()
		s.DriftFactor = 0
		s.NodeTimeout = time.Second
		c.change(&s)
		assertOnlyProblem(t, name, s.Resolve(), c.wantErr)
	}
}

func TestLimitsOfTheOptionsOfALock(t *testing.T) {
	t.Parallel()
	s := settings.Defaults()
	s.DriftFactor = 0
	s.MaxTTL = time.Hour
	s.Resolve()
	const tooBrief = 7 * time.Millisecond
	for _, c := range []struct {
		options settings.Lock
		wantErr string
	}{
		{settings.Lock{TTLGiven: true}, "TTL 0s: must be positive"},
		{settings.Lock{TTLGiven: true, TTL: 1}, "(0s) must exceed 5ms"},
		{settings.Lock{TTLGiven: true, TTL: tooBrief}, "must exceed 5ms"},
		{settings.Lock{TTLGiven: true, TTL: tooBrief + 1}, ""},
		{settings.Lock{TTLGiven: true, TTL: time.Hour}, ""},
		{settings.Lock{TTLGiven: true, TTL: time.Hour + 1}, "remove that option"},
		{settings.Lock{LeaseGiven: true}, "Lease 0s: must be positive"},
		{settings.Lock{LeaseGiven: true, Lease: time.Second, TTLGiven: true, TTL: time.Second}, "TTL and Lease"},
		{settings.Lock{LeaseGiven: true, Lease: time.Second, MaxHoldGiven: true, MaxHold: 1}, "MaxHold and Lease"},
		{settings.Lock{MaxHoldGiven: true}, "MaxHold 0s"},
		{settings.Lock{MaxHoldGiven: true, MaxHold: 1}, ""},
		{settings.Lock{MinHold: -1}, "MinHold"},
		{settings.Lock{MinHold: settings.MaxDuration}, ""},
		{settings.Lock{MinHold: settings.MaxDuration + 1}, "MinHold"},
		{settings.Lock{Wait: -1}, "Wait -1ns"},
		{settings.Lock{WaitForNodes: -1}, "WaitForNodes"},
		{settings.Lock{Meta: strings.Repeat("m", 1024), MetaGiven: true}, ""},
		{settings.Lock{Meta: strings.Repeat("m", 1025), MetaGiven: true}, "maximum 1024"},
	} {
		assertOnlyProblem(t, fmt.Sprintf("%+v", c.options), s.ResolveLock(&c.options), c.wantErr)
	}
	s.TTLLimit = settings.Forever
	assertOnlyProblem(t, "without a limit", s.CheckLockTTL("TTL", settings.MaxDuration+1), "100 years")
}

func TestGroupAcceptsOnlyItsOwnNamesAndProbeNames(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("n", 64<<10)
	for name, groupsThatTakeIt := range map[string]int{
		"job": 1, longest: 1, keyspace.ProbeName("x"): 3, "": 0, longest + "n": 0, keyspace.Epoch: 0,
	} {
		count := 0
		for index := range 3 {
			s := settings.Locker{Group: settings.Group{Index: index, Count: 3}}
			if s.CheckName(name) == nil {
				count++
			}
		}
		if count != groupsThatTakeIt {
			t.Errorf("%d groups take %.20q, want %d", count, name, groupsThatTakeIt)
		}
	}
}

// The stall timeout is the smallest of 3 s, a third of the TTL and (with the restart guard) a third of minQuarantine.
// New nodes get the default MaxTTL of 10 s if the TTL is shorter, or if it exceeds a minute without an explicit maxTTL
// or best effort. Bootstrap uses an explicit maxTTL unchanged.
func TestSettingsThatFollowFromTheTTL(t *testing.T) {
	t.Parallel()
	const second, minute = time.Second, time.Minute
	type derived struct{ stallTimeout, maxTTLOfNewNodes, maxTTLOfBootstrap time.Duration }
	for _, c := range []struct {
		ttl, maxTTL, minQuarantine time.Duration
		bestEffort                 bool
		want                       derived
	}{
		{3 * second, 0, minute, false, derived{second, 10 * second, 10 * second}},
		{3 * second, 3 * second, minute, false, derived{second, 10 * second, 3 * second}},
		{minute, 0, minute, false, derived{3 * second, minute, minute}},
		{minute + 1, 0, 3 * second, false, derived{second, 10 * second, 10 * second}},
		{time.Hour, time.Hour, minute, false, derived{3 * second, time.Hour, time.Hour}},
		{time.Hour, 0, 3 * second, true, derived{3 * second, time.Hour, time.Hour}},
	} {
		s := settings.Defaults()
		s.TTL = c.ttl
		s.MaxTTL = c.maxTTL
		s.MinQuarantine = c.minQuarantine
		s.BestEffort = c.bestEffort
		s.WitnessGuard = true
		assertOnlyProblem(t, "options", s.Resolve(), "")
		if got := (derived{s.StallTimeout, s.MaxTTLForNewNodes(), s.MaxTTLForBootstrap()}); got != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
		if c.bestEffort && (s.RestartGuard || s.WitnessGuard || s.Fencing) {
			t.Errorf("best effort keeps a guard or tokens: %+v", s)
		}
	}
}

func TestTheDefaultBackoffDoublesUpToItsLimit(t *testing.T) {
	t.Parallel()
	backoff := settings.Defaults().Backoff
	for attempt, millis := range map[int]time.Duration{1: 4, 2: 8, 5: 64, 6: 100, 64: 100} {
		mean := millis * time.Millisecond
		for range 50 {
			if pause := backoff(attempt); pause < mean/2 || pause >= mean*3/2 {
				t.Fatalf("a pause of %v after attempt %d, want about %v", pause, attempt, mean)
			}
		}
	}
}

func TestEachNodeNeedsANameOfItsOwn(t *testing.T) {
	t.Parallel()
	for names, wantErr := range map[string]string{
		"a,b": "",
		"a":   "1 node names for 2",
		"a,":  "node 2: name is empty",
		"a,a": "node 2: duplicate",
	} {
		s := settings.Locker{NodeNames: strings.Split(names, ",")}
		assertOnlyProblem(t, names, s.CheckNodeNames(2), wantErr)
	}
}

func TestALockOptionThatIsNilIsSkipped(t *testing.T) {
	t.Parallel()
	type config struct{ settings.Lock }
	fair := func(c *config) { c.Fair = true }
	if got := settings.ApplyLockOptions([]func(*config){nil, fair}); got != (settings.Lock{Fair: true}) {
		t.Errorf("got %+v", got)
	}
}

func TestTryLockAppliesWaitOnlyToUnresponsiveNodes(t *testing.T) {
	t.Parallel()
	options := settings.Lock{Wait: time.Second}
	options.DisableWaiting()
	if !options.IsTry() || options.SilentNodeWait != time.Second {
		t.Errorf("got %+v", options)
	}
}

func TestACallThatGivesUpNamesEachReasonOnce(t *testing.T) {
	t.Parallel()
	for cause, text := range map[error]string{
		nil:                    "redlock: gave up: context canceled; held by another",
		errors.New("shutdown"): "redlock: gave up: context canceled; shutdown; held by another",
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(cause)
		if err := errs.OrGaveUp(ctx, ctx.Err(), errs.ErrHeld); err.Error() != text {
			t.Errorf("got %q, want %q", err, text)
		}
		if err := errs.OrGaveUp(ctx, errs.ErrClosed, errs.ErrHeld); err != errs.ErrClosed {
			t.Errorf("another error has become %v", err)
		}
	}
}
