package sim

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// A swarm plan uses a random subset of the features and faults. It must survive a round trip through its text format.
func TestSwarmPlansCanBeSavedAndRead(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	for _, tier := range []string{"sim", "stack"} {
		for seed := range uint64(3000) {
			p := SwarmPlan(tier, seed)
			read, err := fault.ParsePlan(p.String())
			if err != nil || read.String() != p.String() || !reflect.DeepEqual(read.Features, p.Features) {
				t.Fatalf("got error %v and plan\n%v\nwant\n%v", err, read, p)
			}
		}
	}
}

// CI runs the first 111 seeds, which must include both variants of a plan with at least 20 processes. The short test
// run uses the first 37 seeds, which must include no such plan.
func TestCISeedsIncludeLargePlans(t *testing.T) {
	var overloaded, others int
	for seed := range uint64(111) {
		p := Plan(seed)
		if p.Share == 0 || p.Clients/p.Share < 20 {
			continue
		}
		if seed < 37 {
			t.Errorf("seed %d has a large plan, which slows the short run", seed)
		}
		if _, err := fault.ParsePlan(p.String()); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
		if p.Work == fault.DeadlinesWork {
			overloaded++
		} else {
			others++
		}
	}
	if overloaded == 0 || others == 0 {
		t.Errorf("got %d large plans with overload and %d with other workloads, want at least one of each", overloaded, others)
	}
}

// Every pair of features and faults that the coverage report expects must occur in some generated plan. A long chaos
// run counts the pairs that were really exercised, but this test shows much sooner that a pair has become impossible.
func TestSeedsCombineEachFeatureWithEachFault(t *testing.T) {
	for _, tier := range []string{"sim", "stack"} {
		missing := check.PossiblePairs(tier, Kinds(tier), RoutineKinds())
		for seed := range uint64(2000) {
			p := SwarmPlan(tier, seed)
			missing = slices.DeleteFunc(missing, func(pair check.Pair) bool { return planIncludes(p, pair.Feature) && planIncludes(p, pair.Other) })
		}
		if len(missing) > 0 {
			t.Errorf("%s: no plan has %v", tier, missing)
		}
	}
}

// planIncludes reports whether a plan uses the feature, fault kind or setting with the given name.
func planIncludes(p fault.Plan, name string) bool {
	lines := map[string]bool{"longttl": p.LongTTL > 0, "leases": p.Leases, "namespace": p.Namespace != "", "routine": p.Routine}
	return lines[name] || slices.Contains(p.Features, fault.Feature(name)) || fault.Has(p, fault.Kind(name))
}

// If a plan lists a feature, some call must use it. Otherwise the feature would count as covered without being tested.
func TestCallsUseEachFeature(t *testing.T) {
	for _, feature := range fault.Features() {
		p := mustParsePlan(t, "tier sim\nnodes 1\nclients 3\nnames 2\nttl 1s\nduration 1s\ncalm on\nfeatures "+string(feature))
		used := countRecords(Run(t, p).Records, func(r history.Record) bool { return slices.Contains(r.Features, string(feature)) })
		if used == 0 {
			t.Errorf("no call has used %s", feature)
		}
	}
}

// An embedded node loses its eviction policy when it restarts, so the stack tier has to set the policy again. A later
// eviction must put the node into quarantine and cause no violation.
func TestEvictionQuarantinesRestartedNode(t *testing.T) {
	p := mustParsePlan(t, `tier stack
		nodes 1
		clients 2
		names 1
		ttl 300ms
		maxttl 300ms
		duration 2s
		eviction volatile-lru
		namespace shop:
		fault 100ms +50ms node 1 kill-empty
		fault 1.5s node 1 evict`)
	r := Run(t, p)
	quarantines := countRecords(r.Records, func(r history.Record) bool {
		return r.Kind == history.Event && r.Call >= p.Faults[1].At && strings.Contains(r.Text, "quarantined")
	})
	if verdict := check.Records(r.Header, r.Records, check.Tally{}).Verdict; r.Err != nil || verdict != check.True || quarantines == 0 {
		t.Errorf("error %v, verdict %v, %d quarantines after the eviction", r.Err, verdict, quarantines)
	}
}

// mustParsePlan parses a plan, with the restart guard and fencing tokens enabled.
func mustParsePlan(t *testing.T, text string) fault.Plan {
	t.Helper()
	p, err := fault.ParsePlan("drift 0.01\nguard on\nfencing on\n" + text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}
