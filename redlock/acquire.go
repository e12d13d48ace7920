package redlock

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// Lock takes the lock on name, and waits for it if necessary. It returns
//
//   - the lock, as soon as a majority of the nodes has granted it;
//   - when ctx ends, an error that matches ctx.Err(), the result of the last round,
//     and a NodeError for each node that failed in it;
//   - when Wait is over, the result of the last round: ErrHeld or ErrNoQuorum, with
//     the NodeErrors;
//   - ErrNoQuorum with the NodeErrors at once, if waiting cannot help: too many nodes
//     have a wrong password, a missing permission, or a key of another type, or are
//     replicas;
//   - ErrHeld at once, if ctx descends from the Context of a lock on the name: the call
//     would wait for itself, see Reentrant;
//   - ErrConfig for a name or an option that cannot work;
//   - ErrClosed after Close.
//
// If too few nodes can be reached, Lock waits until they are back. docs/rules.md explains
// how it waits (R13).
//
// After an error nothing is held. Nodes that had granted the lock are told to release it,
// in the background. A node that cannot be reached is told when it is back.
func (l *Locker) Lock(ctx context.Context, name string, opts ...LockOption) (*Lock, error) {
	return l.lock(ctx, name, opts, false, l.waitFor)
}

// TryLock takes the lock on name if it is free, and does not wait for a holder. ErrHeld:
// another client has the lock, or is acquiring it at this moment. ErrNoQuorum: too few
// nodes answered. The option Wait does not apply.
//
// TryLock makes one round, which takes at most a node timeout. If several clients try at
// the same moment, further rounds decide which one gets the lock; beside a silent node they
// take several node timeouts. If nodes have just left their quarantine, TryLock waits until
// they have caught up, which may take a second or two.
func (l *Locker) TryLock(ctx context.Context, name string, opts ...LockOption) (*Lock, error) {
	return l.lock(ctx, name, opts, false, l.try)
}

func (l *Locker) try(ctx context.Context, name string, lc lockConfig) (*Lock, error) {
	began := time.Now()
	k, a, err := l.round(ctx, name, lc, "")
	var before tally
	for n := 1; a != nil && l.draws(ctx, a, before, n, began); n++ {
		before = a.tally()
		k, a, err = l.round(ctx, name, lc, "")
	}
	switch {
	case a != nil:
		return nil, l.lost(a.tally())
	case k == nil && ctx.Err() != nil:
		return nil, gaveUp(ctx, nil)
	}
	return k, err
}

// draws reports whether this client should try again after n rounds without a winner,
// because several clients tried at the same moment. All put the nodes in the same order for
// a name, and the client that has the vote of the first node goes on at once. The others wait
// until it should have the lock, and try again: with other addresses for the nodes, or another
// TTL, nobody may have gone on. Random values give no order, so that a simulation replays.
func (l *Locker) draws(ctx context.Context, a *attempt, before tally, n int, began time.Time) bool {
	recent := a.req.TTL - l.cfg.nodeTimeout
	late := n > 2 && time.Since(began) >= 2*l.cfg.nodeTimeout // beside a silent node one draw lasts that long
	if t := a.tally(); late || t.outcome != quorum.Held || t.taken(recent, l.cfg.maxTTL) || l.rolledBack(ctx, nil, a) != nil {
		return false
	}
	t := a.tally() // all nodes have answered by now
	if t.taken(recent, l.cfg.maxTTL) || t.count(quorum.Granted) == 0 {
		return false
	}
	first, place := -1, uint64(0)
	for i, vote := range t.votes {
		if vote == quorum.Unknown {
			continue
		}
		addr := l.nodes[i].Addr()
		if n, ok := l.nodes[i].(interface{ Target() node.Target }); ok {
			addr = n.Target().Name // this client may have another name for it
		}
		h := fnv.New64a()
		_, _ = h.Write([]byte(a.req.Key + " " + addr))
		if p := h.Sum64(); first < 0 || p < place {
			first, place = i, p
		}
	}
	pause := min(l.cfg.retry(n), l.cfg.nodeTimeout) // WithRetry may be meant for callers that wait
	if t.votes[first] != quorum.Granted {
		stays := n > 1 && t.replies[first].Holder == before.replies[first].Holder // who only tries has a new value each time
		return !stays && l.idle(ctx, min(time.Since(a.t0), l.cfg.nodeTimeout)+pause) == nil
	}
	return n == 1 || l.idle(ctx, pause) == nil
}

// taken reports whether another client holds the lock, and is not just acquiring it. That
// is so if a majority names one holder, or if the time left of a key shows that it was
// not set a moment ago.
func (t tally) taken(least, most time.Duration) bool {
	on := make(map[string]int)
	for i, vote := range t.votes {
		if r := t.replies[i]; vote == quorum.Refused {
			on[r.Holder]++
			if r.Left < least || r.Left > most || on[r.Holder] >= quorum.Majority(len(t.votes)) {
				return true
			}
		}
	}
	return false
}

// reenter returns a nested Lock if Reentrant was given and ctx descends from a lock on
// the name. It refuses a call that would wait for the caller's own lock.
func (l *Locker) reenter(ctx context.Context, name string, lc lockConfig) (*Lock, error) {
	held := l.holds(ctx, name, false)
	if len(held) == 0 {
		return nil, nil
	}
	if lc.reentrant {
		if lc.leased || lc.own || lc.maxHold > 0 {
			return nil, detail(ErrConfig, errors.New("TTL, Lease and MaxHold do not apply to a nested lock: it lives as long as the outer one"))
		}
		if k := held[0].nest(ctx, lc.shared); k != nil {
			return k, nil
		}
	}
	switch {
	case !node.Reader(held[0].Value()):
		return nil, detail(ErrHeld, fmt.Errorf("this call would wait for itself, since ctx comes from the lock on %q: use Reentrant, or another ctx", name))
	case !lc.shared:
		return nil, detail(ErrHeld, fmt.Errorf("this call would wait for itself, since ctx comes from a shared lock on %q: unlock that first, or take the name with Lock and then Downgrade", name))
	}
	return nil, nil // see readerWait
}

// round is one attempt to take a free name. If old is set, the attempt takes over the key
// that has this value. round returns the lock; or the attempt that did not win; or an
// error if ctx ended or the Locker was closed.
func (l *Locker) round(ctx context.Context, name string, lc lockConfig, old string) (k *Lock, a *attempt, err error) {
	for range len(l.nodes) + 1 { // each round may hear of other nodes that have to catch up
		k, a, err = l.once(ctx, name, lc, old)
		if a == nil || !l.caughtUp(ctx, a.tally()) || l.rolledBack(ctx, nil, a) != nil {
			break
		}
	}
	return k, a, err
}

// once makes a round without further ones for nodes that had to catch up.
func (l *Locker) once(ctx context.Context, name string, lc lockConfig, old string) (*Lock, *attempt, error) {
	if err := l.ready(ctx); err != nil {
		return nil, nil, err
	}
	lc.trace.round()
	a := l.attempt(name, lc, old)
	if a == nil {
		return nil, nil, ErrClosed
	}
	if lc.asked != nil {
		lc.asked()
	}
	select {
	case <-a.decided:
	case <-ctx.Done():
		a.abandon()
		return nil, nil, ctx.Err()
	case <-l.closing:
		a.abandon()
		return nil, nil, ErrClosed
	}
	return l.conclude(ctx, name, lc, a)
}

// conclude makes a lock from an attempt that has won.
func (l *Locker) conclude(ctx context.Context, name string, lc lockConfig, a *attempt) (*Lock, *attempt, error) {
	v := a.verdict()
	if v.outcome != quorum.Won {
		return nil, a, nil
	}
	var token uint64
	if l.cfg.fencing {
		var ok bool
		if token, ok = l.token(ctx, a, v, lc.trace); !ok {
			a.abandon()
			if err := l.ready(ctx); err != nil {
				return nil, nil, err
			}
			return nil, a, nil
		}
	}
	if !l.sleeping.clock(a.asleep).Before(v.until) { // the process or machine was suspended after the win
		a.abandon()
		return nil, a, nil
	}
	k, err := l.hold(ctx, name, lc, a, v.until, token)
	return k, nil, err
}

// ready returns an error if ctx has ended or the Locker is closed: then nothing is sent.
func (l *Locker) ready(ctx context.Context) error {
	select {
	case <-l.closing:
		return ErrClosed
	default:
		return ctx.Err()
	}
}

// lost is the error of a round that was not won.
func (l *Locker) lost(t tally) error {
	if t.fence != nil {
		return l.unfenced(t)
	}
	reasons := t.nodeErrors(l.nodes)
	switch t.outcome {
	case quorum.Held:
		return detail(ErrHeld, reasons...)
	case quorum.Late, quorum.Abandoned: // abandoned because it was too late
		return detail(ErrNoQuorum, append(reasons, errors.New("a majority did not come within the lock's validity"))...)
	}
	return l.noQuorum(t)
}

// unfenced is the error of a round that was won, but without a token: the nodes had
// different tokens, and no majority took the largest one.
func (l *Locker) unfenced(t tally) error {
	for i, reply := range t.fence.tally().replies {
		if reply.Err != nil {
			t.replies[i] = reply
		}
	}
	why := errors.New("the nodes differ about the fencing token, and no majority took the largest in time")
	return detail(ErrNoQuorum, append([]error{why}, t.nodeErrors(l.nodes)...)...)
}

// noQuorum is the error of a round that too few nodes answered.
func (l *Locker) noQuorum(t tally) error {
	n := len(t.votes)
	errs := t.nodeErrors(l.nodes)
	missing := fmt.Errorf("%d of %d nodes did not vote, %d must", len(errs), n, quorum.Majority(n))
	return detail(ErrNoQuorum, append([]error{missing}, errs...)...)
}

// Do holds the lock on name while fn runs. It waits for the lock as Lock does. The ctx of
// fn ends when the lock is lost, and when the caller's ctx ends. fn must return then.
//
// Do returns the error of fn. If the lock was lost before fn returned, the Reason is
// joined to it, which matches ErrLost. If Close released the lock, ErrClosed is joined to
// it. In both cases another client may have held the lock during the last steps of fn.
//
// If the lock was not acquired, fn does not run, and Do returns the error of Lock. Do
// also releases the lock if fn panics or calls runtime.Goexit.
func (l *Locker) Do(ctx context.Context, name string, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := l.Lock(ctx, name, opts...)
	if err != nil {
		return err
	}
	return l.run(ctx, k, fn)
}

// TryDo is Do with TryLock: fn does not run if the lock is not free. Several hosts can run a
// short fn one after the other, also if they begin at the same moment: docs/schedulers.md
// shows how to run it on one of them only.
func (l *Locker) TryDo(ctx context.Context, name string, fn func(ctx context.Context, k *Lock) error, opts ...LockOption) error {
	k, err := l.TryLock(ctx, name, opts...)
	if err != nil {
		return err
	}
	return l.run(ctx, k, fn)
}

func (l *Locker) run(ctx context.Context, k *Lock, fn func(ctx context.Context, k *Lock) error) (err error) {
	under, cancel := context.WithCancelCause(k.Context())
	inside := holdingContext{under, k}
	stop := context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })
	defer func() {
		stop()
		cancel(nil)
		// The release does not depend on ctx: node timeouts limit it. A release
		// that was not confirmed is repeated in the background.
		unlock := k.Unlock(context.WithoutCancel(ctx))
		if unlock == ErrLost {
			unlock = k.Reason()
		}
		if errors.Is(unlock, ErrLost) || errors.Is(unlock, ErrClosed) {
			err = errors.Join(err, unlock)
		} else if unlock != nil && !errors.Is(unlock, ErrReleased) { // fn may have unlocked it
			l.cfg.log.WarnContext(ctx, "redlock: release not confirmed", "name", k.Name(), "error", unlock)
		}
	}()
	return fn(inside, k)
}
