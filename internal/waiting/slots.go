package waiting

import (
	"slices"

	"github.com/quorumlock/redlock/node"
)

// FreeSlots returns, in rising order, the slots that are free on at least so many nodes. It takes
// the list of each node.
func FreeSlots(lists [][]int, nodes int) (free []int) {
	listed := slices.Concat(lists...)
	slices.Sort(listed)
	for i, slot := range listed {
		isFirst := i == 0 || listed[i-1] != slot
		if last := i + nodes - 1; isFirst && last < len(listed) && listed[last] == slot {
			free = append(free, slot)
		}
	}
	return free
}

// NextSlot returns the slot from which to go on listing, if more may be free on so many nodes than
// their lists show. Otherwise it returns 0.
//
// A node lists at most node.MaxFree slots. A permit that was won on a bare majority leaves its slot free
// on the other nodes, so after many races each node's list may be full of slots that no majority has.
func NextSlot(lists [][]int, nodes int) int {
	complete := -1 // All lists are complete up to this slot.
	for _, list := range lists {
		if len(list) >= node.MaxFree && (complete < 0 || list[len(list)-1] < complete) {
			complete = list[len(list)-1]
		}
	}
	if complete < 0 {
		return 0
	}
	var possible []int // for each node, the next slot that may be free there
	for _, list := range lists {
		if at, _ := slices.BinarySearch(list, complete+1); at < len(list) {
			possible = append(possible, list[at])
		} else if len(list) >= node.MaxFree {
			possible = append(possible, complete+1)
		}
	}
	if len(possible) < nodes {
		return 0
	}
	slices.Sort(possible)
	return possible[nodes-1]
}

// turnPage decides where the next poll begins to list free slots. It stays at a page that has enough,
// and returns to the first after the last.
func (a *agent) turnPage(poll *Poll) {
	if poll.number < a.begun {
		return // A later poll will decide.
	}
	lists := make([][]int, len(poll.replies))
	for i, reply := range poll.replies {
		lists[i] = reply.Free
	}
	free := FreeSlots(lists, a.m.majority())
	switch {
	case len(free) < a.slotsWanted():
		a.firstSlot = NextSlot(lists, a.m.majority())
		if a.firstSlot > 0 && a.calls > 0 {
			a.pollNow()
		}
	case poll.Request.FirstSlot > 0:
		a.firstSlot = free[0]
	default:
		a.firstSlot = 0
	}
}

// slotsWanted is how many free slots a page must have for the first call in line, and for each set
// that has yielded.
func (a *agent) slotsWanted() int {
	wanted := 1
	if p := a.writers.first(); p != nil {
		wanted = max(wanted, p.call.Size)
	}
	for _, p := range a.withdrawn {
		wanted = max(wanted, p.call.Size)
	}
	return wanted
}
