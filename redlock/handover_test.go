package redlock_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// R13: two Lockers hand a lock over again and again, each time with a greater token.
func TestHandOver(t *testing.T) {
	scripted(5).play(t, func(a *client) {
		b, held, waits := a.behind()
		k := waits.after(held)
		time.Sleep(20 * ms) // for the slowest
		rounds, waits := a.asked(node.Acquire)+b.asked(node.Acquire), b.queue(locking)
		for i := range 20 {
			again := []*client{a, b}[i%2].ask(locking)
			time.Sleep(time.Duration(i) * 30 * ms)
			held, k, waits = k, waits.after(k), again
			a.rises(held, k)
		}
		rounds = a.asked(node.Acquire) + b.asked(node.Acquire) - rounds // one before each wait, if the name is not known to be busy
		passed := a.asked(node.Pass) + b.asked(node.Pass)
		a.that(rounds <= 21 && passed >= 19, "%d rounds and %d hand-overs for 20 locks", rounds, passed)
		a.done(waits.after(k))
	})
}

// A node restarts while all locks are handed over, so that no acquire reaches it. After its quarantine it
// takes part again (R10).
func TestHandOverAfterARestart(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	scripted(3).play(t, func(a *client) {
		b, held, waits := a.behind()
		a.ok(a.embedded.Node(2).RestartEmpty())
		for i, end := 0, time.Now().Add(ttl+5*heartbeat); time.Now().Before(end); i++ {
			again := []*client{b, a}[i%2].ask(locking)
			time.Sleep(70 * ms) // too short for a renewal, and for setting the value on the other nodes
			held, waits = waits.after(held), again
		}
		a.that(a.asked(node.Acquire)+b.asked(node.Acquire) < 10, "so many rounds that the test shows nothing")
		time.Sleep(20 * ms)
		a.same("nodes", len(a.have(held.Value())), 3)
		settled := append(a.events(redlock.NodeSettled), b.events(redlock.NodeSettled)...)
		a.that(len(settled) == 1 || len(settled) == 2, "events %v", settled)
		for _, e := range settled {
			a.ok(e.Err)
		}
		a.done(waits.after(held))
	})
}

// outlived fails unless a majority of the keys lives until Until.
func (f *fleet) outlived(k *redlock.Lock) {
	f.Helper()
	live := slices.DeleteFunc(f.have(k.Value()), func(i int) bool { return f.expiry(i) < k.Until().Sub(f.began) })
	f.that(len(live) >= f.majority(), "only the keys on %v outlive Until", live)
}

// A hand-over also works without the guard and without tokens.
func TestHandOverWithoutRules(t *testing.T) {
	rows(t, scripted(3), map[string][]redlock.Option{
		"no fencing": {redlock.WithoutFencing()}, "no guard": {redlock.WithoutRestartGuard()}, "neither": {redlock.WithoutFencing(), redlock.WithoutRestartGuard()},
	}, func(f *client, opts []redlock.Option) {
		both := []*client{f.plain(opts...), f.plain(opts...)}
		k := both[1].get(locking)
		for i := range 6 {
			k = both[i%2].queue(locking).after(k)
			f.within(0, 50*ms)
			f.outlived(k)
		}
		f.done(k)
	})
}

// A holder WithoutFencing raises no counter when it hands the lock over. Who has fencing gets a token
// nevertheless, above all before it, and is not overtaken for that.
func TestHandOverWithoutFencing(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	rows(t, scripted(5), map[string]redlock.LockOption{"plain": nil, "Fair": redlock.Fair(), "Lease": redlock.Lease(ttl)}, func(a *client, opt redlock.LockOption) {
		unfenced, b := a.plain(redlock.WithoutFencing()), a.client()
		a.set(takes(5*ms, 0)) // b would be quicker, if the name were free
		last := b.get(locking)
		for range 3 {
			held := unfenced.queue(locking, opt).after(last) // it has waited, and so listens
			first, second := a.queue(locking, opt), b.ask(locking, opt)
			time.Sleep(2 * heartbeat)
			k := first.after(held)
			next := second.after(k)
			a.rises(last, k, next)
			last = next
		}
		a.same("tokens that were asked for", a.asked(node.Resume), 3)
		a.done(last)
	})
}

// These are the formulas of docs/internals/benchmarks.md. A message to node i takes d(i), and m is the majority-th smallest
// of these:
//   - a lock takes 2m, however slow the other nodes are;
//   - a hand-over takes 2m: m for the release, and m for the message to the waiter;
//   - the last of w waiters waits for w times the hold and a hand-over.
func TestCostModel(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for _, delays := range [][]time.Duration{{3}, {2, 5, 9}, {1, 2, 3, 4, 40}, {25, 25, 25, 25, 100}, {1, 1, 2, 3, 5, 8, 13}} {
		scripted(len(delays)).run(t, fmt.Sprintf("%d", delays), func(f *client) {
			for i, n := range f.embedded.Nodes() {
				n.Delay(delays[i] * ms)
			}
			all, m := []*client{f, f.client(), f.client(), f.client(), f.client()}, delays[f.majority()-1]*ms
			var warm sync.WaitGroup
			for i, c := range all {
				warm.Go(func() { // until it is connected and listens
					own := on(fmt.Sprint(i), (*redlock.Locker).Lock)
					k := c.get(own)
					time.Sleep(3 * sec) // a distant node that was left out is back
					c.is(c.err(own, redlock.Wait(600*ms)), redlock.ErrHeld)
					c.unlock(k)
					time.Sleep(300 * ms)
				})
			}
			warm.Wait()
			f.start()
			k := f.get(trying)
			f.within(2*m, 2*m+ms) // the bytes are sent one after the other
			// A request waits for a check of its node or a look that is under way, so all must happen
			// between two of them. The clients check once a second from their creation, which the
			// simulated clock puts at a whole second. An agent looks a second after its last look.
			time.Sleep(time.Until(time.Now().Truncate(sec).Add(sec + 60*ms)))
			var waiters []*waiter
			for _, c := range all[1:] {
				waiters = append(waiters, c.queue(fairly))
			}
			time.Sleep(110 * ms) // The last one has corrected its ticket.
			for i, w := range waiters {
				f.start()
				unlocked := beginAfter(50*ms, k.Unlock)
				if k = w.lock(); i > 1 { // the first use of a script takes another round trip
					f.within(50*ms+2*m, 51*ms+2*m)
				}
				defer func() { f.ok(unlocked()) }()
			}
		})
	}
}

// A Fair call queues without a first attempt. If it is handed the lock just before its Wait ends, the round that
// replaces the value must not count as that attempt, which may wait for an unresponsive node beyond the Wait.
func TestWaitLimitsTheRoundAfterAHandoff(t *testing.T) {
	scripted(3, redlock.WithMaxTTL(time.Hour)).play(t, func(c *client) {
		// The holder has waited for the lock itself, so it listens for waiters and hands the lock off.
		first := c.get(locking)
		held := c.client().queue(locking).after(first)
		c.set(takes(10*ms, 10*ms))
		c.start()
		waiter := c.ask(locking, redlock.Fair(), redlock.Lease(time.Hour), redlock.Wait(sec))
		c.at(950 * ms)

		// The votes on the replacement are split: one node grants, one refuses, and one does not answer.
		c.set(hung, 2)
		c.unlock(held)
		c.del("x", 1)
		c.is(waiter.err(), redlock.ErrHeld)
		c.same("replacements", c.asked(node.Resume), 1)
		c.within(sec, sec+20*ms)
	})
}
