package keyspace

import (
	"strconv"
	"strings"

	"github.com/quorumlock/redlock/internal/limits"
)

const (
	// semaphoreFamilySuffix ends the key prefix that all slots of a semaphore share. That prefix is called the
	// semaphore's family.
	semaphoreFamilySuffix = ":permit"
	// freeSlotListSuffix is appended to the key of a semaphore's queue. The result is the key of the
	// semaphore's list of free slots.
	freeSlotListSuffix = ":free"
	// MaxSlotNameBytes is the length of the longest name of a slot, which includes its semaphore's name twice.
	MaxSlotNameBytes = 2*limits.NameBytes + len(":{}"+semaphoreFamilySuffix+":9999")
)

// SemaphoreFamily returns the family of a semaphore: the part that the keys of its slots share.
//
// The family has a hash tag, so that all slots are in one hash slot of a Redis Cluster. It begins
// with the name, so that a user who may lock names of some pattern may also use semaphores with
// such names. ok is false if the name allows no hash tag, because it contains "{}" or begins with "}".
func (s Space) SemaphoreFamily(name string) (family string, ok bool) {
	if !hasHashTag(name) {
		name += ":{" + name + "}"
	}
	family = s.Key(name) + semaphoreFamilySuffix
	return family, hasHashTag(family)
}

// Slot returns the key of one slot of a semaphore. Each slot is an ordinary lock.
func Slot(family string, slot int) string { return family + ":" + strconv.Itoa(slot) }

// ParseSlot is the reverse of [Slot]. If the key is not that of a slot, ParseSlot returns the key
// itself and false. A slot number that overflows an int is returned as -1, which no semaphore has.
func ParseSlot(key string) (family string, slot int, ok bool) {
	if !strings.Contains(key, semaphoreFamilySuffix) {
		return key, 0, false // Most keys end here, and the search for digits is slow.
	}
	beforeDigits := strings.TrimRight(key, "0123456789")
	digits := key[len(beforeDigits):]
	if digits == "" || !strings.HasSuffix(beforeDigits, semaphoreFamilySuffix+":") || !hasHashTag(key) {
		return key, 0, false
	}
	slot, err := strconv.Atoi(digits)
	if err != nil {
		slot = -1
	}
	return strings.TrimSuffix(beforeDigits, ":"), slot, true
}

// Family returns the key of a semaphore's slot without the slot number: the prefix that all slots of that
// semaphore share. Any other key is returned unchanged.
func Family(key string) string {
	family, _, _ := ParseSlot(key)
	return family
}

// SemaphoreQueue returns the key of a semaphore's queue of waiters. All slots share that queue.
func SemaphoreQueue(family string) string { return QueuePrefix + family }
