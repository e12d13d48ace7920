package redlock_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// These tests show with the real scripts that every waiter gets its turn (R13 to R15). Package
// waiting has the single steps.

// looping starts callers that take and hold again and again. stop ends them, and waits for that.
func (f *fleet) looping(lockers []*client, callers int, take way, hold func()) (stop func()) {
	ctx, cancel := context.WithCancel(background)
	var all sync.WaitGroup
	for i := range callers {
		all.Go(func() {
			for ctx.Err() == nil {
				if k, err := take(lockers[i%len(lockers)], ctx); err == nil {
					hold()
					f.unlock(k)
				}
			}
		})
		time.Sleep(1300 * time.Microsecond)
	}
	return func() {
		cancel()
		all.Wait()
	}
}

func holdFor(d time.Duration) func() { return func() { time.Sleep(d) } }

func (f *fleet) lockers(n int) (all []*client) {
	for range n {
		all = append(all, f.plain(unobserved))
	}
	return all
}

// unlocker is a lock or a set.
type unlocker interface{ Unlock(context.Context) error }

func bothNames(c *client, opts ...redlock.LockOption) (unlocker, error) {
	return multilock.New(c.Locker, "x", "y").Lock(background, opts...)
}

func threeOfFour(c *client, opts ...redlock.LockOption) (unlocker, error) {
	return multilock.Permits(c.Semaphore("x", 4), 3).Lock(background, opts...)
}

func single(take way) func(*client, ...redlock.LockOption) (unlocker, error) {
	return func(c *client, opts ...redlock.LockOption) (unlocker, error) { return take(c, background, opts...) }
}

// Whatever a waiter wants, clients that never pause do not keep it out, although they are nearer.
func TestNobodyStarves(t *testing.T) {
	type row struct {
		loop    way
		callers int
		wants   func(*client, ...redlock.LockOption) (unlocker, error)
	}
	rows(t, scripted(3), map[string]row{
		"a writer behind one writer":    {locking, 1, single(locking)},
		"a writer behind tries":         {paced(trying), 1, single(locking)},
		"a reader behind one writer":    {locking, 1, single(reading)},
		"a permit behind tries":         {paced(tryAcquiring(1)), 1, single(acquiring(1))},
		"a set behind writers":          {locking, 3, bothNames},
		"a set behind readers":          {reading, 3, bothNames},
		"three permits behind one each": {acquiring(4), 6, threeOfFour},
	}, func(far *client, r row) {
		far.distance(ms)
		far.set(takes(3*ms, 3*ms))
		stop := far.looping(far.lockers(2), r.callers, r.loop, holdFor(20*ms))
		defer stop()
		time.Sleep(100 * ms)
		k, err := r.wants(far, redlock.Wait(300*ms))
		if far.ok(err); err == nil {
			far.ok(k.Unlock(background))
		}
	})
}

// paced is a try that pauses after a refusal, as a loop must in simulated time.
func paced(try way) way {
	return func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
		k, err := try(c, ctx, opts...)
		if err != nil {
			time.Sleep(ms)
		}
		return k, err
	}
}

// A program holds x and asks for y, behind a set that waits for both. The set gives way, holds nothing
// meanwhile, and is served when the program is done.
func TestSetGivesWay(t *testing.T) {
	scripted(3).play(t, func(program *client) {
		x := program.get(locking)
		served := begin(func(context.Context) error {
			set, err := bothNames(program.client())
			if err != nil {
				return err
			}
			return set.Unlock(background)
		})
		time.Sleep(150 * ms)
		program.start()
		y := program.get(on("y", (*redlock.Locker).Lock))
		program.within(0, 10*ms)
		program.unlock(y)

		program.start()
		for range 5 {
			program.unlock(program.get(on("y", (*redlock.Locker).Lock)))
		}
		program.within(0, 150*ms)

		program.start()
		program.unlock(x)
		program.ok(served())
		program.within(0, 60*ms)
		program.clean()
	})
}

// Holds that are longer than the first reservation, and never end together, do not keep a set out.
func TestSetOutlastsLongHolds(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		stopX := c.looping(c.lockers(1), 2, locking, holdFor(3*sec))
		defer stopX()
		time.Sleep(1500 * ms)
		stopY := c.looping(c.lockers(1), 2, on("y", (*redlock.Locker).Lock), holdFor(3*sec))
		defer stopY()
		set, err := bothNames(c, redlock.Wait(20*sec))
		if c.ok(err); err == nil {
			c.ok(set.Unlock(background))
		}
	})
}

// A try does not ask again and again for a permit that is kept for a waiter, however large the semaphore.
func TestTryBehindAReservation(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		const permits = 500
		family, _ := (keyspace.Space{}).SemaphoreFamily("x")
		for slot := range permits - 1 {
			c.servers[0].put(keyspace.Slot(family, slot), stranger, time.Hour)
		}
		set := multilock.Permits(c.client().Semaphore("x", permits), 2)
		ended := begin(func(ctx context.Context) error { return errOf(set.Lock(ctx, redlock.Wait(2300*ms), redlock.Fair())) })
		time.Sleep(2200 * ms)
		err := c.err(tryAcquiring(permits))
		c.is(err, redlock.ErrHeld)
		c.says(err, "other callers are already waiting")
		c.same("rounds", c.count(node.Acquire), 4)
		c.is(ended(), redlock.ErrHeld)
	})
}

// The place of a waiter lasts only while it can use a lock, so nobody is held up by it afterwards.
func TestPlaceLapses(t *testing.T) {
	type row struct {
		wait  redlock.LockOption
		fault func(c *client)
		after time.Duration
	}
	silent := func(c *client) {
		c.set(hung)
		c.set(deaf)
	}
	rows(t, scripted(3), map[string]row{
		"its host is gone":              {nil, silent, 3*heartbeat + 100*ms},
		"gone, and its Wait is over":    {redlock.Wait(400 * ms), silent, 500 * ms},
		"it reaches only the last node": {nil, func(c *client) { c.set(dead, 0, 1) }, 3*heartbeat + 100*ms},
	}, func(c *client, r row) {
		holder, held, waits := c.behind(r.wait)
		defer waits.cancel()
		r.fault(c)
		time.Sleep(r.after)
		holder.set(dead, 0) // So the last node is needed for a majority.
		c.del("x", 0)
		c.unlock(held)
		time.Sleep(20 * ms)
		c.ok(holder.err(trying))
	})
}

// While a majority answers, a Wait ends at most a round trip late, whatever the other nodes do.
func TestWaitEndsOnTime(t *testing.T) {
	const trip = 2 * ms
	kinds := map[string]func(*client, ...redlock.LockOption) (unlocker, error){
		"Lock": single(locking), "Fair": single(fairly), "RLock": single(reading),
		"permit": single(acquiring(4)), "set": bothNames, "permits": threeOfFour,
	}
	rows(t, scripted(5), kinds, func(f *client, take func(*client, ...redlock.LockOption) (unlocker, error)) {
		c := f.plain()
		f.hold()
		for range 4 {
			f.get(tryAcquiring(4))
		}
		f.distance(trip / 2)
		f.embedded.Node(4).Pause()
		for _, wait := range []time.Duration{20 * ms, 21 * ms, 60 * ms, 400 * ms} {
			c.start()
			_, err := take(c, redlock.Wait(wait))
			c.is(err, redlock.ErrHeld)
			c.within(wait, wait+trip+ms)
		}
	})
	// The first name comes free so late that the rounds at the other Lockers do not fit into the Wait.
	scripted(1).run(t, "Join", func(c *client) {
		var members []multilock.Member
		for _, prefix := range []string{"a:", "b:", "c:", "d:", "e:"} {
			members = append(members, multilock.On(c.plain(redlock.WithKeyPrefix(prefix)).Locker, "x"))
		}
		c.distance(trip / 2)
		c.servers[0].put("a:x", stranger, 94*ms)
		c.start()
		c.is(errOf(multilock.Join(members...).Lock(background, redlock.Wait(100*ms))), redlock.ErrHeld)
		c.within(100*ms, 100*ms+trip)
	})
	// The votes of the others are split, so the decision would hang on the silent node.
	modelled(3).run(t, "a later round", func(c *client) {
		c.seize(0)
		c.setAfter(8*ms, hung, 2)
		later(8*ms, func() { c.del("x", 0) })
		c.is(c.err(locking, redlock.Wait(50*ms)), redlock.ErrHeld)
		c.within(50*ms, 50*ms+ms)
	})
	modelled(3).run(t, "nodes catch up", func(c *client) {
		c.masters[0].wipe(sec, true)
		c.masters[1].wipe(sec, true)
		c.set(hung, 2)
		time.Sleep(1100 * ms)
		c.start()
		c.is(c.err(locking, redlock.Wait(50*ms)), redlock.ErrNoQuorum)
		c.within(50*ms, 51*ms)
	})
}

// Most calls for an overloaded name give up just before their turn. It is handed on all the same.
func TestOverloadedName(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	scripted(3).play(t, func(f *client) {
		const hold, trip, span = 4 * ms, 6 * ms, sec
		lockers := f.lockers(4)
		f.distance(trip / 2)
		var served atomic.Int64
		var calls sync.WaitGroup
		f.start()
		for i := 0; f.elapsed() < span; i++ {
			calls.Go(func() {
				k, err := locking(lockers[i%4], background, redlock.Wait(100*ms))
				if err != nil {
					f.that(errors.Is(err, redlock.ErrHeld), "error %v", err)
					return
				}
				served.Add(1)
				time.Sleep(hold)
				f.unlock(k)
			})
			time.Sleep((hold + trip) / 6)
		}
		calls.Wait()
		best := int64(span / (hold + trip))
		f.that(served.Load() >= best*9/10, "%d were served, of at best %d", served.Load(), best)
	})
}

// One release wakes the readers of all Lockers, however many they are.
func TestEveryReaderIsWoken(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	scripted(1).play(t, func(f *client) {
		k := f.get(locking)
		var crowds []func() []time.Time
		for _, c := range f.lockers(10) {
			crowds = append(crowds, c.throng(40, func(string) error { return c.get(reading).Err() }))
		}
		time.Sleep(100 * ms)
		f.start()
		f.unlock(k)
		for _, done := range crowds {
			done()
		}
		f.within(0, 50*ms)
	})
}

// A waiter says that the nodes do not vote, not that another has the lock.
func TestQuarantineIsNoQuorum(t *testing.T) {
	rows(t, setup{n: 3, scripts: true, blank: true}, map[string]way{
		"name": fairly, "permit": acquiring(2).with(redlock.Fair()),
	}, func(f *client, take way) {
		for i, w := range []*waiter{f.plain().queue(take, redlock.Wait(2*sec)), f.plain().queue(take, redlock.Wait(sec))} {
			err := w.err()
			f.is(err, redlock.ErrNoQuorum)
			f.that(!errors.Is(err, redlock.ErrHeld), "call %d: %v", i, err)
		}
	})
}

// lookless is a node from before there were looks. It does not say that its fault is permanent.
type lookless struct{ *link }

func (n lookless) Send(req node.Request, done func(node.Reply)) {
	if req.Op == node.Poll {
		done(node.Reply{Vote: quorum.Unknown, Err: errors.New("unknown operation")})
		return
	}
	n.link.Send(req, done)
}

// On such nodes a waiter polls.
func TestNodesWithoutLooks(t *testing.T) {
	rows(t, scripted(3), map[string]way{"Lock": locking, "Fair": fairly, "permit": acquiring(1)}, func(f *client, take way) {
		c := f.through(func(_ int, n *link) node.Node { return lookless{n} })
		unlocked := beginAfter(sec, f.get(take).Unlock)
		c.start()
		k := c.get(take, redlock.Wait(2*sec))
		c.within(sec, 1400*ms)
		c.ok(unlocked())
		c.done(k)
	})
}

// Wait does not count the time for which the machine is suspended, so the place must outlast it.
func TestPlaceAfterASuspension(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		_, held, waits := c.behind(redlock.Wait(time.Minute))
		c.suspend(time.Hour)
		time.Sleep(4*heartbeat + 300*ms)
		k := waits.after(held)
		c.within(0, 50*ms)
		c.done(k)
	})
}
