package keyspace

import "strconv"

const (
	// HashSlotCount is the number of hash slots in every Redis Cluster.
	HashSlotCount = 16384
	// voterSlotMargin keeps a voter away from the end of its share, because tools round the ends of a master's
	// range in different ways.
	voterSlotMargin = 64
	// HashTagPrefix begins the hash tag of every voter.
	HashTagPrefix = "{" + libraryPrefix
)

// VoterSlots returns the hash slots that are the nodes of one group on a Redis Cluster. Groups are counted from 0.
//
// The hash slots are divided into one equal share for each voter of each group. So all voters are on different
// masters if the cluster is split evenly among that many. A voter lies near the end of its share, for two
// reasons. The voters of group 0 are then the same for any number of groups. And redis-cli gives the lowest hash
// slots of a master away first, so that new masters seldom get a voter of group 0.
func VoterSlots(voters, group, groups int) []int {
	slots := make([]int, voters)
	for voter := range slots {
		share := (voter+1)*groups - group
		slots[voter] = share*HashSlotCount/(voters*groups) - voterSlotMargin
	}
	return slots
}

// SlotTag returns the hash tag that puts a key into this hash slot, such as "{redlock:5397.1c87}". The hexadecimal
// number is the lowest that gives the tag that hash.
func SlotTag(hashSlot int) string {
	stem := libraryPrefix + strconv.Itoa(hashSlot) + "."
	stemCRC := updateCRC16(0, stem)
	for salt := uint64(0); ; salt++ {
		digits := strconv.FormatUint(salt, 16)
		if int(updateCRC16(stemCRC, digits))%HashSlotCount == hashSlot%HashSlotCount {
			return "{" + stem + digits + "}"
		}
	}
}

// updateCRC16 continues the checksum by which Redis Cluster assigns keys to hash slots (CRC-16/XMODEM).
func updateCRC16(crc uint16, text string) uint16 {
	const polynomial = 0x1021
	for i := range len(text) {
		crc ^= uint16(text[i]) << 8
		for range 8 {
			overflows := crc&0x8000 != 0
			crc <<= 1
			if overflows {
				crc ^= polynomial
			}
		}
	}
	return crc
}
