package chaos

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/report"
)

// A result keeps a limited number of findings and exhibits (plans shown as timelines). A lost lock must rank first even
// if long pauses have reached both limits, but many lost locks must still leave room for one long pause.
func TestMildFindingsDoNotDisplaceASevereOne(t *testing.T) {
	found := newFound(Config{}, Player{})
	addPlan := func(kind check.Kind, count int) {
		var exhibit Exhibit
		findings := slices.Repeat([]check.Finding{{Kind: kind}}, count)
		found.addResult(check.Result{Name: "kept", Verdict: check.False, Findings: findings}, &exhibit)
		found.addExhibit(exhibit)
	}
	for range maxExhibits {
		addPlan(check.LongPause, maxFindingsPerChecker)
	}
	addPlan(check.LostLock, 1)
	if got := found.Checks["kept"].Findings; len(got) != maxFindingsPerChecker || got[0].Kind != string(check.LostLock) {
		t.Errorf("the findings are %v, want the lost lock first", got)
	}
	if got := found.Worst[0].Marks[0].Kind; got != string(check.LostLock) {
		t.Errorf("the first exhibit shows %q, want the lost lock", got)
	}
	addPlan(check.LostLock, maxFindingsPerChecker)
	if got := found.Checks["kept"].Findings; got[len(got)-1].Kind != string(check.LongPause) {
		t.Errorf("the findings are %v, want one of each kind", got)
	}
}

// The window has a margin of a quarter of the finding's length, or of one TTL around a lost lock. For a finding
// without a time, the window is the first six TTLs.
func TestTimelineZoomsToTheMostSevereFinding(t *testing.T) {
	const s = time.Second
	overtaken := markOf(check.Finding{Kind: check.Overtaken, From: 2 * s, To: 6 * s})
	twoHolders := markOf(check.Finding{Kind: check.DoubleGrant, From: 20*s + 123, To: 28 * s})
	lostLock := markOf(check.Finding{Kind: check.LostLock, From: 30 * s, To: 30 * s})
	for want, marks := range map[report.Window][]report.Mark{
		{From: 1 * s, To: 7 * s}:   {overtaken},
		{From: 18 * s, To: 30 * s}: {overtaken, twoHolders},
		{From: 20 * s, To: 40 * s}: {lostLock},
		{From: 0, To: 60 * s}:      {markOf(check.Finding{Kind: check.Missing})},
	} {
		if got := (Exhibit{Marks: marks}).timeline(Sim, fault.Plan{TTL: 10 * s}).Window; got != want {
			t.Errorf("%v: the window is %v, want %v", marks, got, want)
		}
	}
}
