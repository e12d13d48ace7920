package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlocktest"
)

// Subject is a lock of any library.
type Subject struct {
	Name string // for reports
	// Take takes the lock on name, and waits for it until ctx ends. It lives for ttl
	// unless it is renewed. ctx also ends when Take returns, so the lock must not depend on it.
	Take func(ctx context.Context, name string, ttl time.Duration) (*Taken, error)
	// Tokens says that each lock has a fencing token, so that C2 is claimed.
	Tokens bool
	// RoundTrip, if set, claims C3 for each call: within the bounds of this library, no caller
	// waits for a free name, and none is overtaken. It is the longest that a request and its
	// answer take, the pauses of a busy machine included. Without it C3 is only that somebody
	// gets a free name.
	RoundTrip time.Duration
}

// Taken is a lock that a Subject took.
type Taken struct {
	Unlock func(ctx context.Context) error
	// Lost is closed when the holder hears that it has lost the lock; nil if it never does.
	Lost <-chan struct{}
	// Until is when its holder ceases to believe in it all the same, as of now. Without it
	// that is a TTL after Take was called, or never, for one that hears of a loss.
	Until func() time.Time
	Token uint64
}

// Judge is Attack on the lock of another library: it breaks the fleet while clients work
// with that lock, and says which promises were broken. C1 is that no two hold a name at a
// time, C2 that the store is safe by tokens, and C3 that a free name can be had. Where a
// lock does not promise to survive some fault, leave that out of cfg.Faults.
func Judge(ctx context.Context, fleet *redlocktest.Fleet, cfg Config, lock Subject) (*Found, error) {
	if lock.Take == nil {
		return nil, errors.New("chaos: the Subject has no Take")
	}
	if lock.RoundTrip < 0 {
		return nil, errors.New("chaos: the RoundTrip of the Subject is below 0")
	}
	cfg.Work = Exclusive
	cfg, p, err := cfg.on(fleet, lock.Tokens)
	if err != nil {
		return nil, err
	}
	if plan, err := fault.ParsePlan(cfg.Plan); err == nil && (plan.Work == fault.LeaderWork || plan.Work == fault.MaintenanceWork) {
		return nil, fmt.Errorf("chaos: the plan has the line \"work %s\", which is only for this library: play it with Attack", plan.Work)
	}
	locker, target := &subject{Subject: lock, ttl: cfg.TTL}, &procs.Nodes{Fleet: fleet}
	p.What = "the lock of " + lock.Name + " on nodes of yours"
	p.again = "play it again: cfg, err := chaos.Load(%q, cfg), then chaos.Judge with that cfg"
	p.Play = func(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
		o := inProcess(p, target, procs.Admins(fleet), locker, func(int) workload.Locker { return locker }).Play(ctx)
		o.Header.Lock = cmp.Or(lock.Name, "unnamed") // A history without a name would be judged call by call.
		o.Header.RoundTrip = lock.RoundTrip
		if locker.misused.Load() {
			o.Err = errors.Join(errNoUnlock, o.Err)
		}
		return Outcome(o)
	}
	return enough(ctx, nil, cfg, p), ctx.Err()
}

var errNoUnlock = errors.New("chaos: Take has returned a lock without Unlock: set that of Taken, or return an error")

// subject is a Subject as workloads know locks.
type subject struct {
	Subject
	ttl     time.Duration
	misused atomic.Bool
}

// Refused is false: what the errors of others mean is not known.
func (*subject) Refused(error) bool { return false }

func (s *subject) Lock(ctx context.Context, name string, how workload.How) (workload.Held, error) {
	ttl, began := cmp.Or(how.Lease, s.ttl), time.Now()
	taken, err := s.Take(ctx, name, ttl)
	if err != nil {
		return nil, err
	}
	if taken == nil || taken.Unlock == nil {
		s.misused.Store(true)
		return nil, errNoUnlock
	}
	h := &taking{Taken: taken, until: taken.Until}
	if h.until == nil {
		ends := began.Add(ttl)
		if taken.Lost != nil {
			ends = began.Add(forever)
		}
		h.until = func() time.Time { return ends }
	}
	h.ctx, h.end = context.WithCancelCause(context.WithoutCancel(ctx))
	go h.watch()
	return h, nil
}

// taking is a lock that was taken, as workloads know it.
type taking struct {
	*Taken
	until func() time.Time
	ctx   context.Context
	end   context.CancelCauseFunc
	lost  atomic.Pointer[time.Time] // when it heard so
}

const forever = 365 * 24 * time.Hour

var errOver = errors.New("chaos: the lock is over")

// watch ends the context with the lock.
func (h *taking) watch() {
	for h.Err() == nil {
		select {
		case <-time.After(time.Until(h.Until())):
		case <-h.Lost:
		case <-h.ctx.Done():
		}
	}
	h.end(errOver)
}

func (h *taking) Context() context.Context { return h.ctx }
func (h *taking) Token() uint64            { return h.Taken.Token }

func (h *taking) Until() time.Time {
	until := h.until()
	if lost := h.lost.Load(); lost != nil && lost.Before(until) {
		return *lost
	}
	return until
}

func (h *taking) Err() error {
	select {
	case <-h.Lost:
		now := time.Now()
		h.lost.CompareAndSwap(nil, &now)
		return errOver
	default:
	}
	if h.ctx.Err() != nil || !time.Now().Before(h.Until()) {
		return errOver
	}
	return nil
}

func (h *taking) Unlock(ctx context.Context) error {
	h.end(errOver)
	return h.Taken.Unlock(ctx)
}
