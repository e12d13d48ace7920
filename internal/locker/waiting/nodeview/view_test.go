package nodeview

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// A poll lists slots 0 and 1 and an earlier waiter, and the node then offers slot 1. If slot 0 stayed
// in the view, the call would ask for it, and race with the earlier waiter.
func TestOfferThatOvertakesAPollReplacesItsFreeSlots(t *testing.T) {
	earlier := protocol.QueueEntry{Waiter: "10000|earlier", Ticket: 1}
	own := protocol.QueueEntry{Waiter: "10000|own", Ticket: 2}
	var previous View
	previous.RecordOffer(time.Unix(1, 0), 100, 1, own)

	polled := View{FreeSlots: []int{0, 1}, OtherEntries: []protocol.QueueEntry{earlier}}
	polled.KeepNewerOffers(&previous)
	if !slices.Equal(polled.FreeSlots, []int{1}) {
		t.Errorf("free slots: got %v, want only the offered slot 1", polled.FreeSlots)
	}
}

// The local call has ticket 5. A poll lists the first entry and the first writer, which may be the Locker's own.
func TestOwnWriterAtTheEndOfTheListHidesOtherWriters(t *testing.T) {
	type entries = []protocol.QueueEntry
	local := writer("a", 5)
	for name, test := range map[string]struct {
		listed, others entries
		mayHide        bool
	}{
		"an earlier own writer":      {entries{writer("a", 1)}, nil, true},
		"the local call itself":      {entries{local}, nil, false},
		"an own reader":              {entries{reader("a", 1)}, nil, false},
		"a writer of another Locker": {entries{writer("b", 1)}, entries{writer("b", 1)}, false},
	} {
		view := View{OtherEntries: test.others}
		view.RecordEndOfList(test.listed)
		if got := view.MayHideWriterAheadOf(local); got != test.mayHide {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
