package redlocktest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// clockReading is the time that a node reported, with bounds on the real time of the reading. The bounds keep a slow
// machine from causing false failures.
type clockReading struct{ shown, earliest, latest time.Time }

func mustReadClock(t *testing.T, n *Node) clockReading {
	earliest := time.Now()
	shown, err := n.Client().Time(t.Context()).Result()
	require.NoError(t, err)
	return clockReading{shown, earliest, time.Now()}
}

// since returns how many seconds the node's clock has advanced, and bounds on the real seconds that have elapsed.
func (r clockReading) since(begin clockReading) (gained, lower, upper float64) {
	return r.shown.Sub(begin.shown).Seconds(), r.earliest.Sub(begin.latest).Seconds(), r.latest.Sub(begin.earliest).Seconds()
}

// checkClockOffset returns an error unless the node's clock is about d ahead of real time.
func checkClockOffset(t *testing.T, n *Node, d time.Duration) error {
	const slack = 100 * time.Millisecond // libfaketime counts from when it was loaded.
	r := mustReadClock(t, n)
	if lower, upper := r.shown.Sub(r.latest), r.shown.Sub(r.earliest); lower > d+slack || upper < d-slack {
		return fmt.Errorf("%v to %v ahead", lower, upper)
	}
	return nil
}

// ClockRate scales both TIME and key expiry. The accumulated drift survives a restart, and SetClock adds to it.
func TestClockRate(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	RequireFaketime(t)
	const slack = 0.005
	f := New(t, 3, Processes(), ClockRate(0, 0.5), ClockRate(2, 2))
	for i, rate := range []float64{0.5, 1, 2} {
		n := f.Node(i)
		begin := mustReadClock(t, n)
		require.NoError(t, n.Client().Set(t.Context(), "k", "v", time.Minute).Err())
		time.Sleep(500 * time.Millisecond)
		aged := 60 - n.Client().PTTL(t.Context(), "k").Val().Seconds()
		gained, lower, upper := mustReadClock(t, n).since(begin)
		if gained < lower*rate-slack || aged < 0.5*rate-slack || max(gained, aged) > upper*rate+slack {
			t.Errorf("x%v: in %.3f to %.3fs the clock gained %.3fs, and a key aged by %.3fs", rate, lower, upper, gained, aged)
		}
	}
	n := f.Node(2)
	begin, pid := mustReadClock(t, n), mustInfoField(t, n, "process_id")
	require.NoError(t, n.Restart())
	// The clock runs at the real rate until the new process has loaded libfaketime, which may take most of the restart.
	// A clock that forgot its drift would lose the 1.5 s that it has gained above.
	if gained, lower, _ := mustReadClock(t, n).since(begin); gained < lower-slack {
		t.Errorf("a restart set the clock back: it gained %.3fs in %.3fs", gained, lower)
	}
	if left, _ := filepath.Glob("/dev/shm/*faketime*_" + pid); len(left) > 0 {
		t.Errorf("the killed process left %q", left)
	}
	begin = mustReadClock(t, n)
	require.NoError(t, n.SetClock(10*time.Second))
	if gained, _, upper := mustReadClock(t, n).since(begin); gained < 10 || gained > 10+2*upper+slack {
		t.Errorf("the jump on top of the rate was %.3fs", gained)
	}
}

// The first libfaketime check in a process starts a server, and waiting for that server would hang a synctest bubble.
// The test runs in a child process so that its check is the first.
func TestFaketimeInABubbleFailsWithoutHanging(t *testing.T) {
	if os.Getenv(childProcessEnv) != "" {
		synctest.Test(t, func(t *testing.T) {
			RequireFaketime(t)
			if _, err := Start(1, Processes(), Faketime()); err == nil || !strings.Contains(err.Error(), "Piped option is required") {
				t.Errorf("Start: %v", err)
			}
		})
		return
	}
	t.Parallel()
	child := rerunInChildProcess(t)
	child.Args = append(child.Args, "-test.timeout=30s")
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
