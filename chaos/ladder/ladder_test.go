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

// Every flaw is found, and none in this library.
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

// The flaw of each rung is gone on the rung that claims to mend it. TestEveryRungIsCaught covers the last step, from
// the unguarded majority to this library.
func TestEveryRungMendsTheLast(t *testing.T) {
	redlocktest.RequireServer(t)
	t.Parallel()
	rungs := Rungs()
	var plays sync.WaitGroup // The schedules mostly wait, and each has servers of its own.
	for i, r := range rungs[:len(rungs)-2] {
		better := rungs[i+1]
		if better.shownBy == r.shownBy { // The next rung has the same flaw.
			better = rungs[i+2]
		}
		s := schedules[slices.IndexFunc(schedules, func(s schedule) bool { return s.name == r.shownBy })]
		plays.Go(func() {
			if _, found, err := better.playWithRetries(t.Context(), s); err != nil || slices.ContainsFunc(found, s.shows) {
				t.Errorf("%s, %s: %v, %v", better.Title, s.name, found, err)
			}
		})
	}
	plays.Wait()
}
