package chaos

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/internal/seeds"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A quarantine lasts 4.1 s in this plan. All nodes lose their last writes simultaneously, which only the restart guard
// makes safe. After that each fault leaves a quorum, except for the kill, which may overlap the previous quarantine.
// The kill needs a request to reach its failpoint, so the plan continues for five seconds in case the faults run late.
const shortClusterPlan = `
tier cluster
nodes 3
clients 6
names 2
ttl 600ms
maxttl 600ms
drift 0.01
duration 27s
persist none
guard on
fencing on
clustertimeout 1s
fault 600ms +300ms node 3 abandon-move
fault 1.5s +700ms node 1,2,3 forced-failover
fault 7.5s +3s node 1 cut-bus
fault 11.5s node 1 planned-failover
fault 16.5s +500ms node 2 move-slot
fault 17.5s +3s node 2 pause
fault 21.5s +3s node ? kill-empty on acquire after 1
`

// The library must keep its guarantees on a real Redis Cluster through failovers, slot migrations and a crash.
func TestCluster(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	if raceEnabled && !seeds.IsLongRun() {
		t.Skip("the race detector sees the same code in the shorter cluster tests of other packages: set " + seeds.LongEnv)
	}
	redlocktest.RequireServer(t)
	t.Parallel()
	floors := check.Tally{Holds: 50, Contended: 10, Renewed: 1, Writes: 10, Points: 1, Injected: 7}
	assertRunPassed(t, RunInTest(t, Config{Tier: Cluster, Plan: shortClusterPlan, Dir: Dir(t), Floors: floors}))
}

// Each workload must pass one generated plan on a real cluster. The workload "any" uses five nodes instead of three.
func TestClusterSeeds(t *testing.T) {
	if !seeds.IsLongRun() {
		t.Skip("each plan takes a minute: set " + seeds.LongEnv)
	}
	redlocktest.RequireServer(t)
	t.Parallel()
	for i, work := range []string{Exclusive, "shared", "permits", "sets", "once", "any", fault.MinHoldWork, fault.LeaderWork} {
		t.Run(work, func(t *testing.T) {
			t.Parallel()
			cfg := Config{Tier: Cluster, Seed: *firstSeed + uint64(i), Work: work, Dir: Dir(t), Floors: check.Tally{Holds: 10, Injected: 6}}
			if work == "any" {
				cfg.Size = 5
			}
			assertRunPassed(t, RunInTest(t, cfg))
		})
	}
}

// A generated cluster plan survives a round trip through its text format. It contains every default kind of fault, or
// only the requested kinds.
func TestClusterPlans(t *testing.T) {
	for seed := range uint64(100) {
		p := clusterPlan(seed, Config{})
		parsed, err := fault.ParsePlan(p.String())
		if err != nil || !reflect.DeepEqual(parsed, p) {
			t.Fatalf("seed %d: %v: parsed\n%v\nwas\n%v", seed, err, parsed, p)
		}
		for _, kind := range Without(Kinds(Cluster), fault.ReplicaAway) {
			if !fault.Has(p, kind) {
				t.Errorf("seed %d has no %s", seed, kind)
			}
		}
	}
	p := clusterPlan(0, Config{Faults: []fault.Kind{fault.CutBus}})
	if len(p.Faults) < 4 || fault.Has(p, Without(fault.Kinds(), fault.CutBus)...) {
		t.Errorf("with only cut-bus, the plan is\n%v", p)
	}
}

// Each line, appended to a valid plan, must cause the given error. Other tiers must reject cluster faults.
func TestClusterRejectsInvalidPlans(t *testing.T) {
	for line, want := range map[string]string{
		"nodes 2":                          "nodes 2: must be between 3 and 9",
		"clustertimeout 0s":                "clustertimeout 0s: must be between",
		"tier sim":                         "clustertimeout is supported only on the cluster tier",
		"rates 1,1,1":                      "rates are not supported",
		"fault 1s +1s node 1,2 move-slot":  "one hash slot can be moved at a time",
		"fault 17.5s +3s node 2 pause":     "listed twice",
		"fault 1s +1s node 1 reject-login": "does not support reject-login",
		"fault 1s +1s node ? forced-failover on acquire after 1": "does not support forced-failover at a failpoint",
	} {
		err := Config{Tier: Cluster, Plan: shortClusterPlan + line}.Possible()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
	for _, cfg := range []Config{
		{Tier: Cluster, Size: 1},
		{Tier: Sim, Faults: []fault.Kind{fault.CutBus}},
		{Tier: Stack, Faults: []fault.Kind{fault.MoveSlot}},
		{Tier: Processes, Faults: []fault.Kind{fault.ForcedFailover}},
	} {
		if cfg.Possible() == nil {
			t.Errorf("%+v is accepted", cfg)
		}
	}
}

// Attack reaches a user's cluster through one proxy for each hash slot that acts as a node.
func TestAttackOnACluster(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	cluster := redlocktest.NewCluster(t, 3)
	url := cluster.URL() + "&namespace=shop:"
	locker, err := redlock.Open([]string{url}, redlock.WithTTL(time.Second), redlock.WithNodeTimeout(250*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer locker.Close()
	if err := procs.Bootstrap(t.Context(), locker); err != nil {
		t.Fatal(err)
	}
	proxies, err := redlocktest.Before([]string{url})
	if err != nil {
		t.Fatal(err)
	}
	defer proxies.Close()
	const plan = "tier nodes\nnodes 3\nclients 4\nnames 2\nttl 1s\nmaxttl 1s\nduration 3s\nguard on\nfencing on\n" +
		"fault 500ms +300ms node ? kill-keep on acquire after 1\nfault 2s +300ms node 2 cut\n"
	found, err := Attack(t.Context(), proxies, Config{Plan: plan, TTL: time.Second, Dir: Dir(t), Floors: check.Tally{Holds: 10, Points: 1}})
	if err != nil {
		t.Fatal(err)
	}
	assertRunPassed(t, found)

	// The search for leftover keys must find a held lock, although its keys have hash tags.
	if _, err := locker.Lock(t.Context(), "chaos/left", redlock.Wait(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if left, err := procs.Admins(proxies).LeftIn(t.Context(), settingsOf(locker).Keys); len(left) < 2 || err != nil {
		t.Errorf("found the keys %q, %v; want those of the held lock on a quorum", left, err)
	}

	// Attack rejects a URL that spreads locks over several fleets.
	inGroups, err := redlocktest.Before([]string{url + "&groups=2"})
	if err != nil {
		t.Fatal(err)
	}
	defer inGroups.Close()
	if _, err := Attack(t.Context(), inGroups, Config{}); inGroups.Len() != 6 || err == nil || !strings.Contains(err.Error(), "a single fleet") {
		t.Errorf("two groups have %d nodes, and Attack returns %v", inGroups.Len(), err)
	}
}
