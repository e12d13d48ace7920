package protocol

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // It lets bubbles run under -race.
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestTheEndOfAPatienceIsToldOnceToEachRequest(t *testing.T) {
	for _, endsByContext := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			patience := &Patience{Context: ctx}
			var told atomic.Int32
			tell := func() { told.Add(1) }
			require.Equal(t, "the first may wait", patience.NotifyOfEnd(tell), true)
			require.Equal(t, "the second may wait", patience.NotifyOfEnd(tell), true)
			require.Equal(t, "it lasts", patience.Lasts(), true)
			if endsByContext {
				cancel()
			} else {
				patience.End()
			}
			synctest.Wait()
			require.Equal(t, "it lasts after its end", patience.Lasts(), false)
			require.Equal(t, "a later one may wait", patience.NotifyOfEnd(tell), false)
			patience.End()
			synctest.Wait()
			require.Equal(t, "requests that were told", told.Load(), 2)
		})
	}
}

// watchedContext never ends, and counts the functions that wait for its end.
type watchedContext struct {
	context.Context
	watchers int
}

func (c *watchedContext) Done() <-chan struct{} { return make(chan struct{}) }

func (c *watchedContext) AfterFunc(func()) (stop func() bool) {
	c.watchers++
	return func() bool {
		c.watchers--
		return true
	}
}

// A program may use one context for all its calls, which would keep each Patience in memory.
func TestAPatienceLeavesNothingInItsContext(t *testing.T) {
	t.Parallel()
	ctx := &watchedContext{Context: context.Background()}
	patience := &Patience{Context: ctx}
	patience.NotifyOfEnd(func() {})
	patience.NotifyOfEnd(func() {})
	require.Equal(t, "watchers", ctx.watchers, 1)
	patience.End()
	require.Equal(t, "watchers after the end", ctx.watchers, 0)
}

func TestARequestWithoutPatienceMayNotWait(t *testing.T) {
	t.Parallel()
	patience := PatienceOf(&Request{})
	require.Equal(t, "it lasts", patience.Lasts(), false)
	require.Equal(t, "it may wait", patience.NotifyOfEnd(func() {}), false)
}
