package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// Unlock releases the lock, and waits until a majority of the nodes confirms that. It
// does so even if ctx has ended: it then waits until every node has answered, for at most
// a node timeout. So you can call Unlock with a ctx that a signal has ended, and then
// exit. If the lock has several handles (Reentrant), only the last Unlock releases it.
//
// When Unlock returns, the release has left for the other nodes too. Only a node that has
// yet to answer an earlier request of this Locker gets it later, which Close waits for.
//
// ErrLost: the lock was lost before, and another client may have held it. ErrReleased:
// the lock was released before. ErrNotHeld: k is nil. ErrNoQuorum: no majority confirmed
// the release, so the lock may have been lost before. The Locker repeats the release in
// the background; on a node that stays out of reach, the key expires with its TTL.
//
// If the lock was won without some nodes, and no majority confirms the release, Unlock waits
// for all nodes. It then asks those that lost the key whether they were emptied, which may take
// another node timeout each. A loss that only a silent or emptied node could show goes unnoticed.
func (k *Lock) Unlock(ctx context.Context) error {
	if err := k.Err(); err != nil {
		if err == ErrLost {
			k.unlockLost()
		}
		return err
	}
	began := time.Now()
	begun, err := k.release()
	if !begun {
		return err
	}
	return k.released(ctx, began)
}

// unlockLost is Unlock for a lock that was lost. Its keys stay until Until, since the
// program may rely on that time. After the last Unlock they are released at once.
func (k *Lock) unlockLost() {
	k.dropped.Stop() // or a nested handle would be counted twice
	if !k.unlocked.Swap(true) && k.h.leave() {
		k.h.releaseKeys()
	}
}

// release starts the release. If begun is false, there is nothing to wait for.
func (k *Lock) release() (begun bool, err error) {
	if k.unlocked.Swap(true) {
		return false, ErrReleased
	}
	k.dropped.Stop()
	if !k.h.leave() { // the lock is held by another handle
		k.left.Store(true)
		k.own()
		k.leave(ErrReleased)
		return false, nil
	}
	if !k.h.finish(released) {
		k.h.releaseKeys()
		return false, k.Err()
	}
	return true, nil
}

// released waits for the release that was started, and emits its event.
func (k *Lock) released(ctx context.Context, began time.Time) error {
	err := k.confirmed(ctx)
	k.h.tell(ctx, Event{Kind: ReleaseEnded, Duration: time.Since(began), Err: err})
	return err
}

// confirmed waits until a majority has released the lock.
func (k *Lock) confirmed(ctx context.Context) error {
	won := k.h.freed()
	b := won.releasing()
	if k.h.l.cfg.early && ctx.Err() == nil {
		won.written()
		return nil
	}
	select {
	case <-b.decided:
		won.written()
	case <-ctx.Done():
		<-won.undone // each node answers within its timeout; a program that exits after that leaves nothing locked
	}
	switch won.cleared() {
	case quorum.Won:
		return nil
	case quorum.Held:
		return detail(ErrLost, errors.New("a majority of the nodes did not have it any more"))
	}
	reasons := append([]error{errors.New("release not confirmed")}, b.tally().nodeErrors(k.h.l.nodes)...)
	if ctx.Err() != nil {
		reasons = append(reasons, ctx.Err())
	}
	return detail(ErrNoQuorum, reasons...)
}

// cleared is the outcome of the release. Its round counts the nodes that never had the lock
// against it, or they would hide a loss. If it is not won, they count for it after all, unless
// there is a majority on which another client can have got the lock.
func (a *attempt) cleared() quorum.Outcome {
	b := a.releasing()
	outcome, partial := b.outcome(), false
	for i := 0; outcome != quorum.Won && i < len(a.nodes); i++ {
		partial = partial || a.missed(i)
	}
	if !partial {
		return outcome
	}
	<-a.undone
	t := b.tally()
	need := quorum.Majority(len(t.votes))
	spare, never, emptied := len(t.votes)-need, 0, 0
	for i, vote := range t.votes {
		switch {
		case vote != quorum.Refused:
		case a.missed(i):
			never++
		case outcome == quorum.Held && a.l.barred(i, b.t0):
			emptied++
		}
	}
	switch without := t.count(quorum.Refused); {
	case without-emptied > spare, without-never > spare:
		return quorum.Held
	case t.count(quorum.Granted)+never >= need:
		return quorum.Won
	}
	return quorum.NoQuorum
}

// freed is the attempt whose release frees the name. If a Downgrade was under way when the
// lock ended, that is its attempt.
func (h *holding) freed() *attempt {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.heir != nil {
		return h.heir
	}
	return h.won()
}

// written waits until the release has left for all nodes, see node.Redis.Written.
func (a *attempt) written() {
	b := a.releasing()
	for i, n := range a.l.own {
		if !b.answered(i) {
			n.Written(b.req.Value)
		}
	}
}

// Released asks the nodes whether other clients can take the lock now. Use it after an
// Unlock that was not confirmed, for instance. Released returns false while the lock is
// held. ErrNoQuorum: too few nodes answered to know.
func (k *Lock) Released(ctx context.Context) (bool, error) {
	if k == nil {
		return false, ErrNotHeld
	}
	if k.h.over() == nil {
		return false, nil
	}
	l, req := k.h.l, k.h.freed().req
	req.Op, req.Token = node.Enter, 0 // an Enter without a ticket only looks
	t, err := l.poll(ctx, req)
	if err != nil {
		return false, err
	}
	need, old := quorum.Majority(len(l.nodes)), 0
	for i, reply := range t.replies {
		if t.votes[i] == quorum.Refused && req.Other != "" && reply.Holder == req.Other {
			old++ // a Resume or a Downgrade has not replaced it there
		}
	}
	switch {
	case t.count(quorum.Refused)-old >= need:
		return true, nil
	case t.count(quorum.Granted)+old > len(l.nodes)-need:
		return false, nil
	}
	return false, l.noQuorum(t)
}
