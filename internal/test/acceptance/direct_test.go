package acceptance_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// openOneNode returns a Locker whose next call may do its own round trip.
func (t *bed) openOneNode(opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l := t.bootstrap(t.lockerAt(t.URLs(), time.Hour, opts...))
	t.unlock(t.try(l, "loads the scripts"))
	time.Sleep(10 * time.Millisecond)
	return l
}

// These calls have more to wait for than the reply, or nothing, so they must leave the round trip to the worker.
func TestCallsThatMustNotBlockOnASilentNode(t *testing.T) {
	t.Parallel()
	const timeout = 10 * time.Second
	for name, call := range map[string]func(*bed, *redlock.Locker, *redlock.Lock){
		"a context that is cancelled": func(t *bed, l *redlock.Locker, _ *redlock.Lock) {
			ctx, cancel := context.WithCancel(context.Background())
			time.AfterFunc(20*time.Millisecond, cancel)
			if _, err := l.Lock(ctx, "x"); !errors.Is(err, context.Canceled) {
				t.Errorf("got %v", err)
			}
		},
		"an early unlock": func(t *bed, _ *redlock.Locker, held *redlock.Lock) { t.ok(held.Unlock(context.Background())) },
	} {
		t.Run(name, func(t *testing.T) {
			onServers(t, 1, func(t *bed) {
				l := t.openOneNode(redlock.WithNodeTimeout(timeout), redlock.WithMinQuarantine(long), redlock.WithEarlyUnlock())
				held := t.holdEach(l, "held")[0]
				t.Node(0).Pause()
				defer t.Node(0).Resume()
				began := time.Now()
				call(t, l, held)
				if took := time.Since(began); took >= timeout/2 {
					t.Errorf("the call took %v", took)
				}
			})
		})
	}
}

func TestDirectSendsOutlastFaults(t *testing.T) {
	onServers(t, 1, func(t *bed) {
		ctx := context.Background()
		n := t.Node(0)
		l := t.openOneNode()

		t.do(n, "client", "kill", "type", "normal")
		t.ok(t.got(l.TryLock(ctx, "after a broken connection")).Unlock(ctx))

		n.Pause()
		if _, err := l.TryLock(ctx, "unanswered"); !errors.Is(err, redlock.ErrNoQuorum) {
			t.Errorf("on a silent node: %v", err)
		}
		n.Resume()
		t.unlock(t.got(l.Lock(t.ctx(), "unanswered")))

		// The pauses let the worker become idle, so that calls arrive during the direct sends of others.
		var callers sync.WaitGroup
		for caller := range 3 {
			callers.Go(func() {
				for i := range 200 {
					time.Sleep(time.Duration(i%4) * 100 * time.Microsecond)
					if err := l.Do(ctx, fmt.Sprint(caller), func(context.Context, *redlock.Lock) error { return nil }, redlock.Wait(0)); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		callers.Wait()
	})
}
