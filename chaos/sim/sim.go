// Package sim plays plans in simulated time, in a synctest bubble: clients in processes
// that are stopped, parted and killed, on a fleet of one of two kinds.
//
// The tier "stack" has go-redis and the Lua scripts on embedded nodes, over connections that
// are no sockets. A plan gives the same faults in the same order and the same verdict again,
// but not the same history: the scheduler of goroutines has a say there.
//
// The tier "sim" has the masters of package model, with clocks, disks and replicas, behind
// networks with weather. There a plan always gives the same history, which needs care, since
// goroutines that wake at the same time run in no certain order. So nothing is drawn from a
// sequence: what befalls a batch is a hash of the seed, the link and the time. All events of
// the network happen one after the other, each at a nanosecond that no other link has. What
// a client sends at one moment is put in order (see turns). And the random values of locks,
// which differ from run to run, go into nothing.
package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// Result is what became of a plan.
type Result struct {
	stage.Result                // with records in order of their ends
	Seen         map[string]int // what the run went through that its history does not show
}

// Run plays a plan in a bubble of its own, on the fleet of its tier.
func Run(t *testing.T, p fault.Plan) (r Result) {
	defer alone()()
	synctest.Test(t, func(*testing.T) {
		w := newWorld(p)
		r.Header, r.Err = w.run()
		if w.log != nil {
			r.Records = slices.SortedFunc(slices.Values(w.log.Records()), byEnd)
			r.Seen = w.seen
		}
	})
	return r
}

// byEnd is an order of all records: goroutines add those of one moment in any.
func byEnd(a, b history.Record) int {
	return cmp.Or(
		cmp.Compare(max(a.Return, a.Call, a.Freed), max(b.Return, b.Call, b.Freed)),
		cmp.Compare(a.Call, b.Call), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Client, b.Client),
		cmp.Compare(a.Name, b.Name), slices.Compare(a.Nodes, b.Nodes), cmp.Compare(a.Text, b.Text),
		cmp.Compare(a.Token, b.Token), cmp.Compare(a.Order, b.Order),
	)
}

// alone is what a bubble needs of the process until end is called: see race.go.
var alone = func() (end func()) { return func() {} }

// fleet is the nodes of a world and the ways to them.
type fleet interface {
	nemesis.Victim
	// connect makes the Locker of l, and says what is to be done when that is closed.
	connect(l *locker, opts []redlock.Option) (_ *redlock.Locker, closed func(), _ error)
	left(context.Context) ([]string, error)
	scripts(context.Context) ([]int64, error)
	roundTrip() time.Duration
	close()
}

// world is all that is simulated, and the nemesis.Victim of its plan.
type world struct {
	fleet
	plan     fault.Plan
	addrs    []string // of the nodes
	share    int      // clients with one process, unless the plan says
	store    *workload.Memory
	operator *locker
	seen     map[string]int // see Result

	mu      sync.Mutex   // also of the fleet, and of all processes
	log     *history.Log // nil before the run
	ctx     context.Context
	crew    map[int]*process // the last of each number
	born    int              // clients in all
	opened  int              // Lockers in all, also those that could not connect
	lockers []*locker
	errs    []error
	wg      sync.WaitGroup
}

func newWorld(p fault.Plan) *world {
	return &world{plan: p, store: &workload.Memory{Checks: p.Fencing}, crew: make(map[int]*process), seen: make(map[string]int)}
}

func (w *world) run() (h history.Header, err error) {
	if w.plan.Tier != "stack" {
		w.fleet = newNetwork(w)
	} else if w.fleet, err = newStack(w); err != nil {
		return h, err
	}
	defer w.end()
	ctx, own := context.Background(), w.newProcess(0)
	if w.operator, err = own.open(); err != nil {
		return h, err
	}
	if err := w.operator.Bootstrap(ctx); err != nil {
		return h, fmt.Errorf("bootstrap: %w", err)
	}
	w.mu.Lock()
	if n, ok := w.fleet.(*network); ok {
		// Bootstrap starts tokens a minute ahead, which is longer than most plans. The clocks of
		// clients decide tokens only in an older fleet, so that is what the model starts as.
		for _, m := range n.masters {
			m.server.LowerFloor(time.Minute)
		}
	}
	w.log, w.share = history.NewLog(nil), cmp.Or(w.plan.Share, w.share)
	w.mu.Unlock()
	s := stage.Stage{
		Plan: w.plan, Target: w, Store: w.store, Log: w.log, Work: w.work, Fresh: w.operator,
		Left: w.left, Visitor: own.visitor, Scripts: w.scripts, Audit: w.audit,
	}
	s.Plan.Share = w.share // The history has to say which clients a fault of one of them hits.
	r := s.Play(ctx)
	r.Header.RoundTrip = w.roundTrip()
	r.Header.ClockSkew = clockSkew(w.plan)
	if w.plan.Tier == "stack" {
		r.Header.Server = "miniredis"
	} else {
		r.Header.Progress = fair(w.plan)
	}
	return r.Header, errors.Join(append(w.errs, r.Err)...)
}

// end closes all, so that the bubble can end.
func (w *world) end() {
	for _, l := range w.lockers { // nobody makes any more
		_ = l.Close()
	}
	time.Sleep(time.Second) // those that were killed close by themselves
	w.close()
}

// record adds what happens now to the history, once there is one. (With w.mu held.)
func (w *world) record(r history.Record) {
	if w.log != nil {
		r.Call = w.log.Now()
		w.log.Add(r)
	}
}

func (w *world) Begin(ctx context.Context, f fault.Fault, node int) error {
	switch {
	case f.Kind == fault.SetMaxTTL:
		// It is given once: where a node does not answer, the fleet stays as that leaves it,
		// changed on some nodes or on none, which must be safe too.
		if _, err := w.operator.SetMaxTTL(ctx, f.By); !errors.Is(err, redlock.ErrNoQuorum) {
			return err
		}
	case f.Client > 0:
		w.befall(f, 1)
	default:
		return w.fleet.Begin(ctx, f, node)
	}
	return nil
}

func (w *world) End(ctx context.Context, f fault.Fault, node int) error {
	if f.Client == 0 {
		return w.fleet.End(ctx, f, node)
	}
	w.befall(f, -1)
	return nil
}
