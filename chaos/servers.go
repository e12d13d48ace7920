package chaos

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/redlock"
)

// runAtURL runs a plan on servers that this process has just started. A single URL addresses all their nodes.
func runAtURL(ctx context.Context, p fault.Plan, target nemesis.Target, url string) Outcome {
	urls := []string{url}
	open := func() (*redlock.Locker, error) { return procs.Open(p, urls) }
	if err := bootstrap(ctx, open); err != nil {
		return Outcome{Err: fmt.Errorf("bootstrap: %w", err)}
	}
	if p.Work == fault.MaintenanceWork {
		// These Lockers have the default node timeout, and may acquire locks with a TTL above the MaxTTL.
		open = func() (*redlock.Locker, error) { return redlock.Open(urls, stage.Options(p, 1)...) }
	}
	// These clients connect only in the last phase, and so find the masters that the nodes have by then.
	var nodes []redis.UniversalClient
	addresses, _ := address.ParseList(urls) // The Locker has accepted the URL.
	for _, voter := range address.Fleets(addresses)[0] {
		client := voter.NewClient(5 * time.Second)
		defer client.Close()
		nodes = append(nodes, client)
	}
	return PlayOn(ctx, p, target, nodes, open)
}

// bootstrap lets the nodes vote immediately. That is safe because this process has just started their servers.
func bootstrap(ctx context.Context, open procs.Opener) error {
	l, err := open()
	if err != nil {
		return err
	}
	defer l.Close()
	return procs.Bootstrap(ctx, l)
}
