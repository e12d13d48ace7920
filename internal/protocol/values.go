package protocol

import (
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
)

// A value is the text that a holder stores in the key of its lock. It has these parts:
//
//	the ID of the Locker     so that a node knows whom to send a message about the value
//	"~"                      only for a reader
//	random text
//	"#" and a number         only while waiting for a permit: the slots of the semaphore; see also WithFairMark
//	"*" and a number         only while waiting as part of a set: the slots that the set needs
//	":" and metadata         only if the user gave any
//
// The Lua scripts read the same parts.
const (
	// LockerIDLength is the length of the Locker's ID, with which every value begins.
	LockerIDLength = 11
	// ReaderMark follows the Locker's ID in the value of a reader. A request with such a value affects
	// only that reader: an Acquire adds it to the lock's readers, and a Release removes it.
	ReaderMark = "~"
	// ReadersMarker is what the key of a lock holds while readers of the default namespace share it; see
	// [ReadersMarkerIn].
	ReadersMarker = "redlock:shared"
	// BarrierMarker is what the key of a lock holds in the default namespace, if the copy of a long lock has met
	// another value there; see barrier.lua.
	BarrierMarker = "redlock:barrier"
	// StemLength is the number of bytes at the start of a waiter's value that are kept when a key is
	// handed off to that waiter; see [Stem].
	StemLength = 30
	// SuffixLength is the length of the random text in the new value of a key that is handed off; see
	// [Handoff.Suffix].
	SuffixLength = 8

	// MaxWholeValue is the length above which [CutValue] shortens a value. The values of this library are shorter,
	// because their metadata has at most 1024 bytes.
	MaxWholeValue = 2000

	slotCountMark = "#"
	fairMark      = slotCountMark + "0"
	setSizeMark   = "*"
	metadataMark  = ":"
)

const (
	// MaxSlotsReadDirectly is the largest number of slots that a script reads one by one. For a
	// larger semaphore the node keeps a list of free slots; see vacancies.lua.
	MaxSlotsReadDirectly = 100
	// MaxFreeSlotsListed is the largest number of free slots in one Reply.
	MaxFreeSlotsListed = 128
	// MaxSlotsAheadOfFair is how many slots the earlier waiters of other Lockers may still need when a Fair waiter
	// gets its turn. Lockers that have their turns together may ask for the same slot, and all others then
	// overtake the loser. With 0 nobody would, but a semaphore would serve only one call in two round trips.
	// The nodes apply the same limit to their offers, and there the waiter's own Locker counts too.
	MaxSlotsAheadOfFair = 1
)

// IsReader reports whether a value is that of a reader.
func IsReader(value string) bool {
	return len(value) > LockerIDLength && value[LockerIDLength:LockerIDLength+1] == ReaderMark
}

// ReadersMarkerIn returns what the key of a lock holds while readers of this namespace share it; see
// readers.lua. To clients of any other namespace that marker is the value of an exclusive holder.
func ReadersMarkerIn(namespace keyspace.Namespace) string {
	if namespace == "" {
		return ReadersMarker
	}
	return ReadersMarker + ":" + string(namespace)
}

// IsReadersMarker reports whether a key's content is the readers' marker of any namespace.
func IsReadersMarker(content string) bool {
	return content == ReadersMarker || strings.HasPrefix(content, ReadersMarker+":")
}

// IsMarker reports whether a key's content is a readers' marker or a barrier, which stand for several values.
func IsMarker(content string) bool {
	return IsReadersMarker(content) || strings.HasPrefix(content, BarrierMarker)
}

// LooksLikeValue reports whether a text has the length of a writer's value. All releases have made values of this length.
func LooksLikeValue(text string) bool {
	head, _, _ := strings.Cut(text, metadataMark)
	return len(head) == StemLength+SuffixLength
}

// IsForeign reports whether another library has written a key's content.
func IsForeign(content string) bool {
	return content != "" && !LooksLikeValue(content) && !IsMarker(content)
}

// CutValue returns a key's content as a node reports it to a client that only needs to recognise the holder. The key may
// hold megabytes of application data, which would delay all other replies on the connection.
//
// A cut value keeps the start, which has the holder's random text, and ends with the original length. It is longer than
// MaxWholeValue, so it equals no value that is reported whole, and a request that names it does not match the key. A
// readers' marker is never cut, because clients compare its namespace.
func CutValue(content string) string {
	if len(content) <= MaxWholeValue || IsReadersMarker(content) {
		return content
	}
	return content[:MaxWholeValue] + "..." + strconv.Itoa(len(content))
}

// Stem returns the start of a value: the Locker's ID, and enough random text to identify the waiter. When
// a key is handed off to a waiter, its new value begins with the stem of the waiter's value.
func Stem(value string) string { return value[:min(len(value), StemLength)] }

// QueueEntry represents a waiter in a node's wait queue.
type QueueEntry struct {
	// Waiter identifies the waiter. It consists of the TTL to apply on handoff in milliseconds, "|", and the waiter's
	// lock value.
	Waiter string
	// Ticket is the sort key of the entry. Lower tickets come first.
	Ticket uint64
	// Live is the time until the entry expires. A Poll request removes an entry whose Live is 0.
	Live time.Duration
}

// Before reports whether e precedes other in a queue.
func (e QueueEntry) Before(other QueueEntry) bool {
	if e.Ticket != other.Ticket {
		return e.Ticket < other.Ticket
	}
	return e.Waiter < other.Waiter
}

// Value returns the waiter's lock value.
func (e QueueEntry) Value() string {
	_, value, _ := strings.Cut(e.Waiter, "|")
	return value
}

// LockerIDOf returns the ID of the Locker that has made a value.
func LockerIDOf(value string) string { return value[:min(len(value), LockerIDLength)] }

// WaiterName returns the name under which a waiter stands in a queue. The name includes the TTL,
// so that a node can hand the key off without asking the waiter.
func WaiterName(value string, ttl time.Duration) string {
	return strconv.FormatInt(CeilMillis(ttl), 10) + "|" + value
}
