package redlock_test

import (
	"context"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// Lanes open and close during an outage, which must not cause additional NodeDown or NodeUp events.
func TestProxyThatFreezesWhileLanesAreInUseIsReportedOnce(t *testing.T) {
	var downs, ups atomic.Int32
	observe := func(_ context.Context, event redlock.Event) {
		switch event.Kind {
		case redlock.NodeDown:
			downs.Add(1)
		case redlock.NodeUp:
			ups.Add(1)
		}
	}
	proxyConfig{options: []redlock.Option{redlock.WithObserver(observe)}}.run(t, func(t *testing.T, p *proxyFixture) {
		p.enableLanes()
		defer runtime.KeepAlive(p.mustLockMany("held", 5))
		upsBefore := ups.Load()
		p.server.Pause()
		for i := range 10 {
			_, _ = p.TryLock(t.Context(), fmt.Sprint("frozen", i))
		}
		time.Sleep(time.Minute)
		if early := ups.Load() - upsBefore; early > 0 {
			t.Errorf("got %d NodeUp while the proxy was frozen", early)
		}
		p.server.Resume()
		time.Sleep(10 * time.Second)
		if downs.Load() != 1 || ups.Load() != upsBefore+1 {
			t.Errorf("got %d NodeDown and %d NodeUp, want one of each", downs.Load(), ups.Load()-upsBefore)
		}
	})
}
