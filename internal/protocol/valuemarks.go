package protocol

// This file has the marks with which a waiter's value tells of permits, Fair and sets.

import (
	"slices"
	"strconv"
	"strings"
)

// WithSlotCount adds the semaphore's number of slots to the value of a waiter for a permit. Nodes then do
// not offer the waiter a slot beyond that number.
func WithSlotCount(value string, slots int) string {
	return addMarkedNumber(value, slotCountMark, slots)
}

// SlotCount returns the number that [WithSlotCount] has put into a value, or 0 if there is none.
func SlotCount(value string) int { return readMarkedNumber(value, slotCountMark) }

// WithFairMark marks the value of a waiter for a permit, which must have its slot count, as that of a Fair call. Nodes
// hand no permit off to such a waiter, and offer it one only near the head of the queue; see [MaxSlotsAheadOfFair].
//
// The mark is a zero before the slot count, which leaves that number unchanged.
func WithFairMark(value string) string { return strings.Replace(value, slotCountMark, fairMark, 1) }

// HasFairMark reports whether a value has the mark of [WithFairMark].
func HasFairMark(value string) bool {
	head, _, _ := strings.Cut(value, metadataMark)
	return strings.Contains(head, fairMark)
}

// WithSetSize adds size to the value of a waiter that needs several locks at once. size is the number of
// slots that it needs of this name. Nodes never hand a key off to such a waiter.
func WithSetSize(value string, size int) string { return addMarkedNumber(value, setSizeMark, size) }

// SetSize returns the number that [WithSetSize] has put into a value, or 0 if there is none.
func SetSize(value string) int { return readMarkedNumber(value, setSizeMark) }

// addMarkedNumber inserts a marker character and a number into a value, before its metadata.
func addMarkedNumber(value, mark string, number int) string {
	head, _, _ := strings.Cut(value, metadataMark)
	return head + mark + strconv.Itoa(number) + value[len(head):]
}

// readMarkedNumber returns the number after a marker character in a value, or 0 if the value lacks the marker.
func readMarkedNumber(value, mark string) int {
	head, _, _ := strings.Cut(value, metadataMark)
	_, afterMark, _ := strings.Cut(head, mark)
	digits, _, _ := strings.Cut(afterMark, setSizeMark)
	number, _ := strconv.Atoi(digits)
	return number
}

// IndexOfSlotFor returns which of the free slots, in ascending order, a waiter asks for. That is the lowest, unless the
// waiter is Fair. Then it is the first from a slot that its ticket determines. With the lowest, each release would shift the
// slots of all waiters, and one would ask for the slot that another has just been offered. The loser would be overtaken.
func IndexOfSlotFor(entry QueueEntry, free []int) int {
	slotCount := SlotCount(entry.Value())
	if !HasFairMark(entry.Value()) || slotCount == 0 {
		return 0
	}
	start := int(entry.Ticket % uint64(min(slotCount, MaxSlotsReadDirectly)))
	return max(0, slices.IndexFunc(free, func(slot int) bool { return start <= slot && slot < slotCount }))
}
