package docker

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/redlock"
)

func init() {
	kinds := supportedKinds()
	chaos.Register(chaos.Docker, chaos.Player{
		What: "redis-server in containers, with Docker network partitions",
		Unit: "plans", Kinds: kinds, Can: new(fleet).Can,
		// The TTL is longer than on the processes tier, because a container is slow to start.
		Plan: func(seed uint64, cfg chaos.Config) fault.Plan {
			return fault.Generate(chaos.RealTime(chaos.Docker, seed, 2*time.Second, cfg), cfg.Chosen(kinds), false)
		},
		Play: runPlan, Ready: ready,
	})
}

func runPlan(ctx context.Context, _ *testing.T, p fault.Plan) chaos.Outcome {
	f, err := start(ctx, p.Nodes, p.Persist, runtime.GOOS == "linux")
	if err != nil {
		return chaos.Outcome{Err: err}
	}
	var urls []string
	var clients []redis.UniversalClient
	for _, n := range f.nodes {
		c := redis.NewClient(&redis.Options{Addr: n.addr})
		defer c.Close()
		urls, clients = append(urls, "redis://"+n.addr), append(clients, c)
	}
	open := func() (*redlock.Locker, error) { return procs.Open(p, urls) }
	if err := bootstrap(ctx, open); err != nil {
		return chaos.Outcome{Err: errors.Join(err, f.close())}
	}
	o := chaos.PlayOn(ctx, p, f, clients, open)
	o.Err = errors.Join(o.Err, f.close())
	return o
}

// bootstrap lets the nodes vote immediately. That is safe because this process has just started their containers.
func bootstrap(ctx context.Context, open procs.Opener) error {
	l, err := open()
	if err != nil {
		return err
	}
	defer l.Close()
	if err := procs.Bootstrap(ctx, l); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	return nil
}
