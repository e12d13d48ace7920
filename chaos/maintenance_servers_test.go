package chaos

import (
	"sync"
	"testing"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/internal/seeds"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

// shortMaintenancePlans are short enough for every run of the slow tests. Each has four short and four long locks. A
// cluster's failover lag is 17 s here, so no lock outlasts a quarantine that includes it. Each plan continues for more
// than its maxpause after the start of its last fault, so that a longer pause in acquisitions is detected.
var shortMaintenancePlans = map[string]string{
	"masters fail over in turn": shortClusterMaintenance + `ttl 5s
maxttl 5s
longttl 7s
duration 18s
maxpause 12s
fault 3.5s node 2 planned-failover
fault 4.5s node 3 planned-failover
fault 5.5s node 1 planned-failover`,
	// A restarted master serves no requests for another 2 s, during which keys with a short TTL would expire.
	"servers restart in turn": shortClusterMaintenance + `ttl 10s
maxttl 10s
longttl 14s
duration 39s
maxpause 19s
fault 5s +500ms node 2 replica-away
fault 6.5s +500ms node 3 kill-keep
fault 12.5s +500ms node 2 kill-keep
fault 18.5s +500ms node 1 kill-keep`,
	"Sentinel fails over": shortSentinelMaintenance + `duration 29s
maxpause 22s
fault 5.5s node 1 planned-failover`,
	"a replica is down": shortSentinelMaintenance + `duration 25s
maxpause 7s
fault 5.5s +12s node 1 replica-away`,
}

const (
	shortMaintenance         = "work maintenance\nclients 11\nnames 4\ndrift 0.01\npersist everysec\nguard on\nfencing on\n"
	shortClusterMaintenance  = shortMaintenance + "tier cluster\nnodes 3\nclustertimeout 10s\n"
	shortSentinelMaintenance = shortMaintenance + "tier sentinel\nnodes 1\nttl 10s\nmaxttl 10s\nlongttl 14s\n"
)

// assertAllPassConcurrently starts all runs together, since they mostly wait. With t.Parallel, the -parallel flag would
// limit them.
func assertAllPassConcurrently(t *testing.T, runs map[string]Config) {
	var wg sync.WaitGroup
	for name, cfg := range runs {
		wg.Go(func() {
			t.Run(name, func(t *testing.T) {
				cfg.Dir = Dir(t)
				assertRunPassed(t, RunInTest(t, cfg))
			})
		})
	}
	wg.Wait()
}

// Held locks must survive routine failovers and restarts in a real cluster and behind real Sentinels.
func TestMaintenanceOfRealServers(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	if raceEnabled && !seeds.IsLongRun() {
		t.Skip("the race detector sees the same code in the shorter tests of other packages: set " + seeds.LongEnv)
	}
	redlocktest.RequireServer(t)
	t.Parallel()
	runs := make(map[string]Config)
	for name, text := range shortMaintenancePlans {
		plan, err := fault.ParsePlan(text)
		if err != nil {
			t.Fatal(err)
		}
		runs[name] = Config{Tier: Tier(plan.Tier), Plan: text}
	}
	assertAllPassConcurrently(t, runs)
}

// Generated maintenance plans use the default timeouts of the library and of Redis. Two seeds cover both maintenance
// operations of a tier.
func TestMaintenanceSeedsOnRealServers(t *testing.T) {
	if !seeds.IsLongRun() {
		t.Skip("each plan takes a minute or two: set " + seeds.LongEnv)
	}
	redlocktest.RequireServer(t)
	t.Parallel()
	runs := make(map[string]Config)
	for _, tier := range []Tier{Processes, Cluster, Sentinel} {
		runs[string(tier)] = Config{Tier: tier, Seed: *firstSeed, Runs: 2, Work: fault.MaintenanceWork}
	}
	assertAllPassConcurrently(t, runs)
}
