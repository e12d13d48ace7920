package protocol

import (
	"slices"
	"strings"
)

// MarkMemoryAsOwned says that the strings and slices of a request belong to the library, so that OwnMemory need not
// copy them.
func MarkMemoryAsOwned(req *Request) { req.ownsMemory = true }

// OwnMemory replaces the strings and slices of a request by copies, because an application may reuse their memory while
// the request is in flight.
func OwnMemory(req *Request) {
	if req.ownsMemory {
		return
	}
	req.Key = strings.Clone(req.Key)
	req.Value = strings.Clone(req.Value)
	req.Other = strings.Clone(req.Other)
	req.Next = strings.Clone(req.Next)
	req.Suffix = strings.Clone(req.Suffix)
	req.Standing = Standing(strings.Clone(string(req.Standing)))
	req.Announce = MessageKind(strings.Clone(string(req.Announce)))
	req.All = slices.Clone(req.All)
	for i, entry := range req.All {
		req.All[i] = Entry{Key: strings.Clone(entry.Key), Value: strings.Clone(entry.Value)}
	}
	req.QueueEntries = slices.Clone(req.QueueEntries)
	for i, entry := range req.QueueEntries {
		req.QueueEntries[i].Waiter = strings.Clone(entry.Waiter)
	}
	req.prepared = nil // The prepared arguments refer to the original strings.
}
