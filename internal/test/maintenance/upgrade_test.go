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
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	// quietPeriod is how long the contenders run undisturbed, before an event and after recovering from it.
	quietPeriod = 5 * time.Second
	// expiryWait exceeds every TTL of the contenders, so that any effect of an event on a lock becomes visible.
	expiryWait = 15 * time.Second
	// grantTimeout exists only to detect hangs.
	grantTimeout = 2 * time.Minute
)

// An application is upgraded one process at a time, so two releases of the library share the servers for a while.
// Through each maintenance event they must exclude each other with increasing tokens, and both must acquire locks
// afterwards.
func TestPreviousAndCurrentReleaseShareLocks(t *testing.T) {
	if os.Getenv("REDLOCK_TEST_LONG") == "" {
		t.Skip("this test takes minutes: set REDLOCK_TEST_LONG=1")
	}
	redlocktest.RequireServer(t)
	programs := map[release]string{previous: compatibility.Previous.BuildTest(t, "contender_test.go"), current: os.Args[0]}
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
				seen.waitForGrant(t, r, keptName(r), time.Time{})
			}
			seen.waitForGrantsToBoth(t)
			time.Sleep(quietPeriod)

			if err := event.Run(deployment); err != nil {
				t.Fatal(err)
			}
			time.Sleep(expiryWait)
			seen.waitForGrantsToBoth(t)
			time.Sleep(quietPeriod)

			for _, stop := range stops {
				stop()
			}
			holds := seen.ended()
			for _, violation := range findViolations(holds) {
				t.Error(violation)
			}
			logSummary(t, holds)
		})
	}
}

// startContender starts a contender that reports to seen. stop makes it release its locks, and waits until it exits.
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

// read records holds until decoding fails. It returns io.EOF at the end of the output.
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

// waitForGrantsToBoth waits until each release has acquired contendedName again.
func (h *history) waitForGrantsToBoth(t *testing.T) {
	t.Helper()
	now := time.Now()
	h.waitForGrant(t, previous, contendedName, now)
	h.waitForGrant(t, current, contendedName, now)
}

func (h *history) waitForGrant(t *testing.T, r release, name string, after time.Time) {
	t.Helper()
	isGranted := func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return slices.ContainsFunc(h.holds, func(x hold) bool {
			return x.Release == r && x.Name == name && x.From.After(after)
		})
	}
	require.Eventually(t, grantTimeout, fmt.Sprintf("the %s release acquires %q", r, name), isGranted)
}

// ended returns the holds that have ended, in the order in which they began.
func (h *history) ended() []hold {
	h.mu.Lock()
	defer h.mu.Unlock()
	holds := slices.DeleteFunc(slices.Clone(h.holds), func(x hold) bool { return x.To.IsZero() })
	slices.SortFunc(holds, func(a, b hold) int { return a.From.Compare(b.From) })
	return holds
}

// findViolations describes each hold that overlaps the previous hold of the same lock, or does not have a higher token.
func findViolations(holds []hold) (violations []string) {
	latest := map[string]hold{}
	for _, h := range holds {
		before := latest[h.Name]
		if h.From.Before(before.To) {
			violations = append(violations, fmt.Sprintf("two holders: %+v and %+v", before, h))
		}
		if h.Token <= before.Token {
			violations = append(violations, fmt.Sprintf("the token does not rise from %+v to %+v", before, h))
		}
		latest[h.Name] = h
	}
	return violations
}

// logSummary logs the lost locks, the number of holds and the longest gap between grants for each release.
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

func TestFindViolations(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	first := hold{Name: "a", Token: 5, From: at(1), To: at(3)}
	for _, tc := range []struct {
		name           string
		second         hold
		wantViolations int
	}{
		{"in turn", hold{Name: "a", Token: 6, From: at(3), To: at(4)}, 0},
		{"another name", hold{Name: "b", Token: 1, From: at(2), To: at(4)}, 0},
		{"overlap", hold{Name: "a", Token: 6, From: at(2), To: at(4)}, 1},
		{"repeated token", hold{Name: "a", Token: 5, From: at(3), To: at(4)}, 1},
		{"no token", hold{Name: "b", From: at(3), To: at(4)}, 1},
	} {
		if violations := findViolations([]hold{first, tc.second}); len(violations) != tc.wantViolations {
			t.Errorf("%s: want %d violations, got %q", tc.name, tc.wantViolations, violations)
		}
	}
}
