package node

import (
	"strconv"
	"strings"
)

// MaxSlots is the largest number of slots that a script reads one by one. For a larger
// semaphore the node keeps a list of free slots: see vacancies.lua.
const MaxSlots = 100

// MaxFree is the largest number of free slots in one Reply.
const MaxFree = 128

// SlotsOf returns the Family of a semaphore's slots. Their keys are all in one hash slot,
// and begin with the name. So a user who may lock names of a pattern may also use
// semaphores with such names. ok is false for a name that allows no common hash slot,
// because it contains "{}" or begins with "}".
func SlotsOf(prefix, name string) (family string, ok bool) {
	if !hasTag(name) {
		name += ":{" + name + "}"
	}
	family = prefix + name + ":permit"
	return family, hasTag(family)
}

// SlotKey is the key of a slot. Each slot is an ordinary lock.
func SlotKey(family string, slot int) string { return family + ":" + strconv.Itoa(slot) }

// Family returns the common part of the keys of a semaphore's slots. The slots of a
// family share a queue, and a counter, so that tokens rise over all of them. Any other
// key is a family of its own.
func Family(key string) string {
	family, _, ok := ParseSlot(key)
	if !ok {
		return key
	}
	return family
}

// ParseSlot is the reverse of SlotKey. ok is false if the key is not that of a slot.
func ParseSlot(key string) (family string, slot int, ok bool) {
	family = strings.TrimRight(key, "0123456789")
	digits := key[len(family):]
	family, ok = strings.CutSuffix(family, ":permit:")
	if !ok || digits == "" || !hasTag(key) {
		return key, 0, false
	}
	slot, err := strconv.Atoi(digits)
	if err != nil {
		slot = -1 // no semaphore has this slot
	}
	return family + ":permit", slot, true
}
