package check

import (
	"fmt"
	"testing"
)

// Pairs reports two features, or a feature and a fault, only if they overlap in time. The pause overlaps no call. The
// times in the history are call, return and end, in milliseconds.
func TestPairsMustOverlapInTime(t *testing.T) {
	h, records := mustParseHistory(t, `
		plan longttl 1m
		hold 0 1 100 features=shared,fair
		try 90 120 features=deadline
		hold 200 201 300 name=x/longttl
		fault 110 110 nodes=1 : 110ms node 1 flush
		fault 250 400 nodes=1 : 250ms +150ms node 1 cut
		fault 500 600 nodes=1 : 500ms +100ms node 1 pause`)
	const want = "[deadline with fair deadline with shared deadline with flush fair with shared longttl with cut]"
	if got := fmt.Sprint(Pairs(h, records)); got != want {
		t.Errorf("got pairs %s, want %s", got, want)
	}
}

// A call that never gets its lock does not count as extending or detaching it, even if it lists those features.
func TestPairsIgnoreHolderFeaturesOfFailedCalls(t *testing.T) {
	h, records := mustParseHistory(t, `
		try 0 100 features=fair,extend,detach,reentrant,maxhold,minhold
		hold 0 200 300 features=extend
		fault 50 50 nodes=1 : 50ms node 1 flush
		fault 250 260 nodes=1 : 250ms +10ms node 1 cut`)
	const want = "[extend with cut fair with flush]"
	if got := fmt.Sprint(Pairs(h, records)); got != want {
		t.Errorf("got pairs %s, want %s", got, want)
	}
}
