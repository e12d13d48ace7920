package schedulers

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
)

// Each leader starts exactly when its predecessor has stopped: after the work has failed, and during a deployment.
func TestLead(t *testing.T) {
	simulate(t, 3, func(d *deployment) {
		var mu sync.Mutex
		var events []string
		record := func(h host, event string) {
			mu.Lock()
			defer mu.Unlock()
			events = append(events, fmt.Sprint(d.elapsed().Round(time.Second), " ", h.name, " ", event))
		}
		d.recipe = func(ctx context.Context, h host) error {
			return Lead(ctx, h.locker, h.name, func(ctx context.Context, _ *leader.Term) error {
				record(h, "starts")
				defer record(h, "stops")
				if d.elapsed() < time.Minute {
					d.sleepUntil(time.Minute)
					return errJob
				}
				<-ctx.Done()
				time.Sleep(28 * time.Second)
				return ctx.Err()
			})
		}
		d.startThreeHosts()
		d.sleepUntil(2 * time.Minute)
		d.deploy()

		mu.Lock()
		defer mu.Unlock()
		want := []string{
			"5s host-0 starts",
			"1m0s host-0 stops", "1m0s host-1 starts",
			"3m28s host-1 stops", "3m28s host-2 starts",
			"4m28s host-2 stops", "4m28s host-3 starts",
		}
		if !slices.Equal(events, want) {
			d.Errorf("got %q, want %q", events, want)
		}
		d.requireLogged("resigning", 1)
		d.requireLogged(errJob.Error(), 1)
	})
}

func TestLeadRetriesALastingFailureOnceASecondOnEachHost(t *testing.T) {
	simulate(t, 1, func(d *deployment) {
		d.recipe = func(ctx context.Context, h host) error {
			return Lead(ctx, h.locker, h.name, func(context.Context, *leader.Term) error { return errJob })
		}
		for range 3 {
			d.startHost()
		}
		d.sleepUntil(9500 * time.Millisecond)
		d.stopHosts()
		d.requireLogged("resigning", 30)
		require.Equal(d, "time at the end of the shutdown", d.elapsed(), 9500*time.Millisecond)
	})
}
