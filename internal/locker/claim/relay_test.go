package claim_test

import (
	"testing"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// releaseWithThirdNodeFailing acquires and releases a key. The release fails on the third node, which has the value.
func (f *fixture) releaseWithThirdNodeFailing(key string) {
	bid := f.sendBid(protocol.Acquire{Key: key, Value: f.NewValue(false, ""), TTL: shortTTL}.Request())
	f.answer("GGG")
	held := bid.Claims[0]
	held.BecomeLockLocked()
	held.Release(nil)
	f.takeSent()
	f.answer("GGS")
}

// A failed release is relayed through the other two nodes (R13).
func TestHighSlotsAreRelayedOnlyWhileFewRelaysAreUnderWay(t *testing.T) {
	const relayed, notRelayed = "relay of a release | relay of a release | -", "- | - | -"
	family, _ := keyspace.Space{}.SemaphoreFamily("x")
	for key, want := range map[string]string{
		"x:16":                    relayed,
		keyspace.Slot(family, 15): relayed,
		keyspace.Slot(family, 16): notRelayed,
	} {
		runWithNodes(t, key, 3, func(f *fixture) {
			for i := range 16 {
				f.releaseWithThirdNodeFailing(keyspace.Slot(family, 100+i))
				f.assertSent(relayed)
				f.answer("GG.")
			}
			f.releaseWithThirdNodeFailing(key)
			f.assertSent(want)
		})
	}
}
