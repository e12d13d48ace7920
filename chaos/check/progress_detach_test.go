package check

import (
	"testing"
	"time"
)

// A lock is detached, resumed and released two seconds after a fault, and then stays free for 450 ms despite a waiter.
// Only a client fault explains the delay, because the process that resumed the lock may not reach all nodes.
func TestOnlyAFaultOfAClientExcusesADetachedLock(t *testing.T) {
	const calls = "plan clients 3\nhold 2900 2901 3000 features=detach\nhold 2910 3450 3500\n"
	for injected, want := range map[string]string{
		"fault 1000 1001 nodes=1 : 1s +1ms node 1 pause":             "idle",
		"fault 1000 1001 client=3 nodes=1 : 1s +1ms client 3 part 1": "",
	} {
		h, records := mustParseHistory(t, calls+injected)
		h.RoundTrip = time.Millisecond
		if got := findingCounts(t, Records(h, records, Tally{}).Result("progress")); got != want {
			t.Errorf("%s: found %q, want %q", injected, got, want)
		}
	}
}
