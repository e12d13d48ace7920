package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/waiting"
	"github.com/quorumlock/redlock/node"
)

// Semaphore lets a limited number of holders in at a time (R15). It is safe for
// concurrent use. It has no state of its own and needs no Close: make one where you use
// it.
//
// Each permit is a lock of its own, on one of k slots, and needs a majority of the nodes.
// So k permits never have more than k holders, whatever the nodes do. (If each node
// counted holders by itself, too many would get in: three nodes with room for one more
// may give it to three different clients.) A permit behaves like any [Lock]: it renews
// itself, ends at Until, and is released by Unlock. If its holder dies, the permit is
// free again after its TTL.
//
// The token of a permit is greater than that of every permit that was held before its
// acquisition began, in any slot. Do not compare the tokens of permits that are held at
// the same time.
//
// The number of permits may be changed at any time, even while others use the old number.
// There are never more holders than the largest number in use. After a reduction, permits
// above the new number stay held until they are released.
type Semaphore struct {
	l       *Locker
	name    string
	permits int
	family  string // the common start of the slots' keys
	fits    bool   // all keys are in one hash slot
}

// MaxPermits is the largest number of permits of a Semaphore.
const MaxPermits = 10_000

// Semaphore makes a Semaphore on name, with 1 to [MaxPermits] permits. It is independent of a lock
// on the same name: they do not exclude each other. A wrong name or number is reported by
// Acquire and TryAcquire, with ErrConfig.
func (l *Locker) Semaphore(name string, permits int) *Semaphore {
	family, fits := node.SlotsOf(l.cfg.prefix, name)
	return &Semaphore{l, name, permits, family, fits}
}

// Acquire takes a permit, and waits for one if necessary. It takes the options of
// [Locker.Lock] except Reentrant, and returns the same errors: ErrHeld at once, if ctx
// descends from the Contexts of all permits. Waiters are served in the order in which they
// came. Without [Fair], a call may overtake one that came a moment earlier: see R14 in docs/rules.md.
func (s *Semaphore) Acquire(ctx context.Context, opts ...LockOption) (*Lock, error) {
	lc, err := s.lockConfig(opts)
	if err == nil {
		err = s.notItself(ctx, 1)
	}
	if err != nil {
		return nil, err
	}
	w := s.newWaiter(ctx, lc, 1)
	return w.result(w.wait(w.roundForPermit))
}

// TryAcquire takes a permit if one is free. It needs one round trip to find a free slot,
// and another to take it. It skips the first if this Locker has just released a permit.
// ErrHeld: no permit is free, or others were quicker. ErrNoQuorum: too few nodes
// answered. The option Wait does not apply. With more than 100 permits, one that has expired
// may go unnoticed for up to a second.
func (s *Semaphore) TryAcquire(ctx context.Context, opts ...LockOption) (*Lock, error) {
	lc, err := s.lockConfig(opts)
	if err != nil {
		return nil, err
	}
	lc.wait, lc.waits = 0, true
	w := s.newWaiter(ctx, lc, 1)
	return w.result(w.search(true))
}

// newWaiter makes a call for n permits.
func (s *Semaphore) newWaiter(ctx context.Context, lc lockConfig, n int) waiter {
	w := waiter{call: s.l.newCall(ctx, lc, slices.Repeat([]string{s.name}, n)...)}
	w.sem = s
	w.topics = []waiting.Topic{{Key: s.family, Slots: s.permits}}
	return w
}

func (s *Semaphore) lockConfig(opts []LockOption) (lockConfig, error) {
	lc, faults := s.l.cfg.lockOptions(opts)
	if lc.reentrant {
		faults = append(faults, errors.New("Reentrant does not apply to permits: each one is held by itself"))
	}
	if s.permits < 1 || s.permits > MaxPermits {
		faults = append(faults, fmt.Errorf("%d permits: must be from 1 to %d", s.permits, MaxPermits))
	}
	if err := s.l.cfg.checkName(s.name); err != nil {
		faults = append(faults, err)
	} else if !s.fits {
		faults = append(faults, fmt.Errorf("the name %q of a semaphore: with the key prefix it makes keys without a {tag}: choose one that has no {} in it and does not begin with }", s.name))
	}
	return lc, configError(faults)
}

// notItself returns an error if ctx holds so many permits that a call for n more would wait for
// itself.
func (s *Semaphore) notItself(ctx context.Context, n int) error {
	own := 0
	for _, k := range s.l.holds(ctx, s.name, true) {
		if _, slot, _ := node.ParseSlot(k.h.current().req.Key); slot < s.permits {
			own++
		}
	}
	if own+n > s.permits {
		return detail(ErrHeld, fmt.Errorf("this call would wait for itself, since ctx comes from %d of %d permits: unlock them first, or use another ctx", own, s.permits))
	}
	return nil
}

// full is the error if no slot is free.
func (s *Semaphore) full(t tally) error {
	if t.silent() {
		return t.noQuorum()
	}
	return t.explain(ErrHeld, "none of %d permits is free", s.permits)
}

// request asks which slots are free.
func (s *Semaphore) request(ttl time.Duration) node.Request {
	return node.Request{Op: node.Slots, Key: s.family, TTL: ttl, Slots: s.permits}
}
