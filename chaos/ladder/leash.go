package ladder

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

// leash is a hook of go-redis by which a schedule stops a client between two of
// its commands, as a pause of its process would, or kills it there.
type leash struct {
	deletes sync.RWMutex // while it is locked, DEL and scripts on the lock's key wait
	doomed  atomic.Bool  // it dies when the next command on that key was executed
	dead    atomic.Bool  // it sends and hears nothing
}

var errDead = errors.New("ladder: this client is dead")

func (l *leash) pass(cmds []redis.Cmder, send func() error) (err error) {
	var words []any
	for _, c := range cmds {
		words = append(words, c.Args()...)
	}
	has := func(word any) bool { return slices.Contains(words, word) }
	if has(name) && (has("del") || has("eval") || has("evalsha")) {
		l.deletes.RLock()
		defer l.deletes.RUnlock()
	}
	if !l.dead.Load() {
		err = send()
	}
	if l.doomed.Load() && has(name) {
		l.dead.Store(true)
	}
	if !l.dead.Load() {
		return err
	}
	for _, c := range cmds {
		c.SetErr(errDead)
	}
	return errDead
}

func (l *leash) DialHook(next redis.DialHook) redis.DialHook { return next }

func (l *leash) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		return l.pass([]redis.Cmder{cmd}, func() error { return next(ctx, cmd) })
	}
}

func (l *leash) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return l.pass(cmds, func() error { return next(ctx, cmds) })
	}
}
