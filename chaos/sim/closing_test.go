package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// closingPlan has a TTL above the wait for Unlock, so that a lease is still valid when the wait ends.
const closingPlan = `tier sim
	nodes 3
	clients 4
	share 1
	names 2
	ttl 6s
	maxttl 6s
	calm on
	drift 0.01
	duration 8s
	guard on
	fencing on
	`

// Each kind of lock is closed under a holder that unlocks within the wait, after it, or never. Generated plans reach
// some of these combinations only rarely.
func TestCloseWithSlowHolders(t *testing.T) {
	kinds := []struct {
		lines   string
		isMatch func(history.Record) bool
	}{
		{"", func(h history.Record) bool { return len(h.Features) == 0 }},
		{"features do", uses(fault.DoFeature)},
		{"features lease", uses(fault.LeaseFeature)},
		{"features minhold", uses(fault.MinHoldFeature)},
		{"features reentrant", uses(fault.ReentrantFeature)},
		{"features detach", uses(fault.DetachFeature)},
		{"features joined", uses(fault.JoinedFeature)},
		{"work shared", uses(fault.SharedFeature)},
		{"work permits\nfencing off", uses(fault.PermitsFeature)},
		{"work sets", uses(fault.SetsFeature)},
		{"work leader", func(h history.Record) bool { return h.Name == "chaos/1" }},
		{"longttl 1h\nleases on", func(h history.Record) bool { return h.Until > time.Minute }},
	}
	if !slowtest.Enabled() {
		kinds = kinds[:2]
	}
	endings := []struct {
		options string
		wantHow string
		unlocks bool
	}{
		{"unlock 1.9s", history.Released, true},
		{"unlock 2.1s", history.Abandoned, true},
		{"unlock 1h", history.Abandoned, false},
		{"unlock 1.9s deadline 1s", history.Released, true},
		{"unlock 2.4s deadline 2.5s", history.Released, true},
		{"unlock 2.6s deadline 2.5s", history.Abandoned, true},
	}
	for _, kind := range kinds {
		plan := closingPlan + kind.lines
		target, closeAt := findHold(t, plan, kind.isMatch)
		for _, ending := range endings {
			t.Run(kind.lines+"/"+ending.options, func(t *testing.T) {
				records := mustPass(t, fmt.Sprintf("%s\nfault %v client %d close-client %s", plan, closeAt, target.Client, ending.options))
				h := holdAt(t, records, target, closeAt)
				if h.How != ending.wantHow || (h.Freed > 0) != ending.unlocks {
					t.Errorf("got %+v, want a hold that is %s, with Unlock called: %v", h, ending.wantHow, ending.unlocks)
				}
				if history.End(h) < closeAt+minUnlockWait*9/10 {
					t.Errorf("Close began at %v, and the holder relied on its lock only until %v", closeAt, history.End(h))
				}
				if wasReleased := h.Text == ""; ending.unlocks && wasReleased != (h.How == history.Released) && !uses(fault.DoFeature)(h) {
					t.Errorf("the hold is %s, but the error of its Unlock is %q", h.How, h.Text)
				}
			})
		}
	}
}

func uses(f fault.Feature) func(history.Record) bool {
	return func(h history.Record) bool { return slices.Contains(h.Features, string(f)) }
}

// mustPass runs a plan, and returns its history if all checks pass.
func mustPass(t *testing.T, plan string) []history.Record {
	t.Helper()
	r := Run(t, mustParsePlan(t, plan))
	if violations := check.Records(r.Header, r.Records, check.Tally{}).Violations(); r.Err != nil || len(violations) > 0 {
		t.Fatalf("%v, %+v in\n%s", r.Err, violations, plan)
	}
	return r.Records
}

// findHold runs a plan without faults, and returns a matching hold and a moment soon after its start.
func findHold(t *testing.T, plan string, isMatch func(history.Record) bool) (history.Record, time.Duration) {
	t.Helper()
	const delay = 10 * time.Millisecond
	for _, h := range history.Held(mustPass(t, plan)) {
		mayIgnoreClose := h.Client == 3 // This client does slow work without watching its lock.
		if isMatch(h) && !mayIgnoreClose && h.End > h.Return+2*delay {
			return h, h.Return + delay
		}
	}
	t.Fatalf("no matching hold in\n%s", plan)
	return history.Record{}, 0
}

// holdAt returns the hold of the target's client and name that was open at the given time.
func holdAt(t *testing.T, records []history.Record, target history.Record, at time.Duration) history.Record {
	t.Helper()
	for _, h := range history.Held(records) {
		if h.Client == target.Client && h.Name == target.Name && h.Return <= at && at <= h.End {
			return h
		}
	}
	t.Fatalf("client %d did not hold %s at %v", target.Client, target.Name, at)
	return history.Record{}
}
