// Package sim runs fault plans in simulated time inside a [testing/synctest] bubble. Clients run in simulated processes
// that faults can suspend, partition and kill. The plan's tier selects one of two node implementations.
//
// The "stack" tier runs go-redis and the Lua scripts against embedded nodes over in-memory connections. Replaying a
// plan produces the same faults in the same order and the same verdict. The history may differ because it depends on
// the goroutine scheduler.
//
// The "sim" tier runs the simulated masters of package model, including their clocks, disks and replicas, on a network
// that delays, drops and duplicates packets. It aims to produce the same history on every replay. Because goroutines
// that wake at the same time run in random order, the tier follows four rules:
//
//   - The network does not use a random number sequence. The handling of each batch of requests is determined by a hash
//     of the seed, the link and the time.
//   - Network events run one at a time, each at a nanosecond reserved for its link.
//   - Requests that a client sends at the same instant are sorted.
//   - No decision depends on randomly generated lock values or request identifiers, which differ between runs.
//
// Replays can still differ in details such as fencing tokens, the choice among free semaphore permits, and the timing
// of detached locks.
//
// C1 to C4 refer to the mutual exclusion, fencing, liveness and server load properties. See
// [github.com/quorumlock/redlock/chaos/check.Claim].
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
	lockerfleet "github.com/quorumlock/redlock/internal/locker/fleet"
	"github.com/quorumlock/redlock/redlock"
)

// Result is the outcome of running a plan. Its records are sorted by end time.
type Result struct {
	stage.Result
	// Seen counts events that are not recorded in the history, such as dropped batches.
	Seen map[string]int
}

// Run runs a plan in a new synctest bubble, using the node implementation for the plan's tier.
func Run(t *testing.T, p fault.Plan) (r Result) {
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

// byEnd orders records by the time at which they end. Simultaneous records arrive in random order, so ties are broken
// by content.
func byEnd(a, b history.Record) int {
	return cmp.Or(
		cmp.Compare(max(a.Return, a.Call, a.Freed), max(b.Return, b.Call, b.Freed)),
		cmp.Compare(a.Call, b.Call), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Client, b.Client),
		cmp.Compare(a.Name, b.Name), slices.Compare(a.Nodes, b.Nodes), cmp.Compare(a.Text, b.Text),
		cmp.Compare(a.Token, b.Token), cmp.Compare(a.Order, b.Order),
	)
}

// fleet is the nodes of a world and the connections to them. The type network implements it for the sim tier, and the
// type stack for the stack tier.
type fleet interface {
	// fleetInjectors returns a new table of the faults that the fleet injects. It also works on a zero fleet.
	fleetInjectors() nemesis.Injectors
	// ArmChecked implements nemesis.CheckedVictim for the world.
	ArmChecked(f fault.Fault, hit func(node int, err error)) (disarm func())
	// connect creates the Locker for l. The caller must call closed after closing that Locker, or if connect fails.
	connect(l *locker, opts []redlock.Option) (_ *redlock.Locker, closed func(), _ error)
	// leftoverKeys lists the keys that should be gone at the end of a run.
	leftoverKeys(context.Context) ([]string, error)
	// scriptCounts returns the number of script calls so far, by node.
	scriptCounts(context.Context) ([]int64, error)
	// roundTrip returns the usual round-trip time to the slowest node.
	roundTrip() time.Duration
	close()
}

// world is one simulation: a fleet, the client processes, and the store that their locks protect. It is the
// nemesis.Victim of its plan. It applies client faults itself, and passes node faults to the fleet.
type world struct {
	fleet
	plan fault.Plan
	// addrs holds the address of each node.
	addrs []string
	// clientsPerProcess is chosen by the fleet, unless the plan sets Share.
	clientsPerProcess int
	store             *workload.Memory
	operator          *locker
	// seen becomes Result.Seen.
	seen map[string]int

	// mu guards the fields below, and also the state of the fleet and of all processes. The library calls into the
	// simulation while it holds its own mutexes, so calling a method of a redlock.Lock with mu held can deadlock.
	mu sync.Mutex
	// log is nil until the fleet has been bootstrapped.
	log *history.Log
	ctx context.Context
	// processes holds the latest process of each number. A replacement takes the number of its predecessor.
	processes map[int]*process
	// clientsStarted counts all clients, including replacements.
	clientsStarted int
	// lockersOpened counts all Lockers, including those that could not connect.
	lockersOpened int
	lockers       []*locker
	// backups describes the latest backup of each node, by node number.
	backups map[int]backedUpLeases
	errs    []error
	wg      sync.WaitGroup
}

func newWorld(p fault.Plan) *world {
	return &world{
		plan: p, store: &workload.Memory{Checks: p.Fencing},
		processes: make(map[int]*process), seen: make(map[string]int), backups: make(map[int]backedUpLeases),
	}
}

func (w *world) run() (h history.Header, err error) {
	if w.plan.Tier != "stack" {
		w.fleet = newNetwork(w)
	} else if w.fleet, err = newStack(w); err != nil {
		return h, err
	}
	defer w.shutDown()
	ctx, own := context.Background(), w.newProcess(0)
	if w.operator, err = own.open(); err != nil {
		return h, err
	}
	if err := w.operator.Bootstrap(ctx); err != nil {
		return h, fmt.Errorf("bootstrap: %w", err)
	}
	w.mu.Lock()
	if n, ok := w.fleet.(*network); ok {
		// Bootstrap sets the token floor a minute ahead, which is longer than most plans last. Lowering the floor
		// simulates an older fleet, in which the clocks of the clients determine the tokens.
		for _, m := range n.masters {
			m.server.LowerFloor(time.Minute)
		}
	}
	w.log = history.NewLog(nil)
	w.clientsPerProcess = cmp.Or(w.plan.Share, w.clientsPerProcess)
	w.mu.Unlock()
	s := stage.Stage{
		Plan: w.plan, Target: w, Store: w.store, Log: w.log, Work: w.runClients, Fresh: w.operator,
		Left: w.leftoverKeys, Visitor: own.openCloser, Scripts: w.scriptCounts, Audit: w.audit,
	}
	// A fault hits all clients of a process, so the history has to say which clients share one.
	s.Plan.Share = w.clientsPerProcess
	r := s.Play(ctx)
	r.Header.RoundTrip = w.roundTrip()
	r.Header.ClockSkew = clockSkew(w.plan)
	if w.plan.Tier == "stack" {
		r.Header.Server = "miniredis"
	} else {
		r.Header.Progress = hasReliableLinks(w.plan)
	}
	return r.Header, errors.Join(append(w.errs, r.Err)...)
}

// shutDown closes all Lockers and the fleet, so that the bubble can end.
func (w *world) shutDown() {
	// No Locker is opened after the run, so the list can be read without the mutex.
	for _, l := range w.lockers {
		_ = l.Close()
	}
	for _, l := range w.lockers {
		l.process.kill() // This ends the callbacks of Do whose holders have never unlocked.
	}
	// The Lockers of killed processes may still be closing in the background.
	time.Sleep(time.Second)
	w.close()
}

// record adds a record with the current time to the history, if the history has begun. The caller must hold w.mu.
func (w *world) record(r history.Record) {
	if w.log != nil {
		r.Call = w.log.Now()
		w.log.Add(r)
	}
}

func (w *world) Can(kind fault.Kind, atPoint bool) bool {
	return w.injectors().Can(kind, atPoint)
}

func (w *world) Begin(ctx context.Context, f fault.Fault, node int) error {
	return w.injectors().Begin(ctx, f, node)
}

func (w *world) End(ctx context.Context, f fault.Fault, node int) error {
	return w.injectors().End(ctx, f, node)
}

func (w *world) Arm(f fault.Fault, hit func(node int)) (disarm func()) {
	return nemesis.ArmUnchecked(w, f, hit)
}

// setMaxTTL changes the MaxTTL of the fleet, without retrying. If nodes do not answer, the new MaxTTL may be on only
// some nodes or on none, and that state must be safe too. The library refuses the change if all nodes are empty. The
// run then continues, provided that the plan has any fault that may lose data.
func (w *world) setMaxTTL(ctx context.Context, f fault.Fault, _ int) error {
	_, err := w.operator.SetMaxTTL(ctx, f.By)
	mayBeEmpty := slices.ContainsFunc(w.plan.Faults, func(other fault.Fault) bool { return other.Kind.Forgets() })
	if errors.Is(err, redlock.ErrNoQuorum) || mayBeEmpty && errors.Is(err, lockerfleet.ErrNoMaxTTL) {
		return nil
	}
	return err
}
