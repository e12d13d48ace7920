package nodeview

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/waiting/nodeclock"
	"github.com/quorumlock/redlock/internal/protocol"
)

func entryOf(locker, rest string, ticket uint64) protocol.QueueEntry {
	value := strings.Repeat(locker, protocol.LockerIDLength) + rest
	return protocol.QueueEntry{Waiter: protocol.WaiterName(value, time.Second), Ticket: ticket}
}

func writer(locker string, ticket uint64) protocol.QueueEntry { return entryOf(locker, "w", ticket) }

func reader(locker string, ticket uint64) protocol.QueueEntry {
	return entryOf(locker, protocol.ReaderMark, ticket)
}

func multiLockEntry(size int, ticket uint64) protocol.QueueEntry {
	return entryOf("s", protocol.WithSetSize("s", size), ticket)
}

// viewWithFreeSlots returns the view after a poll that has found the lowest slots free, and has listed these waiters.
func viewWithFreeSlots(free int, listed ...protocol.QueueEntry) View {
	v := View{OtherEntries: listed}
	for slot := range free {
		v.FreeSlots = append(v.FreeSlots, slot)
	}
	return v
}

// withOfferToTicket returns the view after the node has offered slot 0 to the local entry with this ticket.
func withOfferToTicket(v View, ticket uint64) View {
	v.RecordOffer(at(1), 1, 0, writer("z", ticket))
	return v
}

func at(seconds int64) time.Time { return time.Unix(seconds, 0) }

// The local entry has ticket 10, and lower tickets are ahead of it. In the mixed queue these are two writers, a reader
// and a multi-lock that needs four slots.
func TestSlotsNeededAhead(t *testing.T) {
	const ticket = 10
	mixed := viewWithFreeSlots(1, writer("a", 1), reader("b", 2), writer("a", 3), multiLockEntry(4, 4), writer("c", 11))
	tests := []struct {
		name       string
		view       View
		isReader   bool
		hasStalled bool
		want       int
	}{
		{"a writer waits for all earlier waiters", mixed, false, false, 7},
		{"a reader does not wait for readers", mixed, true, false, 6},
		{"a multi-lock is not skipped in a stalled queue", mixed, false, true, 4},
		{"an offer shows that nobody is ahead", withOfferToTicket(mixed, ticket), true, false, 0},
		{"a later reader may be behind an unlisted writer", withOfferToTicket(viewWithFreeSlots(0, writer("a", 1)), 5), true, false, 1},
		{"a reader skips an unlisted writer in a stalled queue", withOfferToTicket(viewWithFreeSlots(0, writer("a", 1)), 5), true, true, 0},
		{"a reader that has left hides no writer", withOfferToTicket(viewWithFreeSlots(0, reader("a", 1)), 5), true, false, 0},
		{"an offer says nothing about later waiters", withOfferToTicket(viewWithFreeSlots(0, multiLockEntry(3, 7)), 5), false, false, 3},
	}
	for _, test := range tests {
		if got := test.view.SlotsNeededAhead(writer("z", ticket), test.isReader, test.hasStalled); got != test.want {
			t.Errorf("%s: %d slots are needed ahead, want %d", test.name, got, test.want)
		}
	}
}

// The local entry has ticket 10, and must leave enough permits for waiters with lower tickets. Each view is one node's.
func TestPermitsNeededAhead(t *testing.T) {
	const ticket = 10
	tests := []struct {
		name       string
		views      Views
		hasStalled bool
		want       int
	}{
		{"a stale entry on a minority delays nobody", Views{viewWithFreeSlots(1, multiLockEntry(5, 1)), viewWithFreeSlots(1), viewWithFreeSlots(1, writer("a", 1))}, false, 1},
		{"a node without a free slot is ignored", Views{viewWithFreeSlots(1, multiLockEntry(5, 1)), viewWithFreeSlots(0), viewWithFreeSlots(1)}, false, 5},
		{"an offer lets its own entry pass", Views{withOfferToTicket(viewWithFreeSlots(0, multiLockEntry(2, 1)), ticket)}, false, 0},
		{"an offer lets no later entry pass", Views{withOfferToTicket(viewWithFreeSlots(0, multiLockEntry(2, 1)), 5)}, false, 2},
		{"a stalled queue is skipped", Views{withOfferToTicket(viewWithFreeSlots(0, writer("a", 1)), 5)}, true, 0},
	}
	for _, test := range tests {
		if got := test.views.PermitsNeededAhead(writer("z", ticket), test.hasStalled); got != test.want {
			t.Errorf("%s: %d permits are needed ahead, want %d", test.name, got, test.want)
		}
	}
}

// The node offers slots 3 and 5, and a poll reports slot 0. Whichever happened later on the node counts.
func TestKeepNewerOffers(t *testing.T) {
	var previous View
	for _, slot := range []int{5, 3, 5} {
		previous.RecordOffer(at(10), 100, slot, writer("z", 1))
	}
	tests := []struct {
		name string
		poll nodeclock.Sample
		want []int
	}{
		{"the poll came first", nodeclock.Sample{PollStart: at(9), NodeMicros: 99}, []int{3, 5}},
		{"both came in one microsecond", nodeclock.Sample{PollStart: at(9), NodeMicros: 100}, []int{3, 5}},
		{"the offers came first", nodeclock.Sample{PollStart: at(9), NodeMicros: 101}, []int{0}},
		{"the node's clock was set back after the offers", nodeclock.Sample{PollStart: at(11), NodeMicros: 99}, []int{0}},
	}
	for _, test := range tests {
		v := viewWithFreeSlots(1)
		v.Clock = test.poll
		v.KeepNewerOffers(&previous)
		if !slices.Equal(v.FreeSlots, test.want) {
			t.Errorf("%s: the free slots are %v, want %v", test.name, v.FreeSlots, test.want)
		}
	}
}

// MarkTaken must also clear the recorded release of slot 0, which would otherwise keep MayHaveFreeSlot true.
func TestMarkTaken(t *testing.T) {
	tests := []struct {
		name          string
		view          View
		slot          int
		byReader      bool
		free          []int
		admitsReaders bool
	}{
		{"a call for a permit takes one slot", viewWithFreeSlots(3), 1, false, []int{0, 2}, true},
		{"a writer takes everything", viewWithFreeSlots(1), AllSlots, false, nil, false},
		{"a reader leaves the lock open to readers", viewWithFreeSlots(1), AllSlots, true, nil, true},
		{"a reader opens no node that a writer has", viewWithFreeSlots(0), AllSlots, true, nil, false},
		{"a writer closes a node that readers have", View{HeldByReaders: true}, AllSlots, false, nil, false},
	}
	for _, test := range tests {
		v := test.view
		v.RecordRelease(0)
		v.MarkTaken(test.slot, test.byReader)
		if !slices.Equal(v.FreeSlots, test.free) || v.AdmitsReaders() != test.admitsReaders || v.MayHaveFreeSlot() != (test.free != nil) {
			t.Errorf("%s: the view is %+v", test.name, v)
		}
	}
}

func TestReleasedSlotCountsOnceOnEachNode(t *testing.T) {
	views := Views{viewWithFreeSlots(3), viewWithFreeSlots(0), viewWithFreeSlots(0)}
	views[0].RecordRelease(0)
	views[1].RecordRelease(2)
	views[1].RecordRelease(1)
	if got := views.CountFreeOrReleasedSlots(); got != 2 {
		t.Errorf("%d slots may be free on a majority, want 2", got)
	}
	if free := views.FreeSlots(); len(free) > 0 {
		t.Errorf("the slots %v count as free, although no node has said whose turn it is", free)
	}
}

func TestOneNodeShowsReadersButOnlyAMajorityShowsWaiters(t *testing.T) {
	busy := viewWithFreeSlots(0, writer("a", 1))
	busy.HeldByReaders = true
	for busyNodes, want := range [][]bool{{false, false}, {true, false}, {true, true}} {
		views := append(make(Views, 3-busyNodes), slices.Repeat(Views{busy}, busyNodes)...)
		if got := []bool{views.AnyHeldByReaders(), views.OthersWait()}; !slices.Equal(got, want) {
			t.Errorf("with %d such nodes, readers and waiters are seen as %v, want %v", busyNodes, got, want)
		}
	}
}

func TestFirstWaiterForAFreeSlotIsTheEarliestOnANodeThatHasOne(t *testing.T) {
	want := writer("b", 2)
	views := Views{viewWithFreeSlots(0, writer("a", 1)), viewWithFreeSlots(1, writer("c", 3)), viewWithFreeSlots(1), viewWithFreeSlots(1, want), viewWithFreeSlots(1, writer("d", 4))}
	if got := views.FirstOtherWithFreeSlot(); got != want {
		t.Errorf("the first is %v, want %v", got, want)
	}
}

func TestNewestViewIsThatOfTheLatestPoll(t *testing.T) {
	views := make(Views, 3)
	for i, start := range []int64{1, 3, 2} {
		views[i].Clock.PollStart = at(start)
	}
	if got := views.Newest(); got != &views[1] {
		t.Errorf("the newest view is from %v", got.Clock.PollStart)
	}
}

func TestNextExpiryIsWhenAMajorityMayBeFree(t *testing.T) {
	until := func(seconds int64) View { return View{NextExpiry: at(seconds)} }
	tests := []struct {
		name   string
		views  Views
		isLock bool
		want   time.Time
	}{
		{"held everywhere", Views{until(30), until(40), until(20)}, true, at(30)},
		{"free on one node", Views{until(30), viewWithFreeSlots(1), until(20)}, true, at(20)},
		{"free on a majority", Views{until(30), viewWithFreeSlots(1), viewWithFreeSlots(1)}, true, time.Time{}},
		{"held forever on a majority", Views{until(30), {}, {}}, true, time.Time{}},
		{"an expiry has passed", Views{until(10), until(40), until(20)}, true, at(40)},
		{"a free permit may be another slot", Views{until(30), viewWithFreeSlots(1), until(20)}, false, at(30)},
	}
	for _, test := range tests {
		if got, ok := test.views.NextExpiry(at(10), test.isLock); !got.Equal(test.want) || ok == test.want.IsZero() {
			t.Errorf("%s: got %v, %v, want %v", test.name, got, ok, test.want)
		}
	}
}
