package sim

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

func TestSwarmPlansCanBeSavedAndRead(t *testing.T) {
	for _, tier := range []string{"sim", "stack"} {
		for seed := range uint64(3000) {
			p := SwarmPlan(tier, seed)
			read, err := fault.ParsePlan(p.String())
			if err != nil || read.String() != p.String() || !reflect.DeepEqual(read.Features, p.Features) {
				t.Fatalf("%v: read\n%v\nwas\n%v", err, read, p)
			}
		}
	}
}

// The gate plays the first 111 seeds, and the short run the first 37.
func TestFirstSeedsHaveManyProcesses(t *testing.T) {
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
		t.Errorf("of the plans with twenty processes or more, %d have overload and %d have other work", overloaded, others)
	}
}

// A long chaos run counts the pairs that were really exercised. This test shows much sooner that a change has made a
// pair impossible to draw.
func TestSeedsCombineEachFeatureWithEachFault(t *testing.T) {
	for _, tier := range []string{"sim", "stack"} {
		unmet := check.PossiblePairs(tier, Kinds(tier), RoutineKinds())
		for seed := uint64(0); seed < 2000; seed++ {
			p := SwarmPlan(tier, seed)
			unmet = slices.DeleteFunc(unmet, func(pair check.Pair) bool { return mentions(p, pair.Feature) && mentions(p, pair.Other) })
		}
		if len(unmet) > 0 {
			t.Errorf("%s: no plan has %v", tier, unmet)
		}
	}
}

// mentions reports whether a plan has a feature, a kind of fault or a line of this name.
func mentions(p fault.Plan, name string) bool {
	lines := map[string]bool{"longttl": p.LongTTL > 0, "leases": p.Leases, "namespace": p.Namespace != "", "routine": p.Routine}
	return lines[name] || slices.Contains(p.Features, fault.Feature(name)) || fault.Has(p, fault.Kind(name))
}

// A feature that a plan names, and no call uses, would be counted and never tested.
func TestCallsUseEachFeature(t *testing.T) {
	for _, feature := range fault.Features() {
		p := parsePlan(t, "tier sim\nnodes 1\nclients 3\nnames 2\nttl 1s\nduration 1s\ncalm on\nfeatures "+string(feature))
		used := count(Run(t, p).Records, func(r history.Record) bool { return slices.Contains(r.Features, string(feature)) })
		if used == 0 {
			t.Errorf("no call has used %s", feature)
		}
	}
}

func TestEvictionCostsTheVoteAlsoAfterARestart(t *testing.T) {
	p := parsePlan(t, `tier stack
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
	quarantines := count(r.Records, func(r history.Record) bool {
		return r.Kind == history.Event && r.Call >= p.Faults[1].At && strings.Contains(r.Text, "quarantined")
	})
	if verdict := check.Records(r.Header, r.Records, check.Tally{}).Verdict; r.Err != nil || verdict != check.True || quarantines == 0 {
		t.Errorf("error %v, verdict %v, %d quarantines after the eviction", r.Err, verdict, quarantines)
	}
}

// parsePlan reads a plan whose locks have the restart guard and tokens.
func parsePlan(t *testing.T, text string) fault.Plan {
	t.Helper()
	p, err := fault.ParsePlan("drift 0.01\nguard on\nfencing on\n" + text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}
