// Package bubble plays plans on the real stack in a synctest bubble: the
// library, go-redis, and the Lua scripts on embedded nodes, over connections
// that are no sockets. Only time is simulated.
//
// A plan gives the same faults in the same order and the same verdict again. It
// does not give the same history to the nanosecond, as package sim does: the
// scheduler of goroutines has a say here.
package bubble

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/internal/inbubble"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlocktest"
)

// Kinds are the faults that embedded nodes can suffer: they have no clock of
// their own, and no disk that could lose what was written to it.
func Kinds() []fault.Kind {
	return slices.DeleteFunc(fault.Kinds(), func(k fault.Kind) bool {
		return k == fault.Jump || k == fault.PowerLoss || k == fault.Failover || k == fault.Sleep
	})
}

// Plan makes the plan of a seed.
func Plan(seed uint64) fault.Plan {
	r := rand.New(rand.NewPCG(seed, 3))
	ttl := time.Duration(300+r.IntN(300)) * time.Millisecond
	p := fault.Plan{
		Tier: "stack", Seed: seed, Nodes: [...]int{5, 5, 5, 3}[r.IntN(4)], Clients: 3 + r.IntN(3), Names: 1 + r.IntN(2),
		TTL: ttl, MaxTTL: ttl, Drift: 0.01, Duration: 5 * ttl,
		Persist: [...]string{"none", "always"}[r.IntN(2)], Guard: true, Fencing: true,
	}
	kinds := fault.Whole(Kinds())
	r.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	return unused(fault.Generate(p, kinds[:2+r.IntN(len(kinds)-1)], true).WithParts().WithWork(fault.DrawWork(seed, fault.Works()))).WithTTLs()
}

// unused makes of some plans one in which nobody wants anything for a while, and most
// nodes forget then. It lasts until they must vote again, so that the next who wants a
// name must have it at once. It takes no number of those that faults are drawn from.
func unused(p fault.Plan) fault.Plan {
	r := rand.New(rand.NewPCG(p.Seed, 16))
	if r.IntN(16) > 0 || p.Work == "once" { // where nobody is there to notice
		return p
	}
	f := fault.Fault{Kind: []fault.Kind{fault.Flush, fault.KillEmpty, fault.KillKeep}[r.IntN(3)]}
	for _, n := range r.Perm(p.Nodes)[:p.Nodes/2+1+r.IntN((p.Nodes+1)/2)] {
		f.Nodes = append(f.Nodes, n+1)
	}
	slices.Sort(f.Nodes)
	if !f.Kind.Instant() {
		f.For = p.TTL/20 + time.Duration(r.Int64N(int64(p.TTL/2)))
	}
	p.Rest = 3*p.TTL + stage.Settling + stage.Voting(p)
	p.Duration = (p.Rest + 2*p.TTL) * 3 / 2 // a third of it goes before the rest
	f.At = p.Duration/3 + p.TTL
	p.Faults = []fault.Fault{f}
	return p
}

// Result is what became of a plan.
type Result struct {
	Header  history.Header
	Records []history.Record
	Err     error // what could not be done: the run proves less than it says
}

// Run plays a plan in a bubble of its own.
func Run(t *testing.T, p fault.Plan) (r Result) {
	inbubble.Run(t, func() { r = run(p) })
	return r
}

func run(p fault.Plan) Result {
	r := Result{Header: history.Header{
		Version: history.Version, Plan: p.String(), Lock: "redlock", Tokens: p.Fencing, Leases: p.Inside(), Server: "miniredis",
		Progress: true, Cost: true,
	}}
	w, err := newWorld(p)
	if err != nil {
		r.Err = err
		return r
	}
	defer w.close()
	fresh, err := w.start(0)
	if err != nil {
		r.Err = err
		return r
	}
	ctx := context.Background()
	if r.Err = procs.Bootstrap(ctx, fresh.Locker, p); r.Err != nil {
		return r
	}
	log := history.NewLog(nil)
	w.log.Store(log)
	store := &workload.Memory{Checks: p.Fencing}
	crew := &stage.Crew{Plan: p, Store: store, Log: log, Share: cmp.Or(p.Share, 1+int(p.Seed%2)),
		Start: func(number int) (stage.Process, error) { return w.start(number) }}
	s := stage.Stage{
		Plan: p, Target: target{&w.nodes, w, crew, fresh.Locker}, Store: store, Log: log, Work: crew.Work, Fresh: fresh,
		Left:    func(context.Context) ([]string, error) { return procs.Left(w.nodes.Fleet), nil },
		Visitor: func() (workload.Closer, error) { return w.start(0) },
		Scripts: func(context.Context) ([]int64, error) { return w.scripts(), nil },
	}
	r.Err = errors.Join(s.Play(ctx), crew.Err())
	r.Records = log.Records()
	return r
}

func options(p fault.Plan) []redlocktest.Option {
	opts := []redlocktest.Option{redlocktest.Piped(), redlocktest.Tapped()}
	if p.Persist != "none" {
		opts = append(opts, redlocktest.Persist(redlocktest.Always))
	}
	return opts
}
