package hooks

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
)

// aroundHook wraps each pipeline. Its function gets the rest of the chain as send.
type aroundHook struct {
	hook
	around func(send func() error) error
}

func (h aroundHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return h.around(func() error { return next(ctx, cmds) })
	}
}

func newRetryHook() redis.Hook {
	return aroundHook{around: func(send func() error) error {
		err := send()
		for retries := 0; err != nil && retries < 3; retries++ {
			time.Sleep(200 * time.Millisecond)
			err = send()
		}
		return err
	}}
}

// newBreakerHook returns a circuit breaker that opens at the first NOSCRIPT. It ignores errors for the commands that
// miniredis lacks.
func newBreakerHook() redis.Hook {
	var isOpen atomic.Bool
	return aroundHook{around: func(send func() error) error {
		if isOpen.Load() {
			return errors.New("the circuit breaker is open")
		}
		err := send()
		isOpen.CompareAndSwap(false, redis.HasErrorPrefix(err, "NOSCRIPT"))
		return err
	}}
}

func newErrorReplacingHook() redis.Hook {
	return aroundHook{around: func(send func() error) error {
		if err := send(); err != nil {
			return errors.New("storage failure")
		}
		return nil
	}}
}

func newErrorWrappingHook() redis.Hook {
	return aroundHook{around: func(send func() error) error {
		if err := send(); err != nil {
			return fmt.Errorf("storage: %w", err)
		}
		return nil
	}}
}

func TestScriptsAreLoadedThroughHooksThatHandleErrors(t *testing.T) {
	for name, newHook := range map[string]func() redis.Hook{
		"retry":           newRetryHook,
		"circuit breaker": newBreakerHook,
		"replaced error":  newErrorReplacingHook,
		"wrapped error":   newErrorWrappingHook,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fleet := newFleet(t)
				clients := newClients(t, fleet)
				for _, client := range clients {
					client.AddHook(newHook())
				}
				locker := newLocker(t, clients)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				require.NoError(t, locker.Do(ctx, "job", doNothing))
				for _, n := range fleet.Nodes() {
					require.NoError(t, n.Client().ScriptFlush(t.Context()).Err())
				}
				start := time.Now()
				require.NoError(t, locker.Do(ctx, "job", doNothing))
				if elapsed := time.Since(start); elapsed > time.Millisecond {
					t.Errorf("a lock/unlock cycle took %v after SCRIPT FLUSH", elapsed)
				}
			})
		})
	}
}
