package waiting

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/slowtest"
)

var long = os.Getenv("REDLOCK_TEST_LONG") != ""

// smallScripts are run with every possible deviation at every event. testdata/README.md describes the actions.
var smallScripts = []struct{ name, actions string }{
	{"free lock", "a waits x hold=3ms, b waits x hold=3ms"},
	{"handoff", "a holds x, b1 waits x hold=3ms, 1ms, a1 waits x hold=3ms, b2 waits x hold=3ms, 8ms, a unlocks"},
	{"release while they enter", "a holds x, b waits x hold=3ms, 1ms, c waits x hold=3ms, 2ms, a unlocks"},
	{"handoff without a suffix", "a holds x, b1-2 waits x hold=3ms, 8ms, a unlocks-without-suffix"},
	{"newcomer", "a holds x, b waits x hold=3ms, 8ms, a releases, 2ms, a1 pushes x hold=3ms"},
	{"deadline at a handoff", "a holds x, b1 waits x wait=11ms, b2 waits x TTL=20s hold=3ms, 8ms, a unlocks"},
	{"deadline at a turn", "a holds x, b1 waits x wait=11ms, b2 waits x hold=3ms, 8ms, a releases"},
	{"deadline at an expiry", "z seizes x 20ms, b1 waits x wait=25ms, b2 waits x hold=3ms"},
	{"deadline during a poll", "z seizes x 20ms, b1 waits x wait=23ms, 2ms, c waits x hold=1ms, 2ms, b2 waits x hold=1ms"},
	{"demotion", "a holds x, b1 waits x deadline=60ms, 28ms, c waits x deadline=60ms hold=3ms, 28ms, b2 waits x hold=3ms, 8ms, a unlocks"},
	{"close", "a holds x, b1-2 waits x, 1ms, c waits x hold=3ms, 7ms, a unlocks, 1ms, b closes"},
	{"fair", "a holds x, b1 waits x Fair hold=3ms, 10ms, c waits x Fair hold=3ms, 10ms, b2 waits x Fair hold=3ms, 8ms, a unlocks"},
	{"readers", "a holds x, b1 waits x shared hold=3ms, 1ms, a1 waits x hold=3ms, 1ms, b2 waits x shared hold=3ms, 8ms, a unlocks"},
	{"free permits", "a1-2 waits p/2 hold=9ms, b waits p/2 hold=3ms"},
	{"permits handed off", "a holds p/2, b holds p/2, a1 waits p/2 hold=3ms, b1-2 waits p/2 hold=3ms, 8ms, a unlocks, b unlocks"},
	{"fair permits", "a1-2 holds p/2, b1 waits p/2 Fair hold=3ms, c waits p/2 Fair hold=3ms, b2 waits p/2 Fair hold=3ms, 8ms, a1-2 unlocks"},
	{"set of names", "a holds x, b waits x+y hold=3ms, 1ms, a1 waits y hold=3ms, 8ms, a unlocks"},
	{"sets give way", "a holds x, b waits x+y hold=3ms, 1ms, c waits x+y hold=3ms, 30ms, a1 waits y hold=3ms, 20ms, a unlocks"},
	{"watcher", "a holds p/2, b waits p/2 size=2 hold=3ms, 380ms, a unlocks"},
	{"set of permits", "a holds p/2, b waits p/2 size=2 hold=3ms, 1ms, a1 waits p/2 hold=3ms, 8ms, a unlocks"},
}

// runToEnd runs a script with the deviations that choose picks, and returns the first violated property.
func runToEnd(actions string, choose func([]*deviation) *deviation, log *log) error {
	w := newWorld()
	w.choose = choose
	w.log = log
	if err := w.runActions(actions); err != nil {
		return err
	}
	return catchViolation(w.finish)
}

// reportFailure repeats a failed run with logging enabled, and fails the test with that log.
func reportFailure(t *testing.T, actions string, choose func([]*deviation) *deviation) {
	t.Helper()
	log := newLog("polls", "messages")
	err := runToEnd(actions, choose, log)
	t.Errorf("%v\n> %s\n%s", err, actions, strings.Join(log.lines, "\n"))
}

// deviationPlan says which deviation happens at which event.
type deviationPlan []choice

type choice struct {
	event     int // counted among those that can deviate
	deviation *deviation
}

// chooser returns a function for world.choose that applies the plan. It appends to further each choice that could
// extend the plan.
func (c deviationPlan) chooser(further *[]choice) func([]*deviation) *deviation {
	event := 0
	return func(possible []*deviation) *deviation {
		event++
		if len(c) == 0 {
			for _, d := range possible {
				*further = append(*further, choice{event: event, deviation: d})
			}
			return nil
		}
		if c[0].event != event {
			return nil
		}
		d := c[0].deviation
		c = c[1:]
		return d
	}
}

// explore runs a plan, and every extension of it with up to depth additional deviations. It stops at the first failure.
func explore(t *testing.T, actions string, c deviationPlan, depth int) (runs int) {
	var further []choice
	if runToEnd(actions, c.chooser(&further), nil) != nil {
		reportFailure(t, actions, c.chooser(&further))
	}
	runs = 1
	for _, next := range further {
		if depth == 0 || t.Failed() {
			break
		}
		runs += explore(t, actions, append(c[:len(c):len(c)], next), depth-1)
	}
	return runs
}

// TestEveryDeviation runs each script once for every way in which one event can deviate, for example by being delayed,
// lost or duplicated. Every run must preserve mutual exclusion, make progress and leave nothing behind.
func TestEveryDeviation(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	deviations := 1
	if long {
		deviations = 2
	}
	for _, script := range smallScripts {
		t.Run(script.name, func(t *testing.T) {
			t.Parallel()
			t.Log(explore(t, script.actions, nil, deviations), "runs")
		})
	}
}

// TestRandomWalks runs larger random scripts with many deviations, such as delayed or lost messages. Each seed limits
// their severity, so that properties which hold only under mild faults, such as ordering, are checked too.
func TestRandomWalks(t *testing.T) {
	seeds := uint64(1000)
	if long {
		seeds = 50_000
	}
	for seed := uint64(0); seed < seeds && !t.Failed(); seed++ {
		checkRandomWalk(t, seed)
	}
}

// TestRandomWalksUnderOverload is like TestRandomWalks, but most calls have a deadline that covers their work, and many
// miss it.
func TestRandomWalksUnderOverload(t *testing.T) {
	seeds := uint64(200)
	if long {
		seeds = 10_000
	}
	for seed := uint64(0); seed < seeds && !t.Failed(); seed++ {
		checkOverloadWalk(t, seed)
	}
}

// In this walk a node misses the removal of an entry whose value has changed since, and its replies come late. It
// offers the lock to the old value after each poll, until a poll removes that value.
func TestOfferToAnEarlierValueCausesFewPolls(t *testing.T) { checkRandomWalk(t, 11328) }

// In this walk two permits are handed off concurrently, and the later call is notified first.
func TestPermitsThatAreHandedOffTogetherMayArriveInAnyOrder(t *testing.T) { checkRandomWalk(t, 38519) }

// In this walk a call is demoted while a lock is handed to it. The next call of its Locker is Fair, and must leave the
// lock to an earlier waiter of another Locker.
func TestFairCallDoesNotOvertakeWithTheHandoffOfADemotedCall(t *testing.T) {
	checkOverloadWalk(t, 1530)
}

// checkOverloadWalk is like checkRandomWalk, with a script in which many calls miss their deadlines.
func checkOverloadWalk(t *testing.T, seed uint64) {
	checkWalk(t, seed, randomOverloadScript(rand.New(rand.NewPCG(seed, 0))))
}

// checkRandomWalk generates a script and its deviations from seed, and fails the test if the run violates a property.
func checkRandomWalk(t *testing.T, seed uint64) {
	checkWalk(t, seed, randomScript(rand.New(rand.NewPCG(seed, 0))))
}

// checkWalk runs a script with deviations that it generates from seed.
func checkWalk(t *testing.T, seed uint64, actions string) {
	if runToEnd(actions, randomChooser(seed), nil) != nil {
		t.Log("seed", seed)
		reportFailure(t, actions, randomChooser(seed))
	}
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func randomChooser(seed uint64) func([]*deviation) *deviation {
	r := rand.New(rand.NewPCG(seed, 1))
	worst := pick(r, severityReorder, severityDelay, severityLoss, severityPartition)
	rarity := pick(r, 4, 15, 50)
	left := 40
	return func(possible []*deviation) *deviation {
		d := pick(r, possible...)
		if left == 0 || d.severity > worst || r.IntN(rarity) > 0 || d == callGivesUp && r.IntN(4) > 0 {
			return nil
		}
		left--
		return d
	}
}

func randomScript(r *rand.Rand) string {
	wants := pick(r,
		[]string{"x"},
		[]string{"x Fair"},
		[]string{"x", "x shared", "x shared"},
		[]string{"x Fair", "x shared Fair"},
		[]string{"p/1 Fair"},
		[]string{"p/3"},
		[]string{"p/3 Fair"},
		[]string{"p/3 Fair", "p/3 Fair", "p/3", "p/3 size=2", "p/3 Fair size=2"},
		[]string{"p/3", "p/3", "p/3 size=2"},
		[]string{"p/3", "p/2"},
		[]string{"x", "y", "x shared", "x+y", "y+z"},
		[]string{"x+y", "x+y", "y+z", "x+y+z", "x+z Fair"},
	)
	actions := []string{pick(r, "0s", "0s", "clock 1 -3ms, clock 3 3ms", "clock 123 1h")}
	for n := range 3 + r.IntN(8) {
		want := pick(r, wants...)
		verb := pick(r, "waits", "waits", "pushes")
		if strings.Contains(want, "Fair") {
			verb = "waits"
		}
		hold := pick(r, "1ms", "5ms", "20ms", "70ms", "70ms", "600ms")
		option := pick(r, "", "", "", "", "TTL=20s", "TTL=2m", "text=mine", fmt.Sprintf("wait=%dms", 1+r.IntN(60)))
		actions = append(actions,
			fmt.Sprintf("%s%d %s %s hold=%s %s", pick(r, "a", "b", "c"), n, verb, want, hold, option),
			pick(r, "0s", "0s", "300us", "300us", "2ms", "2ms", "11ms", "11ms", "115ms"))
	}
	actions = append(actions, pick(r, "0s", "0s", "0s", "a closes"))
	return strings.Join(actions, ", ")
}

func randomOverloadScript(r *rand.Rand) string {
	wants := pick(r,
		[]string{"x"},
		[]string{"x", "x", "x Fair"},
		[]string{"x", "x shared"},
		[]string{"p/2"},
		[]string{"p/3", "p/3", "p/3 size=2"},
		[]string{"x", "y", "x+y", "y+z"},
	)
	var actions []string
	for n := range 8 + r.IntN(12) {
		limit := pick(r, "deadline=150ms", "deadline=150ms", "deadline=250ms", "deadline=600ms", "wait=250ms", "")
		hold := pick(r, "5ms", "70ms", "70ms", "200ms")
		actions = append(actions,
			fmt.Sprintf("%s%d waits %s hold=%s %s", pick(r, "a", "b", "c"), n, pick(r, wants...), hold, limit),
			pick(r, "0s", "2ms", "11ms", "11ms", "40ms", "115ms"))
	}
	return strings.Join(actions, ", ")
}

// While they wait, 640 calls need no more polls than one call. Serving them takes at most one poll per five calls.
func TestPollsDoNotGrowWithTheCalls(t *testing.T) {
	for _, want := range []string{"x", "x shared", "p/1"} {
		pollsOf := func(calls int) (waiting, served int) {
			w := newWorld()
			topic, _, _ := strings.Cut(want, " ")
			if err := w.runActions(fmt.Sprintf("a holds %s, b1-%d waits %s, 5s", topic, calls, want)); err != nil {
				t.Fatal(err)
			}
			waiting = w.locker("b").polls
			if err := catchViolation(w.finish); err != nil {
				t.Fatal(err)
			}
			return waiting, w.locker("b").polls - waiting
		}
		one, _ := pollsOf(1)
		const crowd = 640
		waiting, served := pollsOf(crowd)
		if waiting != one || served > crowd/5 {
			t.Errorf("%s: one call waits with %d polls; %d wait with %d, and are served with %d", want, one, crowd, waiting, served)
		}
	}
}
