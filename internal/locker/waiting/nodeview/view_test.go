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
