// Package slotlist combines the lists of free semaphore slots that the nodes report (R15). It does
// no I/O.
//
// Each node lists its free slots in ascending order, in pages of at most protocol.MaxFreeSlotsListed, one page per
// reply. A permit that was acquired on a bare majority leaves its slot free on the other nodes, so after many races a
// page may contain only slots that are not free on a majority. [Free] finds the usable slots in the nodes' pages, and
// [NextPage] returns where to continue the search.
package slotlist

import (
	"slices"

	"github.com/quorumlock/redlock/internal/protocol"
)

// Free returns, in ascending order, the slots that at least minNodes nodes list as free. Each element of pages is
// the list of one node.
func Free(pages [][]int, minNodes int) (free []int) {
	listed := slices.Concat(pages...)
	slices.Sort(listed)
	for i, slot := range listed {
		isFirstOccurrence := i == 0 || listed[i-1] != slot
		lastNeeded := i + minNodes - 1
		if isFirstOccurrence && lastNeeded < len(listed) && listed[lastNeeded] == slot {
			free = append(free, slot)
		}
	}
	return free
}

// NextPage returns the slot at which the nodes should continue to list their free slots. Each element of pages is
// one node's last list. The result is 0 if no later slot can be free on minNodes nodes.
func NextPage(pages [][]int, minNodes int) int {
	completeUpTo := -1 // Up to this slot, no page has been truncated.
	for _, page := range pages {
		if mayBeTruncated(page) && (completeUpTo < 0 || page[len(page)-1] < completeUpTo) {
			completeUpTo = page[len(page)-1]
		}
	}
	if completeUpTo < 0 {
		return 0
	}
	var candidates []int // Each node contributes the next slot that may be free on that node.
	for _, page := range pages {
		index, _ := slices.BinarySearch(page, completeUpTo+1)
		if index < len(page) {
			candidates = append(candidates, page[index])
		} else if mayBeTruncated(page) {
			candidates = append(candidates, completeUpTo+1)
		}
	}
	if len(candidates) < minNodes {
		return 0
	}
	slices.Sort(candidates)
	return candidates[minNodes-1]
}

// mayBeTruncated reports whether the node may have more free slots than a page shows. A node sweeps again only when
// fewer than 100 vacancies are left (see vacancies.lua), so any page of 100 or more may be incomplete.
//
// A small semaphore has no further page. Nobody asks for one, since 100 free slots are enough for the largest set.
func mayBeTruncated(page []int) bool { return len(page) >= protocol.MaxSlotsReadDirectly }
