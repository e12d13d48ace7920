package waiting

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// fairLoad describes calls that come at random, faster than a semaphore can serve them.
type fairLoad struct {
	permits, lockers int
	// fairPercent is the share of the calls that are Fair.
	fairPercent int
	// wait is how long each call waits, or 0 for no limit.
	wait time.Duration
}

// script generates the actions for the given number of calls. Each Locker has its own latency to each node, so that
// concurrent requests reach the nodes in different orders.
func (l fairLoad) script(r *rand.Rand, calls int) string {
	var actions []string
	for locker := range l.lockers {
		for n := 1; n <= nodes; n++ {
			actions = append(actions, fmt.Sprintf("%c takes %dus %d", 'a'+locker, 800+r.IntN(400), n))
		}
	}
	for n := range calls {
		call := fmt.Sprintf("%c%d waits p/%d hold=%dus", 'a'+r.IntN(l.lockers), n, l.permits, 5000+r.IntN(10_000))
		if r.IntN(100) < l.fairPercent {
			call += " Fair"
		}
		if l.wait > 0 {
			call += fmt.Sprintf(" wait=%v", l.wait)
		}
		actions = append(actions, call, fmt.Sprintf("%dus", r.IntN(15_000/min(l.permits, 10))))
	}
	return strings.Join(actions, ", ")
}

// countOvertaken returns how many Fair calls acquired a permit, and how many of them were overtaken. A call is
// overtaken if another one started more than margin later and acquired more than margin earlier.
func (w *world) countOvertaken(margin time.Duration) (served, overtaken int) {
	acquisitions := slices.Clone(w.log.events)
	acquisitions = slices.DeleteFunc(acquisitions, func(e loggedEvent) bool {
		return !strings.HasPrefix(e.text, "acquires") || !w.caller(e.who).Fair
	})
	var latestStart time.Time
	earlier := acquisitions
	for _, e := range acquisitions {
		for ; e.at.Sub(earlier[0].at) > margin; earlier = earlier[1:] {
			if start := w.caller(earlier[0].who).StartedAt; start.After(latestStart) {
				latestStart = start
			}
		}
		if latestStart.Sub(w.caller(e.who).StartedAt) > margin {
			overtaken++
		}
	}
	return len(acquisitions), overtaken
}

// At most 2 % of the Fair calls for a busy semaphore are overtaken by more than two round trips, and the semaphore
// serves at least one call in three round trips.
func TestFairCallsForPermitsKeepTheirOrder(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	const calls, roundTrip = 400, 2 * time.Millisecond
	for _, load := range []fairLoad{
		{permits: 10, lockers: 4, fairPercent: 100},
		{permits: 10, lockers: 10, fairPercent: 100},
		{permits: 3, lockers: 2, fairPercent: 100},
		{permits: 120, lockers: 4, fairPercent: 100},
		{permits: 10, lockers: 4, fairPercent: 60},
		{permits: 10, lockers: 4, fairPercent: 25},
	} {
		t.Run(fmt.Sprintf("%+v", load), func(t *testing.T) {
			t.Parallel()
			w := newWorld()
			w.log = newLog()
			if err := w.runActions(load.script(rand.New(rand.NewPCG(1, 2)), calls)); err != nil {
				t.Fatal(err)
			}
			w.advance(epoch.Add(3 * calls * roundTrip).Sub(w.now))
			if len(w.log.acquired) < calls {
				t.Errorf("only %d of %d calls were served in time", len(w.log.acquired), calls)
			}
			served, overtaken := w.countOvertaken(2 * roundTrip)
			t.Logf("%d of %d Fair calls were overtaken", overtaken, served)
			if 50*overtaken > served {
				t.Error("more than 2 % of the Fair calls were overtaken")
			}
		})
	}
}

// Under overload each offer goes to a call that is about to give up. The semaphore must serve about as many calls as it
// does without deadlines.
func TestFairCallsForPermitsAreServedUnderOverload(t *testing.T) {
	t.Parallel()
	served := func(wait time.Duration) int {
		w := newWorld()
		w.log = newLog()
		load := fairLoad{permits: 100, lockers: 4, fairPercent: 100, wait: wait}
		if err := w.runActions(load.script(rand.New(rand.NewPCG(1, 2)), 500)); err != nil {
			t.Fatal(err)
		}
		return len(w.log.acquired)
	}
	with, without := served(60*time.Millisecond), served(0)
	t.Logf("%d calls were served with deadlines, and %d without", with, without)
	if 10*with < 9*without {
		t.Error("deadlines reduced the throughput by more than a tenth")
	}
}
