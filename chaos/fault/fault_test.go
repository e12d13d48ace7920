package fault

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

// withFailpoints is the argument of Generate that allows faults to be triggered by failpoints.
const withFailpoints = true

// basePlan returns a valid plan without faults.
func basePlan(seed uint64) Plan {
	return Plan{Tier: "sim", Seed: seed, Nodes: 5, Clients: 8, Names: 2, TTL: time.Second, MaxTTL: time.Second, Drift: 0.01,
		Duration: 20 * time.Second, Persist: "none", Guard: true, Fencing: true}
}

// Every generated plan is unchanged after it is printed and parsed, and a seed always generates the same faults.
func TestPlanTextRoundTrip(t *testing.T) {
	for seed := range uint64(300) {
		p := Generate(basePlan(seed), Kinds(), withFailpoints)
		if seed%2 == 0 {
			p = p.WithRates().WithParts().WithWork(Works()[seed%6])
			p = p.WithTTLs()
			p.Rest = time.Second
		}
		parsed, err := ParsePlan(p.String())
		if err != nil {
			t.Fatalf("seed %d: %v\n%v", seed, err, p)
		}
		if !reflect.DeepEqual(parsed, p) {
			t.Fatalf("seed %d: got\n%v\nwant\n%v", seed, parsed, p)
		}
		if again := Generate(basePlan(seed), Kinds(), withFailpoints); seed%2 > 0 && !reflect.DeepEqual(again.Faults, p.Faults) {
			t.Fatalf("seed %d generated two different plans", seed)
		}
	}
}

// Over 300 seeds, Generate often produces every fault kind, every type of failpoint and faults that affect a majority.
// No fault starts in the first or last tenth of a plan, and server faults on the same node never overlap.
func TestGenerate(t *testing.T) {
	kinds := map[Kind]int{}
	points := map[Op]int{}
	majorityFaults := 0
	for seed := range uint64(300) {
		p := Generate(basePlan(seed), Kinds(), withFailpoints)
		serverBusyUntil := make([]time.Duration, p.Nodes+1)
		for _, f := range p.Faults {
			kinds[f.Kind]++
			if f.On != nil {
				points[f.On.Op]++
			}
			if f.At < p.Duration/10 || f.At > p.Duration*9/10 {
				t.Errorf("seed %d: %v starts in the first or last tenth of %v", seed, f, p.Duration)
			}
			if len(f.Nodes) > p.Nodes/2 && !f.Kind.OfClient() {
				majorityFaults++
			}
			for _, n := range f.Nodes {
				if f.Kind.OfNetwork() || f.Kind.OfClient() {
					continue
				}
				if f.At < serverBusyUntil[n] {
					t.Errorf("seed %d: %v overlaps another fault on node %d", seed, f, n)
				}
				serverBusyUntil[n] = f.At + f.For
			}
		}
	}
	for _, k := range Kinds() {
		if kinds[k] < 50 {
			t.Errorf("got %d %s faults in 300 plans, want at least 50", kinds[k], k)
		}
	}
	for _, op := range []Op{Acquire, Extend, Release} {
		if points[op] < 20 {
			t.Errorf("got %d %s failpoints, want at least 20", points[op], op)
		}
	}
	if majorityFaults < 20 {
		t.Errorf("got %d faults that affect a majority, want at least 20", majorityFaults)
	}
}

func TestOptionsOfCloseClientRoundTrip(t *testing.T) {
	for options, want := range map[string]Fault{
		"":                         {},
		" unlock 2.5s":             {By: 2500 * time.Millisecond},
		" deadline 3s":             {Deadline: 3 * time.Second},
		" unlock 1m0s deadline 3s": {By: time.Minute, Deadline: 3 * time.Second},
	} {
		text := "1s client 2 close-client" + options
		got, err := Parse(text)
		if err != nil || got.By != want.By || got.Deadline != want.Deadline || got.String() != text {
			t.Errorf("%q: got %v and error %v", text, got, err)
		}
	}
}

func TestParseErrors(t *testing.T) {
	for text, wantErr := range map[string]string{
		"":                                        "non-negative start time",
		"-1s node 1 flush":                        "non-negative start time",
		"1s +0s node 1 pause":                     "followed by a positive duration",
		"1s +1s node 1 melt":                      "unknown kind",
		"1s +1s node 0 pause":                     "from 1",
		"1s +1s client 1 pause":                   "the target must be",
		"1s node 1 kill-client":                   "the target must be",
		"1s client x kill-client":                 "from 1",
		"1s client 1 sleep 1s":                    "client all",
		"1s +1s node 1 slow":                      "requires a duration",
		"1s +1s client 1 part":                    "unreachable nodes",
		"1s +1s client 1 part 0":                  "unreachable nodes",
		"1s node 1 pause":                         "+DURATION is required, except",
		"1s +1s node 1 flush":                     "+DURATION is required, except",
		"1s +1s node ? pause":                     "must be used together",
		"1s +1s node 1 pause on acquire after 1":  "must be used together",
		"1s +1s node ? pause on resume after 1":   "a failpoint must have the form",
		"1s +1s node ? pause on acquire during 1": "a failpoint must have the form",
		"1s client 1 close-client unlock":         "followed by a positive duration",
		"1s client 1 close-client deadline 0s":    "followed by a positive duration",
		"1s client 1 kill-client unlock 1s":       "unexpected trailing text",
		"1s +1s node 1 pause please":              "unexpected trailing text",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), wantErr) {
			t.Errorf("%q: error %v, want one with %q", text, err, wantErr)
		}
	}
	if _, err := ParsePlan("nodes 5\nclients 0\nnames 1\nttl 1s\nduration 0s\nfault 1s node 6 flush\n"); err == nil ||
		!strings.Contains(err.Error(), "clients 0") || !strings.Contains(err.Error(), "duration 0s") || !strings.Contains(err.Error(), "5 nodes") {
		t.Errorf("the error does not list all three problems: %v", err)
	}
	if _, err := ParsePlan("nodes five"); err == nil || !strings.Contains(err.Error(), "line 1: nodes") {
		t.Errorf("the error does not name the line and the field: %v", err)
	}
}

// Inside reports whether a plan satisfies the assumptions of mutual exclusion. A clock that exceeds the drift
// allowance, a clock jump and a disabled restart guard each violate those assumptions.
func TestInside(t *testing.T) {
	p := Generate(basePlan(1), []Kind{KillEmpty, Pause}, withFailpoints).WithRates()
	if !p.Inside() {
		t.Error("Inside is false for kills, pauses and clock rates within the drift allowance")
	}
	fastClock := p
	fastClock.Rates = []float64{1, 1, 2, 1, 1}
	clockJump := p
	clockJump.Faults = append(clockJump.Faults, Fault{Kind: Jump, Nodes: []int{1}, By: time.Hour})
	noGuard := p
	noGuard.Guard = false
	if fastClock.Inside() || clockJump.Inside() || noGuard.Inside() {
		t.Errorf("Inside is %v with a fast clock, %v with a clock jump and %v without the restart guard, want all false",
			fastClock.Inside(), clockJump.Inside(), noGuard.Inside())
	}
}
