package nodeview

import (
	"math"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/waiting/slotlist"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// Views holds one View for each node of the fleet, indexed by node.
type Views []View

func (views Views) majority() int { return quorum.Majority(len(views)) }

// Count returns the number of views that satisfy the predicate.
func (views Views) Count(predicate func(*View) bool) (n int) {
	for i := range views {
		if predicate(&views[i]) {
			n++
		}
	}
	return n
}

// OnMajority reports whether the views of a majority of the nodes satisfy the predicate.
func (views Views) OnMajority(predicate func(*View) bool) bool {
	return views.Count(predicate) >= views.majority()
}

// OthersWait reports whether a majority of the nodes lists waiters from outside the local queues.
func (views Views) OthersWait() bool {
	return views.OnMajority(func(v *View) bool { return len(v.OtherEntries) > 0 })
}

// AnyHeldByReaders reports whether readers hold the lock on at least one node.
func (views Views) AnyHeldByReaders() bool {
	return views.Count(func(v *View) bool { return v.HeldByReaders }) > 0
}

// FreeSlots returns, in ascending order, the slots that are free on a majority of the nodes.
func (views Views) FreeSlots() []int {
	pages := make([][]int, len(views))
	for i := range views {
		pages[i] = views[i].FreeSlots
	}
	return slotlist.Free(pages, views.majority())
}

// CountFreeOrReleasedSlots returns how many slots are free, or have been released since the poll, on a majority of
// the nodes.
func (views Views) CountFreeOrReleasedSlots() int {
	pages := make([][]int, len(views))
	for i := range views {
		pages[i] = slices.Concat(views[i].FreeSlots, views[i].releasedSlots)
		slices.Sort(pages[i])
		pages[i] = slices.Compact(pages[i])
	}
	return len(slotlist.Free(pages, views.majority()))
}

// PermitsNeededAhead returns how many free slots of a semaphore entry must leave to earlier waiters. It asks each
// node that has a free slot, and returns the smallest number that is enough for a majority of the nodes. So a stale
// entry on a minority delays nobody. If no majority has a free slot, the result is very large.
func (views Views) PermitsNeededAhead(entry protocol.QueueEntry, hasStalled bool) int {
	needed := make([]int, len(views))
	for i := range views {
		needed[i] = math.MaxInt32
		if views[i].HasFreeSlot() {
			needed[i] = views[i].permitsNeededAhead(entry, hasStalled)
		}
	}
	slices.Sort(needed)
	return needed[views.majority()-1]
}

// FirstOtherWithFreeSlot returns the earliest of the OtherEntries of the nodes that have a free slot. The result
// is the zero entry if there is none.
func (views Views) FirstOtherWithFreeSlot() (first protocol.QueueEntry) {
	for i := range views {
		v := &views[i]
		if !v.HasFreeSlot() || len(v.OtherEntries) == 0 {
			continue
		}
		if first.Waiter == "" || v.OtherEntries[0].Before(first) {
			first = v.OtherEntries[0]
		}
	}
	return first
}

// Newest returns the view whose node has replied successfully to the most recent poll.
func (views Views) Newest() *View {
	newest := &views[0]
	for i := range views {
		if views[i].Clock.PollStart.After(newest.Clock.PollStart) {
			newest = &views[i]
		}
	}
	return newest
}

// NextExpiry returns the earliest time at which enough keys may have expired to free a slot on a
// majority of the nodes. For a lock, the nodes on which the lock is already free count toward that
// majority. The result ok is false if the views predict no such time.
func (views Views) NextExpiry(now time.Time, isLock bool) (at time.Time, ok bool) {
	nodesNeeded := views.majority()
	if isLock {
		nodesNeeded -= views.Count((*View).HasFreeSlot)
	}
	var expiries []time.Time
	for i := range views {
		if views[i].NextExpiry.After(now) {
			expiries = append(expiries, views[i].NextExpiry)
		}
	}
	if nodesNeeded < 1 || nodesNeeded > len(expiries) {
		return time.Time{}, false
	}
	slices.SortFunc(expiries, time.Time.Compare)
	return expiries[nodesNeeded-1], true
}
