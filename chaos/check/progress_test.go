package check

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/internal/nodeerror"
)

// A call waits 200 ms for a free lock, which only the per-call check with a short round trip rejects. That check is
// skipped if the header has a Lock but no RoundTrip, as it does for other implementations.
func TestHeaderSelectsPerCallChecks(t *testing.T) {
	_, records := mustParseHistory(t, "hold 0 200 300")
	for _, c := range []struct {
		header history.Header
		want   Verdict
	}{
		{history.Header{Lock: "redlock"}, True},
		{history.Header{Lock: "redlock", RoundTrip: ms}, False},
		{history.Header{Lock: "redlock", RoundTrip: 20 * ms}, True},
		{history.Header{}, False},
	} {
		c.header.Plan = defaultPlan
		c.header.Progress = true
		if got := Records(c.header, records, Tally{}).Result("progress"); got.Verdict != c.want || got.Waived {
			t.Errorf("lock %q, round trip %v: %+v", c.header.Lock, c.header.RoundTrip, got)
		}
	}
}

// Each set has to be compared with all earlier calls. If that takes too many steps, the checker must stop without
// passing the history.
func TestTooManyWaitingSetsAreUndecided(t *testing.T) {
	const sets = 2000
	records := recordList(longHold(0, history.Exclusive, 0))
	for i := range sets {
		records = append(records, history.Record{
			Kind: history.Try, Client: i + 1, Name: "x", Set: 1, Names: []string{"x"}, Return: time.Minute, Outcome: history.Fail,
		})
	}
	defer func(was budget) { maxSteps = was }(maxSteps)
	maxSteps = sets * sets / 10
	header := history.Header{Plan: defaultPlan, Progress: true, RoundTrip: ms}
	if got := findingCounts(t, Records(header, records, Tally{}).Result("progress")); got != "undecided" {
		t.Errorf("found %q", got)
	}
}

// A round trip above the node timeout means that a healthy node may be late, so TryLock may time out on a free lock.
// Any other failure is still a violation.
func TestTryLockMayTimeOutOnABusyMachine(t *testing.T) {
	timedOut := "redlock: no quorum: node a: " + nodeerror.ErrTimeout.Error()
	for _, c := range []struct {
		roundTrip time.Duration
		text      string
		want      Verdict
	}{
		{time.Second, timedOut, True},
		{time.Second, "redlock: no quorum: node a: EOF", False},
		{ms, timedOut, False},
	} {
		try := history.Record{Kind: history.Try, Client: 1, Name: "x", Once: true, Return: 100 * ms, Outcome: history.Unknown, Text: c.text}
		header := history.Header{Plan: defaultPlan, Progress: true, RoundTrip: c.roundTrip}
		if got := Records(header, recordList(try), Tally{}).Result("progress"); got.Verdict != c.want {
			t.Errorf("round trip %v, %q: %+v", c.roundTrip, c.text, got)
		}
	}
}
