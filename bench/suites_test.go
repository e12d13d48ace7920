package main

import (
	"flag"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestMain(m *testing.M) {
	progress = io.Discard
	faultCandidates = faultCandidates[1:2] // Test only redlock.Open, not the other libraries.
	// The parallel tests mostly wait, so more of them may run than there are processors.
	_ = flag.Set("test.parallel", "3")
	os.Exit(m.Run())
}

var otherLibraryColumn = regexp.MustCompile(`^(redsync|redislock|rueidislock)`)

// parallelSuites spend most of their time waiting, and their checks do not depend on speed.
var parallelSuites = []string{"footprint", "flashsale"}

// A very short run of each suite must fill the expected number of cells and, for most suites, all cells that the
// documentation shows. The values are only checked for plausibility, because they are imprecise and some calls fail on
// a busy machine.
func TestSuites(t *testing.T) {
	redlocktest.RequireServer(t)
	for _, c := range []struct {
		args     string
		cells    int
		positive string // result keys that must be positive in every cell that has them
		zero     string // result keys that must be 0, except in the columns of other libraries
	}{
		{"faults --steady 300ms --workers 4", 8, "p50 pairs locks named", "errors keys locked"},
		{"footprint --steady 2s", 3 * 4, "mb bytes", ""},
		{"flashsale --each 500ms --rows ^1.node,.3 --rivals=false", 2, "short", "surplus"},
		{"arrivals", 6 * 5, "lock_p50 lock_p99 ratio servers_us", ""},
		{"arrivals --rows ^6.ms,.8", 5, "lock_p50", ""},
		{"throughput", 9 * 8, "rate ratio cpu_us allocs", ""},
		{"throughput --rows rueidislock", 2 * 8, "rate ratio", ""},
		{"callers", 3 * 7, "rate ratio", "failed"},
		{"features", 12 * 4, "cost", "failed"},
		{"crowds --rows ^4.permits", 2 * 2, "rate percent p99", ""},
		{"ladder", 9 * 3, "rate", ""},
		{"contend", 15 * 8, "acquired scripts", "failed"},
		{"cluster", 8 * 4, "rate ratio busiest_us", ""},
		{"long --locks 40 --ttl 1s", 2 * 4, "median longest", "grants lost"}, // All leases must be resumed within one TTL.
	} {
		suite, flags, _ := strings.Cut(c.args, " ")
		t.Run(suite, func(t *testing.T) {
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
			for key := range strings.FieldsSeq(c.positive + " " + c.zero) {
				if !seen.has(key) {
					t.Errorf("no cell has the key %q", key)
				}
			}
			pages := string(must(os.ReadFile("../docs/benchmarks.md"))) + string(must(os.ReadFile("../docs/internals/benchmarks.md")))
			_, documented, _ := tableAbove(pages, "(`go -C bench run . "+suite+" ")
			// These runs measure fewer rows or columns than the documentation shows.
			differsFromDocs := suite == "faults" || strings.Contains(flags, "--rows")
			if documented != "" && !differsFromDocs && r.refill(documented) == "" {
				t.Errorf("the documentation has cells that the suite did not measure:\n%s", documented)
			}
			if gotCells != c.cells {
				t.Errorf("got %d cells, want %d:\n%s", gotCells, c.cells, r.markdown())
			}
		})
	}
}
