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
	"github.com/quorumlock/redlock/redlock"
)

// coverage adds up what the plans of a simulated tier go through.
type coverage struct {
	tier Tier
	// nextSeed is the first seed after those that searchSeeds has played.
	nextSeed uint64

	mu     sync.Mutex
	events map[string]int
	// pairs counts the plans in which each pair has occurred.
	pairs map[check.Pair]int
}

func newCoverage(tier Tier, nextSeed uint64) *coverage {
	return &coverage{tier: tier, nextSeed: nextSeed, events: make(map[string]int), pairs: make(map[check.Pair]int)}
}

// searchSeeds plays and checks the plans of some seeds. With a hundred plans or more, each kind of fault has a floor.
func searchSeeds(t *testing.T, tier Tier, plans int, floors check.Tally) *coverage {
	c := newCoverage(tier, *from+uint64(plans))
	floors.Faults = make(map[fault.Kind]int)
	for _, kind := range Kinds(tier) {
		floors.Faults[kind] = plans / 100
	}
	judge(t, c.playSeeds(t, *from, plans, floors))
	return c
}

func (c *coverage) playSeeds(t *testing.T, first uint64, plans int, floors check.Tally) *Found {
	player := players[c.tier]
	player.Play = c.play
	return play(t.Context(), t, Config{Tier: c.tier, Seed: first, Runs: plans, Dir: Dir(t), Floors: floors}, player)
}

// seekPair plays further seeds whose plans have both parts of a pair, until the pair has met. To wait for the rarest
// pairs by chance would take several times as many plans.
func (c *coverage) seekPair(t *testing.T, pair check.Pair) {
	const (
		mostSeedsToDraw = 50_000
		mostPlansToPlay = 60
	)
	played := 0
	for i := uint64(0); i < mostSeedsToDraw && played < mostPlansToPlay && c.pairs[pair] == 0; i++ {
		seed := c.nextSeed + i
		if !pair.MayMeetIn(players[c.tier].Plan(seed, Config{})) {
			continue
		}
		played++
		found := c.playSeeds(t, seed, 1, check.Tally{})
		found.Config.Floors = check.Tally{} // A single plan need not reach the default floors.
		if err := found.Err(); err != nil {
			t.Error(err)
		}
	}
	if played > 0 {
		t.Logf("%v was sought in %d further plans", pair, played)
	}
}

func (c *coverage) play(_ context.Context, t *testing.T, plan fault.Plan) Outcome {
	r := sim.Run(t, plan)
	pairs := check.Pairs(r.Header, r.Records)
	c.mu.Lock()
	defer c.mu.Unlock()
	for what, n := range r.Seen {
		c.events[what] += n
	}
	for _, record := range r.Records {
		if record.Kind == history.Event {
			c.events[record.Text]++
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

// requireEvents fails the test unless each of these things has happened so often.
func (c *coverage) requireEvents(t *testing.T, least int, things ...string) {
	t.Helper()
	for _, what := range things {
		t.Logf("%d %s", c.events[what], what)
		if c.events[what] < least {
			t.Errorf("too little was tried: %d %s", c.events[what], what)
		}
	}
}

// requireRareFeatures fails the test unless the features that few plans use have had an effect.
func (c *coverage) requireRareFeatures(t *testing.T, plans int) {
	t.Helper()
	c.requireEvents(t, 5*(plans/100), "names held in joined sets", "waits ended by FailOnNoQuorum",
		"forced unlock before Unlock", "forced unlock after Unlock")
}

// requireMixUps fails the test unless that many plans have mixed up replies in each way, and at each step of the protocol.
func (c *coverage) requireMixUps(t *testing.T, plans int) {
	t.Helper()
	c.requireEvents(t, 10*(plans/100), "reply repeated", "reply dropped", "read from a shifted connection", "replies swapped",
		"results swapped in a list", "stale reply", "stale reply of another node")
	frequent := []string{
		"acquire", "acquire of all", "extend", "release", "fence", "poll", "pass", "info server", "admit", "watch", "mark", "survey", "settle",
	}
	for _, command := range frequent {
		c.requireEvents(t, plans/100, "wrong reply to "+command)
	}
	for _, command := range []string{"resume", "expire", "read of long locks", "copy of long locks", "look for a tombstone"} {
		c.requireEvents(t, plans/1000, "wrong reply to "+command)
	}
}

// requirePairs fails the long run if a pair has never occurred. Other runs only say how many have.
func (c *coverage) requirePairs(t *testing.T) {
	t.Helper()
	all := check.PossiblePairs(string(c.tier), Kinds(c.tier), sim.RoutineKinds())
	isLongRun := seeds.Some(false, true)
	if isLongRun {
		for _, pair := range all {
			c.seekPair(t, pair)
		}
	}
	slices.SortStableFunc(all, func(a, b check.Pair) int { return cmp.Compare(c.pairs[a], c.pairs[b]) })
	unmet := slices.DeleteFunc(slices.Clone(all), func(p check.Pair) bool { return c.pairs[p] > 0 })
	t.Logf("%d of %d pairs were met; the rarest is %v, in %d plans", len(all)-len(unmet), len(all), all[0], c.pairs[all[0]])
	if len(unmet) > 0 && isLongRun {
		t.Errorf("these pairs have never occurred: %v", unmet)
	}
}

func TestSim(t *testing.T) {
	n := cmp.Or(*many, plansToPlay(seeds.Some(111, 2400)))
	hundreds := n / 100 // Fewer plans may lack a rare thing.
	c := searchSeeds(t, Sim, n, check.Tally{
		Holds: 20 * n, Contended: 8 * n, Renewed: n / 2, Lost: 30 * hundreds, Crashed: 5 * hundreds, Writes: n,
		Stale: hundreds, Points: 3 * hundreds, Unanswered: 20 * hundreds, Refused: n, MinHolds: 100 * hundreds,
		Shared: 100 * hundreds, Permits: 100 * hundreds, InSets: 100 * hundreds, Together: 20 * hundreds, Outlasted: hundreds / 2,
	})
	c.requireEvents(t, 20*hundreds, "executed late", "executed twice", "lost", "sent with their source", "repaired",
		"passed on", "votes withheld", "node settled", "token written back")
	c.requireEvents(t, 10*n, "written behind an unanswered batch")
	c.requireEvents(t, hundreds, "followed a missing script", "followed on a broken connection", "followed on a silent connection")
	c.requireMixUps(t, n)
	c.requireRareFeatures(t, n)
	c.requirePairs(t)
}

func TestStack(t *testing.T) {
	n := cmp.Or(*many, plansToPlay(seeds.Some(30, 450)))
	thirties := n / 30 // Fewer plans may lack a rare thing.
	c := searchSeeds(t, Stack, n, check.Tally{
		Holds: 15 * n, Contended: 5 * n, Renewed: 5 * thirties, Lost: 5 * thirties, Crashed: n / 50, Writes: n, Points: n / 50,
		Shared: 15 * thirties, Permits: 30 * thirties, Together: 10 * thirties, InSets: 15 * thirties, MinHolds: 15 * thirties,
	})
	c.requireEvents(t, 10*n, "written behind an unanswered batch")
	c.requireEvents(t, 5*thirties, "long locks held")
	c.requireRareFeatures(t, n)
	c.requirePairs(t)
}

// The plans of these seeds meet limits that the library documents, and that a check must allow for.
func TestChecksAllowForDocumentedLimits(t *testing.T) {
	seedsByLimit := map[string]uint64{
		"a process that resumes a lock cannot release it on nodes that it does not reach": 477,
		"Fair calls keep no order while their Locker first subscribes":                    1796,
	}
	for limit, seed := range seedsByLimit {
		t.Run(limit, func(t *testing.T) {
			judge(t, RunInTest(t, Config{Tier: Sim, Seed: seed, Runs: 1, Dir: Dir(t)}))
		})
	}
}

// In this plan a node misses the departure of many waiters for a semaphore, and later offers them its free slots. If each
// offer caused a request, those would multiply until simulated time all but stands still.
func TestOffersToDepartedWaitersCauseFewRequests(t *testing.T) {
	judge(t, RunInTest(t, Config{Tier: Sim, Seed: 928, Runs: 1, Dir: Dir(t)}))
}

func TestRarePairIsSought(t *testing.T) {
	c := newCoverage(Sim, 0)
	pair := check.Pair{Feature: string(fault.DetachFeature), Other: string(fault.Flush)}
	c.seekPair(t, pair)
	if c.pairs[pair] != 1 {
		t.Errorf("%v has met in %d plans, want the search to end with the first", pair, c.pairs[pair])
	}
}
