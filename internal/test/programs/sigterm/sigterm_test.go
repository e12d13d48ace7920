//go:build unix

package sigterm_test

import (
	"cmp"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	// ttl is the default TTL, which all programs use.
	ttl = 10 * time.Second
	// renewalInterval is the period over which the signals are spread, so that they meet every phase of a renewal.
	renewalInterval = ttl / 3
	// concurrentTrials is limited by the memory and the CPU time of the processes.
	concurrentTrials = 20
)

// The README's program does not handle SIGTERM. It dies with its work, and the successor waits for the lock to expire.
func TestREADMEProgram(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	runTrials(t, program{executable: mustBuildREADMEProgram(t)})
}

func TestWorker(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	assertGraceful(t, runTrials(t, program{executable: os.Args[0], role: "worker"}))
}

func TestLeader(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	assertGraceful(t, runTrials(t, program{executable: os.Args[0], role: "leader"}))
}

func trialCount() int {
	if os.Getenv("REDLOCK_TEST_LONG") != "" {
		return 100
	}
	return 3
}

// runTrials terminates the program many times, each time with a lock of its own. Every overlap fails the test.
// The results are sorted by their handoff time.
func runTrials(t *testing.T, p program) []termination {
	fleet := redlocktest.New(t, 3, redlocktest.Processes())
	require.NoError(t, fleet.Locker(t).Close()) // The first Locker of a fleet ends its quarantine.
	var mu sync.Mutex
	var results []termination
	var trials sync.WaitGroup
	// The trials mostly wait, so t.Parallel would run too few at a time.
	slots := make(chan struct{}, concurrentTrials)
	for i := range trialCount() {
		slots <- struct{}{}
		trials.Go(func() {
			defer func() { <-slots }()
			t.Run(strconv.Itoa(i), func(t *testing.T) {
				result := newTrial(t, fleet, p).terminateHolder()
				if result.holderLast.line > result.successorFirst.line {
					t.Errorf("the successor's work overlapped with the holder's for %v", -result.handoff())
				}
				mu.Lock()
				defer mu.Unlock()
				results = append(results, result)
			})
		})
	}
	trials.Wait()
	n := len(results)
	if n == 0 {
		t.Fatal("no trial has finished")
	}
	slices.SortFunc(results, func(a, b termination) int { return cmp.Compare(a.handoff(), b.handoff()) })
	t.Logf("%d handoffs: shortest %v, median %v, longest %v", n, results[0].handoff(), results[n/2].handoff(), results[n-1].handoff())
	return results
}

// termination is the result of one SIGTERM.
type termination struct {
	holderLast, successorFirst step
	exitErr                    error
}

// handoff returns the time in which no process was working. It is negative if their work overlapped.
func (r termination) handoff() time.Duration { return r.successorFirst.at.Sub(r.holderLast.at) }

// terminateHolder starts a holder and a successor, and sends SIGTERM to the holder at a random moment.
func (t trial) terminateHolder() termination {
	holder := t.mustStart()
	t.waitForFirstStep(holder)
	successor := t.mustStart()
	t.waitForWaiter()
	time.Sleep(rand.N(renewalInterval))

	require.NoError(t, holder.Process.Signal(syscall.SIGTERM))
	defer time.AfterFunc(hangLimit, func() { _ = holder.Process.Kill() }).Stop()
	exitErr := holder.Wait()
	steps := t.stepsOf(holder)
	return termination{holderLast: steps[len(steps)-1], successorFirst: t.waitForFirstStep(successor), exitErr: exitErr}
}

// assertGraceful checks that the holders finished their work and released their locks.
func assertGraceful(t *testing.T, results []termination) {
	for _, result := range results {
		if result.exitErr != nil || result.holderLast.state != "stopped" {
			t.Errorf("a holder exited with error %v, and its work was %s", result.exitErr, result.holderLast.state)
		}
	}
	// A lock that is left to expire blocks the successor for two thirds of the TTL or more. Only the median is checked,
	// because a single release can time out on a busy machine.
	if median := results[len(results)/2].handoff(); median > ttl/2 {
		t.Errorf("the median handoff took %v, so the locks were not released", median)
	}
}
