package broadcast

import (
	"slices"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// ReadersOnMajority returns the readers that a majority of the replies to an Inspect lists, in sorted order.
//
// A node whose list is cut off counts for every reader. It lists those that expire first, and one batch of renewals
// replaces all of these. So two nodes with the same thousand readers may list none in common.
func (t Tally) ReadersOnMajority() []string {
	cutLists := 0
	var listed []string
	wholeListsByReader := make(map[string]int)
	for _, reply := range t.Replies {
		listed = append(listed, reply.Readers...)
		if len(reply.Readers) >= protocol.MaxListedReaders {
			cutLists++
			continue
		}
		for _, reader := range reply.Readers {
			wholeListsByReader[reader]++
		}
	}
	slices.Sort(listed)
	var readers []string
	for _, reader := range slices.Compact(listed) {
		if wholeListsByReader[reader]+cutLists >= quorum.Majority(len(t.Replies)) {
			readers = append(readers, reader)
		}
	}
	return readers
}
