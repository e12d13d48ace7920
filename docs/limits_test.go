package docs_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// assertLimitDocumented checks that the page at path has a table row for input whose second cell begins with limit.
func assertLimitDocumented(t *testing.T, path, input, limit string) {
	t.Helper()
	row := fmt.Sprintf("| %s | %s", input, limit)
	_, rest, found := strings.Cut(mustReadFile(t, path), row)
	if !found || !strings.HasPrefix(strings.TrimLeft(rest, ",;"), " ") { // 1 is not the beginning of 1,000.
		t.Errorf("%s has no row that begins with %q", path, row)
	}
}

// withCommas formats n with thousands separators.
func withCommas(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", withCommas(n/1000), n%1000)
}

// The documented limits of chaos plans and histories match the constants. The packages that define the constants test
// that they are enforced.
func TestLimitsOfPlansAndHistories(t *testing.T) {
	load := fmt.Sprintf("%s; %s on `sim`, %s", withCommas(fault.MaxLoad), withCommas(fault.MaxSimLoad), withCommas(fault.MaxStackLoad))
	for input, limit := range map[string]string{
		"`chaos --nodes`":           fmt.Sprint(fault.MaxNodes, " nodes"),
		"Plan file":                 fmt.Sprint(fault.MaxPlanSize>>20, " MiB"),
		"Plan line":                 fmt.Sprint(fault.MaxLineSize>>10, " KiB"),
		"`nodes`, `Config.Size`":    "1 to " + withCommas(fault.MaxNodes),
		"`clients`":                 "1 to " + withCommas(fault.MaxClients) + "; " + withCommas(fault.MaxProcesses),
		"`permits`":                 "0 to " + withCommas(fault.MaxPermits),
		"`names`":                   "1 to " + withCommas(fault.MaxNames),
		"`ttl`, `Config.TTL`":       fmt.Sprintf("%d ms to %.0f h", fault.ShortestTTL.Milliseconds(), fault.LongestTTL.Hours()),
		"`maxttl`, `minquarantine`": withCommas(fault.MaxTTLRatio) + " times",
		"`duration`, `rest`, `hold`, fault times":  fmt.Sprintf("%.0f days", fault.MaxDuration.Hours()/24),
		"`nodes` × `clients` × `duration` / `ttl`": load,
		"Faults per plan":     withCommas(fault.MaxFaults),
		"History file":        fmt.Sprint(history.MaxFileSize>>20, " MiB"),
		"Records per history": withCommas(history.MaxRecords) + ", of which " + withCommas(fault.MaxFaults),
		"History line":        fmt.Sprintf("%d MiB, and %d nodes", history.MaxLineSize>>20, fault.MaxNodes),
	} {
		assertLimitDocumented(t, "docs/internals/chaos.md", input, limit)
	}
}
