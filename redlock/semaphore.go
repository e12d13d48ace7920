package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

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

// Semaphore makes a Semaphore on name, with 1 to 100 permits. It is independent of a lock
// on the same name: they do not exclude each other. A wrong name or number is reported by
// Acquire and TryAcquire, with ErrConfig.
func (l *Locker) Semaphore(name string, permits int) *Semaphore {
	family, fits := node.SlotsOf(l.cfg.prefix, name)
	return &Semaphore{l, name, permits, family, fits}
}

// Acquire takes a permit, and waits for one if necessary. It takes the options of
// [Locker.Lock] except Reentrant, and returns the same errors: ErrHeld at once, if ctx
// descends from the Contexts of all permits. Waiters are served in the order in which they
// came. Without [Fair], a newcomer may take a permit in the moment when it is released.
func (s *Semaphore) Acquire(ctx context.Context, opts ...LockOption) (*Lock, error) {
	lc, err := s.lockConfig(opts)
	if err == nil {
		err = s.notItself(ctx, 1)
	}
	if err != nil {
		return nil, err
	}
	w := waiter{call: s.l.newCall(ctx, lc, s.name), sem: s, topic: s.family + "#" + strconv.Itoa(s.permits)} // who has more permits does not wait behind others
	return w.result(w.wait(w.roundForPermit))
}

// TryAcquire takes a permit if one is free. It needs one round trip to find a free slot,
// and another to take it. It skips the first if this Locker has just released a permit.
// ErrHeld: no permit is free, or others were quicker. ErrNoQuorum: too few nodes
// answered. The option Wait does not apply.
func (s *Semaphore) TryAcquire(ctx context.Context, opts ...LockOption) (*Lock, error) {
	lc, err := s.lockConfig(opts)
	if err != nil {
		return nil, err
	}
	lc.wait, lc.waits = 0, true
	w := waiter{call: s.l.newCall(ctx, lc, s.name), sem: s}
	return w.result(w.search(true))
}

func (s *Semaphore) lockConfig(opts []LockOption) (lockConfig, error) {
	lc, faults := s.l.cfg.lockOptions(opts)
	if lc.reentrant {
		faults = append(faults, errors.New("Reentrant does not apply to permits: each one is held by itself"))
	}
	if s.permits < 1 || s.permits > node.MaxSlots {
		faults = append(faults, fmt.Errorf("%d permits: must be from 1 to %d", s.permits, node.MaxSlots))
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

// slots is what a Locker remembers about its semaphores, by the family of their keys.
type slots struct {
	mu    sync.Mutex
	known map[string]*known
	fresh time.Duration // how long an observation that nobody waited is trusted
}

type known struct {
	free  []int     // slots that this Locker has released, the latest at the end
	quiet time.Time // when nobody waited
}

// of returns what is known about a family. (With the lock held.)
func (s *slots) of(family string) *known {
	k := s.known[family]
	if k == nil {
		if s.known == nil || len(s.known) >= maxCrowded {
			s.known = make(map[string]*known)
		}
		k = &known{}
		s.known[family] = k
	}
	return k
}

// released notes that a slot was released.
func (s *slots) released(family string, slot int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := s.of(family); !slices.Contains(k.free, slot) {
		k.free = append(k.free, slot)
	}
}

// take returns a slot that was released and may still be free. Waiters have been told
// about it, so take returns none unless push is set or nobody waited a moment ago.
func (s *slots) take(family string, permits int, push bool) (slot int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.of(family)
	if !push && time.Since(k.quiet) >= s.fresh {
		return 0, false
	}
	for n := len(k.free); n > 0; n-- {
		slot = k.free[n-1]
		k.free = k.free[:n-1]
		if 0 <= slot && slot < permits { // below 0: a lock that is only named like a permit
			return slot, true
		}
	}
	return 0, false
}

// saw notes whether nobody waited.
func (s *slots) saw(family string, quiet bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := s.of(family); quiet {
		k.quiet = time.Now()
	} else {
		*k = known{}
	}
}
