package node

import (
	"fmt"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// The names in this file expose details of how the library stores locks. They keep working. No Client
// needs them, and a Node can rely on the comments of Request and of the operations instead.

// These constants are details of how the library stores locks.
//
// Deprecated: [Request] describes what a Node needs to know of keys and values.
const (
	// These are the keys, and the prefixes of keys, that the library keeps on every node.
	EpochKey      = keyspace.Epoch
	IdentityKey   = keyspace.Identity
	TTLsKey       = keyspace.TTLs
	CountersKey   = keyspace.Counters
	QueuePrefix   = keyspace.QueuePrefix
	ReadersPrefix = keyspace.ReadersPrefix

	// MaxSlots is the semaphore size up to which the Lua scripts read each slot individually.
	//
	// Deprecated: Despite its name, MaxSlots does not limit the size of a semaphore.
	MaxSlots = protocol.MaxSlotsReadDirectly

	// LockerID is the length of the Locker's ID, with which every value begins.
	//
	// Deprecated: [Listener.Listen] gets the ID itself.
	LockerID = protocol.LockerIDLength

	// ReadersHold is what a key holds while readers share it.
	//
	// Deprecated: The Readers of a [Reply] show that readers share a key.
	ReadersHold = protocol.ReadersMarker

	// ReaderMark follows the Locker's ID in the value of a reader.
	//
	// Deprecated: The form of a value is a detail of the library.
	ReaderMark = protocol.ReaderMark
)

// QueueKey returns the key of the queue for a lock's key.
//
// Deprecated: The form of a key is a detail of the library.
func QueueKey(key string) string { return keyspace.Queue(key) }

// Counter returns the member of the sorted set at CountersKey from which a lock takes its tokens.
//
// Deprecated: The Token of a [Reply] has the value of the counter.
func Counter(key string) string { return keyspace.CounterMember(key) }

// SlotsOf returns the part that the keys of a semaphore's slots share. ok is false for a name that
// allows no common hash slot, because it contains "{}" or begins with "}".
//
// Deprecated: The form of a key is a detail of the library.
func SlotsOf(prefix, name string) (family string, ok bool) {
	return keyspace.Space{Prefix: prefix}.SemaphoreFamily(name)
}

// SlotKey returns the key of one slot of a semaphore.
//
// Deprecated: The form of a key is a detail of the library.
func SlotKey(family string, slot int) string { return keyspace.Slot(family, slot) }

// ParseSlot is the reverse of SlotKey. ok is false if the key is not that of a slot.
//
// Deprecated: The form of a key is a detail of the library.
func ParseSlot(key string) (family string, slot int, ok bool) { return keyspace.ParseSlot(key) }

// Family returns the part that the key of a slot shares with the other slots of its semaphore. Any
// other key is returned unchanged.
//
// Deprecated: The form of a key is a detail of the library.
func Family(key string) string { return keyspace.Family(key) }

// Reader reports whether a value is that of a reader.
//
// Deprecated: The form of a value is a detail of the library.
func Reader(value string) bool { return protocol.IsReader(value) }

// SlotWaiter marks the value of a waiter for a permit with the number of slots of its semaphore.
//
// Deprecated: The form of a value is a detail of the library.
func SlotWaiter(value string, slots int) string { return protocol.WithSlotCount(value, slots) }

// Room returns the number that SlotWaiter has put into a value, or 0 if there is none.
//
// Deprecated: The form of a value is a detail of the library.
func Room(value string) int { return protocol.SlotCount(value) }

// Waiter returns the name under which a waiter stands in a queue.
//
// Deprecated: [QueueEntry] describes the form of the name.
func Waiter(value string, ttl time.Duration) string { return protocol.WaiterName(value, ttl) }

// ParseWaiter is the reverse of Waiter.
//
// Deprecated: [QueueEntry] describes the form of the name.
func ParseWaiter(s string) (value string, ttl time.Duration, ok bool) {
	return protocol.ParseWaiterName(s)
}

// SurveyFor returns a Survey for lock keys that match a pattern.
//
// Deprecated: Use Locker.Bootstrap of package redlock, or fill a [Request] as [Survey] describes.
func SurveyFor(pattern string) Request { return protocol.Survey{Pattern: pattern}.Request() }

// SettleAbove returns a [Settle] request that keeps the node's tokens above floor. surveyed is the node's
// time (Now) in a Survey that was made before the other nodes were read.
//
// Deprecated: A Locker lets nodes catch up by itself. [Settle] describes the request.
func SettleAbove(floor, surveyed uint64) Request {
	now := uint64(time.Now().UnixMilli())
	return protocol.Settle{Floor: floor, SurveyedAt: surveyed, ClientUnixMillis: now}.Request()
}

// VouchFor returns a Vouch for a node with this identity, to be executed by the time latest.
//
// Deprecated: Use Locker.Bootstrap of package redlock, or fill a [Request] as [Vouch] describes.
func VouchFor(identity string, floor, latest uint64) Request {
	req := protocol.Vouch{Identity: identity, Floor: floor}.Request()
	req.Value = strconv.FormatUint(latest, 10) // Even a latest of 0 is a deadline.
	return req
}

// TooLong returns the error for a TTL above the MaxTTL of the fleet.
//
// Deprecated: Nodes grant any TTL, and no longer return this error.
func TooLong(ttl, maxTTL time.Duration) error {
	return fmt.Errorf("%w: a TTL or Lease of %v is above the MaxTTL of %v configured on the nodes: "+
		"use a shorter duration, or run redlock max-ttl %v", ErrClientConfig, ttl, maxTTL, ttl)
}
