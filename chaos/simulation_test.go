package chaos

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/internal/seeds"
	"github.com/quorumlock/redlock/chaos/sim"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
)

// coverage counts the events that occur in the plans of a simulated tier.
type coverage struct {
	tier Tier
	// nextSeed is the first seed that assertSeedsPass has not used.
	nextSeed uint64

	mu     sync.Mutex
	events map[string]int
	// pairs counts the plans in which each pair of two features, or of a feature and a fault, has occurred together.
	pairs map[check.Pair]int
}

func newCoverage(tier Tier, nextSeed uint64) *coverage {
	return &coverage{tier: tier, nextSeed: nextSeed, events: make(map[string]int), pairs: make(map[check.Pair]int)}
}

// assertSeedsPass runs and checks generated plans, and returns their coverage. In addition to the given minimums, each
// kind of fault must be injected once per hundred plans.
func assertSeedsPass(t *testing.T, tier Tier, plans int, floors check.Tally) *coverage {
	c := newCoverage(tier, *firstSeed+uint64(plans))
	floors.Faults = make(map[fault.Kind]int)
	for _, kind := range Kinds(tier) {
		floors.Faults[kind] = plans / 100
	}
	assertRunPassed(t, c.runSeeds(t, *firstSeed, plans, floors))
	return c
}

func (c *coverage) runSeeds(t *testing.T, first uint64, plans int, floors check.Tally) *Found {
	player := players[c.tier]
	player.Play = c.runAndCount
	return runPlans(t.Context(), t, Config{Tier: c.tier, Seed: first, Runs: plans, Dir: Dir(t), Floors: floors}, player)
}

// runUntilPairOccurs runs further seeds whose plans contain both parts of a pair, until the parts occur together.
// Waiting for the rarest pairs to occur by chance would take several times as many plans.
func (c *coverage) runUntilPairOccurs(t *testing.T, pair check.Pair) {
	const (
		maxSeedsToInspect = 50_000
		maxPlansToRun     = 60
	)
	plansRun := 0
	for i := uint64(0); i < maxSeedsToInspect && plansRun < maxPlansToRun && c.pairs[pair] == 0; i++ {
		seed := c.nextSeed + i
		if !pair.MayMeetIn(players[c.tier].Plan(seed, Config{})) {
			continue
		}
		plansRun++
		found := c.runSeeds(t, seed, 1, check.Tally{})
		found.Config.Floors = check.Tally{} // A single plan need not reach the default floors.
		if err := found.Err(); err != nil {
			t.Error(err)
		}
	}
	if plansRun > 0 {
		t.Logf("searched for %v in %d further plans", pair, plansRun)
	}
}

func (c *coverage) runAndCount(_ context.Context, t *testing.T, plan fault.Plan) Outcome {
	r := sim.Run(t, plan)
	pairs := check.Pairs(r.Header, r.Records)
	c.mu.Lock()
	defer c.mu.Unlock()
	for event, n := range r.Seen {
		c.events[event] += n
	}
	for _, record := range r.Records {
		if record.Kind == history.Event {
			c.events[record.Text]++
		}
		if record.How == history.Abandoned {
			c.events["locks left to expire by Close"]++
		}
		if record.Kind == history.Hold && workload.IsLongLock(record.Name) {
			c.events["long locks held"]++
		}
		if record.Kind == history.Hold && slices.Contains(record.Features, string(fault.JoinedFeature)) {
			c.events["names held in joined sets"]++
		}
		hadNoQuorum := record.Kind == history.Try && strings.HasPrefix(record.Text, redlock.ErrNoQuorum.Error())
		if hadNoQuorum && slices.Contains(record.Features, string(fault.FailOnNoQuorumFeature)) {
			c.events["waits ended by FailOnNoQuorum"]++
		}
	}
	for _, pair := range pairs {
		c.pairs[pair]++
	}
	return Outcome(r.Result)
}

// assertEachOccurredAtLeast fails the test unless each event has occurred at least minCount times.
func (c *coverage) assertEachOccurredAtLeast(t *testing.T, minCount int, events ...string) {
	t.Helper()
	for _, event := range events {
		t.Logf("%d %s", c.events[event], event)
		if c.events[event] < minCount {
			t.Errorf("insufficient coverage: %d %s, want at least %d", c.events[event], event, minCount)
		}
	}
}

// assertRareFeaturesCovered fails the test unless the features that few plans use have had an effect.
func (c *coverage) assertRareFeaturesCovered(t *testing.T, plans int) {
	t.Helper()
	c.assertEachOccurredAtLeast(t, 5*(plans/100), "names held in joined sets", "waits ended by FailOnNoQuorum",
		"forced unlock before Unlock", "forced unlock after Unlock")
}

// assertMismatchedRepliesCovered fails the test unless the plans have delivered wrong replies in every way, and at
// every step of the protocol. The minimums scale with the number of plans.
func (c *coverage) assertMismatchedRepliesCovered(t *testing.T, plans int) {
	t.Helper()
	c.assertEachOccurredAtLeast(t, 10*(plans/100), "reply repeated", "reply dropped", "read from a shifted connection", "replies swapped",
		"results swapped in a list", "stale reply", "stale reply of another node")
	frequent := []string{
		"acquire", "acquire of all", "extend", "release", "fence", "poll", "handoff", "info server", "admit", "watch", "mark", "survey", "catch-up",
	}
	for _, command := range frequent {
		c.assertEachOccurredAtLeast(t, plans/100, "wrong reply to "+command)
	}
	for _, command := range []string{"resume", "expire", "read of long locks", "copy of long locks", "look for a tombstone"} {
		c.assertEachOccurredAtLeast(t, plans/1000, "wrong reply to "+command)
	}
}

// assertFeaturePairsCovered fails a long run if a pair has never occurred. Other runs only log how many pairs have.
func (c *coverage) assertFeaturePairsCovered(t *testing.T) {
	t.Helper()
	all := check.PossiblePairs(string(c.tier), Kinds(c.tier), sim.RoutineKinds())
	isLongRun := seeds.IsLongRun()
	if isLongRun {
		for _, pair := range all {
			c.runUntilPairOccurs(t, pair)
		}
	}
	slices.SortStableFunc(all, func(a, b check.Pair) int { return cmp.Compare(c.pairs[a], c.pairs[b]) })
	unmet := slices.DeleteFunc(slices.Clone(all), func(p check.Pair) bool { return c.pairs[p] > 0 })
	t.Logf("%d of %d pairs occurred; the rarest is %v, in %d plans", len(all)-len(unmet), len(all), all[0], c.pairs[all[0]])
	if len(unmet) > 0 && isLongRun {
		t.Errorf("these pairs have never occurred: %v", unmet)
	}
}

// TestSim runs generated plans on simulated nodes. Every plan must pass, and together they must exercise each fault,
// feature and rare protocol event a minimum number of times.
func TestSim(t *testing.T) {
	n := cmp.Or(*seedCount, scaledPlanCount(seeds.ShortOrLong(111, 2400)))
	hundreds := n / 100 // Rare events are not required of fewer than 100 plans.
	c := assertSeedsPass(t, Sim, n, check.Tally{
		Holds: 20 * n, Contended: 8 * n, Renewed: n / 2, Lost: 30 * hundreds, Crashed: 5 * hundreds, Writes: n,
		Stale: hundreds, Points: 3 * hundreds, Unanswered: 20 * hundreds, Refused: n, MinHolds: 100 * hundreds,
		Shared: 100 * hundreds, Permits: 100 * hundreds, InSets: 100 * hundreds, Together: 20 * hundreds, Outlasted: hundreds / 2,
	})
	c.assertEachOccurredAtLeast(t, 20*hundreds, "executed late", "executed twice", "lost", "sent with their source", "repaired",
		"handed off", "votes withheld", "node settled", "token written back")
	c.assertEachOccurredAtLeast(t, 10*n, "written behind an unanswered batch")
	c.assertEachOccurredAtLeast(t, hundreds, "followed a missing script", "followed on a broken connection", "followed on a silent connection")
	c.assertEachOccurredAtLeast(t, hundreds/2, "locks left to expire by Close")
	c.assertMismatchedRepliesCovered(t, n)
	c.assertRareFeaturesCovered(t, n)
	c.assertFeaturePairsCovered(t)
}

// TestStack runs generated plans through go-redis and the Lua scripts, in simulated time. Every plan must pass, and
// together they must meet the coverage minimums.
func TestStack(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	n := cmp.Or(*seedCount, scaledPlanCount(seeds.ShortOrLong(30, 450)))
	thirties := n / 30 // Rare events are not required of fewer than 30 plans.
	c := assertSeedsPass(t, Stack, n, check.Tally{
		Holds: 15 * n, Contended: 5 * n, Renewed: 5 * thirties, Lost: 5 * thirties, Crashed: n / 50, Writes: n, Points: n / 50,
		Shared: 15 * thirties, Permits: 30 * thirties, Together: 10 * thirties, InSets: 15 * thirties, MinHolds: 15 * thirties,
	})
	c.assertEachOccurredAtLeast(t, 10*n, "written behind an unanswered batch")
	c.assertEachOccurredAtLeast(t, 5*thirties, "long locks held")
	c.assertRareFeaturesCovered(t, n)
	c.assertFeaturePairsCovered(t)
}

// The plans of these seeds run into documented limitations of the library, which the checkers must not report.
func TestChecksAllowForDocumentedLimits(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	seedsByLimit := map[string]uint64{
		"a process that resumes a lock cannot release it on nodes that it does not reach": 477,
		"Fair calls keep no order while their Locker first subscribes":                    1796,
		"a waiter backs off after five lost rounds":                                       663213,
		"a client without a majority keeps its keys until the stall timeout":              1799302957,
	}
	for limit, seed := range seedsByLimit {
		t.Run(limit, func(t *testing.T) {
			assertRunPassed(t, RunInTest(t, Config{Tier: Sim, Seed: seed, Runs: 1, Dir: Dir(t), Floors: check.Tally{Holds: 10}}))
		})
	}
}

// In this plan a node misses the departure of many semaphore waiters, and later offers them its free slots. If each
// offer caused a request, the requests would multiply until simulated time almost stopped advancing.
func TestOffersToDepartedWaitersCauseFewRequests(t *testing.T) {
	assertRunPassed(t, RunInTest(t, Config{Tier: Sim, Seed: 928, Runs: 1, Dir: Dir(t)}))
}

// In this overloaded plan, a poll lists only a leftover entry of the Locker itself. A Fair call of that Locker must still
// wait for the other Lockers' calls behind that entry.
func TestLeftoverEntryDoesNotLetAFairCallOvertake(t *testing.T) {
	assertRunPassed(t, RunInTest(t, Config{Tier: Sim, Seed: 1800303096, Runs: 1, Dir: Dir(t)}))
}

// The search that long runs use for rare combinations, here Detach with a flush, stops at the first matching plan.
func TestRarePairSearchStopsAtFirstMatch(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	c := newCoverage(Sim, 0)
	pair := check.Pair{Feature: string(fault.DetachFeature), Other: string(fault.Flush)}
	c.runUntilPairOccurs(t, pair)
	if c.pairs[pair] != 1 {
		t.Errorf("%v occurred in %d plans, want 1", pair, c.pairs[pair])
	}
}
