// Package procs runs fault plans against real redis-server processes behind proxies. Each client runs in a separate
// process, so clients can be killed and suspended in the same way as nodes.
package procs

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Kinds returns the fault kinds that this tier supports on the current machine. The tier cannot partition an individual
// client from the nodes, because all clients share each node's proxy.
func Kinds() []fault.Kind {
	able := redlocktest.Abilities{Empty: true, Network: true, Tap: true, Power: true, Clock: redlocktest.HasFaketime()}
	return new(pool).injectors(able).Kinds()
}

// Play starts the nodes and client processes, runs a plan against them, and stops them.
func Play(ctx context.Context, p fault.Plan) stage.Result {
	fleet, err := redlocktest.Start(p.Nodes, fleetOptions(p)...)
	if err != nil {
		return stage.Result{Err: err}
	}
	defer fleet.Close()
	storeFleet, err := redlocktest.Start(1, redlocktest.Processes())
	if err != nil {
		return stage.Result{Err: err}
	}
	defer storeFleet.Close()
	clientPool := &pool{Nodes: Nodes{Fleet: fleet}, job: job{Plan: p, Nodes: fleet.URLs(), Store: storeFleet.Node(0).Addr()}}
	fresh, err := clientPool.job.open()
	if err != nil {
		return stage.Result{Err: err}
	}
	defer fresh.Close()
	for err = Bootstrap(ctx, fresh); err == nil && len(clientPool.clients) < p.Clients; {
		var c *process
		if c, err = spawn(); err == nil {
			clientPool.clients = append(clientPool.clients, c)
		}
	}
	if err != nil {
		for _, c := range clientPool.clients {
			_ = c.Stop()
		}
		return stage.Result{Err: err}
	}
	clientPool.log = history.NewLog(nil) // The plan's clock starts only when all clients are ready.
	s := stage.Stage{
		Plan: p, Target: clientPool, Store: workload.Redis{Client: storeFleet.Clients()[0]}, Log: clientPool.log, Work: clientPool.runClients,
		Fresh: workload.Redlock{Locker: fresh}, Visitor: Opener(clientPool.job.open).Visitor,
		Left: Admins(fleet).Left, Scripts: Clients(fleet.Clients()).Scripts,
	}
	r := s.Play(ctx)
	// A client ignores signals before it gets its job, so its errors count in an interrupted run too.
	r.Err = errors.Join(append(clientPool.errs, r.Err)...)
	return r
}

func fleetOptions(p fault.Plan) []redlocktest.Option {
	opts := []redlocktest.Option{redlocktest.Processes(), redlocktest.Proxied(), redlocktest.Tapped()}
	if how, ok := map[string]redlocktest.Persistence{"everysec": redlocktest.Everysec, "always": redlocktest.Always}[p.Persist]; ok {
		opts = append(opts, redlocktest.Persist(how))
	}
	if p.Rates != nil || fault.Has(p, fault.Jump) {
		opts = append(opts, redlocktest.Faketime())
	}
	for i, rate := range p.Rates {
		opts = append(opts, redlocktest.ClockRate(i, rate))
	}
	return opts
}

// Open opens a Locker configured for a plan. It sets the node timeout to a larger fraction of the TTL than the default,
// because the quorum could otherwise be unavailable for long periods on a heavily loaded machine.
func Open(p fault.Plan, urls []string) (*redlock.Locker, error) {
	return redlock.Open(urls, append(stage.Options(p, 0), redlock.WithNodeTimeout(p.TTL/5))...)
}

// Opener opens a Locker.
type Opener func() (*redlock.Locker, error)

// Visitor opens a Locker and adapts it to workload.Closer.
func (open Opener) Visitor() (workload.Closer, error) {
	l, err := open()
	return workload.Redlock{Locker: l}, err
}

// Bootstrap allows nodes that the caller has just started to vote immediately. Never use it on user-supplied nodes.
//
// Bootstrap retries because the first request may exceed the node timeout on a heavily loaded machine. A retry may be
// rejected if an earlier attempt reached some of the nodes. This is not treated as an error, since the remaining nodes
// start voting after their quarantine.
func Bootstrap(ctx context.Context, l *redlock.Locker) (err error) {
	for end := time.Now().Add(30 * time.Second); ctx.Err() == nil && time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		isRetry := err != nil
		err = l.Bootstrap(ctx)
		if errs.BootstrapMayHaveStalled(err) {
			continue
		}
		if isRetry && errors.Is(err, redlock.ErrConfig) {
			return nil
		}
		return err
	}
	return err
}

// Clients holds one go-redis client for each node.
type Clients []redis.UniversalClient

var scriptCalls = regexp.MustCompile(`cmdstat_eval(?:sha)?:calls=(\d+)`)

// Scripts returns the number of scripts that each node has executed, according to INFO commandstats. The count is reset
// when a node restarts.
func (nodes Clients) Scripts(ctx context.Context) (list []int64, err error) {
	for _, n := range nodes {
		var text string
		var failed error
		// After a node has returned, go-redis may still report it as unreachable for a second.
		for range 30 {
			if text, failed = n.Info(ctx, "commandstats").Result(); failed == nil || ctx.Err() != nil {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		err = errors.Join(err, failed)
		var runs int64
		for _, calls := range scriptCalls.FindAllStringSubmatch(text, -1) {
			n, _ := strconv.ParseInt(calls[1], 10, 64) // The pattern matches only digits.
			runs += n
		}
		list = append(list, runs)
	}
	return list, err
}

// Left lists the run's lock keys that remain on the nodes, regardless of their prefix.
func (nodes Clients) Left(ctx context.Context) ([]string, error) {
	keys, err := nodes.scan(ctx, "*chaos/*")
	// The library's own keys, such as queues, expire by themselves. A namespace may stand before them.
	return slices.DeleteFunc(keys, func(key string) bool { return strings.Contains(key, "redlock:") }), err
}

// LeftIn is like Left, but only lists the keys of Lockers with the given namespace and prefix.
func (nodes Clients) LeftIn(ctx context.Context, space keyspace.Space) ([]string, error) {
	anyHashSlot := keyspace.NodeSpace{Namespace: space.Namespace, HashTag: keyspace.HashTagPrefix + "*}"}
	plain := space.Pattern("chaos/")
	braced := space.Pattern("{chaos/")
	var left []string
	for _, pattern := range []string{plain, braced, anyHashSlot.PatternToNode(plain), anyHashSlot.PatternToNode(braced)} {
		keys, err := nodes.scan(ctx, pattern)
		left = append(left, keys...)
		if err != nil {
			return left, err
		}
	}
	return left, nil
}

// Outside lists the keys outside the given namespace.
func (nodes Clients) Outside(ctx context.Context, namespace string) ([]string, error) {
	keys, err := nodes.scan(ctx, "*")
	return slices.DeleteFunc(keys, func(key string) bool { return strings.HasPrefix(key, namespace) }), err
}

// scan lists the keys that match a pattern, each with its node.
func (nodes Clients) scan(ctx context.Context, pattern string) (keys []string, err error) {
	for i, n := range nodes {
		scan := n.Scan(ctx, 0, pattern, 1000).Iterator()
		for scan.Next(ctx) {
			keys = append(keys, keyOnNode(scan.Val(), i))
		}
		err = errors.Join(err, scan.Err())
	}
	return keys, err
}

// Admins returns a client for each node of a fleet. Network faults do not affect these clients.
func Admins(fleet *redlocktest.Fleet) (clients Clients) {
	for _, n := range fleet.Nodes() {
		clients = append(clients, n.Client())
	}
	return clients
}
