package hooks

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
)

// copyingHook sends copies of the commands, like a hook that must not modify its caller's arguments.
type copyingHook struct{ hook }

func (copyingHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		var copies []redis.Cmder
		for _, cmd := range cmds {
			copies = append(copies, redis.NewCmd(ctx, slices.Clone(cmd.Args())...))
		}
		err := next(ctx, copies)
		for i, cmd := range cmds {
			cmd.(*redis.Cmd).SetVal(copies[i].(*redis.Cmd).Val())
			cmd.SetErr(copies[i].Err())
		}
		return err
	}
}

// The hook sends copies of the commands to servers that have no scripts cached. Locking must work, and a waiter must
// acquire the lock within 1 ms of its release.
func TestScriptsAreLoadedThroughAHookThatCopiesCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := newClients(t, newFleet(t))
		for _, client := range clients {
			client.AddHook(copyingHook{})
		}
		requireWaiterAcquiresWithin(t, time.Millisecond, newLocker(t, clients), newLocker(t, clients))
	})
}
