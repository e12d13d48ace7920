package protocol

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/internal/test/require"
)

// A StallTimeout lets requests wait beyond the node timeout until End is called or its context is cancelled.
func TestStallTimeoutNotifiesEachRequestOnceWhenItEnds(t *testing.T) {
	for _, endsByContext := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			stallTimeout := &StallTimeout{Context: ctx}
			var notifications atomic.Int32
			notify := func() { notifications.Add(1) }
			require.Equal(t, "the first request may wait", stallTimeout.NotifyOfEnd(notify), true)
			require.Equal(t, "the second request may wait", stallTimeout.NotifyOfEnd(notify), true)
			require.Equal(t, "Lasts", stallTimeout.Lasts(), true)
			if endsByContext {
				cancel()
			} else {
				stallTimeout.End()
			}
			synctest.Wait()
			require.Equal(t, "Lasts after the end", stallTimeout.Lasts(), false)
			require.Equal(t, "a later request may wait", stallTimeout.NotifyOfEnd(notify), false)
			stallTimeout.End()
			synctest.Wait()
			require.Equal(t, "notifications", notifications.Load(), 2)
		})
	}
}

// watchedContext is never cancelled. It counts the callbacks that are currently registered through AfterFunc.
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

// An application may use one context for all its calls, so a leftover callback would leak every StallTimeout.
func TestEndedStallTimeoutUnregistersFromItsContext(t *testing.T) {
	t.Parallel()
	ctx := &watchedContext{Context: context.Background()}
	stallTimeout := &StallTimeout{Context: ctx}
	stallTimeout.NotifyOfEnd(func() {})
	stallTimeout.NotifyOfEnd(func() {})
	require.Equal(t, "watchers", ctx.watchers, 1)
	stallTimeout.End()
	require.Equal(t, "watchers after the end", ctx.watchers, 0)
}

func TestARequestWithoutStallTimeoutMayNotWait(t *testing.T) {
	t.Parallel()
	stallTimeout := Request{}.StallTimeout
	require.Equal(t, "Lasts", stallTimeout.Lasts(), false)
	require.Equal(t, "the request may wait", stallTimeout.NotifyOfEnd(func() {}), false)
}
