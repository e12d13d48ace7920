package check

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// fairCallHistory returns a history of 40 calls for one lock, 5 ms apart from 1010 ms, in which the first swaps pairs
// are served in reverse order. The gap is too small for any single call to be reported. All calls come from one
// process, whose first blocking call starts at firstWait ms.
func fairCallHistory(swaps int, features string, firstWait int) string {
	var lines strings.Builder
	fmt.Fprintln(&lines, "plan clients 50\nplan share 50")
	fmt.Fprintf(&lines, "hold %d %d 1300\n", firstWait, firstWait+1)
	for i := range 40 {
		turn := i
		if i < 2*swaps {
			turn = i ^ 1
		}
		served := 1301 + 5*turn
		fmt.Fprintf(&lines, "hold %d %d %d features=%s\n", 1010+5*i, served, served+4, features)
	}
	return lines.String()
}

// Of 40 Fair calls, at most 10 % may be overtaken. Each swap serves two consecutive calls in reverse order.
func TestFewFairCallsMayBeOvertaken(t *testing.T) {
	for _, c := range []struct {
		swaps     int
		features  string
		firstWait int
		want      string
	}{
		{swaps: 4, features: "fair"},
		{swaps: 5, features: "fair", want: "overtaken"},
		{swaps: 5, features: "fair", firstWait: 1000}, // The swaps come just after the Locker's first wait, and are exempt.
		{swaps: 20, features: "lease"},                // The limit applies only to Fair calls.
	} {
		h, records := mustParseHistory(t, fairCallHistory(c.swaps, c.features, c.firstWait))
		h.RoundTrip = time.Millisecond
		if got := findingCounts(t, Records(h, records, Tally{}).Result("progress")); got != c.want {
			t.Errorf("%+v: found %q", c, got)
		}
	}
}

// Two more Fair calls may be overtaken at a semaphore, unless it has only one permit.
func TestFewFairCallsForPermitsMayBeOvertaken(t *testing.T) {
	for _, c := range []struct {
		swaps, permits int
		want           string
	}{
		{swaps: 6, permits: 2},
		{swaps: 6, permits: 3},
		{swaps: 7, permits: 2, want: "overtaken"},
		{swaps: 5, permits: 1, want: "overtaken"},
	} {
		// The calls compete for one permit, because any other stays held.
		text := fairCallHistory(c.swaps, "fair", 0) + strings.Repeat("hold 0 1 2s\n", c.permits-1)
		h, records := mustParseHistory(t, text)
		h.RoundTrip = time.Millisecond
		for i := range records {
			records[i].Mode = history.Permit
			records[i].Permits = c.permits
		}
		if got := findingCounts(t, Records(h, records, Tally{}).Result("progress")); got != c.want {
			t.Errorf("%+v: found %q", c, got)
		}
	}
}

// Twenty Fair waiters are served 8 ms apart. A much later call acquires a permit before the last of them.
func TestLaterCallMayTakeAPermitThatNoFairWaiterNeeds(t *testing.T) {
	for _, test := range []struct {
		permits       int
		lastWaiterAt  int // A call needs 8 ms to join the queue.
		later         string
		wantOvertaken bool
	}{
		{21, 57, "once=true features=fair", false},
		{21, 57, "", false},
		{21, 57, "features=fair", true},
		{20, 57, "once=true", true},
		{20, 291, "once=true", true},
		{20, 292, "once=true", false},
	} {
		var text strings.Builder
		for i := range 19 {
			fmt.Fprintf(&text, "hold %d %d 600 mode=permit permits=%d features=fair\n", 3*i, 300+8*i, test.permits)
		}
		fmt.Fprintf(&text, "hold %d 452 600 mode=permit permits=%d features=fair\n", test.lastWaiterAt, test.permits)
		fmt.Fprintf(&text, "hold 300 302 320 mode=permit permits=%d %s\n", test.permits, test.later)
		header, records := mustParseHistory(t, text.String())
		header.RoundTrip = simulatedRoundTrip
		result := Records(header, records, Tally{}).Result("progress")
		if got := result.Counts[Overtaken] > 0; got != test.wantOvertaken {
			t.Errorf("%+v: %+v", test, result)
		}
	}
}

// Twenty calls take spare permits while 60 Fair waiters are served. One pass over the calls for each suffices.
func TestSparePermitsWithinASmallBudget(t *testing.T) {
	var text strings.Builder
	for i := range 60 {
		fmt.Fprintf(&text, "hold 0 %d 2s mode=permit permits=100 features=fair\n", 7*(i+1))
	}
	for i := range 20 {
		fmt.Fprintf(&text, "hold %d %d %d mode=permit permits=100 once=true\n", 70+10*i, 71+10*i, 75+10*i)
	}
	assertNoBudgetFindsAnOvertaker(t, text.String(), 10_000)
}

func TestLostTurnWithinASmallBudget(t *testing.T) {
	assertNoBudgetFindsAnOvertaker(t, `
		hold 0 1 200 mode=permit permits=2
		hold 0 1 200 mode=permit permits=2
		hold 5 901 1s mode=permit permits=2
		hold 100 201 900 mode=permit permits=2
		hold 101 201 900 mode=permit permits=2
	`, 200)
}

// assertNoBudgetFindsAnOvertaker checks that a correct history of permits passes with enough steps. With fewer it may be
// undecided, but must not become a violation.
func assertNoBudgetFindsAnOvertaker(t *testing.T, text string, enough budget) {
	t.Helper()
	header, records := mustParseHistory(t, text+"plan work permits")
	header.RoundTrip = simulatedRoundTrip
	defer func(was budget) { maxSteps = was }(maxSteps)
	var result Result
	for maxSteps = 0; maxSteps <= enough; maxSteps += enough / 100 {
		result = Records(header, records, Tally{}).Result("progress")
		if result.Counts[Overtaken] > 0 {
			t.Fatalf("with %d steps: %+v", maxSteps, result.Counts)
		}
	}
	if result.Verdict != True {
		t.Errorf("with %d steps: %+v", enough, result.Counts)
	}
}

// The finding about overtaken Fair calls marks the wait of the first such call, and not the hold that follows it.
func TestUnfairOrderIsLocatedAtTheFirstOvertakenWait(t *testing.T) {
	h, records := mustParseHistory(t, fairCallHistory(5, "fair", 0))
	h.RoundTrip = simulatedRoundTrip
	found := Records(h, records, Tally{}).Result("progress").Findings
	if len(found) != 1 || found[0].From != 1010*time.Millisecond || found[0].To != 1306*time.Millisecond {
		t.Errorf("got %+v, want one finding from 1.01s to 1.306s", found)
	}
}
