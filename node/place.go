package node

import (
	"strconv"
	"strings"
	"time"
)

// QueueEntry is the entry of one waiter in the queue of a node.
//
// Its value is that of a lock, with marks after the random part and before the holder's text:
// "#" and the number of slots if it waits for a permit, then "*" and the number of slots that it
// needs if it waits as part of a set. queue.lua reads them too.
type QueueEntry struct {
	Waiter string // see [Waiter]
	Ticket uint64
	// Live is the time until the place lapses. A Poll removes a place whose Live is 0.
	Live time.Duration
}

// Before reports whether p stands before other in a queue.
func (p QueueEntry) Before(other QueueEntry) bool {
	if p.Ticket != other.Ticket {
		return p.Ticket < other.Ticket
	}
	return p.Waiter < other.Waiter
}

// Value is the value of the waiter.
func (p QueueEntry) Value() string {
	_, value, _ := strings.Cut(p.Waiter, "|")
	return value
}

// Waiter is the name of a waiter in the queues of the nodes.
func Waiter(value string, ttl time.Duration) string {
	return strconv.FormatInt(millis(ttl), 10) + "|" + value
}

// ParseWaiter is the reverse of Waiter.
func ParseWaiter(s string) (value string, ttl time.Duration, ok bool) {
	ms, value, ok := strings.Cut(s, "|")
	n, err := strconv.ParseInt(ms, 10, 64)
	return value, time.Duration(n) * time.Millisecond, ok && err == nil
}

// StemLength is the length of a Stem, and SuffixLength that of the random text that follows it.
const StemLength, SuffixLength = 30, 8

// Stem returns the start of a value, which a Pass keeps: the name of the Locker, and enough
// random text to tell which waiter was meant.
func Stem(value string) string { return value[:min(len(value), StemLength)] }

// SlotWaiter returns the value of a waiter for one of the permits of a semaphore. It
// contains the number of slots, so that nodes do not offer the waiter a slot that it
// cannot use. Room reads that number.
func SlotWaiter(value string, slots int) string { return addMark(value, "#", slots) }

// Room returns how many slots a waiter can use: 0 if the value says nothing about slots,
// like that of a waiter for a lock.
func Room(value string) int { return readMarked(value, "#") }

// SetWaiter returns the value of a waiter that needs size slots, and other names too. Nodes
// hand nothing over to it. SetSize reads the number.
func SetWaiter(value string, size int) string { return addMark(value, "*", size) }

// SetSize returns how many slots a set needs, or 0 if the value is not that of a set.
func SetSize(value string) int { return readMarked(value, "*") }

func addMark(value, mark string, n int) string {
	start, _, _ := strings.Cut(value, ":")
	return start + mark + strconv.Itoa(n) + value[len(start):]
}

func readMarked(value, mark string) int {
	start, _, _ := strings.Cut(value, ":")
	_, rest, _ := strings.Cut(start, mark)
	digits, _, _ := strings.Cut(rest, "*")
	n, _ := strconv.Atoi(digits)
	return n
}
