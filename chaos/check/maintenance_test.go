package check

import (
	"testing"
	"time"
)

const maintenanceLines = "plan work maintenance\nplan maxpause 2s\n"

// A maintenance run fails if a lock is lost, locking pauses for too long, or no lock is held throughout a fault.
func TestCasesOfMaintenance(t *testing.T) {
	runStrictCases(t, "testdata/maintenance.txt", noRoundTrip, maintenanceLines)
}

// A finding names the client, the preceding fault and the client's error. Its From field is the start of the pause or
// the time of the loss. The times in the history are call, return and end, in milliseconds.
func TestFindingsOfMaintenance(t *testing.T) {
	h, records := mustParseHistory(t, maintenanceLines+`plan longttl 3s
		hold 0 1 4600 until=4500 how=lost name=chaos/1/longttl : lock lost: node 2 is in quarantine
		fault 1000 1500 nodes=1 : 1s +500ms node 1 kill-keep
		fault 2000 2500 nodes=2 : 2s +500ms node 2 kill-keep
		fault 5000 5500 nodes=3 : 5s +500ms node 3 kill-keep
		try 2100 2101 client=7 name=chaos/private/7 outcome=unknown : connection refused
		try 4000 4001 client=7 name=chaos/private/7 outcome=unknown : no quorum
		hold 6000 6001 6002 client=7 name=chaos/private/7`)
	found := Records(h, records, Tally{}).Result("maintenance").Findings
	want := []Finding{
		{From: 2100 * time.Millisecond, Text: `client 7 could not acquire a new lock for 3.901s starting at 2.1s, 100ms after the fault ` +
			`"2s +500ms node 2 kill-keep" began; the plan allows 2s; client error: no quorum`},
		{From: 4500 * time.Millisecond, Text: `client 1 lost chaos/1/longttl (TTL 3s) at 4.5s, 2.5s after the fault ` +
			`"2s +500ms node 2 kill-keep" began; held locks must survive maintenance; client error: lock lost: node 2 is in quarantine`},
	}
	if len(found) != len(want) {
		t.Fatalf("found %+v", found)
	}
	for i, f := range found {
		if f.Text != want[i].Text || f.From != want[i].From {
			t.Errorf("from %v: %s\nwant from %v: %s", f.From, f.Text, want[i].From, want[i].Text)
		}
	}
}
