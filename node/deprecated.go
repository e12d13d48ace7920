package node

import (
	"fmt"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// The declarations in this file expose details of how the library stores locks, and remain for compatibility. A Client
// does not need them, and a Node can rely on the documentation of Request and the operations instead.

// These constants expose implementation details of how locks are stored.
//
// Deprecated: See [Request] for the key and value formats that a Node implementation needs.
const (
	// Keys and key prefixes that the library maintains on every node.
	EpochKey      = keyspace.Epoch
	IdentityKey   = keyspace.Identity
	TTLsKey       = keyspace.TTLs
	CountersKey   = keyspace.Counters
	QueuePrefix   = keyspace.QueuePrefix
	ReadersPrefix = keyspace.ReadersPrefix

	// MaxSlots is the largest semaphore size for which the Lua scripts read each slot individually.
	//
	// Deprecated: Despite its name, MaxSlots does not limit the size of a semaphore.
	MaxSlots = protocol.MaxSlotsReadDirectly

	// LockerID is the length of the Locker ID that prefixes every lock value.
	//
	// Deprecated: The ID is passed directly to [Listener.Listen].
	LockerID = protocol.LockerIDLength

	// ReadersHold is the value stored in a key while it is held as a shared lock.
	//
	// Deprecated: Use the Readers field of [Reply] to detect a shared lock.
	ReadersHold = protocol.ReadersMarker

	// ReaderMark follows the Locker ID in the value of a shared lock holder.
	//
	// Deprecated: The value format is an implementation detail.
	ReaderMark = protocol.ReaderMark
)

// QueueKey returns the key of the wait queue for the given lock key.
//
// Deprecated: The key format is an implementation detail.
func QueueKey(key string) string { return keyspace.Queue(key) }

// Counter returns the member of the sorted set at CountersKey that serves as a lock's fencing token counter.
//
// Deprecated: Read the counter from the Token field of [Reply].
func Counter(key string) string { return keyspace.CounterMember(key) }

// SlotsOf returns the common key prefix of a semaphore's slots. ok is false if the keys cannot be mapped to a single
// hash slot because name contains "{}" or begins with "}".
//
// Deprecated: The key format is an implementation detail.
func SlotsOf(prefix, name string) (family string, ok bool) {
	return keyspace.Space{Prefix: prefix}.SemaphoreFamily(name)
}

// SlotKey returns the key of a semaphore slot.
//
// Deprecated: The key format is an implementation detail.
func SlotKey(family string, slot int) string { return keyspace.Slot(family, slot) }

// ParseSlot is the inverse of SlotKey. ok is false if key is not a slot key.
//
// Deprecated: The key format is an implementation detail.
func ParseSlot(key string) (family string, slot int, ok bool) { return keyspace.ParseSlot(key) }

// Family returns the prefix that a slot key shares with the other slots of its semaphore. Any other key is returned
// unchanged.
//
// Deprecated: The key format is an implementation detail.
func Family(key string) string { return keyspace.Family(key) }

// Reader reports whether value belongs to a shared lock holder.
//
// Deprecated: The value format is an implementation detail.
func Reader(value string) bool { return protocol.IsReader(value) }

// SlotWaiter encodes a semaphore's slot count into the value of a waiter.
//
// Deprecated: The value format is an implementation detail.
func SlotWaiter(value string, slots int) string { return protocol.WithSlotCount(value, slots) }

// Room returns the slot count that SlotWaiter encoded into value, or 0 if there is none.
//
// Deprecated: The value format is an implementation detail.
func Room(value string) int { return protocol.SlotCount(value) }

// Waiter returns the name that identifies a waiter in a queue.
//
// Deprecated: See [QueueEntry] for the name format.
func Waiter(value string, ttl time.Duration) string { return protocol.WaiterName(value, ttl) }

// ParseWaiter is the inverse of Waiter.
//
// Deprecated: See [QueueEntry] for the name format.
func ParseWaiter(s string) (value string, ttl time.Duration, ok bool) {
	return protocol.ParseWaiterName(s)
}

// SurveyFor returns a Survey request for lock keys that match pattern.
//
// Deprecated: Use redlock.Locker.Bootstrap, or build a [Request] as described for [Survey].
func SurveyFor(pattern string) Request { return protocol.Survey{Pattern: pattern}.Request() }

// SettleAbove returns a [Settle] request that keeps the node's fencing tokens above floor. surveyed is the node's time
// (Now), as reported by a Survey sent before the other nodes were queried.
//
// Deprecated: A Locker brings nodes up to date automatically. See [Settle] for the request format.
func SettleAbove(floor, surveyed uint64) Request {
	now := uint64(time.Now().UnixMilli())
	return protocol.CatchUp{Floor: floor, SurveyedAt: surveyed, ClientUnixMillis: now}.Request()
}

// VouchFor returns a Vouch request for the node with the given identity. latest is the deadline for executing it.
//
// Deprecated: Use redlock.Locker.Bootstrap, or build a [Request] as described for [Vouch].
func VouchFor(identity string, floor, latest uint64) Request {
	req := protocol.Vouch{Identity: identity, Floor: floor}.Request()
	req.Value = strconv.FormatUint(latest, 10) // Even a latest of 0 is a deadline.
	return req
}

// TooLong returns the error for a TTL that exceeds the fleet's MaxTTL.
//
// Deprecated: Nodes accept any TTL and no longer return this error.
func TooLong(ttl, maxTTL time.Duration) error {
	return fmt.Errorf("%w: a TTL or Lease of %v is above the MaxTTL of %v configured on the nodes: "+
		"use a shorter duration, or run redlock max-ttl %v", ErrClientConfig, ttl, maxTTL, ttl)
}
