package chaos

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/report"
)

// A minor finding fails only a strict run, even if the machine stalled. A stall never lets a serious finding pass.
func TestStallsAndMinorFindings(t *testing.T) {
	const name = "chaos/1"
	stall := func(from, to time.Duration) history.Record {
		return history.Record{Kind: history.Stall, Call: from, Return: to}
	}
	duringHandoff := stall(time.Second, 3*time.Second)
	neverServed := history.Record{
		Kind: history.Try, Name: name, Client: 1, Outcome: history.Fail, Call: 10 * time.Second, Return: 20 * time.Second,
	}
	duringWait := stall(neverServed.Call, neverServed.Return)

	for _, c := range []struct {
		name    string
		strict  bool
		handoff time.Duration
		added   []history.Record
		want    report.Verdict
	}{
		{
			name:    "minor delay during a stall",
			handoff: 100 * time.Millisecond, added: []history.Record{duringHandoff}, want: report.OK,
		},
		{
			name: "minor delay during a stall in strict mode", strict: true,
			handoff: 100 * time.Millisecond, added: []history.Record{duringHandoff}, want: report.Undecided,
		},
		{
			name:    "long delay during a stall",
			handoff: 2 * time.Second, added: []history.Record{duringHandoff}, want: report.Undecided,
		},
		{
			name:    "minor delay before a stalled wait",
			handoff: 100 * time.Millisecond, added: []history.Record{neverServed, duringWait}, want: report.Undecided,
		},
		{
			name:    "long delay before a stalled wait",
			handoff: 2 * time.Second, added: []history.Record{neverServed, duringWait}, want: report.Violated,
		},
		{
			name:    "two holders during a stall",
			handoff: -100 * time.Millisecond, added: []history.Record{stall(0, time.Minute)}, want: report.Violated,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			outcome := handoffAfter(c.handoff)
			outcome.Records = append(outcome.Records, c.added...)
			cfg := Config{Runs: 3, TimingWarnings: !c.strict}
			requireVerdict(t, runPlans(t.Context(), nil, cfg, playerStartingWith(outcome)), c.want)
		})
	}
}
