package chaos

import (
	"cmp"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/internal/seeds"
	"github.com/quorumlock/redlock/chaos/sim"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

// hostedFloors returns the coverage minimums for n hosted plans, which simulate the faults of managed services. Most
// importantly, each plan must have elected a leader after its last fault.
func hostedFloors(n int) check.Tally {
	return check.Tally{
		Terms: 2 * n, Reelected: n, Reconnects: n,
		Faults: map[fault.Kind]int{fault.Close: n, fault.EndpointFailover: n, fault.RejectLogin: n},
	}
}

// Leader election must survive the faults of managed services: closed connections, endpoint failovers and
// authentication failures.
func TestLeaderOnHostedEndpoints(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	n := cmp.Or(*seedCount, scaledPlanCount(seeds.ShortOrLong(9, 200)))
	floors := hostedFloors(n)
	floors.Lost = n / 4
	floors.Points = n / 2
	assertRunPassed(t, RunInTest(t, Config{Tier: Stack, Seed: *firstSeed, Runs: n, Work: fault.LeaderWork, Dir: Dir(t), Floors: floors}))
}

// shortHostedPlan injects each kind of managed service fault on all three endpoints.
const shortHostedPlan = `tier processes
nodes 3
clients 4
names 1
ttl 500ms
maxttl 500ms
drift 0.01
duration 6s
persist none
guard on
fencing on
work leader
fault 600ms node 1,2,3 close
fault 750ms node 1,2,3 close
fault 900ms node 1,2,3 close
fault 1.05s node 1,2,3 close
fault 1.2s node 1,2,3 close
fault 1.6s +500ms node 1,2,3 reject-login
fault 2.6s +500ms node 1,2,3 endpoint-failover 200ms
`

// Leader election must also survive the faults of managed services on real servers. A failover promotes a second
// redis-server, and ACL SETUSER changes the password.
func TestLeaderOnRealServers(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	redlocktest.RequireServer(t)
	t.Parallel()
	cfg := Config{Tier: Processes, Dir: Dir(t), Floors: hostedFloors(1)}
	t.Run("short", func(t *testing.T) {
		t.Parallel()
		plan, err := fault.ParsePlan(shortHostedPlan)
		require.NoError(t, err)
		cfg := cfg
		cfg.Plan = plan.Slower(raceSlowdown).String()
		assertRunPassed(t, RunInTest(t, cfg))
	})
	for i := range uint64(cmp.Or(*seedCount, seeds.ShortOrLong(0, 12))) {
		t.Run("generated", func(t *testing.T) {
			t.Parallel()
			cfg := cfg
			cfg.Seed, cfg.Work = *firstSeed+i, fault.LeaderWork
			assertRunPassed(t, RunInTest(t, cfg))
		})
	}
}

// Most teams use either one managed endpoint, or three that share an access token and a maintenance window. Each kind
// of fault must therefore sometimes hit a single endpoint, and one, two and all of three endpoints.
func TestHostedPlansHitAllEndpointsAtOnce(t *testing.T) {
	type hit struct {
		kind         fault.Kind
		nodes, count int
	}
	seen := make(map[hit]bool)
	for seed := range uint64(40) {
		plan := stage.HostedPlan(string(Stack), seed, time.Second)
		if !plan.Inside() {
			t.Errorf("the plan of seed %d violates the assumptions of mutual exclusion", seed)
		}
		for _, f := range plan.Faults {
			seen[hit{f.Kind, plan.Nodes, len(f.Nodes)}] = true
		}
	}
	for _, kind := range fault.HostedKinds() {
		for _, want := range []hit{{kind, 1, 1}, {kind, 3, 1}, {kind, 3, 2}, {kind, 3, 3}} {
			if !seen[want] {
				t.Errorf("%s never hits %d of %d nodes", kind, want.count, want.nodes)
			}
		}
	}
}

// If Config.Faults is set, a seed that would otherwise generate a hosted plan uses its ordinary workload.
func TestChosenFaultsKeepTheSeedsWorkload(t *testing.T) {
	var seed uint64
	for !stage.DrawsHostedPlan(seed) {
		seed++
	}
	for tier, want := range map[Tier]string{Stack: sim.SwarmPlan("stack", seed).Work, Processes: fault.DrawWork(seed)} {
		cfg := Config{Tier: tier, Faults: []fault.Kind{fault.Cut}}
		plan, err := cfg.plan(players[tier], seed)
		require.NoError(t, err)
		if plan.Work != want {
			t.Errorf("%s: work %q, want %q", tier, plan.Work, want)
		}
	}
}

// In real time, a hosted plan ends before the "leader" checker can report that no leader was elected. A coverage
// minimum must require the election instead.
func TestRealTimeNeedsAnElectionAfterTheLastFault(t *testing.T) {
	cfg := Config{Tier: Processes, Work: fault.LeaderWork}
	plan, err := cfg.plan(players[Processes], 1)
	require.NoError(t, err)
	last := plan.Faults[len(plan.Faults)-1]
	if remaining := plan.Duration - last.At; remaining < stage.Bound(plan) && cfg.floors().Reelected == 0 {
		t.Errorf("an election may take %v, but the plan ends %v after its last fault and requires none", stage.Bound(plan), remaining)
	}
}
