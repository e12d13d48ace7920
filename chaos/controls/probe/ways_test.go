package probe

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// ways are the schedules about ways to hold a lock other than plain Lock and Unlock.
var ways = schedules{
	"inner handle forgotten": func(w *world) {
		// This workload takes a second handle, and unlocks the first.
		w.client().Gets(workload.How{Way: workload.Nested})
		w.client().Try(plain)
	},
	"outer handle forgotten": func(w *world) {
		a, b := w.two()
		inner, err := a.locker.Lock(a.Gets(plain).Held.Context(), name, redlock.Reentrant())
		w.Check(err)
		w.Check(inner.Unlock(w.Ctx))
		b.Try(plain)
	},
	"TTL for Lease": func(w *world) {
		w.client().Gets(brief)
		w.client().Within(2 * ttl).Gets(plain)
	},
	"TTL for ExtendFor": func(w *world) {
		w.Check(w.client().Gets(brief).Held.(*redlock.Lock).ExtendFor(w.Ctx, ttl))
		w.client().Within(2 * ttl).Gets(plain)
	},
	"MaxHold unheeded": func(w *world) {
		w.client().Gets(workload.How{MaxHold: ttl})
		time.Sleep(ttl)
		w.client().Needs(plain, w.Bound())
	},
	// The function that a passes to Do works for two TTLs, and only watches its context.
	"Do goes on": func(w *world) {
		a, b := w.two()
		r := history.Record{Kind: history.Hold, Client: 1, Name: name, Call: w.Log.Now(), Outcome: history.OK}
		w.Go(func() {
			_ = a.locker.Do(w.Ctx, name, func(ctx context.Context, k *redlock.Lock) error {
				r.Return, r.Token = w.Log.Now(), k.Token()
				a.cut()
				workload.Idle(ctx, 2*ttl)
				a.Free(contextOnlyLock{Held: k, ctx: ctx}, r)
				return nil
			}) // Do reports that the lock was lost.
		})
		b.Within(2 * ttl).Gets(plain)
	},
	"readers without expiry": func(w *world) {
		a, b := w.two()
		reader := a.Gets(shared)
		a.cut()
		time.Sleep(ttl)
		reader.Unlock()
		b.Needs(plain, w.Bound())
	},
	// The request for the shared lock is held back. No other writer may get in between the Lock and the Unlock
	// of a, so the whole time is recorded as one shared hold.
	"Downgrade in two steps": func(w *world) {
		a, b := w.two()
		first := a.Gets(plain)
		first.Record.Mode = history.Shared
		a.configure(func(l *link) { l.blockAt = func(r node.Request) bool { return protocol.IsReader(r.Value) } })
		w.Beside.Go(func() { w.Check(first.Held.(*redlock.Lock).Downgrade(w.Ctx)) })
		time.Sleep(timeout / 10)
		b.Try(workload.How{Try: true}).Unlock()
		a.deliverHeldBack()
		w.Beside.Wait()
	},
	"half a Downgrade left": func(w *world) {
		a := w.client()
		first := a.Gets(plain)
		a.configure(func(l *link) { l.replyDelay = timeout / 5 })
		// The lock is released during this call.
		w.Beside.Go(func() { _ = first.Held.(*redlock.Lock).Downgrade(w.Ctx) })
		time.Sleep(timeout / 20)
		w.Finish()
		time.Sleep(timeout)
		w.recordLeftovers()
	},
	// The release misses one node of a bare majority. If Unlock still confirms the MinHold, the MinHold is
	// recorded as a hold.
	"MinHold on a minority": func(w *world) {
		a, b := w.two()
		r := history.Record{Kind: history.Hold, Client: 1, Name: name, Call: w.Log.Now(), Outcome: history.OK}
		for _, n := range []int{4, 5} {
			w.Check(w.db(n).Set(w.Ctx, name, "a rival of that moment", timeout).Err())
		}
		k, err := a.locker.TryLock(w.Ctx, name, redlock.MinHold(3*ttl))
		w.Check(err)
		r.Return, r.Token = w.Log.Now(), k.Token()
		a.cut(1)
		confirmed := k.Unlock(w.Ctx) == nil
		b.Within(2 * ttl).Gets(plain).Unlock()
		if confirmed {
			r.End = w.Log.Now()
			r.Until = r.End
			w.Log.Add(r)
		}
	},
	"MinHold of a lost lock": func(w *world) {
		k, err := w.client().locker.TryLock(w.Ctx, name, redlock.MinHold(3*ttl))
		w.Check(err)
		time.Sleep(timeout)
		w.flush(1, 2, 3)
		w.Given(errors.Is(k.Unlock(w.Ctx), redlock.ErrLost), "Unlock finds the lock lost")
		time.Sleep(ttl)
		w.recordLeftovers()
	},
	// The keys that are on the nodes when Unlock returns would stay there if the program exited.
	"lost and left": func(w *world) {
		a := w.client()
		k, err := a.locker.TryLock(w.Ctx, name)
		w.Check(err)
		time.Sleep(timeout)
		w.flush(1, 2, 3)
		w.Given(errors.Is(k.Extend(w.Ctx), redlock.ErrLost), "Extend finds the lock lost")
		a.configure(func(l *link) { l.requestDelay = timeout / 5 })
		signalled, stop := context.WithCancel(w.Ctx)
		stop()
		_ = k.Unlock(signalled) // Unlock reports that the lock was lost.
		w.recordLeftovers()
	},
	// Every node except node 3 has granted one of two permits, and c asks those four nodes. Fencing is off,
	// because the nodes would otherwise have to agree on a token for a key that some of them have not set.
	"counter semaphore": func(w *world) {
		w.Fencing = false
		a, b, c := w.three()
		a.onThree(permit(2))
		b.cut(1, 2)
		b.Gets(permit(2))
		c.cut(3)
		c.Try(permit(2))
	},
	"one permit too many": func(w *world) {
		how := workload.How{Mode: history.Permit, Permits: 2, Try: true}
		w.client().Gets(how)
		w.client().Gets(how)
		w.client().Try(how)
	},
	// Client b holds the permits of a semaphore, and asks with their context for the lock of the same name.
	"permits for a lock": func(w *world) {
		a, b := w.two()
		a.Gets(plain)
		permits, err := multilock.Permits(b.locker.Semaphore(name, 2), 2).Lock(w.Ctx)
		w.Check(err)
		b.Locker = lockFunc(func(context.Context) (*redlock.Lock, error) {
			return b.locker.TryLock(permits.Context(), name, redlock.Reentrant())
		})
		b.Try(plain).Unlock()
		w.Check(permits.Unlock(w.Ctx))
	},
	// Two sets list x and y in opposite orders. Each name has its own Locker, so the names are taken one after
	// the other.
	"sets without order": func(w *world) {
		on := func(name string) multilock.Member {
			c := w.client()
			// The delay lets both sets take their first name before either asks for its second.
			c.configure(func(l *link) { l.requestDelay = timeout / 10 })
			return multilock.On(c.locker, name)
		}
		ctx, stop := context.WithCancel(w.Ctx)
		defer stop()
		for _, set := range []*multilock.Set{multilock.Join(on("x"), on("y")), multilock.Join(on("y"), on("x"))} {
			w.Beside.Go(func() {
				if k, err := set.Lock(ctx); err == nil {
					_ = k.Unlock(w.Ctx)
				}
			})
			time.Sleep(time.Millisecond)
		}
		time.Sleep(ttl)
		w.client().On("x").Needs(plain, w.Bound())
	},
}

// contextOnlyLock is a lock as the function passed to Do sees it: its end shows only in the context.
type contextOnlyLock struct {
	workload.Held
	ctx context.Context
}

func (l contextOnlyLock) Err() error { return l.ctx.Err() }
