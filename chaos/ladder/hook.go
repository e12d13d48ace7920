package ladder

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

// clientHook is a go-redis hook that lets a schedule pause or kill a client between two of its commands.
type clientHook struct {
	// deleteGate blocks DEL and scripts on the lock's key while a schedule holds it.
	deleteGate sync.RWMutex
	// diesAfterCommand makes the client die once its next command on the lock's key has been executed.
	diesAfterCommand atomic.Bool
	// dead makes every command fail with errDead, without being sent.
	dead atomic.Bool
}

var errDead = errors.New("ladder: the client was killed")

// intercept sends commands, unless the schedule has paused or killed the client.
func (h *clientHook) intercept(cmds []redis.Cmder, send func() error) (err error) {
	var words []any
	for _, c := range cmds {
		words = append(words, c.Args()...)
	}
	has := func(word any) bool { return slices.Contains(words, word) }
	if has(lockName) && (has("del") || has("eval") || has("evalsha")) {
		h.deleteGate.RLock()
		defer h.deleteGate.RUnlock()
	}
	if !h.dead.Load() {
		err = send()
	}
	if h.diesAfterCommand.Load() && has(lockName) {
		h.dead.Store(true)
	}
	if !h.dead.Load() {
		return err
	}
	for _, c := range cmds {
		c.SetErr(errDead)
	}
	return errDead
}

func (h *clientHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *clientHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		return h.intercept([]redis.Cmder{cmd}, func() error { return next(ctx, cmd) })
	}
}

func (h *clientHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return h.intercept(cmds, func() error { return next(ctx, cmds) })
	}
}
