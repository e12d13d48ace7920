package wire_test

import (
	"fmt"
	"testing"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
)

// Dragonfly passes scores to scripts as numbers, whereas Redis passes strings.
func TestNumericScoresHaveTheSameEffects(t *testing.T) {
	t.Parallel()
	b := newQueueBed(t)
	dragonfly := serviceproxy.Dragonfly{AllowUndeclaredKeys: true}
	compare := func(req *protocol.Request, setup []string) {
		for _, path := range []func(string) string{onlyFastPath, withoutFastPath} {
			onDragonfly := func(source string) string { return dragonfly.RewriteScript(path(source)) }
			withNumbers := b.command(req, usualRules, wire.NoEviction, onDragonfly)
			withStrings := b.command(req, usualRules, wire.NoEviction, path)
			want(t, fmt.Sprint(withStrings[2:]), b.effects(setup, req, withNumbers), b.effects(setup, req, withStrings))
		}
	}
	served, _ := b.queueRequests()
	for _, req := range served {
		compare(&req, usualQueue)
	}
	compare(b.passPermit(lastPermit, 10, holder, permitWaiter), permitQueueStates()["four unconfirmed"])
}
