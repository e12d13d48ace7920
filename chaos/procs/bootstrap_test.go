package procs

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func isVouch(c redlocktest.Command) bool {
	var words []any
	for _, word := range c.Args() {
		words = append(words, word)
	}
	command, ok := wire.ParseCommand(words)
	return ok && command.Op == protocol.OpVouch
}

// Bootstrap sends each node a Vouch request, which lets the node vote without a quarantine, and must retry if the node
// rejects it. In practice a node rejects a request that arrives after its deadline, on an overloaded machine or with a
// fast clock. The clock of an embedded node cannot be set, so the test changes the replication ID with SYNC instead.
func TestBootstrapRetriesRejectedVouch(t *testing.T) {
	const refusals = 3
	synctest.Test(t, func(t *testing.T) {
		server := redlocktest.New(t, 1, redlocktest.Piped(), redlocktest.Tapped()).Node(0)
		var vouches atomic.Int32
		server.Tap(func(c redlocktest.Command) redlocktest.Action {
			if c.Point == redlocktest.BeforeSend && isVouch(c) && vouches.Add(1) <= refusals {
				c.Node.Client().Do(t.Context(), "SYNC")
			}
			return redlocktest.Action{}
		})
		client := redis.NewClient(server.Options())
		defer client.Close()
		locker, err := redlock.NewUniversal(client)
		if err != nil {
			t.Fatal(err)
		}
		defer locker.Close()
		if err := Bootstrap(t.Context(), locker); err != nil {
			t.Fatal(err)
		}
		if vouches.Load() <= refusals {
			t.Errorf("got %d Vouch requests, want more than %d", vouches.Load(), refusals)
		}
		if _, err := locker.TryLock(t.Context(), "a"); err != nil {
			t.Error(err)
		}
	})
}
