package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	. "github.com/quorumlock/redlock/redlock"
)

// tryKind is a call that does not wait. All its names begin with job, so that a test can vary the tie-breaking node.
type tryKind func(c *client, job string) (handle, error)

func tryOn(method func(*Locker, context.Context, string, ...LockOption) (*Lock, error), name string, opts ...LockOption) tryKind {
	return func(c *client, job string) (handle, error) { return method(c.Locker, background, job+name, opts...) }
}

func setOf(c *client, job string, names []string) *multilock.Set {
	var whole []string
	for _, name := range names {
		whole = append(whole, job+name)
	}
	return multilock.New(c.Locker, whole...)
}

func trySet(names ...string) tryKind {
	return func(c *client, job string) (handle, error) { return setOf(c, job, names).TryLock(background) }
}

func setWithoutWait(c *client, job string) (handle, error) {
	return setOf(c, job, []string{"a", "b"}).Lock(background, Wait(0))
}

// tryJoin takes one name through c, and another through a Locker that only this call uses, on the same links.
func tryJoin(own string) tryKind {
	return func(c *client, job string) (handle, error) {
		c.mu.Lock() // Both rivals add a Locker to the fleet.
		other := c.through(func(_ int, n *link) node.Node { return n })
		c.mu.Unlock()
		return multilock.Join(multilock.On(c.Locker, job+"b"), multilock.On(other.Locker, job+own)).TryLock(background)
	}
}

func tryPermit(c *client, job string) (handle, error) {
	return c.Semaphore(job, 1).TryAcquire(background)
}

func permitWithoutWait(c *client, job string) (handle, error) {
	return c.Semaphore(job, 1).Acquire(background, Wait(0))
}

func tryPermits(count, size int) tryKind {
	return func(c *client, job string) (handle, error) {
		return multilock.Permits(c.Semaphore(job, size), count).TryLock(background)
	}
}

// rivals are two tries that exclude each other.
type rivals struct {
	first, second tryKind

	// freeParts is how many rounds the second try wins before it gets to the contested name.
	freeParts int
}

var (
	tryName   = tryOn((*Locker).TryLock, "b")
	allRivals = map[string]rivals{
		"TryLock":                {first: tryName, second: tryName},
		"TryRLock":               {first: tryOn((*Locker).TryRLock, "b"), second: tryName},
		"TryLock with a Wait":    {first: tryOn((*Locker).TryLock, "b", Wait(1)), second: tryOn((*Locker).TryLock, "b", Wait(1))},
		"Lock with Wait(0)":      {first: tryOn((*Locker).Lock, "b", Wait(0)), second: tryOn((*Locker).Lock, "b", Wait(0), Fair())},
		"RLock with Wait(0)":     {first: tryOn((*Locker).RLock, "b", Wait(0)), second: tryName},
		"sets of one name":       {first: trySet("b"), second: trySet("b")},
		"equal sets":             {first: trySet("a", "b"), second: trySet("a", "b")},
		"sets with Wait(0)":      {first: setWithoutWait, second: setWithoutWait},
		"sets in another order":  {first: trySet("a", "b"), second: trySet("b", "a")},
		"overlapping sets":       {first: trySet("a", "c", "b"), second: trySet("b", "c", "d")},
		"a set and a name":       {first: trySet("a", "b"), second: tryName},
		"first parts of a Join":  {first: tryJoin("c"), second: tryJoin("d")},
		"second parts of a Join": {first: tryJoin("a1"), second: tryJoin("a2"), freeParts: 1},
		"TryAcquire":             {first: tryPermit, second: tryPermit},
		"Acquire with Wait(0)":   {first: permitWithoutWait, second: permitWithoutWait},
		"sets of one permit":     {first: tryPermits(1, 1), second: tryPermits(1, 1)},
		"sets of permits":        {first: tryPermits(2, 3), second: tryPermits(2, 3)},
	}
)

// nearToOtherNodes returns a rival for a. Each of the two is near to another node, and the third node is away, so
// every round that both begin together is a tie.
func nearToOtherNodes(a *client, away strike, opts ...Option) *client {
	b := a.client(opts...)
	b.set(takes(2*ms, 2*ms), 0)
	b.set(takes(ms, ms), 1)
	a.set(away, 2)
	b.set(away, 2)
	return b
}

// race makes both tries at once, and fails unless one wins and the other is told that the lock is held.
func (r rivals) race(a, b *client, job string) {
	a.Helper()
	first := begin(func(context.Context) error { return errOf(r.first(a, job)) })
	secondErr := errOf(r.second(b, job))
	firstErr := first()
	oneWins := firstErr == nil && errors.Is(secondErr, ErrHeld) || secondErr == nil && errors.Is(firstErr, ErrHeld)
	a.that(oneWins, "%s: errors %v and %v", job, firstErr, secondErr)
}

// Both clients pause equally long, so only their agreement on the tie-breaking node can part them.
func TestEveryKindOfTryBreaksATie(t *testing.T) {
	for name, r := range allRivals {
		t.Run(name, func(t *testing.T) {
			rows(t, modelled(3, every(4*ms)), deadOrHung, func(a *client, away strike) {
				b := nearToOtherNodes(a, away, every(4*ms))
				for i := range 12 {
					a.start()
					r.race(a, b, fmt.Sprint("job", i))
					a.within(0, 8*nodeTimeout)
					time.Sleep(sec)
				}
			})
		})
	}
}

// Releases are slow, so after a tie each search for a permit finds the slot still taken.
func TestTieForAPermitThatLooksTakenAfterwards(t *testing.T) {
	modelled(3, every(4*ms)).play(t, func(a *client) {
		b := nearToOtherNodes(a, dead, every(4*ms))
		slowReleases := func(w *weather) {
			oneWay := w.there
			w.reorder = true
			w.delay = func(req node.Request) (there, back time.Duration) {
				if req.Op == node.Release {
					return 20 * ms, oneWay
				}
				return oneWay, oneWay
			}
		}
		a.set(slowReleases)
		b.set(slowReleases)
		allRivals["TryAcquire"].race(a, b, "job")
	})
}

// An old key on a minority of the nodes is no holder, and its node does not break the tie.
func TestTieBesideALeftoverKey(t *testing.T) {
	modelled(3, every(4*ms)).play(t, func(a *client) {
		b := nearToOtherNodes(a, well, every(4*ms))
		for i := range 12 {
			job := fmt.Sprint("job", i)
			a.servers[2].put(job+"b", stranger, ttl/2)
			allRivals["TryLock"].race(a, b, job)
		}
	})
}

// Each client learns of the old key and of its rival's key before it learns of its own vote.
func TestTieBesideALeftoverKeyWhenTheGrantsComeLast(t *testing.T) {
	modelled(3, every(4*ms)).play(t, func(a *client) {
		b := a.client(every(4 * ms))
		a.set(takes(2*ms, 2*ms))
		b.set(takes(2*ms, 2*ms))
		a.set(takes(ms, 5*ms), 0)
		b.set(takes(ms, 5*ms), 1)
		a.servers[2].put("jobb", stranger, ttl/2)
		allRivals["TryLock"].race(a, b, "job")
	})
}

// Each node lacks another slot, so a set has to take its permits one by one.
func TestTieOfSetsThatTakePermitsOneByOne(t *testing.T) {
	modelled(3, every(4*ms)).play(t, func(a *client) {
		b := nearToOtherNodes(a, well, every(4*ms))
		for i := range 12 {
			job := fmt.Sprint("job", i)
			slots, err := a.Semaphore(job, 3).Inspect(background)
			a.ok(err)
			for j, slot := range slots {
				a.servers[2-j].put(slot.Name, stranger, ttl/2)
			}
			rivals{first: tryPermits(3, 3), second: tryPermits(3, 3)}.race(a, b, job)
		}
	})
}

// Six clients try within 4 ms, and the nodes are about 10 ms away. Any two of the sets exclude each other.
func TestOneOfManyTriesForSetsOrPermitsWins(t *testing.T) {
	crowds := map[string][]tryKind{
		"sets with a common name":    {trySet("a", "b"), trySet("c", "b"), tryName},
		"sets without a common name": {trySet("a", "b"), trySet("b", "c"), trySet("c", "a")},
		"a permit":                   {tryPermit},
		"sets of permits":            {tryPermits(2, 3)},
	}
	rows(t, modelled(5), crowds, func(f *client, kinds []tryKind) {
		dice := newDice(1)
		var clients []*client
		for range 6 {
			c := f.client(unobserved)
			c.set(func(w *weather) {
				w.delay = func(node.Request) (there, back time.Duration) { return 8*ms + dice.upTo(4*ms), 8*ms + dice.upTo(4*ms) }
			})
			clients = append(clients, c)
		}
		for round := range 30 {
			job := fmt.Sprint("job", round)
			var tries []func() error
			for i, c := range clients {
				try := func(context.Context) error { return errOf(kinds[i%len(kinds)](c, job)) }
				tries = append(tries, beginAfter(dice.upTo(4*ms), try))
			}
			won := slices.DeleteFunc(tries, func(result func() error) bool { return errors.Is(result(), ErrHeld) })
			f.same(job+": tries that were not told that it is held", len(won), 1)
		}
	})
}

// A holder is no rival in a tie, even if its keys are as fresh as a rival's. So nobody waits for the silent node.
func TestTryOnAHeldLockCostsOneRoundTrip(t *testing.T) {
	rows(t, modelled(3), allRivals, func(a *client, r rivals) {
		b := a.client()
		b.set(hung, 2)
		held, err := r.first(a, "job")
		a.ok(err)
		time.Sleep(20 * ms)
		b.start()
		b.is(errOf(r.second(b, "job")), ErrHeld)
		b.took(time.Duration(1+r.freeParts) * 4 * ms)
		b.same("requests", b.asked(node.Acquire)+b.asked(node.AcquireAll)+b.asked(node.Slots), 1+r.freeParts)
		a.ok(held.Unlock(background))
	})
}

// alwaysContested is a node at which a rival with a new value has always just taken the key.
type alwaysContested struct {
	node.Node
	rivals *atomic.Int64
}

func (n alwaysContested) Send(req node.Request, done func(node.Reply)) {
	isRound := req.Op == node.Acquire || req.Op == node.AcquireAll
	if !isRound || keyspace.IsProbeName(req.Key) {
		n.Node.Send(req, done)
		return
	}
	refusal := node.Reply{Vote: quorum.Refused, Sent: true, Holder: fmt.Sprint("rival", n.rivals.Add(1)), Left: ttl}
	if req.Op == node.AcquireAll {
		refusal.Key = req.All[0].Key
	}
	later(ms, func() { done(refusal) })
}

func TestTieThatNeverEndsIsGivenUp(t *testing.T) {
	tries := map[string]tryKind{"a name": tryName, "a set": trySet("b", "a"), "a permit": tryPermit}
	rows(t, modelled(3), tries, func(direct *client, try tryKind) {
		c := inEndlessTie(direct)
		err := errOf(try(c, "job"))
		c.is(err, ErrNoQuorum)
		c.says(err, "split the votes")
		c.within(2*nodeTimeout, 3*nodeTimeout)
		c.clean()
	})
}

// inEndlessTie returns a client that gets the vote of node 1, while rivals get that of node 0, and node 2 is dead.
func inEndlessTie(direct *client) *client {
	direct.set(dead, 2)
	return direct.through(func(i int, n *link) node.Node {
		if i == 0 {
			return alwaysContested{Node: n, rivals: new(atomic.Int64)}
		}
		return n
	}, every(100*ms))
}

func TestContextThatEndsInATieDoesNotReportAHolder(t *testing.T) {
	moments := map[string]time.Duration{"in the roll-back": 5 * ms, "in a pause": 50 * ms}
	rows(t, modelled(3), moments, func(direct *client, d time.Duration) {
		c := inEndlessTie(direct)
		c.is(errOf(trying(c, c.ending(d))), expired, ErrNoQuorum)
	})
}

func TestWaitForNodesOutlastsATie(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := inEndlessTie(direct)
		direct.setAfter(2*sec, well, 2)
		c.done(c.get(trying, WaitForNodes(time.Minute)))
	})
}

// A rival may win at any time, even if a minority is in quarantine. A later lock could repeat its run.
func TestJobLeavesATieAfterHalfOfItsMinHold(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := inEndlessTie(direct)
		direct.set(well, 2)
		direct.set(faulty(node.ErrQuarantine), 2)
		err := c.err(trying, WaitForNodes(time.Minute), MinHold(2*sec))
		c.is(err, ErrNoQuorum)
		c.says(err, "split the votes")
		c.within(sec, sec+250*ms)
	})
}

func TestKeyOfARivalIsNoHolderIfTooFewNodesVote(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := inEndlessTie(direct)
		direct.set(hung, 1)
		err := c.err(trying, Wait(ms))
		c.is(err, ErrNoQuorum)
		c.blames(err, 1, 2)
	})
}

// The holder has a bare majority, of which one node is dead. Its TTL is longer, so its key never looks old.
func TestKeyThatOutlastsARoundIsAHolder(t *testing.T) {
	each(t, modelled(3), []int{0, 1}, func(c *client, i int) {
		c.set(dead, 2)
		c.seize(ttl, i)
		c.is(c.err(trying, TTL(ttl/2), WaitForNodes(time.Minute)), ErrHeld)
		c.within(nodeTimeout, 2*nodeTimeout)
	})
}

func TestKeyOfASlowRivalIsNoHolder(t *testing.T) {
	each(t, modelled(3), []int{0, 1}, func(c *client, i int) {
		c.set(dead, 2)
		c.seize(ttl, i)
		later(nodeTimeout/2, func() { c.del("x", i) })
		c.done(c.get(trying))
	})
}

func TestOneOfThreeDistantHostsWinsWhileANodeIsDead(t *testing.T) {
	modelled(3).play(t, func(f *client) {
		var hosts []*client
		for _, oneWay := range [][2]time.Duration{{61 * ms, 97 * ms}, {33 * ms, 100 * ms}, {51 * ms, 23 * ms}} {
			c := f.client(every(4 * ms))
			c.set(dead, 2)
			for i, d := range oneWay {
				c.set(takes(d, d), i)
			}
			hosts = append(hosts, c)
		}
		for round := range 6 {
			job := fmt.Sprint("job", round)
			var tries []func() error
			for _, c := range hosts {
				tries = append(tries, begin(func(context.Context) error { return errOf(tryName(c, job)) }))
			}
			won := slices.DeleteFunc(tries, func(result func() error) bool { return result() != nil })
			f.same(job+": winners", len(won), 1)
		}
	})
}

// The holder's other node is away, so its fresh key looks like a tie at first.
func TestSetNamesTheHeldLockAfterWhatLookedLikeATie(t *testing.T) {
	modelled(3, every(4*ms)).play(t, func(c *client) {
		for i := range 2 { // One of the two is the tie-breaking node.
			c.set(dead, 2)
			c.servers[i].put("jobb", stranger, ttl)
			err := errOf(trySet("a", "b")(c, "job"))
			c.is(err, ErrHeld)
			c.says(err, `["jobb"]`)
			c.clean()
			c.del("jobb")
		}
	})
}

// Each attempt of a Join makes new inner calls, which must not count the time anew.
func TestJoinedJobLeavesATieAfterHalfOfItsMinHold(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := inEndlessTie(direct)
		direct.set(dead, 1)
		direct.setAfter(800*ms, well, 1)
		direct.setAfter(sec+50*ms, well, 2)
		joined := multilock.Join(multilock.On(c.Locker, "a"), multilock.On(direct.Locker, "b"))
		c.is(errOf(joined.TryLock(background, WaitForNodes(time.Minute), MinHold(2*sec))), ErrNoQuorum)
	})
}

// Several rounds meet the same key within a moment. The wait for the hung node after that says nothing about the key's age.
func TestWaitForAHungNodeDoesNotMakeARivalAHolder(t *testing.T) {
	each(t, modelled(3, every(4*ms)), []int{0, 1}, func(c *client, i int) {
		c.set(dead, 2)
		c.seize(ttl, i)
		later(20*ms, func() {
			c.set(well, 2)
			c.set(hung, 2)
		})
		later(nodeTimeout/2, func() { c.del("x", i) })
		c.done(c.get(trying))
	})
}

func TestTryWithoutAVoteLeavesTheTieToItsRivals(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := inEndlessTie(direct)
		c.seize(ttl, 1)
		c.is(c.err(trying), ErrHeld)
		c.same("rounds", direct.count(node.Acquire, 1), 1)
	})
}

// The Wait ends the wait for each roll-back before the client has learned of its grant.
func TestTryWhoseVoteIsLateStaysInATieForFiveRounds(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := inEndlessTie(direct)
		direct.set(takes(ms, 3*nodeTimeout), 1)
		direct.set(func(w *weather) { w.timeout = sec }, 1)
		c.is(c.err(trying, Wait(ms)), ErrNoQuorum)
		c.same("rounds", direct.count(node.Acquire, 1), 5)
	})
}

func TestTryThatLacksVotesBesideARivalAsksOnceMoreWithinItsWait(t *testing.T) {
	for wait, rounds := range map[time.Duration]int{nodeTimeout + 20*ms: 1, time.Minute: 2} {
		modelled(3).play(t, func(direct *client) {
			c := inEndlessTie(direct)
			direct.set(hung, 1)
			c.is(c.err(trying, Wait(wait)), ErrNoQuorum)
			c.same("rounds", direct.count(node.Acquire, 1), rounds)
		})
	}
}
