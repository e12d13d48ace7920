package docker

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/redlock"
)

var kinds = []fault.Kind{fault.KillEmpty, fault.KillKeep, fault.Pause, fault.Cut, fault.Flush, fault.ScriptFlush}

func init() {
	chaos.Register(chaos.Docker, chaos.Player{
		What: "redis-server in containers, partitioned by the network of Docker",
		Unit: "plans", Kinds: kinds,
		// The TTL is longer than on the tier processes, because a container is slow to start.
		Plan: func(seed uint64, cfg chaos.Config) fault.Plan {
			return fault.Generate(chaos.RealTime(chaos.Docker, seed, 2*time.Second, cfg), cfg.Chosen(kinds), false)
		},
		Play: play, Ready: ready,
	})
}

func play(ctx context.Context, _ *testing.T, p fault.Plan) chaos.Outcome {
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

// bootstrap lets the nodes vote at once. That is safe because this process has just started their containers.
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

// Can says whether containers support a kind of fault. No proxy inspects the commands, so no fault can happen at a
// point.
func (f *fleet) Can(kind fault.Kind, atPoint bool) bool {
	return !atPoint && slices.Contains(kinds, kind)
}

// Arm does nothing, since no fault can happen at a point.
func (f *fleet) Arm(fault.Fault, func(node int)) (disarm func()) { return func() {} }

// Begin injects a fault into a node, counted from 1.
func (f *fleet) Begin(ctx context.Context, x fault.Fault, node int) error {
	n := f.nodes[node-1]
	switch x.Kind {
	case fault.Flush:
		return n.command(ctx, "flushall")
	case fault.ScriptFlush:
		return n.command(ctx, "script", "flush")
	}
	return n.setFault(ctx, x.Kind, true)
}

// End heals a node, counted from 1.
func (f *fleet) End(ctx context.Context, x fault.Fault, node int) error {
	if x.Kind.Instant() {
		return nil
	}
	return f.nodes[node-1].setFault(ctx, x.Kind, false)
}

// setFault begins or ends a fault that has a duration.
func (n *node) setFault(ctx context.Context, kind fault.Kind, on bool) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case kind == fault.Pause:
		return n.setPaused(ctx, on)
	case kind == fault.Cut:
		return n.setDisconnected(ctx, on)
	case kind != fault.KillEmpty && kind != fault.KillKeep:
		return fmt.Errorf("docker: cannot do %s", kind)
	case on:
		return n.kill(ctx)
	}
	return n.restart(ctx, kind == fault.KillEmpty)
}
