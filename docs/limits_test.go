package docs_test

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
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

// The library accepts each input at its documented limit, and returns ErrConfig just above it.
func TestLimitsOfTheLibrary(t *testing.T) {
	ctx := t.Context()
	locker, err := redlock.Open(redlocktest.New(t, 1).URLs(), redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(20*time.Second))
	require.NoError(t, err)
	defer locker.Close()
	require.NoError(t, locker.Bootstrap(ctx))
	const year = 365 * 24 * time.Hour
	for _, c := range []struct {
		input, limit string
		maximum      int
		tryLock      func(n int) (any, error)
	}{
		{"Lock name", "1 byte to 64 KiB", 64 << 10, func(n int) (any, error) {
			return locker.TryLock(ctx, strings.Repeat("x", n))
		}},
		{"`Meta`", "1,024 bytes", 1024, func(n int) (any, error) {
			return locker.TryLock(ctx, "meta", redlock.Meta(strings.Repeat("x", n)))
		}},
		{"Permits per semaphore", "1 to 10,000", 10_000, func(n int) (any, error) {
			return locker.Semaphore("permits", n).TryAcquire(ctx)
		}},
		{"Permits per multi-lock", "1 to 100", 100, func(n int) (any, error) {
			return multilock.Permits(locker.Semaphore("several", 200), n).TryLock(ctx)
		}},
		{"Names in a multi-lock, per Locker", "1 to 100", 100, func(n int) (any, error) {
			var names []string
			for i := range n {
				names = append(names, strconv.Itoa(i))
			}
			return multilock.New(locker, names...).TryLock(ctx)
		}},
		{"`MinHold`", "0 to 100 years", 100, func(n int) (any, error) {
			return locker.TryLock(ctx, "minhold", redlock.MinHold(time.Duration(n)*year))
		}},
	} {
		assertLimitDocumented(t, "docs/reference.md", c.input, c.limit)
		if _, err := c.tryLock(c.maximum + 1); !errors.Is(err, redlock.ErrConfig) {
			t.Errorf("%s beyond its limit: %.200v", c.input, err)
		}
		if _, err := c.tryLock(c.maximum); err != nil {
			t.Errorf("%s at its limit: %.200v", c.input, err)
		}
	}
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
		"Faults per plan":                          withCommas(fault.MaxFaults),
		"History file":                             fmt.Sprint(history.MaxFileSize>>20, " MiB"),
		"Records per history":                      withCommas(history.MaxRecords) + ", of which " + withCommas(fault.MaxFaults),
		"History line":                             fmt.Sprintf("%d MiB, and %d nodes", history.MaxLineSize>>20, fault.MaxNodes),
	} {
		assertLimitDocumented(t, "docs/internals/chaos.md", input, limit)
	}
}
