package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// replyEditor is a node that lets a test change each reply before the Locker sees it.
type replyEditor struct {
	node.Node
	edit func(node.Request, *node.Reply)
}

func (e replyEditor) Send(req node.Request, done func(node.Reply)) {
	e.Node.Send(req, func(reply node.Reply) {
		e.edit(req, &reply)
		done(reply)
	})
}

// withEditedReplies returns a Locker on the links of c whose replies all pass through edit.
func (c *client) withEditedReplies(edit func(node.Request, *node.Reply)) *client {
	return c.through(func(_ int, n *link) node.Node { return replyEditor{Node: n, edit: edit} })
}

// Two calls of one Locker never ask for the same slot at once, since they could split its votes.
func TestSlotThatOneCallAsksForIsLeftToIt(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.done(c.get(tryAcquiring(1))) // The next call asks for the released slot without a search.
		roundsBefore := c.asked(node.Acquire)
		c.set(overtaken) // The slot still looks free while the acquire of the first call travels.
		first := c.ask(tryAcquiring(1))
		time.Sleep(ms)
		c.is(c.err(tryAcquiring(1)), redlock.ErrHeld)
		c.same("rounds", c.asked(node.Acquire)-roundsBefore, 1)
		c.done(first.lock())
	})
}

// A slot that was released several times is tried without a search only once, so no round is wasted
// on a permit that the Locker holds itself.
func TestReleasedSlotIsRememberedOnce(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		for range 3 {
			c.done(c.get(acquiring(1))) // After a pause, Acquire searches and leaves the remembered slot unused.
		}
		permit := c.get(tryAcquiring(1))
		time.Sleep(20 * ms)
		roundsBefore := c.asked(node.Acquire)
		c.is(c.err(tryAcquiring(1)), redlock.ErrHeld)
		c.same("rounds", c.asked(node.Acquire)-roundsBefore, 0)
		c.done(permit)
	})
}

// A waiter without subscriptions has no queue entry, so its turn never comes. It leaves a free permit
// to the queued waiters in its first attempt only, or it would starve.
func TestWaiterOutsideTheQueuesCompetesWhenItRetries(t *testing.T) {
	modelled(3).play(t, func(direct *client) {
		c := direct.withEditedReplies(func(req node.Request, reply *node.Reply) {
			if req.Op == node.Slots {
				reply.First = false // Other waiters are queued for the free slots.
			}
		})
		permit := c.get(acquiring(2), redlock.Wait(sec))
		c.same("searches", c.asked(node.Slots), 2)
		c.done(permit)
	})
}

// crowd returns further clients whose messages take between 1 and 2 ms.
func (c *client) crowd(size int) (clients []*client) {
	dice := newDice(1)
	jitter := func(node.Request) (there, back time.Duration) { return ms + dice.upTo(ms), ms + dice.upTo(ms) }
	for range size {
		member := c.client(unobserved)
		member.set(func(w *weather) { w.delay = jitter })
		clients = append(clients, member)
	}
	return clients
}

// Tries of different Lockers may pick the same slot, and then one of them loses its round. It must find another slot.
func TestTriesForPermitsAllWinIfThereIsRoomForAll(t *testing.T) {
	type crowd struct{ nodes, tries, permitsOfEach, permits int }
	crowds := map[string]crowd{
		"single permits on one node":    {1, 60, 1, 60},
		"single permits on three nodes": {3, 60, 1, 60},
		"sets on one node":              {1, 10, 3, 30},
		"sets on three nodes":           {3, 10, 3, 30},
		"sets that fill a page":         {3, 8, 80, 2000},
	}
	for name, row := range crowds {
		modelled(row.nodes).run(t, name, func(f *client) {
			clients := f.crowd(row.tries)
			take := tryPermits(row.permitsOfEach, row.permits)
			for round := range 5 {
				var results []func() error
				for _, c := range clients {
					results = append(results, begin(func(context.Context) error { return errOf(take(c, fmt.Sprint("job", round))) }))
				}
				for _, result := range results {
					f.ok(result())
				}
			}
		})
	}
}

// The listings show free slots, but a new rival has always just taken the one that the call picks.
func TestTryForAPermitOutlastsItsRivalsButNotForEver(t *testing.T) {
	const permits = 10
	type row struct {
		rivals, rounds int
		err            error
		othersWait     bool
		opts           []redlock.LockOption
	}
	rows(t, modelled(1), map[string]row{
		"a rival for each other permit": {rivals: permits - 1, rounds: permits},
		"endless rivals":                {rivals: 1000, rounds: 3 + permits, err: redlock.ErrHeld},
		"waiters need the slots":        {rivals: 1000, rounds: 4, err: redlock.ErrHeld, othersWait: true},
		"half of the MinHold passes":    {rivals: 1000, rounds: 4, err: redlock.ErrHeld, opts: []redlock.LockOption{redlock.WaitForNodes(sec), redlock.MinHold(20 * ms)}},
	}, func(direct *client, r row) {
		var rounds atomic.Int64
		c := direct.through(func(_ int, n *link) node.Node {
			tellOfWaiters := func(_ node.Request, reply *node.Reply) { reply.First = !r.othersWait }
			listing := replyEditor{Node: n, edit: tellOfWaiters}
			return contestedAtFirst{alwaysContested{Node: listing, rivals: new(atomic.Int64)}, &rounds, int64(r.rivals)}
		})
		err := c.err(tryAcquiring(permits), r.opts...)
		c.that(errors.Is(err, r.err), "the error is %v, not %v", err, r.err)
		c.same("rounds", rounds.Load(), r.rounds)
	})
}

// contestedAtFirst is like alwaysContested for the first rounds, and then like the node below it.
type contestedAtFirst struct {
	alwaysContested
	rounds          *atomic.Int64
	contestedRounds int64
}

func (n contestedAtFirst) Send(req node.Request, done func(node.Reply)) {
	if req.Op == node.Acquire && n.rounds.Add(1) <= n.contestedRounds {
		n.alwaysContested.Send(req, done)
		return
	}
	n.Node.Send(req, done)
}

// The restarted node lists all slots as free, but does not vote. The second node has a holder for each of them.
// On the third node the tries meet each other's keys, but could not have won without those either.
func TestTryForAPermitDoesNotGoThroughSlotsThatOnlyLookFree(t *testing.T) {
	const permits = 20
	modelled(3).play(t, func(c *client) {
		c.set(dead, 2)
		for range permits {
			c.get(tryAcquiring(permits), redlock.Lease(ttl))
		}
		time.Sleep(sec) // Fresh keys would look like ties.
		c.masters[0].restart()
		clients := c.crowd(5 * permits)
		var tries []func() error
		for _, late := range clients {
			tries = append(tries, begin(func(context.Context) error { return late.err(tryAcquiring(permits)) }))
		}
		for i, late := range clients {
			c.is(tries[i](), redlock.ErrHeld)
			// One search has four listings, and may repeat each but the first.
			c.that(late.asked(node.Slots) <= 7, "%d listings", late.asked(node.Slots))
		}
	})
}

// A rival wins the first round. During the next listing, the keys of lost rounds hide a different slot on each node.
func TestTryForAPermitRepeatsASplitListingAfterALostRound(t *testing.T) {
	type row struct {
		splitListings, listings int64
		err                     error
	}
	rows(t, modelled(2), map[string]row{
		"the keys are rolled back": {splitListings: 1, listings: 3},
		"the keys stay":            {splitListings: 1000, listings: 3, err: redlock.ErrHeld},
	}, func(direct *client, r row) {
		var listings [2]atomic.Int64
		c := direct.through(func(i int, n *link) node.Node {
			edit := func(req node.Request, reply *node.Reply) {
				switch req.Op {
				case node.Acquire:
					if listings[i].Load() == 1 {
						*reply = node.Reply{Vote: quorum.Refused, Holder: stranger, Left: ttl / 2}
					}
				case node.Slots:
					earlier := listings[i].Add(1) - 1
					if earlier >= 1 && earlier <= r.splitListings {
						reply.Free = []int{i}
					}
				}
			}
			return replyEditor{Node: n, edit: edit}
		})
		err := c.err(tryAcquiring(2))
		c.that(errors.Is(err, r.err), "the error is %v, not %v", err, r.err)
		c.same("listings", listings[0].Load(), r.listings)
	})
}
