package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/internal/inbubble"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
)

// Result is what became of a plan.
type Result struct {
	Header  history.Header
	Records []history.Record // in order of Return
	Stats   Stats
	Err     error // what could not be done: the run proves less than it says
}

// Run plays a plan in a bubble of its own. The same plan gives the same Result.
func Run(t *testing.T, p fault.Plan) (r Result) {
	inbubble.Run(t, func() { r = run(p) })
	return r
}

func run(p fault.Plan) Result {
	w := newWorld(p)
	defer w.end()
	fresh, err := w.newProcess(0)
	if err != nil {
		return Result{Err: err}
	}
	ctx := context.Background()
	if err := fresh.Bootstrap(ctx); err != nil {
		return Result{Err: fmt.Errorf("bootstrap: %w", err)}
	}
	log := history.NewLog(nil)
	w.mu.Lock()
	w.log = log
	w.mu.Unlock()
	store := &workload.Memory{Checks: p.Fencing}
	crew := &stage.Crew{Plan: p, Store: store, Log: log, Share: share(p), Start: func(number int) (stage.Process, error) {
		return w.newProcess(number)
	}}
	s := stage.Stage{
		Plan: p, Target: target{w, crew, fresh.Locker}, Store: store, Log: log, Work: crew.Work, Fresh: fresh,
		Left:    func(context.Context) ([]string, error) { return w.left(), nil },
		Visitor: func() (workload.Closer, error) { return w.newProcess(0) },
		Scripts: func(context.Context) ([]int64, error) { return w.scripts(), nil },
	}
	err = errors.Join(s.Play(ctx), crew.Err())
	w.mu.Lock()
	stats := w.stats
	for _, m := range w.masters {
		stats.Seen.Add(m.server.Seen)
	}
	w.mu.Unlock()
	w.close()
	records := log.Records()
	slices.SortFunc(records, compare)
	return Result{
		Header: history.Header{Version: history.Version, Plan: p.String(), Lock: "redlock", Tokens: p.Fencing, Leases: p.Inside(),
			Progress: fair(&p), Cost: true},
		Records: records, Stats: stats, Err: err,
	}
}

// share is how many clients have a Locker in common.
func share(p fault.Plan) int { return cmp.Or(p.Share, 1+int(mix(p.Seed, 5)%3)/2) }

// close closes all Lockers, so that the bubble can end.
func (w *world) close() {
	w.mu.Lock()
	processes := slices.Clone(w.processes)
	w.mu.Unlock()
	for _, p := range processes {
		_ = p.Close()
	}
	time.Sleep(time.Second) // those that were killed close by themselves
}

// scripts is how many each master has executed.
func (w *world) scripts() (list []int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range w.masters {
		list = append(list, int64(m.server.Seen.Scripts))
	}
	return list
}

// left lists the keys that hold locks, on any master.
func (w *world) left() (keys []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range w.masters {
		for _, key := range m.server.Held("") {
			keys = append(keys, fmt.Sprintf("%s on node %d", key, m.number))
		}
	}
	slices.Sort(keys)
	return keys
}

// compare orders records. Goroutines add those of one moment in any order.
func compare(a, b history.Record) int {
	return cmp.Or(
		cmp.Compare(max(a.Return, a.Call, a.Freed), max(b.Return, b.Call, b.Freed)),
		cmp.Compare(a.Call, b.Call), strings.Compare(string(a.Kind), string(b.Kind)), cmp.Compare(a.Client, b.Client),
		strings.Compare(a.Name, b.Name), slices.Compare(a.Nodes, b.Nodes), strings.Compare(a.Text, b.Text),
		cmp.Compare(a.Token, b.Token), cmp.Compare(a.Order, b.Order),
	)
}
