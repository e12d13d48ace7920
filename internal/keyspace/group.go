package keyspace

import (
	"hash/crc32"
	"strings"
)

// GroupOf returns which of several groups has the lock or semaphore with this name, counted from 0. It is the
// CRC-32 of the key prefix and the name, modulo the number of groups. A permit is in the group of its semaphore.
func (s Space) GroupOf(name string, groups int) int {
	checksum := crc32.ChecksumIEEE([]byte(withoutPermitSuffixes(s.Prefix + name)))
	return int(checksum % uint32(groups))
}

// withoutPermitSuffixes removes from a key all that [Space.SemaphoreFamily] and [Slot] may have added to a name.
// Names that lead to the same key must be in the same group, or that key could have a holder in each.
func withoutPermitSuffixes(key string) string {
	for {
		shorter := key
		if family, _, isSlot := ParseSlot(key); isSlot {
			shorter = strings.TrimSuffix(family, semaphoreFamilySuffix)
		}
		shorter = withoutRepeatedName(shorter)
		if shorter == key {
			return key
		}
		key = shorter
	}
}

// withoutRepeatedName turns "NAME:{NAME}" into "NAME", whatever comes before. Any other key is returned unchanged.
func withoutRepeatedName(key string) string {
	body, endsWithBrace := strings.CutSuffix(key, "}")
	if !endsWithBrace {
		return key
	}
	// The longest name comes first, because a name may have ":{" in it.
	for at := range len(body) {
		name, found := strings.CutPrefix(body[at:], ":{")
		if found && name != "" && strings.HasSuffix(body[:at], name) {
			return body[:at]
		}
	}
	return key
}
