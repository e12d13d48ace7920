package check

import (
	"strings"
	"testing"
)

// The first client calls at 100 ms and holds the lock, and the second client acquires it at 500 ms.
func TestDoubleGrantNamesTheFaultsDuringTheHold(t *testing.T) {
	const holds = "hold 100 110 900 token=1\nhold 490 500 900 token=2\n"
	const pause = "fault 50 150 : 50ms +100ms node 2 pause\n"
	const reset = "fault 120 120 : 120ms node 3 reset\n"
	const flush = "fault 300 300 : 300ms node 1 flush\n"
	for name, c := range map[string]struct{ faults, want string }{
		"no fault":        {"", ""},
		"before the call": {"fault 90 90 : 90ms node 1 flush", ""},
		"after the grant": {"fault 510 510 : 510ms node 1 flush", ""},
		"data loss first": {reset + pause + flush, `"300ms node 1 flush", "50ms +100ms node 2 pause", "120ms node 3 reset"`},
		"many faults":     {strings.Repeat(flush, 4), strings.Repeat(`"300ms node 1 flush", `, 3) + "and others"},
	} {
		h, records := mustParseHistory(t, holds+c.faults)
		text := Records(h, records, Tally{}).Result("overlap").Findings[0].Text
		if _, got, _ := strings.Cut(text, "; faults during that hold: "); got != c.want {
			t.Errorf("%s: %s", name, text)
		}
	}
}
