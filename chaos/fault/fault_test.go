package fault

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func base(seed uint64) Plan {
	return Plan{Tier: "sim", Seed: seed, Nodes: 5, Clients: 8, Names: 2, TTL: time.Second, MaxTTL: time.Second, Drift: 0.01,
		Duration: 20 * time.Second, Persist: "none", Guard: true, Fencing: true}
}

// Every generated plan is unchanged after it is printed and parsed.
func TestPlansAreTheirText(t *testing.T) {
	for seed := range uint64(300) {
		p := Generate(base(seed), Kinds(), true)
		if seed%2 == 0 {
			p = p.WithRates().WithParts().WithWork(Works()[seed%6])
			p = p.WithTTLs()
			p.Rest = time.Second
		}
		back, err := ParsePlan(p.String())
		if err != nil {
			t.Fatalf("seed %d: %v\n%v", seed, err, p)
		}
		if !reflect.DeepEqual(back, p) {
			t.Fatalf("seed %d: parsed\n%v\nwas\n%v", seed, back, p)
		}
		if again := Generate(base(seed), Kinds(), true); seed%2 > 0 && !reflect.DeepEqual(again.Faults, p.Faults) {
			t.Fatalf("seed %d gives two plans", seed)
		}
	}
}

// The generated plans together cover everything that the generator can draw, and each plan keeps the generator's rules.
func TestGenerate(t *testing.T) {
	kinds, points, careless := map[Kind]int{}, map[Op]int{}, 0
	for seed := range uint64(300) {
		p := Generate(base(seed), Kinds(), true)
		serverUntil := make([]time.Duration, p.Nodes+1)
		for _, f := range p.Faults {
			kinds[f.Kind]++
			if f.On != nil {
				points[f.On.Op]++
			}
			if f.At < p.Duration/10 || f.At > p.Duration*9/10 {
				t.Errorf("seed %d: %v is not in the middle of %v", seed, f, p.Duration)
			}
			if len(f.Nodes) > p.Nodes/2 && !f.Kind.OfClient() {
				careless++
			}
			for _, n := range f.Nodes {
				if f.Kind.OfNetwork() || f.Kind.OfClient() {
					continue
				}
				if f.At < serverUntil[n] {
					t.Errorf("seed %d: %v meets another fault of node %d", seed, f, n)
				}
				serverUntil[n] = f.At + f.For
			}
		}
	}
	for _, k := range Kinds() {
		if kinds[k] < 50 {
			t.Errorf("%d of %s in 300 plans", kinds[k], k)
		}
	}
	for _, op := range []Op{Acquire, Extend, Release} {
		if points[op] < 20 {
			t.Errorf("%d points on %s", points[op], op)
		}
	}
	if careless < 20 {
		t.Errorf("a majority is hit at once %d times", careless)
	}
}

func TestBadFaultsSayWhy(t *testing.T) {
	for text, why := range map[string]string{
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
		"1s +1s node 1 pause please":              "unexpected trailing text",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%q: error %v, want one with %q", text, err, why)
		}
	}
	if _, err := ParsePlan("nodes 5\nclients 0\nnames 1\nttl 1s\nduration 0s\nfault 1s node 6 flush\n"); err == nil ||
		!strings.Contains(err.Error(), "clients 0") || !strings.Contains(err.Error(), "duration 0s") || !strings.Contains(err.Error(), "5 nodes") {
		t.Errorf("not every fault is named: %v", err)
	}
	if _, err := ParsePlan("nodes five"); err == nil || !strings.Contains(err.Error(), "line 1: nodes") {
		t.Errorf("error %v", err)
	}
}

// C1 is claimed inside the assumptions only.
func TestInside(t *testing.T) {
	p := Generate(base(1), []Kind{KillEmpty, Pause}, true).WithRates()
	if !p.Inside() {
		t.Error("kills, pauses and rates inside the drift are inside")
	}
	fast, jump, off := p, p, p
	fast.Rates = []float64{1, 1, 2, 1, 1}
	jump.Faults = append(jump.Faults, Fault{Kind: Jump, Nodes: []int{1}, By: time.Hour})
	off.Guard = false
	if fast.Inside() || jump.Inside() || off.Inside() {
		t.Errorf("fast %v, jump %v, without guard %v: all are outside", fast.Inside(), jump.Inside(), off.Inside())
	}
}
