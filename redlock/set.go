package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/several"
	"github.com/quorumlock/redlock/internal/waiting"
)

// sets is what package multilock needs beyond the public API: to take and release several
// locks at once. It also has WorkContext, for package leader. Both packages describe the methods
// that they use at their variable core.
type sets struct{}

func init() { several.Core = sets{} }

func (sets) Lock(ctx context.Context, lockers []*Locker, names []string, opts []LockOption, try bool) ([]*Lock, error) {
	groups, err := groupsOf(lockers, names, opts)
	if err != nil {
		return nil, err
	}
	minHold := groups[0].lc.minHold
	for _, g := range groups {
		g.lc.minHold = 0 // see withMinHold
		if try {
			g.lc.wait, g.lc.waits = 0, true
		}
		for _, name := range g.names {
			if _, err := g.l.reenter(ctx, name, g.lc); err != nil {
				return nil, err
			}
		}
	}
	locks, err := lockGroups(ctx, groups, len(names))
	return withMinHold(locks, err, minHold)
}

// withMinHold gives the locks of a set their MinHold, if the call for it has succeeded. They do not
// have it from the start: if the set then failed, as when Close ends one of its Lockers, other hosts
// would be kept from a job that has never run.
func withMinHold(locks []*Lock, err error, d time.Duration) ([]*Lock, error) {
	if err != nil {
		return nil, err
	}
	if d > 0 {
		for _, k := range locks {
			k.SetMinHold(d)
		}
	}
	return locks, nil
}

// lockGroups takes all n names of the groups or none.
func lockGroups(ctx context.Context, groups []*group, n int) ([]*Lock, error) {
	if len(groups) == 1 {
		w := groups[0].newWaiter(ctx, groups[0].lc)
		return w.lockNames()
	}
	ctx, cancel := untilClosed(ctx, groups)
	defer cancel()
	w := waiter{call: groups[0].l.newCall(ctx, groups[0].lc)}
	locks := make([]*Lock, n)
	err := w.end(w.wait(func() error { return w.roundForGroups(groups, locks) }))
	if err != nil && slices.ContainsFunc(groups, func(g *group) bool { return g.l.ready(context.Background()) != nil }) {
		return nil, ErrClosed
	}
	return locks, err
}

func (sets) Acquire(ctx context.Context, s *Semaphore, n int, opts []LockOption, try bool) ([]*Lock, error) {
	if s == nil {
		return nil, detail(ErrConfig, errors.New("the Semaphore is nil"))
	}
	lc, err := s.lockConfig(opts)
	switch {
	case err != nil:
		return nil, err
	case n < 1 || n > s.permits:
		return nil, detail(ErrConfig, fmt.Errorf("%d permits of %d: take at least one, and not more than there are", n, s.permits))
	case n > maxNames:
		return nil, detail(ErrConfig, fmt.Errorf("%d permits: one call takes at most %d at once", n, maxNames))
	case lc.fair:
		return nil, detail(ErrConfig, errors.New("Fair does not apply to several permits: a set gives way to later calls while too few are free"))
	case try:
		lc.wait, lc.waits = 0, true
	}
	if err := s.notItself(ctx, n); err != nil {
		return nil, err
	}
	minHold := lc.minHold
	lc.minHold = 0 // see withMinHold
	w := s.newWaiter(ctx, lc, n)
	attempt := w.roundForPermits
	if n == 1 {
		attempt = w.roundForPermit
	}
	err = w.end(w.wait(attempt))
	return withMinHold(w.locks(), err, minHold)
}

func (sets) Unlock(ctx context.Context, locks []*Lock) []error {
	began := time.Now()
	begun := make([]bool, len(locks))
	errs := make([]error, len(locks))
	for i, k := range locks {
		begun[i], errs[i] = k.release()
	}
	for i, k := range locks {
		if begun[i] {
			errs[i] = k.released(ctx, began)
		}
	}
	if errors.Is(errors.Join(errs...), ErrLost) { // a set is lost as a whole, so no name of it is kept
		var withdrawals sync.WaitGroup
		for i, k := range locks {
			if !begun[i] || errors.Is(errs[i], ErrLost) { // a name that was lost has withdrawn its own
				continue
			}
			if r := k.h.newest().reservation; r != nil {
				withdrawals.Go(r.withdraw)
			}
		}
		withdrawals.Wait()
	}
	return errs
}

func (sets) Run(ctx context.Context, set several.Held, locks []*Lock, fn func(context.Context) error) error {
	return run(ctx, set, locks, fn)
}

func (sets) WorkContext(ctx context.Context, k *Lock) (work context.Context, stop func()) {
	return newWorkContext(ctx, k.Context(), []*Lock{k})
}

func (sets) FirstOver(locks []*Lock) int {
	var now time.Time
	for i, k := range locks {
		if i == 0 || k.h.l != locks[i-1].h.l {
			now = k.h.l.clock.now()
		}
		k.h.mu.Lock()
		held := !k.h.state.over() && now.Before(k.h.until)
		k.h.mu.Unlock()
		if (!held || k.outlived.Load()) && k.Err() != nil {
			return i
		}
	}
	return -1
}

func (sets) Value(ctx context.Context, key any, locks []*Lock) any { return value(ctx, key, locks...) }
func (sets) Keep(k *Lock)                                          { k.keep() }
func (sets) Detail(kind error, reasons ...error) error             { return detail(kind, reasons...) }
func (sets) Member(k *Lock) several.Member                         { return (*member)(k.h) }

// member implements several.Member.
type member holding

func (m *member) Name() string   { return m.name }
func (m *member) Lose(why error) { (*holding)(m).lose(why) }
func (m *member) Reason() error  { return (*holding)(m).reason() }

func (m *member) OnEnd(f func(several.Member, error)) {
	m.mu.Lock()
	m.ended = f
	why := m.state.err()
	m.mu.Unlock()
	if why != nil {
		f(m, why)
	}
}

// newWaiter makes a call for all names of a group.
func (g *group) newWaiter(ctx context.Context, lc lockConfig) waiter {
	w := waiter{call: g.l.newCall(ctx, lc, g.names...)}
	for _, each := range w.wants {
		w.topics = append(w.topics, waiting.Topic{Key: each.key})
	}
	return w
}

// lockNames takes all names of the call or none, and holds nothing while it waits.
func (w *waiter) lockNames() ([]*Lock, error) {
	round := w.roundForSet
	if len(w.wants) == 1 && !w.lc.once() {
		round = w.roundForName
	}
	err := w.end(w.wait(round))
	return w.locks(), err
}

// roundForGroups takes the names of one Locker after the other, into all. It waits for those
// of the first, since it holds nothing yet. The others must be free at once: their holder may
// be waiting for a name that is held here.
func (w *waiter) roundForGroups(groups []*group, all []*Lock) error {
	if w.lane == retrying { // its turn comes first, while it holds nothing
		if err := w.pass(); err != nil {
			return err
		}
		w.l.gate.quit(admitted) // each group passes for its own round
	}
	var held []*Lock
	for i, g := range groups {
		take := w.tryGroup
		if lc := g.lc; i == 0 && !lc.once() {
			take = w.waitForGroup
		}
		locks, err := take(g)
		if err != nil {
			w.l = g.l // the pauses are those of this Locker
			return w.allOrNone(held, err)
		}
		for i, k := range locks {
			all[g.places[i]] = k
		}
		held = append(held, locks...)
	}
	return w.allOrNone(held, nil)
}

// partFor makes the call for one group of a Join. It has what is left of the Wait.
func (w *waiter) partFor(g *group) waiter {
	lc := g.lc
	if !lc.once() {
		lc.wait = max(w.left(), 1) // With 0 it would be a try.
	}
	part := g.newWaiter(w.ctx, lc)
	part.attempted = w.attempted
	return part
}

// waitForGroup takes the names of the first group of a Join.
func (w *waiter) waitForGroup(g *group) ([]*Lock, error) {
	part := w.partFor(g)
	locks, err := part.lockNames()
	if part.last != nil {
		// The Join has been refused, so the Wait limits its rounds for the other groups.
		w.attempted = true
		w.last = part.last
		return locks, err
	}
	// If the part has ended without a result of its own, the last result of the Join counts.
	if err == errUnserved {
		return nil, errWaited
	}
	if errors.Is(err, errGaveUp) {
		return nil, w.ctx.Err()
	}
	return locks, err
}

// tryGroup makes one round for the names of a group of a Join.
func (w *waiter) tryGroup(g *group) ([]*Lock, error) {
	if w.overdue() {
		return nil, errWaited
	}
	part := w.partFor(g)
	err := part.roundForSet()
	_ = part.end(err) // for its events: the Join needs the refusal itself
	return part.locks(), err
}

// allOrNone releases locks that were taken one after the other, if the next one has failed with
// err, or if one of them is over already.
func (c *call) allOrNone(locks []*Lock, err error) error {
	if err == nil {
		if (sets{}).FirstOver(locks) < 0 {
			return nil
		}
		err = &refusal{error: detail(ErrNoQuorum, errors.New("the first locks ran out before the last ones were acquired")), free: never}
	}
	for _, k := range locks {
		if begun, _ := k.release(); begun {
			go k.released(context.WithoutCancel(c.ctx), time.Now()) // for its event
			if r, refused := err.(*refusal); refused {
				r.claims = append(slices.Clip(r.claims), k.h.current())
			}
		}
	}
	return err
}

func (c *call) locks() []*Lock {
	locks := make([]*Lock, len(c.wants))
	for i, w := range c.wants {
		locks[i] = w.lock
	}
	return locks
}

// untilClosed returns a ctx that also ends when one of the Lockers is closed. The caller
// may be waiting for a name of another Locker.
func untilClosed(ctx context.Context, groups []*group) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	for _, g := range groups {
		go func() {
			select {
			case <-g.l.closing:
				cancel(ErrClosed)
			case <-ctx.Done():
			}
		}()
	}
	return ctx, func() { cancel(nil) }
}
