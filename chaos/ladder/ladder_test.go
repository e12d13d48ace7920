package ladder

import (
	"slices"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

func init() { logging.Disable() }

// The suite must detect the flaw of every lock design in the ladder, and find none in this library.
func TestEveryRungIsCaught(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	redlocktest.RequireServer(t)
	t.Parallel() // The test mostly waits.
	rungs, err := Run(t.Context())
	if err != nil {
		t.Error(err)
	}
	for _, r := range rungs {
		t.Logf("%+v", r)
		if r.Found != (r.Flaw != "") {
			t.Errorf("%s: found is %v", r.Name, r.Found)
		}
	}
}

// defaultSchedule is the schedule that a plain go test runs. The others run on single-master locks, whose holders do
// not notice an expiry, so a stall of the machine would cause a double grant.
const defaultSchedule = "a server restarts without data"

// Each design must pass the schedule that exposes the flaw of the previous design. TestEveryRungIsCaught covers the
// last step, from a quorum lock without the restart guard to this library.
func TestEveryRungFixesThePreviousFlaw(t *testing.T) {
	redlocktest.RequireServer(t)
	t.Parallel()
	rungs := Rungs()
	var wg sync.WaitGroup // The schedules mostly wait, and each has servers of its own.
	for i, r := range rungs[:len(rungs)-2] {
		better := rungs[i+1]
		if better.exposedBy == r.exposedBy { // The next rung has the same flaw.
			better = rungs[i+2]
		}
		s := schedules[slices.IndexFunc(schedules, func(s schedule) bool { return s.name == r.exposedBy })]
		wg.Go(func() {
			t.Run(better.Title, func(t *testing.T) {
				if s.name != defaultSchedule {
					slowtest.SkipUnlessEnabledOrRace(t)
				}
				if _, found, err := better.runWithRetries(t.Context(), s); err != nil || slices.ContainsFunc(found, s.isExpectedFinding) {
					t.Errorf("%s, %s: %v, %v", better.Title, s.name, found, err)
				}
			})
		})
	}
	wg.Wait()
}
