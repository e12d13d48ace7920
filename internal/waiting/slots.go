package waiting

import "github.com/quorumlock/redlock/internal/waiting/slotlist"

// chooseNextPage decides at which slot the nodes start to list free slots in the next poll. The agent
// stays on a page that has enough free slots, and wraps around to the first page after the last.
func (a *agent) chooseNextPage(poll *Poll) {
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
		a.pageStart = slotlist.NextPage(pages, a.machine.majority())
		if a.pageStart > 0 && a.callCount > 0 {
			a.pollNow()
		}
	case poll.Request.FirstSlot > 0:
		a.pageStart = free[0]
	default:
		a.pageStart = 0
	}
}

// freeSlotsNeeded returns how many free slots a page must have to satisfy the first local writer, or
// any one set that has yielded.
func (a *agent) freeSlotsNeeded() int {
	needed := 1
	if first := a.writers.first(); first != nil {
		needed = max(needed, first.call.Size)
	}
	for _, entry := range a.yieldedEntries {
		needed = max(needed, entry.call.Size)
	}
	return needed
}
