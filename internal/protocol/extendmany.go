package protocol

import (
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// ExtendMany is a request that stands for one [Extend] per entry, without a repair, a check or a token. Each entry
// succeeds or fails by itself; see [ExtendManyReply].
type ExtendMany struct {
	// Entries lists the keys, each with its holder's value.
	Entries []Entry
	// TTL is how long each key must live at least, from now on.
	TTL time.Duration
}

// ExtendManyFor returns the prepared ExtendMany that stands for these Extend requests, which must all have the same
// TTL. It reuses their prepared arguments, so each must have some.
func ExtendManyFor(extends []*Request) Request {
	entries := make([]Entry, len(extends))
	all := &PreparedEntries{Keys: make([]any, len(extends)), Values: make([]any, len(extends))}
	for i, extend := range extends {
		entries[i] = Entry{Key: extend.Key, Value: extend.Value}
		all.Keys[i] = extend.prepared.Key
		all.Values[i] = extend.prepared.Value
	}
	req := ExtendMany{Entries: entries, TTL: extends[0].TTL}.Request()
	req.prepareWithEntries(all)
	return req
}

// Request converts the ExtendMany to the generic Request that is sent to a node.
func (e ExtendMany) Request() Request {
	return Request{Op: OpExtendMany, All: e.Entries, TTL: e.TTL}
}

// ExtendManyReply is the reply to an ExtendMany that the node has executed. Its vote is Granted, whatever came of
// the entries.
type ExtendManyReply struct {
	// NotGranted has, by index, the reply for each entry that the node has not granted, and nil for the others. It is
	// empty if all were granted.
	NotGranted []*Reply
}

// ExtendManyReplyOf reads the reply to an ExtendMany.
func ExtendManyReplyOf(reply *Reply) ExtendManyReply {
	if reply.many == nil {
		return ExtendManyReply{}
	}
	return *reply.many
}

// Reply converts the ExtendManyReply to the generic Reply.
func (r ExtendManyReply) Reply() Reply { return Reply{Vote: quorum.Granted, Sent: true, many: &r} }

// ReplyForEntry returns the part of the reply to an ExtendMany that concerns the entry with this index.
func ReplyForEntry(reply *Reply, index int) *Reply {
	notGranted := ExtendManyReplyOf(reply).NotGranted
	if index < len(notGranted) && notGranted[index] != nil {
		return notGranted[index]
	}
	return reply
}

// entriesPerRequestCost is how many entries of an ExtendMany take about as long as one other request.
const entriesPerRequestCost = 4

// Cost returns the work for a request, as a multiple of that for a request about one lock.
func Cost(req *Request) int {
	if req.Op == OpExtendMany {
		return max(1, len(req.All)/entriesPerRequestCost)
	}
	return 1
}
