package protocol

import (
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// This file has the operations that copy long locks to a node after its quarantine (R19).

// A page of long locks, which one request reads or copies, ends when it has reached either of these sizes. A node
// serves nobody else meanwhile, so a page should take it a few milliseconds at most. Slow links get smaller pages.
const (
	LongLocksPerPage  = 500
	LongLockPageBytes = 256 << 10
)

// MaxTombstones is how many tombstones a node keeps. They take about 1.5 MB.
const MaxTombstones = 10_000

// LongLock is an entry in a node's list of the locks whose TTL is above the MaxTTL.
type LongLock struct {
	Entry
	// Left is the remaining life of the value. It is 0 for a value that is gone.
	Left time.Duration
}

// FirstPage returns the locks that fill one page, whose keys and values exceed maxBytes by less than one lock. maxBytes
// must be positive.
func FirstPage(locks []LongLock, maxBytes int) []LongLock {
	bytes := 0
	for count, lock := range locks {
		if count == LongLocksPerPage || bytes >= maxBytes {
			return locks[:count]
		}
		bytes += len(lock.Key) + len(lock.Value)
	}
	return locks
}

// LongLockStep says what a [CatchUp] does about long locks.
type LongLockStep string

const (
	// LongLocksDone lets the node vote: there are no long locks, or they were copied.
	LongLocksDone LongLockStep = ""
	// ProbeBeforeCopy does not let the node vote. The request is granted if only the copy is missing for that.
	ProbeBeforeCopy LongLockStep = "probe"
	// WaitOutLongLocks lets the node vote only if every long lock that it may have forgotten has expired.
	WaitOutLongLocks LongLockStep = "wait"
)

// longLockFields has the fields of a Reply that concern long locks. They are behind a pointer because few replies need
// them, and a Reply is copied often.
type longLockFields struct {
	locks           []LongLock
	unread          int
	tombstone       Tombstone
	ttl             time.Duration
	hasPlaceholders bool
}

// orZero returns the fields, which are all zero if f is nil.
func (f *longLockFields) orZero() longLockFields {
	if f == nil {
		return longLockFields{}
	}
	return *f
}

// listSummary returns the fields that say what a node lists, or nil if it lists neither long locks nor placeholders.
func listSummary(longLockTTL time.Duration, hasPlaceholders bool) *longLockFields {
	if longLockTTL == 0 && !hasPlaceholders {
		return nil
	}
	return &longLockFields{ttl: longLockTTL, hasPlaceholders: hasPlaceholders}
}

// ReadLongLocks is a request that reads one page of a node's list of long locks; see [LongLockPage].
type ReadLongLocks struct {
	// Cursor is empty for the first page, and otherwise the Cursor of the page before.
	Cursor string
	// Placeholders selects the list of placeholders instead (R11). Those that the client may not copy are reported as gone.
	Placeholders bool
	// MaxBytes is the size at which the page ends; see [FirstPage]. 0 stands for LongLockPageBytes.
	MaxBytes int
}

func (r ReadLongLocks) Request() Request { return Request{Op: OpReadLongLocks, Parameters: r} }

// LongLockPage is the reply to a ReadLongLocks.
type LongLockPage struct {
	// Votes says that the node has caught up itself.
	Votes bool
	// Data changes when the node loses data. Pages that differ in it do not belong to one list.
	Data string
	// Cursor is where the next page begins. It is empty after the last page.
	Cursor string
	// Locks are the entries on this page.
	Locks []LongLock
	// Unread is the number of entries after this page.
	Unread int
}

// LongLockPageOf reads the reply to a ReadLongLocks.
func LongLockPageOf(reply *Reply) LongLockPage {
	return LongLockPage{
		Votes:  reply.Vote == quorum.Granted,
		Data:   reply.Identity,
		Cursor: reply.Key,
		Locks:  reply.long.orZero().locks,
		Unread: reply.long.orZero().unread,
	}
}

func (p LongLockPage) Reply() Reply {
	return Reply{Vote: GrantedIf(p.Votes), Identity: p.Data, Key: p.Cursor, long: &longLockFields{locks: p.Locks, unread: p.Unread}}
}

// CopyLongLocks is a request that sets long locks on a node that has not caught up yet. The node refuses if it
// votes already, or if it is another copy's turn.
type CopyLongLocks struct {
	// Copier is a random text that is the same in all requests of one copy.
	Copier string
	// Turn is for how long the node refuses other copies from now on. With 0 the request only ends the turn.
	Turn time.Duration
	// SurveyedAt is [CatchUp.SurveyedAt]. The node refuses if it has lost data since.
	SurveyedAt uint64
	// Locks are the locks to set. Those whose Left is 0 are pruned instead.
	Locks []LongLock
}

func (c CopyLongLocks) Request() Request { return Request{Op: OpCopyLongLocks, Parameters: c} }

// LongLocksIn returns the locks of a CopyLongLocks, or the placeholders of a CopyPlaceholders.
func LongLocksIn(req *Request) []LongLock {
	if req.Op == OpCopyPlaceholders {
		return ParametersOf[CopyPlaceholders](req).Placeholders
	}
	return ParametersOf[CopyLongLocks](req).Locks
}

// FindTombstone is a request that asks a node whether it has seen the end of a long lock; see [Tombstone].
type FindTombstone Entry

func (f FindTombstone) Request() Request {
	return Request{Op: OpFindTombstone, Key: f.Key, Value: f.Value}
}

// Tombstone is the reply to a FindTombstone. Its numbers are those of find-tombstones.lua.
type Tombstone int64

const (
	// NoTombstone proves nothing: the node may never have had the value, or may have forgotten its release.
	NoTombstone Tombstone = iota
	// TombstoneOfRelease means that the value was released permanently.
	TombstoneOfRelease
	// TombstoneOfForce means that a ForceUnlock has deleted the value on this node. It may be held on the others.
	TombstoneOfForce
)

// TombstoneOf reads the reply to a FindTombstone.
func TombstoneOf(reply *Reply) Tombstone { return reply.long.orZero().tombstone }

func (t Tombstone) Reply() Reply {
	if t == NoTombstone {
		return Reply{Vote: quorum.Refused}
	}
	return Reply{Vote: quorum.Granted, long: &longLockFields{tombstone: t}}
}
