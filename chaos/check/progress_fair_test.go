package check

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// fairCalls is a history of forty calls for one lock, 5 ms apart, in which each of the first swaps pairs is served in
// the wrong order. That is too little for any single call to count as overtaken. All calls are of one process, which has
// first waited at firstWait ms. The first of the forty comes at 1010 ms.
func fairCalls(swaps int, features string, firstWait int) string {
	var lines strings.Builder
	fmt.Fprintln(&lines, "plan clients 50\nplan share 50")
	fmt.Fprintf(&lines, "hold %d %d 1300\n", firstWait, firstWait+1)
	for i := range 40 {
		turn := i
		if i < 2*swaps {
			turn = i ^ 1
		}
		served := 1301 + 5*turn
		fmt.Fprintf(&lines, "hold %d %d %d features=%s\n", 1010+5*i, served, served+4, features)
	}
	return lines.String()
}

func TestFewFairCallsMayBeOvertaken(t *testing.T) {
	for _, c := range []struct {
		swaps     int
		features  string
		firstWait int
		want      string
	}{
		{swaps: 4, features: "fair"},
		{swaps: 5, features: "fair", want: "overtaken"},
		{swaps: 5, features: "fair", firstWait: 1000},
		{swaps: 20, features: "lease"},
	} {
		h, records := parse(t, fairCalls(c.swaps, c.features, c.firstWait))
		h.RoundTrip = time.Millisecond
		if got := counted(t, Records(h, records, Tally{}).Result("progress")); got != c.want {
			t.Errorf("%+v: found %q", c, got)
		}
	}
}
