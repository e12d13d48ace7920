package protocol

// This file has the requests that inspect locks or administer a fleet, with their replies.

import "time"

// MaxListedReaders is how many readers the reply to an Inspect lists at most: those that expire first.
const MaxListedReaders = 100

// Inspect is a request that reads who holds a key. The vote is Granted if the key exists.
type Inspect struct {
	Key string
	// ListsAll has the reply list all readers, or all values of a barrier.
	ListsAll bool
	// CutsValue allows the reply to shorten the key's content; see [CutValue].
	CutsValue bool
}

func (i Inspect) Request() Request {
	return Request{Op: OpInspect, Key: i.Key, ListsAll: i.ListsAll, CutsValue: i.CutsValue}
}

// Force is a request that takes a lock away from its holders. The vote is Granted if it has deleted anything.
// A key whose Redis type is not that of a lock is left alone.
type Force struct {
	Key string
	// Values are the only values to delete, so that the request leaves later holders and application data alone.
	Values []string
}

func (f Force) Request() Request {
	req := Request{Op: OpForce, Key: f.Key}
	for _, value := range f.Values {
		req.All = append(req.All, Entry{Key: f.Key, Value: value})
	}
	return req
}

// Scan is a request that lists one page of the keys that hold locks; see [NextPage].
type Scan struct {
	// Pattern is the glob pattern that the keys must match.
	Pattern string
	// Cursor is empty for the first page, and then the Key of the previous reply.
	Cursor string
}

func (s Scan) Request() Request { return Request{Op: OpScan, Parameters: s} }

// Vouch is a request that lets a new node vote immediately, without a quarantine. Unless it is forced, a node refuses
// if it already has an epoch (a membership record).
type Vouch struct {
	// Identity is the ID of the node's data, as an earlier Survey reported it. The node refuses if the ID
	// has changed, as it does in a restart.
	Identity string
	// Floor is the number that the node's tokens must stay above.
	Floor uint64
	// Deadline is the node's time in µs after which the Vouch is refused. With 0 there is no deadline.
	Deadline uint64
	// MaxTTL is the MaxTTL that the node gets. It must be positive.
	MaxTTL time.Duration
	// Force replaces an epoch under which the node does not vote. The node keeps the MaxTTL of that epoch if it is
	// longer. A node that votes already stays as it is, and agrees.
	Force bool
}

func (v Vouch) Request() Request { return Request{Op: OpVouch, Parameters: v} }

// SetMaxTTL is a request that changes a node's MaxTTL. The reply has the old MaxTTL. A node without an
// epoch (a membership record) refuses.
type SetMaxTTL struct {
	// MaxTTL is the new MaxTTL.
	MaxTTL time.Duration
}

func (s SetMaxTTL) Request() Request {
	return Request{Op: OpSetMaxTTL, TTL: s.MaxTTL}
}

// NextPage returns the request that continues a Survey or a Scan after a reply. more is false if
// the reply was the last page.
func NextPage(req Request, reply *Reply) (next Request, more bool) {
	switch parameters := req.Parameters.(type) {
	case Survey:
		parameters.Cursor = reply.Key
		req.Parameters = parameters
	case Scan:
		parameters.Cursor = reply.Key
		req.Parameters = parameters
	}
	return req, reply.State == StateMore
}
