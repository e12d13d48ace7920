package keyspace

import (
	"strconv"
	"strings"
)

const (
	// familySuffix ends the family of a semaphore: the part that the keys of its slots share.
	familySuffix = ":permit"
	// vacanciesSuffix follows the key of a semaphore's queue to name its list of free slots.
	vacanciesSuffix = ":free"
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
	family = s.Prefix + name + familySuffix
	return family, hasHashTag(family)
}

// Slot returns the key of one slot of a semaphore. Each slot is an ordinary lock.
func Slot(family string, slot int) string { return family + ":" + strconv.Itoa(slot) }

// ParseSlot is the reverse of [Slot]. If the key is not that of a slot, ParseSlot returns the key
// itself and false. A slot number that overflows an int is returned as -1, which no semaphore has.
func ParseSlot(key string) (family string, slot int, ok bool) {
	beforeDigits := strings.TrimRight(key, "0123456789")
	digits := key[len(beforeDigits):]
	if digits == "" || !strings.HasSuffix(beforeDigits, familySuffix+":") || !hasHashTag(key) {
		return key, 0, false
	}
	slot, err := strconv.Atoi(digits)
	if err != nil {
		slot = -1
	}
	return strings.TrimSuffix(beforeDigits, ":"), slot, true
}

// Family returns the family of the semaphore that has a slot with this key. Any other key is
// returned unchanged, as a family of its own.
func Family(key string) string {
	family, _, _ := ParseSlot(key)
	return family
}

// SemaphoreQueue returns the key of the queue in which waiters for any slot of a semaphore stand.
func SemaphoreQueue(family string) string { return QueuePrefix + family }

// Vacancies returns the key that lists the free slots of a large semaphore; see vacancies.lua.
func Vacancies(family string) string { return SemaphoreQueue(family) + vacanciesSuffix }
