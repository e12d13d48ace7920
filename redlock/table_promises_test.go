package redlock_test

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// What the API docs promise, as TestTable sees it.

// answer is how a call has returned, and what was so at that moment.
type answer struct {
	call
	err      error
	took     time.Duration
	held     bool            // the handle is held
	part     bool            // a lock of it is
	got      []*redlock.Lock // what the call has taken
	others   bool            // there are other holders
	rivals   bool            // … of another value
	released bool            // another call would release the handle too
	begun    trait           // of all calls so far
}

// gone says that the ctx of the call came from the handle, and ended with it.
func (a *answer) gone() bool { return a.is&inside != 0 && !a.held }

// lapsed says that a handle which is not renewed for ever has had the time that it was given.
func (w *world) lapsed() bool { return w.is&lapses != 0 && !time.Now().Before(w.h.until) }

// reasons has when an error is true.
var reasons = []struct {
	err  error
	fits func(w *world, a *answer) bool
}{
	{redlock.ErrHeld, func(w *world, a *answer) bool {
		// A lease leaves its keys, which outlive it by the allowance for drift.
		hasJustLapsed := w.lapsed() && time.Since(w.h.one.Until()) < ttl/50
		return hasJustLapsed || a.part || a.others || a.took < time.Second || a.begun&robs != 0 || w.bad || len(w.detached) > 0 || w.is&kept != 0
	}},
	{redlock.ErrNoQuorum, func(w *world, a *answer) bool {
		// A renewal holds the first call back for a round trip. So may Close's release of another lock of a set.
		heldBack := w.is&eager != 0 || w.is&partial != 0 && w.first.is&closes != 0
		together := w.when == 0 || heldBack && w.when > 0 && w.when < 6*ms

		split := w.state > 0 && together && a.begun&robs != 0                                                    // each of two calls is first on one node, and the third is away
		minority := w.is&bare != 0 && w.state > 0                                                                // the MinHold reaches one node
		return split || minority || w.bad || a.is&expires != 0 || a.is&robs != 0 && w.first.is&(robs|downs) != 0 // while one replaces a value, another cannot
	}},
	{redlock.ErrLost, func(w *world, a *answer) bool {
		return a.begun&robs != 0 || w.bad || w.lapsed()
	}},
	{redlock.ErrReleased, func(w *world, a *answer) bool { return a.released }},
	{redlock.ErrClosed, func(w *world, a *answer) bool { return a.begun&closes != 0 }},
	{redlock.ErrConfig, func(w *world, a *answer) bool { return w.is&partial != 0 || a.begun&(inside|downs) != 0 }},
	{context.Canceled, func(w *world, a *answer) bool { return a.gone() }},
	{context.DeadlineExceeded, func(w *world, a *answer) bool { return a.is&expires != 0 }},
}

// judge holds a call to the docs.
func (w *world) judge(a *answer) {
	known := a.err == nil
	for _, r := range reasons {
		if !errors.Is(a.err, r.err) || r.err != redlock.ErrLost && errors.Is(a.err, redlock.ErrLost) { // whose reasons may match others
			continue
		}
		known = true
		w.never(!a.gone() && a.is&expires == 0 && !slices.Contains(a.errs, r.err), "%s: the docs do not name this error: %v", a.name, a.err)
		w.never(!r.fits(w, a), "%s: untrue: %v", a.name, a.err)
	}
	w.never(!known, "%s: an error of no kind: %v", a.name, a.err)
	w.never(a.begun&downs == 0 && strings.HasPrefix(a.name, "Lock") && a.got != nil && protocol.IsReader(a.got[0].Value()), "%s: gives a reader", a.name)
	w.never(a.err == nil && a.held && a.is&downs != 0 && (w.is&permit != 0 || w.is&(nests|reader) == nests && w.others[0].held()), "%s: a permit or nested, and no ErrConfig", a.name)
	w.never(a.is&inside != 0 && a.held && !a.rivals && a.took > time.Second && !w.bad, "%s: waits for itself", a.name)
	limit := 600 * ms
	if w.bad {
		limit = 6 * time.Second
	} else if a.is&(inside|outside) != 0 {
		limit = 3 * time.Second
	} else if w.mayWaitOutStall(a) {
		limit += 3 * time.Second
	}
	if a.is&forces != 0 {
		limit += 2 * nodeTimeout // Each of its two calls waits for a silent node once more, to read the holders.
	}
	w.never(a.took > limit, "%s: took %v", a.name, a.took.Round(time.Second))
}

// mayWaitOutStall reports whether a Downgrade and a Resume may have met while a node is silent. A node at which one of
// them is under way does not vote for the other (R7). That lasts until its final release, a moment after it has returned.
func (w *world) mayWaitOutStall(a *answer) bool {
	isOneOfThem := a.is&(downs|resumes) != 0 && a.is&expires == 0
	haveMet := a.begun&downs != 0 && a.begun&resumes != 0 && w.when != often
	return states[w.state].silentMinority && isOneOfThem && haveMet
}

// call makes a call, and judges it.
func (w *world) call(c call) {
	w.mu.Lock()
	w.begun |= c.is
	if c.is&ends != 0 {
		w.endings++
	}
	w.mu.Unlock()
	began := time.Now()
	a := &answer{call: c, err: c.do(w, w.h)}
	a.took, a.held = time.Since(began), w.h.held()
	a.part = slices.ContainsFunc(w.h.locks(), func(k *redlock.Lock) bool { return k.Err() == nil })

	w.mu.Lock()
	others := slices.Clone(w.others)
	if a.err == nil {
		w.done |= c.is
		if c.is&(inside|outside) != 0 {
			a.got = others[len(others)-1].locks()
			others = others[:len(others)-1] // this call has just got that
		}
	}
	a.begun, a.released = w.begun, w.endings > 1 || c.is&ends == 0 && w.endings > 0
	w.mu.Unlock()
	for _, k := range others {
		if k.held() {
			a.others, a.rivals = true, a.rivals || k.locks()[0].Value() != w.h.one.Value()
		}
	}
	w.judge(a)
}

// unlock is Unlock, and notes what its result promises about the MinHold.
func (w *world) unlock(ctx context.Context, h *ours) error {
	err := h.Unlock(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.kept = w.kept || w.is&kept != 0 && err == nil
	w.dropped = w.dropped || errors.Is(err, redlock.ErrLost) && w.endings <= 1 // else the other call may have kept a part
	return err
}

// closeOurs closes the Locker of the handle. Close fails only if it cannot release a long lock, and then names it.
func (w *world) closeOurs() error {
	err := w.a.Close()
	if err == nil {
		return nil
	}
	w.never(w.is&long == 0 || w.state == 0, "Close: untrue: %v", err)
	w.never(!namesLock(err), "Close: the error does not name the lock: %v", err)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.told = true
	return nil
}

var lockName = regexp.MustCompile(`\b[xy]\b`)

// namesLock reports whether an error has one of the names of the table.
func namesLock(err error) bool { return err != nil && lockName.MatchString(err.Error()) }

// outlast waits for the end of a MinHold. If Unlock has confirmed it, nobody gets the name before.
// Of a lost lock nothing is kept.
func (w *world) outlast() {
	ends := w.h.began.Add(minHold)
	defer func() { time.Sleep(time.Until(ends) + time.Second) }()
	if time.Until(ends) < ttl { // the keys of the lock itself may last for as long
		return
	}
	time.Sleep(time.Until(ends) - 20*ms)
	for _, m := range w.masters {
		w.never(w.dropped && len(m.held("")) > 0, "lost, and the MinHold is left: %v", m.held(""))
	}
	if w.kept && w.begun&forces == 0 {
		k, err := w.b.TryLock(background, "x")
		w.never(!errors.Is(err, redlock.ErrHeld), "Unlock has confirmed the MinHold, and before its end TryLock says: %v", err)
		_ = k.Unlock(background)
	}
}

// lock and slot note what a call has got. There must be no other holder then.
func (w *world) lock(k handle, err error) error { return w.got(holder{k, false}, err) }
func (w *world) slot(k handle, err error) error { return w.got(holder{k, true}, err) }

func (w *world) got(k holder, err error) error {
	if err != nil {
		return err
	}
	w.mu.Lock()
	held := append(slices.Clone(w.others), w.h.holder)
	w.others = append(w.others, k)
	robbed, reads := w.begun&robs != 0, w.begun&downs != 0
	w.mu.Unlock()
	values := map[string]bool{}
	for _, new := range k.locks() {
		values[new.Value()] = true
		for _, other := range held {
			for _, old := range other.locks() {
				same := old.Value() == new.Value()
				if old.Err() != nil || robbed {
					continue
				}
				w.never(same && other.permit != k.permit, "two holders: a permit passes for a lock")
				if k.permit && other.permit {
					values[old.Value()] = true
				} else if !k.permit && !other.permit && !same && old.Name() == new.Name() {
					w.never(!protocol.IsReader(new.Value()) || !protocol.IsReader(old.Value()) && !reads, "two holders")
				}
			}
		}
	}
	w.never(k.permit && len(values) > permits, "too many holders of permits")
	return nil
}

// settled judges what the calls have left, and whether it stays.
func (w *world) settled() {
	time.Sleep(50 * ms)
	if w.bad {
		time.Sleep(5 * time.Second) // until the nodes are back
	}
	robbed, swapped := w.begun&robs != 0, w.begun&downs != 0 && w.bad
	for _, value := range w.detached {
		if value != "" && time.Now().Before(w.h.one.Until()) {
			err := w.lock(w.b.Resume(background, "x", value))
			w.never(err != nil && !robbed, "detached, and Resume says: %v", err)
		}
	}
	w.agree(w.h.holder)
	err, lapsed := w.h.Err(), w.lapsed()
	w.never(w.done&ends != 0 && !errors.Is(err, redlock.ErrReleased) && !robbed && !swapped, "was released, and Err says: %v", err)
	w.never(w.begun&ends == 0 && err != nil && !robbed && !swapped && !lapsed, "lost while all was well")
	if w.done&forces != 0 && w.is&(lapses|long) == 0 && !w.bad {
		notice := ttl/3 + 300*ms
		if w.is&eager != 0 && w.state > 0 && w.first.is&w.second.is&robs != 0 {
			notice = time.Until(w.h.Until()) // one node is repaired, as it missed that renewal, and one is away
		}
		time.Sleep(notice)
		w.never(w.h.held(), "ForceUnlock: the next renewal has not noticed it")
	}
	live := slices.DeleteFunc(append(slices.Clone(w.others), w.h.holder), func(k holder) bool { return !k.held() })
	if len(live) > 0 && (w.when == often || w.is&lapses != 0) {
		time.Sleep(10 * ttl)
	} else if len(live) > 0 {
		time.Sleep(ttl * 6 / 5) // enough to see that it is renewed
	}
	for _, k := range live {
		w.agree(k)
		w.never(!k.held() && !robbed && w.is&lapses == 0, "lost while all was well")
	}
	w.never(w.is&lapses != 0 && w.h.held(), "held for ever")
}

// agree compares what a handle says with itself, and with the nodes.
func (w *world) agree(k holder) {
	err, ctx, left := k.Err(), k.Context(), time.Until(k.Until())
	w.never((err == nil) != (ctx.Err() == nil), "Err is %v, the Context says %v", err, context.Cause(ctx))
	w.never(err != nil && !errors.Is(err, context.Cause(ctx)), "Err is %v, the Context says %v", err, context.Cause(ctx))
	w.never(err == nil && left <= 0 || errors.Is(err, redlock.ErrLost) && left > 0, "Err is %v, and Until says otherwise", err)
	w.never(err != nil && !errors.Is(k.Reason(), context.Cause(ctx)), "Err is %v, and Reason %v", err, k.Reason())
	w.never(k.Token() == 0 && w.is&unfenced == 0, "the token is 0")
	for _, l := range k.locks() {
		on := 0
		for _, m := range w.masters {
			on += min(1, len(m.held(l.Value())))
		}
		w.never(err == nil && on < 2 && w.begun&robs == 0, "held, and on %d nodes", on)
	}
}

// free unlocks everything. Then anybody can have it, and no key is left.
func (w *world) free() {
	for _, m := range w.masters {
		m.lose(delivered)
	}
	var token uint64
	for _, k := range append(slices.Clone(w.others), w.h.holder) {
		before := k.Err()
		var err error
		if k == w.h.holder {
			err = w.unlock(background, w.h)
		} else {
			err = k.Unlock(background)
		}
		w.never(err != nil && before == nil && w.begun&robs == 0, "Unlock at the end: %v", err)
		if !k.permit {
			token = max(token, k.Token())
		}
	}
	if w.is&early != 0 || w.begun&^ends != 0 {
		time.Sleep(20 * ms) // what failed is released in the background
	}
	if w.bad {
		time.Sleep(2 * ttl) // what could not be released expires
	}
	if w.is&kept != 0 {
		w.outlast()
	}
	if w.told { // The program has an operator end what Close could not release.
		_ = w.b.ForceUnlock(background, "x")
		_ = w.b.ForceUnlock(background, "y")
		_ = w.b.Semaphore("x", permits).ForceUnlock(background)
	}
	k, err := w.b.TryLock(background, "x")
	w.never(err != nil, "all is unlocked, and TryLock says: %v", err)
	w.never(err == nil && k.Token() <= token, "a later lock has a smaller token")
	all, err := multilock.Permits(w.b.Semaphore("x", permits), permits).TryLock(background)
	w.never(err != nil, "all is unlocked, and for all permits TryLock says: %v", err)
	_, _ = k.Unlock(background), all.Unlock(background)
	time.Sleep(time.Second)
	if w.state > 0 {
		time.Sleep(2 * ttl) // what a node was not told expires
	}
	for i, m := range w.masters {
		left := m.held("")
		if i == 0 {
			left = slices.DeleteFunc(left, w.silentNodeMayKeep)
		}
		w.never(len(left) > 0, "left behind: %v", left)
	}
}

// silentNodeMayKeep reports whether a key may stay on the first node, since that node was silent and nobody is left to
// release a long lock there. A closed Locker cannot. A detached lock has no holder, and ForceUnlock is never repeated.
func (w *world) silentNodeMayKeep(key string) bool {
	if w.is&long == 0 || !states[w.state].silentMinority {
		return false
	}
	detached := slices.ContainsFunc(w.detached, func(value string) bool { return value != "" })
	return w.begun&closes != 0 || key == "x" && detached && w.done&forces != 0
}
