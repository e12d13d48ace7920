package upstream

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

const evictingMemoryInfo = "maxmemory:100\nmaxmemory_policy:volatile-lru"

func TestEvictionPolicyIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var warnings []error
		options := nodeapi.Options{OnEvictionPolicy: func(_ string, err error) { warnings = append(warnings, err) }}
		f := newFixture(t, config{options: options}, newMaster("a").withReply("info memory", evictingMemoryInfo))

		f.mustConnect()
		f.mustConnect()

		require.Equal(t, "warnings", len(warnings), 1)
		require.ErrorContains(t, warnings[0], "volatile-lru")
	})
}

func TestChangedEvictionPolicyRepeatsHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{}, newMaster("a").withReply("info memory", evictingMemoryInfo))
		f.mustConnect()

		f.deliverReply(protocol.OpReadEvictionPolicy, evictingMemoryInfo)
		f.deliverReply(protocol.OpReadEvictionPolicy, errBusy)
		f.requireReconnects( /* none */ )

		f.deliverReply(protocol.OpReadEvictionPolicy, "maxmemory_policy:allkeys-lru")
		f.requireReconnects(NewHandshake)
		f.requireSubmitted(protocol.OpReadEvictionCount)
	})
}

func TestNodeWithoutGuardTellsScriptsAboutEvictions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{}, newMaster("a").withReply("info memory", evictingMemoryInfo))
		conn := f.mustConnect()
		requireScriptsReceive(t, conn, wire.MayEvict)

		f.withLock(f.server.CheckLocked)
		f.requireSubmitted(protocol.OpReadEvictionPolicy, protocol.OpReadEvictionCount)

		f.deliverReply(protocol.OpReadEvictionCount, "evicted_keys:3")
		requireScriptsReceive(t, conn, wire.HasEvicted)
	})
}

func requireScriptsReceive(t *testing.T, conn *Conn, want wire.EvictionState) {
	t.Helper()
	var encoder wire.Encoder
	conn.ConfigureEncoder(&encoder)
	command := encoder.Encode([]*protocol.Request{{Op: protocol.OpWatch}}, false, wire.NoReceipt)
	if !slices.Contains(command, any(string(want))) {
		t.Fatalf("command %v lacks the eviction state %q", command, want)
	}
}
