package upstream

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

const evictingMemoryInfo = "maxmemory:100\nmaxmemory_policy:volatile-lru"

func TestEvictionPolicyIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var warnings []error
		options := Options{OnEvictionPolicy: func(_ string, err error) { warnings = append(warnings, err) }}
		f := newFixture(t, config{options: options}, newMaster("a").with("info memory", evictingMemoryInfo))

		f.mustConnect()
		f.mustConnect()

		assertEqual(t, "warnings", len(warnings), 1)
		assertErrorContains(t, "warning", warnings[0], "volatile-lru")
	})
}

func TestChangedEvictionPolicyRepeatsHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{}, newMaster("a").with("info memory", evictingMemoryInfo))
		f.mustConnect()

		f.learn(protocol.OpReadEvictionPolicy, evictingMemoryInfo)
		f.learn(protocol.OpReadEvictionPolicy, errBusy)
		f.assertReconnects()

		f.learn(protocol.OpReadEvictionPolicy, "maxmemory_policy:allkeys-lru")
		f.assertReconnects(NewHandshake)
		f.assertSubmitted(protocol.OpReadEvictionCount)
	})
}

func TestNodeWithoutGuardTellsScriptsAboutEvictions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{}, newMaster("a").with("info memory", evictingMemoryInfo))
		conn := f.mustConnect()
		assertScriptsReceive(t, conn, wire.MayEvict)

		f.withLock(f.server.CheckLocked)
		f.assertSubmitted(protocol.OpReadEvictionPolicy, protocol.OpReadEvictionCount)

		f.learn(protocol.OpReadEvictionCount, "evicted_keys:3")
		assertScriptsReceive(t, conn, wire.HasEvicted)
	})
}

func assertScriptsReceive(t *testing.T, conn *Conn, want wire.EvictionState) {
	t.Helper()
	var encoder wire.Encoder
	conn.ConfigureEncoder(&encoder)
	command := encoder.Encode([]*protocol.Request{{Op: protocol.OpWatch}}, false, wire.NoReceipt)
	if !slices.Contains(command, any(string(want))) {
		t.Fatalf("command %v lacks the eviction state %q", command, want)
	}
}
