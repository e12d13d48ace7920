package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// locker is a Locker of a process, with connections of its own.
type locker struct {
	workload.Redlock
	p      *process
	ledger *ledger
	closed func() // nil when it has been called
	// strays says that the Locker may rightly leave keys: it has asked for a lock that is to be detached, or has a MinHold.
	strays bool
}

func (p *process) open() (*locker, error) {
	p.w.mu.Lock()
	p.w.opened++
	l := &locker{p: p, ledger: newLedger(p.w.opened, p.w.plan.Longest())}
	p.w.mu.Unlock()
	inner, closed, err := p.w.connect(l, append(stage.Options(p.w.plan, p.number), redlock.WithObserver(p.observe)))
	if err != nil {
		closed()
		return nil, err
	}
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	l.Redlock, l.closed = workload.Redlock{Locker: inner, Heir: l.heir}, closed
	if p.w.plan.Leases {
		l.Options = []redlock.LockOption{redlock.Meta(l.ledger.meta)}
	}
	p.lockers = append(p.lockers, l)
	p.w.lockers = append(p.w.lockers, l)
	context.AfterFunc(p.life, func() { _ = l.Close() }) // until then it goes on by itself, unheard
	return l, nil
}

func (p *process) visitor() (workload.Closer, error) { return p.open() }

// heir is the Locker of another process that lives on, if there is one.
func (l *locker) heir() *redlock.Locker {
	w := l.p.w
	if fault.Has(w.plan, fault.CloseClient) || w.plan.Routine && fault.Has(w.plan, fault.KillClient) {
		return l.Locker // The other process might end under the lock, which its holder would not expect.
	}
	if w.plan.Leases {
		return l.Locker // A ledger knows only the requests of its own Locker.
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, other := range w.lockers {
		if n := other.p.number; n != l.p.number && n > 0 && !other.p.dead() && other.closed != nil && !stage.IsBrief(w.plan, n) {
			return other.Locker
		}
	}
	return l.Locker
}

func (l *locker) Lock(ctx context.Context, name string, how workload.How) (workload.Held, error) {
	l.p.w.mu.Lock()
	l.strays = l.strays || how.Way == workload.Moved || how.MinHold > 0
	l.p.w.mu.Unlock()
	k, err := l.Redlock.Lock(ctx, name, how)
	if errors.Is(err, workload.ErrDetached) {
		l.ledger.noteTold(name)
	}
	if how.Way == workload.Moved && err == nil { // another process has it now, and would renew it for ever
		context.AfterFunc(l.p.life, func() { _ = k.Unlock(context.Background()) })
	}
	return k, err
}

func (l *locker) Close() error {
	time.Sleep(2 * slots) // not at the moment at which a node has given up on something
	err := l.Locker.Close()
	l.ledger.noteClose(err)
	l.p.w.mu.Lock()
	closed := l.closed
	l.closed = nil
	l.p.w.mu.Unlock()
	if closed != nil {
		closed()
	}
	return err
}

// notable is what a history has to tell of: what the clients did is in it already.
var notable = []redlock.EventKind{
	redlock.LockLost, redlock.LockForgotten, redlock.TokenWrittenBack,
	redlock.NodeDown, redlock.NodeUp, redlock.NodeQuarantined, redlock.NodeSettled,
}

func (p *process) observe(_ context.Context, e redlock.Event) {
	if p.dead() || !slices.Contains(notable, e.Kind) {
		return
	}
	r := history.Record{Kind: history.Event, Name: e.Name, Token: e.Token, Text: string(e.Kind)}
	if i := slices.Index(p.w.addrs, e.Node); i >= 0 {
		r.Nodes = []int{i + 1}
	}
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	p.w.record(r)
}
