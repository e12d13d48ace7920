// Package limits defines the largest sizes and counts that the library and the command accept. docs/reference.md lists
// them for users.
//
// Check an input against its limit before any work that grows with it, such as parsing, sorting or dialing. Raising a
// limit is compatible, but lowering one can make stored locks unreachable.
package limits

import "fmt"

// These limits apply to the nodes of a Locker.
const (
	// Nodes limits the addresses, clients or nodes of a Locker. Each node has its own connections and timers, and
	// several thousand can starve a process of CPU.
	Nodes = 1000
	// Hosts limits the hosts in a list of addresses, including Sentinels and cluster seeds. It allows five for each node.
	Hosts = 5 * Nodes
	// AddressBytes limits one address, and also the total of a list.
	AddressBytes = 1 << 20
	// AddressOptions limits the options of one address. In a URL, the option addr counts towards Hosts instead.
	AddressOptions = 100
	// PEMFileBytes limits a file with certificates or a key. It is many times the size of a bundle of all public authorities.
	PEMFileBytes = 16 << 20
	// Groups limits the fleets across which locks are sharded.
	Groups = 100
	// Voters limits the voters of all groups on one cluster. With more, each voter's share of the hash slots would be
	// too small for the margin that package keyspace leaves.
	Voters = 100
)

// These limits apply to locks.
const (
	// NameBytes limits a lock name, a key prefix and a namespace, because a very long key delays all other requests to
	// its node. The names of nodes and tables have the same limit.
	NameBytes = 64 << 10
	// MetaBytes limits the text at the end of a lock's value.
	MetaBytes = 1024
	// ValueBytes limits a value that the application passes in. It is far above the size of this library's values,
	// because the value may be another library's.
	ValueBytes = 64 << 20
	// Permits limits the size of a semaphore.
	Permits = 10_000
	// LocksPerRequest limits the names or permits that a multi-lock acquires from one Locker. A longer script would block
	// the node for other clients. It must not exceed protocol.MaxSlotsReadDirectly, or a multi-lock would ask a small
	// semaphore for a second page of slots.
	LocksPerRequest = 100
	// LocksPerMultiLock limits the names of a multi-lock on all of its Lockers. It allows a full request to every group.
	LocksPerMultiLock = Groups * LocksPerRequest
	// LockersPerMultiLock limits the Lockers of a multi-lock, which are compared in pairs to detect shared nodes.
	LockersPerMultiLock = 1000
)

// CheckLength returns an error if text has more than maxBytes. The error calls the text subject, and does not quote it.
func CheckLength(subject, text string, maxBytes int) error {
	return CheckBytes(subject, len(text), maxBytes)
}

// CheckBytes is like [CheckLength], for a size that the caller has computed.
func CheckBytes(subject string, size, maxBytes int) error {
	if size > maxBytes {
		return fmt.Errorf("%s is too long: %d bytes (maximum %d)", subject, size, maxBytes)
	}
	return nil
}

// CheckCount returns an error if count is above maxCount. items is the plural of what was counted.
func CheckCount(items string, count, maxCount int) error {
	if count > maxCount {
		return fmt.Errorf("too many %s: %d (maximum %d)", items, count, maxCount)
	}
	return nil
}
