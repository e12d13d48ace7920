package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// Package multilock tests the behaviour of multi-locks. These tests need access to a Locker's internals or links.

// A multi-lock reports its expiry on time, even if timers are late.
func TestMultiLockIsLostWithoutTimer(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		set, err := multilock.New(c.Locker, "a", "b").Lock(background)
		c.assertNoError(err)
		redlock.StopTimer(set.Locks()[0])
		c.sleepUntil(defaultValidity - 1)
		c.assertNoError(errors.Join(set.Context().Err(), set.Err()))
		c.sleepUntil(defaultValidity)
		c.assertErrorIs(set.Context().Err(), context.Canceled)
		c.assertErrorIs(set.Err(), redlock.ErrLost)
		c.assertErrorIs(set.Unlock(background), redlock.ErrLost)
	})
}

// A multi-lock leaves no keys behind, whether it is released, lost, or abandoned during its acquisition.
func TestMultiLockLeavesNothing(t *testing.T) {
	embeddedNodes(3).subtest(t, "given up", func(c *client) {
		c.setServerLatency(10 * ms)
		for _, at := range timeSteps(60, ms) { // The round is abandoned at every stage.
			if set, err := multilock.New(c.Locker, "a", "b", "c").TryLock(c.ctxWithTimeout(at), redlock.Meta("m")); err == nil {
				c.assertEqual("locks in the Locker", c.HeldLockCount(), 3)
				c.assertNoError(set.Unlock(background))
			}
			c.healAndAssertClean()
		}
	})
	forEachCase(t, modelNodes(3), map[string]func(c *client, set *multilock.Lock){
		"partitioned": func(c *client, set *multilock.Lock) {
			c.setLinks(dropRequests)
			time.Sleep(defaultTTL)
			c.assertEndedWith(set.Locks()[0], redlock.ErrLost)
			c.assertEndedWith(set.Locks()[1], redlock.ErrLost)
		},
		"lost, and unlocked": func(c *client, set *multilock.Lock) {
			c.plantForeignLock(defaultTTL)
			<-set.Context().Done()
			time.Sleep(100 * ms)
			c.assertErrorIs(set.Unlock(background), redlock.ErrLost)
		},
		"Close ends a round": func(c *client, set *multilock.Lock) {
			c.assertNoError(set.Unlock(background))
			time.Sleep(sec)
			c.setLinks(dropRequests)
			c.resetStopwatch()
			runAfter(10*ms, func() { _ = c.Close() })
			c.assertErrorIs(errOf(multilock.New(c.Locker, "a", "b").Lock(background)), redlock.ErrClosed)
			c.assertElapsed(10 * ms)
		},
	}, func(c *client, end func(*client, *multilock.Lock)) {
		set, err := multilock.New(c.Locker, "x", "y").TryLock(background)
		c.assertNoError(err)
		c.assertErrorIs(errOf(multilock.New(c.Locker, "x", "y").TryLock(background)), redlock.ErrHeld)
		time.Sleep(sec)
		end(c, set)
		c.healAndAssertClean()
	})
}

// A permit is not a lock on its semaphore's name. Its context neither reenters nor blocks that lock, but still allows
// reentering an outer lock within which the permit was acquired.
func TestPermitContextDoesNotHoldTheLockOfTheSameName(t *testing.T) {
	forEachValue(t, modelNodes(3), []int{1, 2}, func(a *client, n int) {
		within := func(ctx context.Context, s *redlock.Semaphore) context.Context {
			if n == 1 {
				return a.mustLock(s.Acquire(ctx)).Context()
			}
			set, err := multilock.Permits(s, n).Lock(ctx)
			a.assertNoError(err)
			return set.Context()
		}
		b := a.newClient()
		ctx := within(background, a.Semaphore("x", 3))
		for _, opt := range []redlock.LockOption{nil, redlock.Reentrant()} {
			a.unlock(a.mustLock(tryLock(a, ctx, opt)))
			held := b.mustTryLockAndSleep()
			a.assertErrorIs(errOf(tryLock(a, ctx, opt)), redlock.ErrHeld)
			a.assertErrorIs(errOf(tryRLock(a, ctx, opt)), redlock.ErrHeld)
			b.unlock(held)
		}
		outer := b.mustAcquire(tryLock)
		inner := b.mustLock(tryLock(b, within(outer.Context(), b.Semaphore("x", 5)), redlock.Reentrant()))
		b.assertEqual("value of the inner lock", inner.Value(), outer.Value())
	})
}

// If no majority has all permits free, clients acquire them one by one and may conflict. All clients eventually
// succeed, and permits that are rolled back emit no release or loss event without a preceding acquisition event.
func TestPermitsOneByOne(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	embeddedNodes(5).run(t, func(f *client) {
		for i, s := range f.servers[:4] {
			s.put(fmt.Sprint("x:{x}:permit:", i/2), foreignValue, time.Hour)
		}
		var wg sync.WaitGroup
		for _, c := range []*client{f, f.newClient(), f.newClient(), f.newClient()} {
			wg.Go(func() {
				for range 10 {
					both, err := multilock.Permits(c.Semaphore("x", 2), 2).Lock(background, redlock.Wait(time.Minute))
					c.assertNoError(err)
					time.Sleep(20 * ms)
					c.assertNoError(both.Unlock(background))
				}
				time.Sleep(sec)
				held := map[uint64]bool{}
				for _, e := range c.events(redlock.AcquireEnded, redlock.ReleaseEnded, redlock.LockLost) {
					c.assertTrue(held[e.ID] || e.Kind == redlock.AcquireEnded, "an end of a lock that was not acquired: %+v", e)
					held[e.ID] = e.Kind == redlock.AcquireEnded && e.Err == nil
				}
			})
		}
		wg.Wait()
	})
}

// A multi-lock holds nothing, and keeps its Wait, while its second Locker cannot serve it.
func TestJoinKeepsItsWait(t *testing.T) {
	forEachCase(t, modelNodes(3), map[string]func(b *client) (done func() []time.Time){
		"its nodes catch up": func(b *client) func() []time.Time {
			b.models[0].wipeAndQuarantine(sec, dropCounters)
			b.models[1].wipeAndQuarantine(sec, dropCounters)
			b.setLinks(dropRequests, node2)
			time.Sleep(1100 * ms)
			return b.startCallers(0, nil)
		},
		"it has an admission backlog": func(b *client) func() []time.Time {
			b.setLinks(latency(100*ms, 100*ms))
			return b.startCallers(2000, b.lockAndUnlock(redlock.Wait(0)))
		},
	}, func(a *client, occupy func(*client) func() []time.Time) {
		b := modelNodes(3, withoutObserver).build(a.T)
		defer occupy(b)()
		a.resetStopwatch()
		a.assertErrorIs(errOf(multilock.Join(multilock.On(a.Locker, "a"), multilock.On(b.Locker, "b")).Lock(background,
			redlock.Wait(50*ms))), redlock.ErrNoQuorum)
		a.assertElapsed(50 * ms)
		a.healAndAssertClean()
	})
}

// joinWithHeldSecondName joins the free lock "a" on c with the lock "x" on another fleet, where a foreign client holds
// it for heldFor. The second Locker waits for backoff before each retry.
func joinWithHeldSecondName(c *client, heldFor, backoff time.Duration) *multilock.Set {
	second := modelNodes(len(c.links), retryEvery(backoff), withoutObserver).build(c.T)
	second.plantForeignLock(heldFor)
	return multilock.Join(multilock.On(c.Locker, "a"), multilock.On(second.Locker, "x"))
}

// Each retry of a Join returns its share of the admission limit, so Joins can retry more often than
// the limit admits rounds concurrently.
func TestJoinRetriesDoNotUseUpTheAdmissionLimit(t *testing.T) {
	const calls, backoff = 150, 10 * ms
	modelNodes(1, withoutObserver).run(t, func(c *client) {
		const fourRetries = 4 * (backoff + 4*ms) // An attempt takes two round trips of 2 ms.
		joined := joinWithHeldSecondName(c, calls*fourRetries+sec, backoff)
		for range calls {
			c.assertErrorIs(errOf(joined.Lock(background, redlock.Wait(fourRetries+ms))), redlock.ErrHeld)
		}
		set, err := joined.Lock(background, redlock.Wait(3*sec))
		if err != nil {
			c.Fatal(err)
		}
		c.assertNoError(set.Unlock(background))
	})
}

// If the context expires in the middle of a retry, the error still says why the Join had to wait.
func TestJoinThatGivesUpInARetryReportsTheLastRefusal(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		set := joinWithHeldSecondName(c, time.Hour, sec)
		c.setLinksAfter(500*ms, latency(100*ms, 100*ms))
		_, err := set.Lock(c.ctxWithTimeout(1100 * ms))
		c.assertErrorIs(err, context.DeadlineExceeded, redlock.ErrHeld)
		c.assertEqual("rounds for the first name", len(c.roundTimes()), 2)
	})
}

// An attempt that begins when Wait is over could not get beyond its first part.
func TestJoinSendsNothingOnceWaitIsOver(t *testing.T) {
	modelNodes(1).run(t, func(c *client) {
		set := joinWithHeldSecondName(c, time.Hour, sec)
		c.assertErrorIs(errOf(set.Lock(background, redlock.Wait(500*ms))), redlock.ErrHeld)
		c.assertEqual("rounds for the first name", len(c.roundTimes()), 1)
	})
}

// joinOfNewLockers returns count Lockers that have a node each, in the order in which multi-locks acquire them, and the
// multi-lock of the name "x" at all of them.
func joinOfNewLockers(t *testing.T, count int) ([]*client, *multilock.Set) {
	var lockers []*client
	var members []multilock.Member
	for range count {
		locker := modelNodes(1, withoutObserver).build(t)
		lockers = append(lockers, locker)
		members = append(members, multilock.On(locker.Locker, "x"))
	}
	return lockers, multilock.Join(members...)
}

// After a few attempts, the Join waits for the contended lock alone instead of repeatedly acquiring the free ones.
func TestJoinLeavesItsOtherLocksAloneWhileOneIsHeld(t *testing.T) {
	forEachValue(t, modelNodes(1), []int{1, 2}, func(c *client, busy int) {
		lockers, joined := joinOfNewLockers(c.T, 3)
		lockers[busy].plantForeignLock(3 * sec)
		set, err := joined.Lock(background, redlock.Wait(4*sec))
		if err != nil {
			c.Fatal(err)
		}
		c.assertEqual("rounds for the first name", len(lockers[0].roundTimes()), 5)
		c.assertNoError(set.Unlock(background))
	})
}

// The Join needs "x" on two separate fleets. After four attempts, it stops acquiring the free lock on the healthy
// fleet.
func TestJoinLeavesItsOtherLocksAloneWhileALockerIsDown(t *testing.T) {
	modelNodes(1).run(t, func(c *client) {
		lockers, joined := joinOfNewLockers(c.T, 2)
		lockers[1].setLinks(refuseConnections)
		c.assertErrorIs(errOf(joined.Lock(background, redlock.Wait(3*sec))), redlock.ErrNoQuorum)
		c.assertEqual("rounds for the first name", len(lockers[0].roundTimes()), 4)
	})
}

// The Join needs "x" on two separate fleets. After four attempts, it waits for the contended lock alone.
func TestJoinWithFailOnNoQuorumLeavesItsFreeLockAloneToo(t *testing.T) {
	modelNodes(1).run(t, func(c *client) {
		lockers, joined := joinOfNewLockers(c.T, 2)
		lockers[1].plantForeignLock(time.Hour)
		c.assertErrorIs(errOf(joined.Lock(background, redlock.FailOnNoQuorum(), redlock.Wait(3*sec))), redlock.ErrHeld)
		c.assertEqual("rounds for the first name", len(lockers[0].roundTimes()), 4)
	})
}

// The Join needs "x" on two separate fleets. While the second is down, each retry still starts with the first, and so
// notices the holder that appears there.
func TestJoinTryLockKeepsItsOrderWhileItWaitsForNodes(t *testing.T) {
	modelNodes(1).run(t, func(c *client) {
		lockers, joined := joinOfNewLockers(c.T, 2)
		lockers[1].setLinks(refuseConnections)
		time.AfterFunc(sec, func() { lockers[0].plantForeignLock(time.Hour) })
		c.assertErrorIs(errOf(joined.TryLock(background, redlock.WaitForNodes(2*sec), redlock.MinHold(8*sec))), redlock.ErrHeld)
	})
}

// The Wait ends during the retry, while the votes on the first name are split and a node is unresponsive.
func TestJoinWhoseWaitEndsInARetryReportsTheLastRefusal(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		set := joinWithHeldSecondName(c, time.Hour, sec)
		c.setLinksAfter(500*ms, latency(50*ms, 50*ms))
		c.setLinksAfter(500*ms, dropRequests, node2)
		runAfter(500*ms, func() { c.servers[0].put("a", foreignValue, noExpiry) })
		_, err := set.Lock(background, redlock.Wait(1050*ms))
		c.assertErrorIs(err, redlock.ErrHeld)
		c.assertEqual("rounds for the first name", len(c.roundTimes()), 2)
	})
}

// Two Lockers can hold one name together unless both need the nodes that they share.
func TestJoinAcceptsOneNameOnTwoLockersIfOneNeedsNoSharedNode(t *testing.T) {
	freshNodes(3).run(t, func(f *client) {
		open := func(nodes int) multilock.Member {
			c := &client{fleet: f.fleet}
			return multilock.On(c.mustOpen(redlock.New(f.embedded.Clients()[:nodes], redlock.WithoutRestartGuard())).Locker, "x")
		}
		one := open(1)
		all := open(3)
		for _, set := range []*multilock.Set{multilock.Join(one, all), multilock.Join(all, one)} {
			lock, err := set.TryLock(background)
			if err != nil {
				f.Fatal(err)
			}
			f.assertNoError(lock.Unlock(background))
			time.Sleep(20 * ms)
		}
		f.assertErrorIs(errOf(multilock.Join(all, open(3)).TryLock(background)), redlock.ErrConfig)
	})
}
