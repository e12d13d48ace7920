package waiting

import "github.com/quorumlock/redlock/internal/locker/waiting/slotlist"

// chooseNextFreeSlotPage decides at which slot the nodes start to list free slots in the next poll. A reply has room
// for only one page of slots. Polls stay on a page that has enough free slots, and wrap around after the last page.
func (a *agent) chooseNextFreeSlotPage(poll *Poll) {
	if poll.number < a.pollsStarted {
		return // The replies to a later poll will choose the page.
	}
	pages := make([][]int, len(poll.replies))
	for i, reply := range poll.replies {
		pages[i] = reply.Free
	}
	free := slotlist.Free(pages, a.machine.majority())
	switch {
	case len(free) < a.freeSlotsNeeded():
		a.freeSlotPageStart = slotlist.NextPage(pages, a.machine.majority())
		if a.freeSlotPageStart > 0 && a.callCount > 0 {
			a.pollNow()
		}
	case poll.Request.FirstSlot > 0:
		a.freeSlotPageStart = free[0]
	default:
		a.freeSlotPageStart = 0
	}
}

// freeSlotsNeeded returns how many free slots a poll should find. That is the most permits wanted by the first
// local writer, or by any call that has left the queue to let others go first.
func (a *agent) freeSlotsNeeded() int {
	needed := 1
	if first := a.nonReaderQueue.first(); first != nil {
		needed = max(needed, first.call.Size)
	}
	for _, entry := range a.givenWayEntries {
		needed = max(needed, entry.call.Size)
	}
	return needed
}
