package claim_test

import (
	"testing"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// The release fails on the third node, which has the value. It is relayed through the other two (R13).
func TestOnlyLocksAndTheFirstSlotsOfASemaphoreAreRelayed(t *testing.T) {
	const relayed, notRelayed = "relay of a release | relay of a release | -", "- | - | -"
	family, _ := keyspace.Space{}.SemaphoreFamily("x")
	for key, want := range map[string]string{
		"x:16":                    relayed,
		keyspace.Slot(family, 0):  relayed,
		keyspace.Slot(family, 15): relayed,
		keyspace.Slot(family, 16): notRelayed,
	} {
		runWithNodes(t, key, 3, func(f *fixture) {
			bid := f.sendBid(protocol.Acquire{Key: key, Value: f.NewValue(false, ""), TTL: shortTTL}.Request())
			f.answer("GGG")
			permit := bid.Claims[0]
			permit.BecomeLockLocked()
			permit.Release(nil)
			f.takeSent()
			f.answer("GGS")
			f.assertSent(want)
		})
	}
}
