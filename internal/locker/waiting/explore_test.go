package waiting

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
)

var long = os.Getenv("REDLOCK_TEST_LONG") != ""

// smallScripts are played with every deviation at every event.
var smallScripts = []struct{ name, actions string }{
	{"free name", "a waits x hold=3ms, b waits x hold=3ms"},
	{"hand-over", "a holds x, b1 waits x hold=3ms, 1ms, a1 waits x hold=3ms, b2 waits x hold=3ms, 8ms, a unlocks"},
	{"release while they enter", "a holds x, b waits x hold=3ms, 1ms, c waits x hold=3ms, 2ms, a unlocks"},
	{"older holder", "a holds x, b1-2 waits x hold=3ms, 8ms, a unlocks-as-older-client"},
	{"newcomer", "a holds x, b waits x hold=3ms, 8ms, a releases, 2ms, a1 pushes x hold=3ms"},
	{"deadline at a hand-over", "a holds x, b1 waits x wait=11ms, b2 waits x TTL=20s hold=3ms, 8ms, a unlocks"},
	{"deadline at a turn", "a holds x, b1 waits x wait=11ms, b2 waits x hold=3ms, 8ms, a releases"},
	{"deadline at an expiry", "z seizes x 20ms, b1 waits x wait=25ms, b2 waits x hold=3ms"},
	{"deadline during a poll", "z seizes x 20ms, b1 waits x wait=23ms, 2ms, c waits x hold=1ms, 2ms, b2 waits x hold=1ms"},
	{"close", "a holds x, b1-2 waits x, 1ms, c waits x hold=3ms, 7ms, a unlocks, 1ms, b closes"},
	{"fair", "a holds x, b1 waits x Fair hold=3ms, 10ms, c waits x Fair hold=3ms, 10ms, b2 waits x Fair hold=3ms, 8ms, a unlocks"},
	{"readers", "a holds x, b1 waits x shared hold=3ms, 1ms, a1 waits x hold=3ms, 1ms, b2 waits x shared hold=3ms, 8ms, a unlocks"},
	{"free permits", "a1-2 waits p/2 hold=9ms, b waits p/2 hold=3ms"},
	{"permits handed over", "a holds p/2, b holds p/2, a1 waits p/2 hold=3ms, b1-2 waits p/2 hold=3ms, 8ms, a unlocks, b unlocks"},
	{"fair permits", "a1-2 holds p/2, b1 waits p/2 Fair hold=3ms, c waits p/2 Fair hold=3ms, b2 waits p/2 Fair hold=3ms, 8ms, a1-2 unlocks"},
	{"set of names", "a holds x, b waits x+y hold=3ms, 1ms, a1 waits y hold=3ms, 8ms, a unlocks"},
	{"sets give way", "a holds x, b waits x+y hold=3ms, 1ms, c waits x+y hold=3ms, 30ms, a1 waits y hold=3ms, 20ms, a unlocks"},
	{"watcher", "a holds p/2, b waits p/2 size=2 hold=3ms, 380ms, a unlocks"},
	{"set of permits", "a holds p/2, b waits p/2 size=2 hold=3ms, 1ms, a1 waits p/2 hold=3ms, 8ms, a unlocks"},
}

// playToEnd plays a script with the deviations that choose picks.
func playToEnd(actions string, choose func([]*deviation) *deviation, log *log) error {
	w := newWorld()
	w.choose = choose
	w.log = log
	if err := w.play(actions); err != nil {
		return err
	}
	return attempt(w.finish)
}

// report plays a run that has failed once more, and shows what happened.
func report(t *testing.T, actions string, choose func([]*deviation) *deviation) {
	t.Helper()
	log := newLog("polls", "messages")
	err := playToEnd(actions, choose, log)
	t.Errorf("%v\n> %s\n%s", err, actions, strings.Join(log.lines, "\n"))
}

// course says which deviation happens at which event.
type course []choice

type choice struct {
	event     int // counted among those that can deviate
	deviation *deviation
}

// follow returns a chooser that plays the course. The chooser appends to further each choice that
// could extend the course.
func (c course) follow(further *[]choice) func([]*deviation) *deviation {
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

// explore plays a course, and every extension of the course by up to more deviations. It stops at a failure.
func explore(t *testing.T, actions string, c course, more int) (runs int) {
	var further []choice
	if playToEnd(actions, c.follow(&further), nil) != nil {
		report(t, actions, c.follow(&further))
	}
	runs = 1
	for _, next := range further {
		if more == 0 || t.Failed() {
			break
		}
		runs += explore(t, actions, append(c[:len(c):len(c)], next), more-1)
	}
	return runs
}

func TestEveryDeviation(t *testing.T) {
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

// TestRandomWalks plays larger scripts with many deviations. Each seed has a limit on their harm, so
// that the stricter promises are checked too.
func TestRandomWalks(t *testing.T) {
	seeds := uint64(1000)
	if long {
		seeds = 50_000
	}
	for seed := uint64(0); seed < seeds && !t.Failed(); seed++ {
		walk(t, seed)
	}
}

// In this walk a node misses the removal of an entry whose value has changed since, and its replies come late. It offers
// the lock to the old value after each poll, until a poll removes that value.
func TestOfferToAnEarlierValueCausesFewPolls(t *testing.T) { walk(t, 11328) }

// In this walk two permits are handed over at once, and the later call hears of its permit first.
func TestPermitsThatAreHandedOverTogetherMayArriveInAnyOrder(t *testing.T) { walk(t, 38519) }

// walk plays the script and the deviations of a seed.
func walk(t *testing.T, seed uint64) {
	actions := randomScript(rand.New(rand.NewPCG(seed, 0)))
	if playToEnd(actions, randomCourse(seed), nil) != nil {
		t.Log("seed", seed)
		report(t, actions, randomCourse(seed))
	}
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func randomCourse(seed uint64) func([]*deviation) *deviation {
	r := rand.New(rand.NewPCG(seed, 1))
	worst := pick(r, reorders, delays, loses, cutsOff)
	rarity := pick(r, 4, 15, 50)
	left := 40
	return func(possible []*deviation) *deviation {
		d := pick(r, possible...)
		if left == 0 || d.harm > worst || r.IntN(rarity) > 0 || d == callGivesUp && r.IntN(4) > 0 {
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

// A crowd costs the nodes as many polls as one call while it waits, and few while it is served.
func TestPollsDoNotGrowWithTheCalls(t *testing.T) {
	for _, want := range []string{"x", "x shared", "p/1"} {
		pollsOf := func(calls int) (waiting, served int) {
			w := newWorld()
			topic, _, _ := strings.Cut(want, " ")
			if err := w.play(fmt.Sprintf("a holds %s, b1-%d waits %s, 5s", topic, calls, want)); err != nil {
				t.Fatal(err)
			}
			waiting = w.locker("b").polls
			if err := attempt(w.finish); err != nil {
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
