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
)

// reading is what a node's clock showed, and when that was at the earliest and
// at the latest, so that a slow machine makes tests weaker, not wrong.
type reading struct{ shown, earliest, latest time.Time }

func read(t *testing.T, n *Node) reading {
	earliest := time.Now()
	shown, err := n.Client().Time(t.Context()).Result()
	require.NoError(t, err)
	return reading{shown, earliest, time.Now()}
}

// since returns the seconds that the clock has gained, and those that have really passed.
func (r reading) since(begin reading) (gained, least, most float64) {
	return r.shown.Sub(begin.shown).Seconds(), r.earliest.Sub(begin.latest).Seconds(), r.latest.Sub(begin.earliest).Seconds()
}

func ahead(t *testing.T, n *Node, d time.Duration) error {
	const slack = 100 * time.Millisecond // libfaketime counts from when it was loaded
	r := read(t, n)
	if least, most := r.shown.Sub(r.latest), r.shown.Sub(r.earliest); least > d+slack || most < d-slack {
		return fmt.Errorf("%v to %v ahead", least, most)
	}
	return nil
}

func TestClockRate(t *testing.T) {
	t.Parallel()
	RequireFaketime(t)
	const slack = 0.005
	f := New(t, 3, Processes(), ClockRate(0, 0.5), ClockRate(2, 2))
	for i, rate := range []float64{0.5, 1, 2} {
		n := f.Node(i)
		begin := read(t, n)
		require.NoError(t, n.Client().Set(t.Context(), "k", "v", time.Minute).Err())
		time.Sleep(500 * time.Millisecond)
		aged := 60 - n.Client().PTTL(t.Context(), "k").Val().Seconds()
		gained, least, most := read(t, n).since(begin)
		if gained < least*rate-slack || aged < 0.5*rate-slack || max(gained, aged) > most*rate+slack {
			t.Errorf("x%v: in %.3f to %.3fs the clock gained %.3fs, and a key aged by %.3fs", rate, least, most, gained, aged)
		}
	}
	n := f.Node(2)
	begin, pid := read(t, n), field(t, n, "process_id")
	require.NoError(t, n.Restart())
	// The clock runs at the real rate until the new process has loaded libfaketime, which may take most of the restart.
	// A clock that forgot its drift would lose the 1.5 s that it has gained above.
	if gained, least, _ := read(t, n).since(begin); gained < least-slack {
		t.Errorf("a restart set the clock back: it gained %.3fs in %.3fs", gained, least)
	}
	if left, _ := filepath.Glob("/dev/shm/*faketime*_" + pid); len(left) > 0 {
		t.Errorf("the killed process left %q", left)
	}
	begin = read(t, n)
	require.NoError(t, n.SetClock(10*time.Second))
	if gained, _, most := read(t, n).since(begin); gained < 10 || gained > 10+2*most+slack {
		t.Errorf("the jump on top of the rate was %.3fs", gained)
	}
}

// The first check of libfaketime in a program starts a server, and to wait for that would hang a bubble.
func TestFaketimeInABubbleIsRefusedAtOnce(t *testing.T) {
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
