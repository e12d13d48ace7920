package event

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
)

// textLogger writes lines without their time.
func textLogger(out *strings.Builder, level slog.Level) *slog.Logger {
	dropTime := func(_ []string, attr slog.Attr) slog.Attr {
		if attr.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return attr
	}
	return slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: level, ReplaceAttr: dropTime}))
}

// The observer receives every event. An empty level means that the event is not logged.
func TestEventsAreObservedAndLoggedAtTheirLevel(t *testing.T) {
	failure := errors.New("failure")
	for _, row := range []struct {
		level string
		err   error
		kinds []Kind
	}{
		{"WARN", failure, []Kind{LockLost, NodeDown, NodeQuarantined, NodeMayEvict, NodeGuardBypassed, NodeHasReplicas}},
		{"WARN", failure, []Kind{ReleaseAbandoned, OverloadStarted, NodeSettled, LockDetached}},
		{"INFO", nil, []Kind{NodeSettled, NodeUp, OverloadEnded}},
		{"DEBUG", nil, []Kind{TokenWrittenBack}},
		{"DEBUG", failure, []Kind{RenewEnded}},
		{"", nil, []Kind{AcquireStarted, AcquireEnded, RenewEnded, LockDetached, ReleaseEnded, NodeAdded, NodeRemoved}},
		{"", failure, []Kind{AcquireEnded, WaitStarted, WaitEnded, ReleaseEnded}},
	} {
		for _, kind := range row.kinds {
			var out strings.Builder
			var observed Event
			emitter := Emitter{Logger: textLogger(&out, slog.LevelDebug), Observer: func(_ context.Context, e Event) { observed = e }}
			emitted := Event{Kind: kind, Err: row.err}
			emitter.Emit(t.Context(), emitted)
			level, _, _ := strings.Cut(strings.TrimPrefix(out.String(), "level="), " ")
			if level != row.level || observed != emitted {
				t.Errorf("%+v is observed as %+v and logged at %q, want %q", emitted, observed, level, row.level)
			}
		}
	}
}

func TestLineHasOnlyTheFieldsThatAreSet(t *testing.T) {
	for want, e := range map[string]Event{
		`msg="redlock: lock lost" name=x token=7 error=gone`: {Kind: LockLost, Name: "x", Token: 7, Err: errors.New("gone")},
		`msg="redlock: node up" node=a`:                      {Kind: NodeUp, Node: "a"},
	} {
		var out strings.Builder
		emitter := Emitter{Logger: textLogger(&out, slog.LevelInfo)}
		emitter.Log(t.Context(), e)
		if _, got, _ := strings.Cut(out.String(), " "); got != want+"\n" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLineThatIsFilteredOutCostsNoAllocation(t *testing.T) {
	emitter := Emitter{Logger: slog.New(slog.DiscardHandler)}
	e := Event{Kind: LockLost, Name: "x", Err: errors.New("gone")}
	if n := testing.AllocsPerRun(10, func() { emitter.Log(context.Background(), e) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestBackgroundLogKeepsAttributesAndGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		emitter := Emitter{Logger: textLogger(&out, slog.LevelInfo)}
		emitter.LogInBackground()
		emitter.Logger.With("a", 1).WithGroup("g").Info("line", "b", 2)
		emitter.FlushLog()
		if want := "level=INFO msg=line a=1 g.b=2\n"; out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	})
}
