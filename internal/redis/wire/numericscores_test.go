package wire_test

import (
	"fmt"
	"testing"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
)

// Dragonfly passes scores to scripts as numbers, whereas Redis passes strings.
func TestNumericScoresHaveTheSameEffects(t *testing.T) {
	t.Parallel()
	f := newQueueFixture(t)
	dragonfly := serviceproxy.Dragonfly{AllowUndeclaredKeys: true}
	requireSameEffects := func(req *protocol.Request, setup []string) {
		for _, path := range []func(string) string{onlyFastPath, withoutFastPath} {
			onDragonfly := func(source string) string { return dragonfly.RewriteScript(path(source)) }
			withNumbers := f.encodeWithScript(req, usualRules, wire.NoEviction, onDragonfly)
			withStrings := f.encodeWithScript(req, usualRules, wire.NoEviction, path)
			require.Equal(t, fmt.Sprint(withStrings[2:]), f.runAndDescribe(setup, req, withNumbers), f.runAndDescribe(setup, req, withStrings))
		}
	}
	served, _ := f.queueRequests()
	for _, req := range served {
		requireSameEffects(&req, usualQueue)
	}
	requireSameEffects(f.permitHandoff(lastPermit, permitCount, holderValue, permitWaiter), permitQueueStates()["four unconfirmed"])
}
