// Package procs plays a plan on real redis-server processes, behind proxies,
// with clients that are processes of their own: they are killed and stopped as
// the nodes are.
package procs

import (
	"context"
	"errors"
	"fmt"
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
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Kinds are the faults that processes on this machine can suffer. No client is parted from
// nodes: proxies stand before these, and are there for all clients.
func Kinds() []fault.Kind {
	kinds := append(fault.Whole(fault.Failover, fault.Sleep), fault.HostedKinds()...)
	slices.Sort(kinds)
	return slices.DeleteFunc(kinds, func(k fault.Kind) bool {
		return k == fault.Jump && !redlocktest.HasFaketime() || k == fault.StopClient && sigStop == nil
	})
}

// Play runs a plan on a fleet of its own.
func Play(ctx context.Context, p fault.Plan) stage.Result {
	fleet, err := redlocktest.Start(p.Nodes, options(p)...)
	if err != nil {
		return stage.Result{Err: err}
	}
	defer fleet.Close()
	vault, err := redlocktest.Start(1, redlocktest.Processes())
	if err != nil {
		return stage.Result{Err: err}
	}
	defer vault.Close()
	crew := &pool{Nodes: Nodes{Fleet: fleet}, job: job{Plan: p, Nodes: fleet.URLs(), Store: vault.Node(0).Addr()}}
	fresh, err := crew.job.open()
	if err != nil {
		return stage.Result{Err: err}
	}
	defer fresh.Close()
	for err = Bootstrap(ctx, fresh); err == nil && len(crew.clients) < p.Clients; {
		var c *process
		if c, err = spawn(); err == nil {
			crew.clients = append(crew.clients, c)
		}
	}
	if err != nil {
		for _, c := range crew.clients {
			_ = c.End()
		}
		return stage.Result{Err: err}
	}
	crew.log = history.NewLog(nil) // the clock of a plan starts when all are ready
	s := stage.Stage{
		Plan: p, Target: crew, Store: workload.Redis{Client: vault.Clients()[0]}, Log: crew.log, Work: crew.work,
		Fresh: workload.Redlock{Locker: fresh}, Visitor: Opener(crew.job.open).Visitor,
		Left: Admins(fleet).Left, Scripts: Clients(fleet.Clients()).Scripts,
	}
	r := s.Play(ctx)
	// A client ignores signals before it gets its job, so its errors count in an interrupted run too.
	r.Err = errors.Join(append(crew.errs, r.Err)...)
	return r
}

func options(p fault.Plan) []redlocktest.Option {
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

// Open makes the lock under test as a plan has it. Its node timeout is more of the TTL
// than by default, since a busy machine would otherwise see no quorum for long.
func Open(p fault.Plan, urls []string) (*redlock.Locker, error) {
	return redlock.Open(urls, append(stage.Options(p, 0), redlock.WithNodeTimeout(p.TTL/5))...)
}

// Opener opens a Locker.
type Opener func() (*redlock.Locker, error)

// Visitor opens one as workloads know it.
func (open Opener) Visitor() (workload.Closer, error) {
	l, err := open()
	return workload.Redlock{Locker: l}, err
}

// Bootstrap lets nodes vote at once that the caller has just started; it is never for those
// of a user. A busy machine may need longer than a node timeout to begin. If some of the
// nodes have heard of it by then, the others will vote after their quarantine.
func Bootstrap(ctx context.Context, l *redlock.Locker) (err error) {
	for end := time.Now().Add(30 * time.Second); ctx.Err() == nil && time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		again := err != nil
		err = l.Bootstrap(ctx)
		if errs.BootstrapMayHaveStalled(err) {
			continue
		}
		if again && errors.Is(err, redlock.ErrConfig) {
			return nil
		}
		return err
	}
	return err
}

// Clients are one for each node.
type Clients []redis.UniversalClient

var scriptCalls = regexp.MustCompile(`cmdstat_eval(?:sha)?:calls=(\d+)`)

// Scripts is how many each node has run since its last start, as it counts them: not
// all, where it was killed.
func (nodes Clients) Scripts(ctx context.Context) (list []int64, err error) {
	for _, n := range nodes {
		var text string
		var failed error
		for range 30 { // a client may say for a second that a node is gone which is back
			if text, failed = n.Info(ctx, "commandstats").Result(); failed == nil || ctx.Err() != nil {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		err = errors.Join(err, failed)
		var runs int64
		for _, calls := range scriptCalls.FindAllStringSubmatch(text, -1) {
			n, _ := strconv.ParseInt(calls[1], 10, 64) // they are digits
			runs += n
		}
		list = append(list, runs)
	}
	return list, err
}

// Left lists the locks of a run that nodes still have, whatever their prefix.
func (nodes Clients) Left(ctx context.Context) ([]string, error) {
	keys, err := nodes.scan(ctx, "*chaos/*")
	// The library's own keys, such as queues, expire by themselves. A namespace may stand before them.
	return slices.DeleteFunc(keys, func(key string) bool { return strings.Contains(key, "redlock:") }), err
}

// LeftIn is Left for Lockers whose namespace and prefix are known. It leaves out the keys of all others.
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

// Outside lists the keys that are not in a namespace.
func (nodes Clients) Outside(ctx context.Context, namespace string) ([]string, error) {
	keys, err := nodes.scan(ctx, "*")
	return slices.DeleteFunc(keys, func(key string) bool { return strings.HasPrefix(key, namespace) }), err
}

// scan lists the keys that match a pattern, each with its node.
func (nodes Clients) scan(ctx context.Context, pattern string) (keys []string, err error) {
	for i, n := range nodes {
		scan := n.Scan(ctx, 0, pattern, 1000).Iterator()
		for scan.Next(ctx) {
			keys = append(keys, fmt.Sprintf("%s on node %d", scan.Val(), i+1))
		}
		err = errors.Join(err, scan.Err())
	}
	return keys, err
}

// Admins are clients of a fleet's nodes that no fault of the network touches.
func Admins(fleet *redlocktest.Fleet) (clients Clients) {
	for _, n := range fleet.Nodes() {
		clients = append(clients, n.Client())
	}
	return clients
}
