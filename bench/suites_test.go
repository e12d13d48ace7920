package main

import (
	"flag"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestMain(m *testing.M) {
	progress = io.Discard
	if os.Getenv(jobEnv) != "" { // The crowd suite runs this binary as its worker process.
		main()
		return
	}
	faultCandidates = faultCandidates[1:2] // Test only redlock.Open, not the other libraries.
	// The parallel tests mostly wait. By default they would run one at a time under -race, which leaves one processor.
	_ = flag.Set("test.parallel", "3")
	os.Exit(m.Run())
}

var otherLibraryColumn = regexp.MustCompile(`^(redsync|redislock|rueidislock)`)

// parallelSuites spend most of their time waiting for a plan or for other processes, and their checks do not depend on
// speed.
var parallelSuites = []string{"scorecard", "instructions", "crowd", "footprint", "flashsale"}

// requireValgrind skips the test if valgrind is missing. If REDLOCK_TEST_REQUIRE lists it, the test continues and
// fails.
func requireValgrind(t *testing.T) {
	if _, err := exec.LookPath("valgrind"); err != nil && !strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "valgrind") {
		t.Skip("no valgrind on PATH")
	}
}

// shortTrial returns the scorecard's first trial, truncated after the first quarantine. The whole trial takes 20 s, and
// the judge module also tests restarts without data.
func shortTrial() trial {
	plan := dataLossPlan()
	plan.Faults = plan.Faults[:2]
	plan.Duration = 3 * scorecardTTL
	short := trials[0]
	short.Plan = plan.String()
	return short
}

// A very short run of each suite must fill the expected number of cells and, for most suites, all cells that the
// documentation shows. The values are only checked for plausibility, because they are imprecise and some calls fail on
// a busy machine.
func TestSuites(t *testing.T) {
	redlocktest.RequireServer(t)
	allCandidates, allTrials := scorecardCandidates, trials
	scorecardCandidates, trials = scorecardCandidates[:1], []trial{shortTrial()}
	t.Cleanup(func() { scorecardCandidates, trials = allCandidates, allTrials })
	for _, c := range []struct {
		args     string
		cells    int
		positive string // result keys that must be positive in every cell that has them
		zero     string // result keys that must be 0, except in the columns of other libraries
	}{
		{"faults --steady 300ms --workers 4", 8, "p50 pairs locks named", "errors keys locked"},
		{"cost --workers 4", 3*5 + 4, "rate server_us", ""},
		{"renewal --steady 100ms --locks 20 --ttl 1s", 2 * 3, "cpu_us", "lost"},
		{"capacity --steady 5s --locks 20 --ttl 1s", 4, "held", "lost"},
		{"footprint --steady 2s", 3 * 4, "mb bytes", ""},
		{"flashsale --each 500ms --rows ^1.node,.3 --rivals=false", 2, "short", "surplus"},
		{"distance", 3, "rate ratio", ""},
		{"arrivals", 6 * 5, "lock_p50 lock_p99 ratio servers_us", ""},
		{"arrivals --rows ^6.ms,.8", 5, "lock_p50", ""},
		{"cpu --workers 4", 3 * 3, "rate ratio cpu_us servers_us allocs", ""},
		{"outage", 2 * 2, "median longest", ""},
		{"instructions --locks 200", 3, "count", ""},
		{"throughput", 13 * 8, "rate ratio cpu_us allocs", ""},
		{"throughput --rows Do", 4 * 8, "rate ratio", ""},
		{"strain --each 200ms", 5, "ratio", ""},
		{"ladder", 9 * 3, "rate", ""},
		{"nodes", 10 * 3, "rate p50", ""},
		{"readers", 2, "rate ratio", ""},
		{"sets", 4 * 3, "ms ratio", ""},
		{"contend", 15 * 8, "acquired scripts", "failed"},
		{"waiters", 15 * 2, "acquired scripts", "failed"},
		{"permits", 10 * 3, "acquired scripts", "failed"},
		{"handover --rounds 2", 2 * 8, "times p50 p99", "failed"},
		{"turns --rows use:.10.p|grants|twice|overrun:.a.set,|overload:|fees|nested|overloaded.set|overtaken|with.deadlines|best.effort", 11 * 4, "trip_p50 longest", "surplus refused"},
		{"crowd --locks 40 --rows ^12.names,.one|same|held", 2 + 2 + 1, "seconds mb", "failed lost"},
		{"bystanders --locks 40 --each 100ms", 5, "ms tries", ""},
		{"bystanders --locks 40 --rows away --rivals=false", 1, "tries", ""},
		{"cluster", 8 * 4, "rate ratio busiest_us", ""},
		{"failover --steady 300ms --rows over", 3, "median longest held", "lost"},
		{"long --locks 40 --ttl 1s", 2 * 4, "median longest", "grants lost"}, // All leases must be resumed within one TTL.
		{"scorecard", 1, "holds", "grants"},
	} {
		suite, flags, _ := strings.Cut(c.args, " ")
		t.Run(suite, func(t *testing.T) {
			if suite == "instructions" {
				requireValgrind(t)
			}
			if slices.Contains(parallelSuites, suite) {
				t.Parallel()
			}
			r := must(parseArgs(strings.Fields(suite + " --rounds 1 --each 30ms " + flags)))
			if err := r.measure(); err != nil {
				t.Fatal(err)
			}
			seen := numbers{}
			gotCells := 0
			for _, row := range r.Rows {
				for column, cell := range row.Cells {
					gotCells++
					for key, n := range cell.Numbers {
						seen[key] = n
						keyIsIn := func(keys string) bool { return strings.Contains(" "+keys+" ", " "+key+" ") }
						if keyIsIn(c.positive) && !(n > 0) || keyIsIn(c.zero) && n != 0 && !otherLibraryColumn.MatchString(column) {
							t.Errorf("%s, %s: %s is %v", row.Name, column, key, n)
						}
					}
				}
			}
			for _, key := range strings.Fields(c.positive + " " + c.zero) {
				if !seen.has(key) && key != refusedKey {
					t.Errorf("no cell has the key %q", key)
				}
			}
			pages := string(must(os.ReadFile("../docs/benchmarks.md"))) + string(must(os.ReadFile("../docs/internals/benchmarks.md")))
			_, documented, _ := tableAbove(pages, "(`go -C bench run . "+suite+" ")
			// In this test, these suites have different rows or columns than in the documentation.
			differsFromDocs := strings.Contains("faults scorecard crowd failover", suite)
			differsFromDocs = differsFromDocs || strings.Contains(flags, "--rows")
			if documented != "" && !differsFromDocs && r.refill(documented) == "" {
				t.Errorf("the documentation has cells that the suite did not measure:\n%s", documented)
			}
			if gotCells != c.cells {
				t.Errorf("got %d cells, want %d:\n%s", gotCells, c.cells, r.markdown())
			}
		})
	}
}
