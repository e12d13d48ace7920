package keyspace

import (
	"strings"
	"testing"
)

func TestBenchNamespaceKeepsTheHashSlot(t *testing.T) {
	for _, slot := range VoterSlots(5, 0, 1) {
		space := NodeSpace{Namespace: Namespace("shop:").ForBenchOnCluster("ID"), HashTag: SlotTag(slot)}
		key := space.Qualify(Epoch)
		if got := int(updateCRC16(0, hashedPart(key))) % HashSlotCount; got != slot {
			t.Errorf("%s is in hash slot %d, want %d", key, got, slot)
		}
		if !strings.HasPrefix(key, "shop:"+HashTagPrefix) {
			t.Errorf("%s does not match the documented ACL", key)
		}
	}
}
