package probe

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// lockKindSchedules test the options and kinds of locks beyond plain Lock and Unlock.
var lockKindSchedules = schedules{
	"inner handle forgotten": func(f *fixture) {
		// This workload takes a second handle, and unlocks the first.
		f.newClient().MustLock(workload.How{Way: workload.Nested})
		f.newClient().AttemptLock(plain)
	},
	"outer handle forgotten": func(f *fixture) {
		a, b := f.newTwoClients()
		inner, err := a.locker.Lock(a.MustLock(plain).Held.Context(), lockName, redlock.Reentrant())
		f.RequireNoError(err)
		f.RequireNoError(inner.Unlock(f.Ctx))
		b.AttemptLock(plain)
	},
	"TTL for Lease": func(f *fixture) {
		f.newClient().MustLock(halfTTLLease)
		f.newClient().WithTimeout(2 * ttl).MustLock(plain)
	},
	"TTL for ExtendFor": func(f *fixture) {
		f.RequireNoError(f.newClient().MustLock(halfTTLLease).Held.(*redlock.Lock).ExtendFor(f.Ctx, ttl))
		f.newClient().WithTimeout(2 * ttl).MustLock(plain)
	},
	"MaxHold unheeded": func(f *fixture) {
		f.newClient().MustLock(workload.How{MaxHold: ttl})
		time.Sleep(ttl)
		f.newClient().AssertCanLockWithin(plain, f.RecoveryLimit())
	},
	// The function that client a passes to Do works for two TTLs, and only watches its context.
	"Do goes on": func(f *fixture) {
		a, b := f.newTwoClients()
		r := history.Record{Kind: history.Hold, Client: 1, Name: lockName, Call: f.Log.Now(), Outcome: history.OK}
		f.Go(func() {
			_ = a.locker.Do(f.Ctx, lockName, func(ctx context.Context, lock *redlock.Lock) error {
				r.Return, r.Token = f.Log.Now(), lock.Token()
				a.partition()
				workload.Idle(ctx, 2*ttl)
				a.Free(contextOnlyLock{Held: lock, ctx: ctx}, r)
				return nil
			}) // Do reports that the lock was lost.
		})
		b.WithTimeout(2 * ttl).MustLock(plain)
	},
	"readers without expiry": func(f *fixture) {
		a, b := f.newTwoClients()
		reader := a.MustLock(shared)
		a.partition()
		time.Sleep(ttl)
		reader.Unlock()
		b.AssertCanLockWithin(plain, f.RecoveryLimit())
	},
	// The request for the shared lock is held back. No other writer may get in between the Lock and the Unlock
	// of a, so the whole time is recorded as one shared hold.
	"Downgrade in two steps": func(f *fixture) {
		a, b := f.newTwoClients()
		first := a.MustLock(plain)
		first.Record.Mode = history.Shared
		a.configure(func(l *link) { l.blockAt = func(r protocol.Request) bool { return protocol.IsReader(r.Value) } })
		f.Background.Go(func() { f.RequireNoError(first.Held.(*redlock.Lock).Downgrade(f.Ctx)) })
		time.Sleep(nodeTimeout / 10)
		b.AttemptLock(workload.How{Try: true}).Unlock()
		a.deliverHeldBack()
		f.Background.Wait()
	},
	"half a Downgrade left": func(f *fixture) {
		a := f.newClient()
		first := a.MustLock(plain)
		a.configure(func(l *link) { l.replyDelay = nodeTimeout / 5 })
		// The lock is released during this call.
		f.Background.Go(func() { _ = first.Held.(*redlock.Lock).Downgrade(f.Ctx) })
		time.Sleep(nodeTimeout / 20)
		f.UnlockAllAndWait()
		time.Sleep(nodeTimeout)
		f.recordLeftovers()
	},
	// The release misses one node of a bare majority. If Unlock still confirms the MinHold, the MinHold is
	// recorded as a hold.
	"MinHold on a minority": func(f *fixture) {
		a, b := f.newTwoClients()
		r := history.Record{Kind: history.Hold, Client: 1, Name: lockName, Call: f.Log.Now(), Outcome: history.OK}
		for _, n := range []int{4, 5} {
			f.RequireNoError(f.db(n).Set(f.Ctx, lockName, "a concurrent client", nodeTimeout).Err())
		}
		lock, err := a.locker.TryLock(f.Ctx, lockName, redlock.MinHold(3*ttl))
		f.RequireNoError(err)
		r.Return, r.Token = f.Log.Now(), lock.Token()
		a.partition(1)
		confirmed := lock.Unlock(f.Ctx) == nil
		b.WithTimeout(2 * ttl).MustLock(plain).Unlock()
		if confirmed {
			r.End = f.Log.Now()
			r.Until = r.End
			f.Log.Add(r)
		}
	},
	"MinHold of a lost lock": func(f *fixture) {
		lock, err := f.newClient().locker.TryLock(f.Ctx, lockName, redlock.MinHold(3*ttl))
		f.RequireNoError(err)
		time.Sleep(nodeTimeout)
		f.flush(1, 2, 3)
		f.Require(errors.Is(lock.Unlock(f.Ctx), redlock.ErrLost), "Unlock finds the lock lost")
		time.Sleep(ttl)
		f.recordLeftovers()
	},
	// The keys that are on the nodes when Unlock returns would stay there if the program exited.
	"lost and left": func(f *fixture) {
		a := f.newClient()
		lock, err := a.locker.TryLock(f.Ctx, lockName)
		f.RequireNoError(err)
		time.Sleep(nodeTimeout)
		f.flush(1, 2, 3)
		f.Require(errors.Is(lock.Extend(f.Ctx), redlock.ErrLost), "Extend finds the lock lost")
		a.configure(func(l *link) { l.requestDelay = nodeTimeout / 5 })
		signalled, stop := context.WithCancel(f.Ctx)
		stop()
		_ = lock.Unlock(signalled) // Unlock reports that the lock was lost.
		f.recordLeftovers()
	},
	// Every node except node 3 has granted one of two permits, and c asks those four nodes. Fencing is off,
	// because the nodes would otherwise have to agree on a token for a key that some of them have not set.
	"counter semaphore": func(f *fixture) {
		f.Fencing = false
		a, b, c := f.newThreeClients()
		a.mustLockOnFirstThreeNodes(permitOutOf(2))
		b.partition(1, 2)
		b.MustLock(permitOutOf(2))
		c.partition(3)
		c.AttemptLock(permitOutOf(2))
	},
	"one permit too many": func(f *fixture) {
		how := workload.How{Mode: history.Permit, Permits: 2, Try: true}
		f.newClient().MustLock(how)
		f.newClient().MustLock(how)
		f.newClient().AttemptLock(how)
	},
	// Client b holds the permits of a semaphore, and asks with their context for the lock of the same name.
	"permits for a lock": func(f *fixture) {
		a, b := f.newTwoClients()
		a.MustLock(plain)
		permits, err := multilock.Permits(b.locker.Semaphore(lockName, 2), 2).Lock(f.Ctx)
		f.RequireNoError(err)
		b.Locker = lockFunc(func(context.Context) (*redlock.Lock, error) {
			return b.locker.TryLock(permits.Context(), lockName, redlock.Reentrant())
		})
		b.AttemptLock(plain).Unlock()
		f.RequireNoError(permits.Unlock(f.Ctx))
	},
	// Two multi-locks list x and y in opposite orders. Each lock has its own Locker, so the locks are acquired in
	// sequence.
	"sets without order": func(f *fixture) {
		on := func(name string) multilock.Member {
			c := f.newClient()
			// The delay lets both multi-locks acquire their first lock before either requests its second.
			c.configure(func(l *link) { l.requestDelay = nodeTimeout / 10 })
			return multilock.On(c.locker, name)
		}
		ctx, stop := context.WithCancel(f.Ctx)
		defer stop()
		for _, set := range []*multilock.Set{multilock.Join(on("x"), on("y")), multilock.Join(on("y"), on("x"))} {
			f.Background.Go(func() {
				if lock, err := set.Lock(ctx); err == nil {
					_ = lock.Unlock(f.Ctx)
				}
			})
			time.Sleep(time.Millisecond)
		}
		time.Sleep(ttl)
		f.newClient().WithName("x").AssertCanLockWithin(plain, f.RecoveryLimit())
	},
}

// contextOnlyLock is a lock as the function passed to Do sees it: only the context reports its loss.
type contextOnlyLock struct {
	workload.Held
	ctx context.Context
}

func (l contextOnlyLock) Err() error { return l.ctx.Err() }
