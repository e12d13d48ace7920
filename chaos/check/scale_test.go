package check

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// Each function in largeHistories makes the i-th records of a history in which all records affect one another.
var largeHistories = map[string]func(i int) []history.Record{
	"simultaneous readers": func(i int) []history.Record { return recordList(longHold(i, history.Shared, 0)) },
	"simultaneous writers": func(i int) []history.Record { return recordList(longHold(i, history.Exclusive, 0)) },
	"simultaneous permits": func(i int) []history.Record { return recordList(longHold(i, history.Permit, 2)) },
	"writers and faults": func(i int) []history.Record {
		return recordList(longHold(i, history.Exclusive, 0), history.Record{Kind: history.Fault, Text: "0s node 1 flush"})
	},
	"names and faults": func(i int) []history.Record {
		at := time.Duration(i) * time.Minute
		return recordList(
			history.Record{Kind: history.Try, Name: fmt.Sprint(i), Return: 1000 * time.Hour, Outcome: history.Fail},
			history.Record{Kind: history.Fault, Call: at, Return: at, Text: "0s client 1 kill-client"},
		)
	},
}

func longHold(i int, mode history.Mode, permits int) history.Record {
	return history.Record{
		Kind: history.Hold, Client: i, Name: "x", Mode: mode, Permits: permits, Token: uint64(i + 1),
		Call: time.Duration(i), Return: time.Duration(i), End: time.Hour, How: history.Released,
	}
}

func largeHistory(name string, n int) (records []history.Record) {
	for i := range n {
		records = append(records, largeHistories[name](i)...)
	}
	return records
}

var strictHeader = history.Header{Plan: defaultPlan, Leases: true, Tokens: true, Progress: true}

// Ten times as many records may allocate at most 25 times as much memory. The test measures allocations instead of time
// because they do not depend on the load of the machine.
func TestCheckersAreNotQuadratic(t *testing.T) {
	for name := range largeHistories {
		allocated := func(n int) uint64 {
			records := largeHistory(name, n)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			Records(strictHeader, records, Tally{})
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		if few, many := allocated(200), allocated(2000); many > 25*few {
			t.Errorf("%s: size 200 allocates %d KiB, and size 2000 allocates %d KiB", name, few>>10, many>>10)
		}
	}
}

// A gap of 2^62 store accesses is reported as missing records, without iterating over it or overflowing.
func TestHugeGapInTheStore(t *testing.T) {
	const huge = 1 << 62
	records := recordList(
		history.Record{Kind: history.Read, Name: "x", Outcome: history.OK, Order: huge + 1, Value: huge},
		history.Record{Kind: history.Read, Name: "y", Outcome: history.OK, Order: huge + 1, Value: huge},
		history.Record{Kind: history.Final, Name: "x", Value: huge},
	)
	if got := findingCounts(t, Records(strictHeader, records, Tally{}).Result("store")); got != "missing" {
		t.Errorf("found %q", got)
	}
}

// The read shows that three writes happened. The unanswered write accounts for the second, even though nothing accounts
// for the first, so two writes are missing.
func TestUnexplainedWritesAreCountedExactly(t *testing.T) {
	h, records := mustParseHistory(t, "write saw=1 value=2 outcome=unknown\nread order=4 value=3")
	found := Records(h, records, Tally{}).Result("store").Findings
	if len(found) != 1 || !strings.Contains(found[0].Text, "2 accesses that the store accepted (including at least 2 writes)") {
		t.Errorf("found %+v", found)
	}
}

func BenchmarkLargeHistories(b *testing.B) {
	for name := range largeHistories {
		records := largeHistory(name, 10_000)
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				Records(strictHeader, records, Tally{})
			}
		})
	}
}
