package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// Invalid arguments are rejected, explicit flags override --short, and the recorded command omits --json.
func TestFlags(t *testing.T) {
	for _, args := range []string{"", "nonsense", "faults --rounds 0", "faults --nonsense", "faults more", "faults --rows a", "arrivals --rows (",
		"arrivals --rows nonsense", "throughput --rows nonsense", "page"} {
		if runCommand(strings.Fields(args)) == nil {
			t.Errorf("%q: no error", args)
		}
	}
	// Each expected value lists --rounds, --each and --locks, optionally followed by the recorded command and a period.
	for args, flags := range map[string]string{
		"long --json a":           "5 2s 10000 go -C bench run . long.",
		"long -json=a --short":    "1 400ms 1000 go -C bench run . long --short.",
		"long --each 1s --short":  "1 1s 1000",
		"long --short --rounds 5": "5 400ms 1000",
	} {
		r := must(parseArgs(strings.Fields(args)))
		require.Contains(t, fmt.Sprintf("%d %v %d %s.", r.rounds, r.duration, r.locks, r.Command), flags)
	}
}

// The page subcommand updates the tables of the requested suites and preserves the rest of the file. A suite that fails
// returns its error and still writes its partial results as JSON.
func TestPageUpdateAndJSONOutput(t *testing.T) {
	redlocktest.RequireServer(t)
	defer delete(suites, "fake")
	suites["fake"] = func(r *run) {
		// Over three rounds, the first series is 1, 4, 5 and the second is 2, 3, 6.
		var calls float64
		all := r.interleave("", 2, func(int) numbers {
			calls++
			return numbers{"n": calls}
		})
		r.set("one[ more]", "a", "$n[ (${ratio.1})]|${failed.0} failed",
			numbers{"n": all[0].median("n"), "ratio": all[1].ratio("n", all[0]), "failed": 0})
		r.set("two", "b", "$n|${failed.0} failed", numbers{"n": all[0].sum("n"), "failed": all[1].max("n")})
		if r.jsonFile != "" {
			abortOnError(errors.New("no nodes"))
		}
	}
	const rest = "\nWords.\n(`go -C bench run . fake --rounds 3`)\n(`go -C bench run . fake`)\n\n## B\n\n|  | c |\n\n(`go -C bench run . long`)\n"
	file := filepath.Join(t.TempDir(), "page.md")
	const whole = "|  | a | b |\n| --- | --- | --- |\n| one more | 4.00 (1.2) | – |\n| two | – | 10.0, 6 failed |\n"
	for old, fresh := range map[string]string{
		// A table without rows, or with an unknown row, is replaced by the whole result.
		"|  | old |\n| --- | --- |\n":                          whole,
		"|  | a |\n| --- | --- |\n| one | 1 |\n| gone | 1 |\n": whole,
		// A subset of the results keeps its layout, even if it is transposed.
		"|  | a |\n| --- | --- |\n| two | – |\n| one | 1 |\n": "|  | a |\n| --- | --- |\n| two | – |\n| one | 4.00 |\n",
		"|  | two |\n| --- | --- |\n| b | 1 |\n":              "|  | two |\n| --- | --- |\n| b | 10.0, 6 failed |\n",
	} {
		require.NoError(t, os.WriteFile(file, []byte("## A\n\n"+old+rest), 0o644))
		require.NoError(t, runCommand([]string{"page", file, "fake"}))
		require.Contains(t, string(must(os.ReadFile(file))), "## A\n\n"+fresh+rest)
	}
	require.ErrorContains(t, runCommand([]string{"page", file, "fast"}), `"fast"`)
	require.ErrorContains(t, runCommand([]string{"fake", "--rounds=3", "--json", file}), "no nodes")
	require.Contains(t, string(must(os.ReadFile(file))), `"ratio": 1.2`)
}

// fakeLock configures an in-memory FIFO lock.
type fakeLock struct {
	capacity    int
	alwaysFails bool
}

// twoClients returns two subjects that share a new lock.
func (f fakeLock) twoClients() []subject {
	free := make(chan struct{}, f.capacity)
	s := subject{lock: func(context.Context, string) (unlocker, error) {
		free <- struct{}{}
		if f.alwaysFails {
			time.Sleep(holdTime)
			<-free
			return nil, context.DeadlineExceeded
		}
		return func(context.Context) error { <-free; return nil }, nil
	}}
	return []subject{s, s}
}

// The contention measurements report exact results for fake locks in simulated time.
func TestContentionMeasurements(t *testing.T) {
	defer func() { simulateWork = preciseSleep }()
	simulateWork = time.Sleep
	synctest.Test(t, func(t *testing.T) {
		// Each of four waiters waits 3 ms for the other three. Twenty calls succeed within the 20 ms, and three more
		// afterwards. No call is overtaken ("percent") or violates mutual exclusion ("twice").
		working := fakeLock{capacity: 1}.twoClients()
		require.Contains(t, fmt.Sprint(runWaiters(working, 4, 20*holdTime)),
			"acquired:23 calls:23 failed:0 max:3 p50:3 p99:3 percent:0 rate:1000 twice:0")

		got := &table{}
		withoutServers := func(n numbers) series {
			n["scripts"] = 0
			n["commands"] = 0
			return series{n}
		}
		alwaysFails := fakeLock{capacity: 1, alwaysFails: true}.twoClients()
		got.setContentionRows("one", "broken", withoutServers(runWaiters(alwaysFails, 1, 5*holdTime)))
		require.Contains(t, got.grid(), "| 0, 5 of 5 failed |")

		admitsFour := fakeLock{capacity: 4}.twoClients()
		err := catchAbort(func() {
			got.setContentionRows("four", "open", withoutServers(runWaiters(admitsFour, 4, 20*holdTime)))
		})
		require.ErrorContains(t, err, "too many")
	})
}

// A call counts as overtaken if at least two later calls acquire the lock before it. Each pair is {began, served}.
func TestFractionOvertaken(t *testing.T) {
	for _, c := range []struct {
		acquisitions []acquisition
		want         float64
	}{
		{nil, 0},
		{[]acquisition{{0, 3}, {1, 2}}, 0},
		{[]acquisition{{6, 7}, {2, 4}, {1, 2}, {0, 5}}, 0.25},
		{[]acquisition{{0, 9}, {1, 2}, {3, 4}}, 1. / 3},
		{[]acquisition{{0, 2}, {3, 4}, {5, 6}}, 0},
		{[]acquisition{{0, 9}, {0, 1}, {0, 2}}, 0}, // Calls that begin together do not overtake each other.
	} {
		if got := fractionOvertaken(c.acquisitions); got != c.want {
			t.Errorf("%v: got %v, want %v", c.acquisitions, got, c.want)
		}
	}
}

// The command count includes an EVAL and the two commands that it calls, but not the INFO that reads the counters.
func TestTrackServerUsage(t *testing.T) {
	redlocktest.RequireServer(t)
	fleet := redlocktest.New(t, 3, redlocktest.Processes())
	serverUsage := trackServerUsage(fleet)
	for _, n := range fleet.Nodes() {
		require.NoError(t, n.Client().Eval(t.Context(), `redis.call("SET", "a", 1) return redis.call("GET", "a")`, nil).Err())
	}
	if got := serverUsage(); got.get("scripts") != 1 || got.get("commands") != 3 {
		t.Errorf("got %v, want 1 script and 3 commands", got)
	}
}
