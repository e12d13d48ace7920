package maintenance_test

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/compatibility"
	"github.com/quorumlock/redlock/internal/test/maintenance"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	// calm is how long the contenders work undisturbed, before an event and when they have recovered from it.
	calm = 5 * time.Second
	// aftermath is longer than any TTL of the contenders, so that what an event has done to a lock shows.
	aftermath = 15 * time.Second
	// grantTimeout is only there to catch a hang.
	grantTimeout = 2 * time.Minute
)

// A program is upgraded one process at a time, so clients of two releases share their servers for a while. They
// exclude each other, their tokens rise, and both get locks again.
func TestPreviousReleaseBesideThisOne(t *testing.T) {
	if os.Getenv("REDLOCK_TEST_LONG") == "" {
		t.Skip("this test takes minutes: set REDLOCK_TEST_LONG=1")
	}
	redlocktest.RequireServer(t)
	programs := map[release]string{previous: compatibility.Previous().BuildTest(t, "contender_test.go"), current: os.Args[0]}
	for _, event := range maintenance.Events() {
		t.Run(event.Name, func(t *testing.T) {
			t.Parallel()
			deployment, err := event.Deploy()
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(deployment.Close)
			var seen history
			var stops []func()
			for _, r := range []release{previous, current} {
				stops = append(stops, startContender(t, programs[r], r, deployment.URL, &seen))
				seen.awaitGrant(t, r, keptName(r), time.Time{})
			}
			seen.awaitGrantsToBoth(t)
			time.Sleep(calm)

			if err := event.Play(deployment); err != nil {
				t.Fatal(err)
			}
			time.Sleep(aftermath)
			seen.awaitGrantsToBoth(t)
			time.Sleep(calm)

			for _, stop := range stops {
				stop()
			}
			holds := seen.ended()
			for _, fault := range faultsOf(holds) {
				t.Error(fault)
			}
			logSummary(t, holds)
		})
	}
}

// startContender starts a contender that reports to seen. stop lets it end its holds, and waits until it has exited.
func startContender(t *testing.T, program string, r release, url string, seen *history) (stop func()) {
	command := exec.Command(program)
	command.Env = append(os.Environ(), releaseEnv+"="+string(r), urlEnv+"="+url)
	command.Stderr = t.Output()
	input, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	var reading sync.WaitGroup
	reading.Go(func() {
		if err := seen.read(output); err != io.EOF {
			t.Errorf("the output of the %s release: %v", r, err)
		}
	})
	stop = sync.OnceFunc(func() {
		_ = input.Close()
		reading.Wait()
		if err := command.Wait(); err != nil {
			t.Errorf("the contender of the %s release: %v", r, err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// history collects what the contenders print.
type history struct {
	mu    sync.Mutex
	holds []hold
}

// read adds holds until it meets an error or the end.
func (h *history) read(output io.Reader) error {
	decoder := json.NewDecoder(output)
	for {
		var next hold
		if err := decoder.Decode(&next); err != nil {
			return err
		}
		h.mu.Lock()
		h.holds = append(h.holds, next)
		h.mu.Unlock()
	}
}

// awaitGrantsToBoth waits until each release has been granted busyName once more.
func (h *history) awaitGrantsToBoth(t *testing.T) {
	t.Helper()
	now := time.Now()
	h.awaitGrant(t, previous, busyName, now)
	h.awaitGrant(t, current, busyName, now)
}

func (h *history) awaitGrant(t *testing.T, r release, name string, after time.Time) {
	t.Helper()
	isGranted := func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return slices.ContainsFunc(h.holds, func(x hold) bool { return x.Release == r && x.Name == name && x.From.After(after) })
	}
	for deadline := time.Now().Add(grantTimeout); !isGranted(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the %s release was not granted %q in %v", r, name, grantTimeout)
		}
	}
}

// ended returns the holds that have ended, in the order in which they began.
func (h *history) ended() []hold {
	h.mu.Lock()
	defer h.mu.Unlock()
	holds := slices.DeleteFunc(slices.Clone(h.holds), func(x hold) bool { return x.To.IsZero() })
	slices.SortFunc(holds, func(a, b hold) int { return a.From.Compare(b.From) })
	return holds
}

// faultsOf finds the holds that overlap the previous hold of their name, or whose token is not higher.
func faultsOf(holds []hold) (faults []string) {
	latest := map[string]hold{}
	for _, h := range holds {
		before := latest[h.Name]
		if h.From.Before(before.To) {
			faults = append(faults, fmt.Sprintf("two holders: %+v and %+v", before, h))
		}
		if h.Token <= before.Token {
			faults = append(faults, fmt.Sprintf("the token does not rise from %+v to %+v", before, h))
		}
		latest[h.Name] = h
	}
	return faults
}

// logSummary shows what the event has cost each release.
func logSummary(t *testing.T, holds []hold) {
	counts := map[release]int{}
	longestGaps := map[release]time.Duration{}
	latestGrants := map[release]time.Time{}
	for _, h := range holds {
		counts[h.Release]++
		if latest, ok := latestGrants[h.Release]; ok {
			longestGaps[h.Release] = max(longestGaps[h.Release], h.From.Sub(latest).Round(100*time.Millisecond))
		}
		latestGrants[h.Release] = h.From
		if h.LossReason != "" {
			t.Logf("the %s release lost %q: %s", h.Release, h.Name, h.LossReason)
		}
	}
	t.Logf("holds: %v; longest time without a grant: %v", counts, longestGaps)
}

func TestFaultsOf(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	first := hold{Name: "a", Token: 5, From: at(1), To: at(3)}
	for _, c := range []struct {
		name   string
		second hold
		faults int
	}{
		{"in turn", hold{Name: "a", Token: 6, From: at(3), To: at(4)}, 0},
		{"another name", hold{Name: "b", Token: 1, From: at(2), To: at(4)}, 0},
		{"overlap", hold{Name: "a", Token: 6, From: at(2), To: at(4)}, 1},
		{"repeated token", hold{Name: "a", Token: 5, From: at(3), To: at(4)}, 1},
		{"no token", hold{Name: "b", From: at(3), To: at(4)}, 1},
	} {
		if faults := faultsOf([]hold{first, c.second}); len(faults) != c.faults {
			t.Errorf("%s: want %d faults, got %q", c.name, c.faults, faults)
		}
	}
}
