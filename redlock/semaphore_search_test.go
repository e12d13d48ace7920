package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// Two calls of one Locker never ask for the same slot concurrently, since they could split its votes.
func TestCallsOfOneLockerDoNotCompeteForASlot(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.unlockAndAssertClean(c.mustAcquire(tryAcquirePermit(1))) // The next call asks for the released slot without a search.
		roundsBefore := c.broadcastCount(protocol.OpAcquire)
		c.setLinks(delayAcquires) // The slot still looks free while the acquire of the first call travels.
		first := c.startAcquire(tryAcquirePermit(1))
		time.Sleep(ms)
		c.assertErrorIs(c.acquireErr(tryAcquirePermit(1)), redlock.ErrHeld)
		c.assertEqual("rounds", c.broadcastCount(protocol.OpAcquire)-roundsBefore, 1)
		c.unlockAndAssertClean(first.waitForLock())
	})
}

// guessRefuser immediately refuses each guess of a slot, without a listing. The guess does not reach the link below.
type guessRefuser struct{ fakenode.Sender }

func (n guessRefuser) Send(req protocol.Request, done func(protocol.Reply)) {
	if req.Op == protocol.OpAcquire && req.Slots > 0 {
		done(protocol.Reply{Vote: quorum.Refused, Sent: true})
		return
	}
	n.Sender.Send(req, done)
}

// listeningGuessRefuser is a guessRefuser that supports subscriptions.
type listeningGuessRefuser struct{ *link }

func (n listeningGuessRefuser) Send(req protocol.Request, done func(protocol.Reply)) {
	guessRefuser{n.link}.Send(req, done)
}

// withRefusedGuesses returns a Locker on the links of c that finds a slot only through a listing or the queue.
func (c *client) withRefusedGuesses() *client {
	return c.withWrappedLinks(func(_ int, n *link) fakenode.Sender { return listeningGuessRefuser{n} })
}

// A waiter without subscriptions has no queue entry, so its turn never comes. It leaves a free permit
// to the queued waiters in its first attempt only, or it would starve.
func TestWaiterOutsideTheQueuesCompetesWhenItRetries(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		edit := func(req protocol.Request, reply *protocol.Reply) {
			if req.Op == protocol.OpSlots {
				reply.HasSpareSlots = false // Other waiters are queued for the free slots.
			}
		}
		c := direct.withWrappedLinks(func(_ int, n *link) fakenode.Sender { return guessRefuser{replyEditor{Sender: n, edit: edit}} })
		permit := c.mustAcquire(acquirePermit(2), redlock.Wait(sec))
		c.assertEqual("searches", c.broadcastCount(protocol.OpSlots), 2)
		c.unlockAndAssertClean(permit)
	})
}

// newJitteryClients returns new clients whose one-way latency varies between 1 and 2 ms.
func (c *client) newJitteryClients(size int) (clients []*client) {
	random := newLockedRand(1)
	jitter := func(protocol.Request) (requestDelay, replyDelay time.Duration) {
		return ms + random.upTo(ms), ms + random.upTo(ms)
	}
	for range size {
		member := c.newClient(withoutObserver)
		member.setLinks(func(state *linkState) { state.delayFor = jitter })
		clients = append(clients, member)
	}
	return clients
}

// TryLock calls of different Lockers may pick the same slot. The call that loses the round must find another slot.
func TestConcurrentCallsAllSucceedWithEnoughPermits(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	type testCase struct{ nodes, tries, permitsOfEach, permits int }
	cases := map[string]testCase{
		"single permits on one node":    {1, 60, 1, 60},
		"single permits on three nodes": {3, 60, 1, 60},
		"multi-locks on one node":       {1, 10, 3, 30},
		"multi-locks on three nodes":    {3, 10, 3, 30},
		"multi-locks that fill a page":  {3, 8, 80, 2000},
	}
	for name, row := range cases {
		modelNodes(row.nodes).subtest(t, name, func(f *client) {
			clients := f.newJitteryClients(row.tries)
			acquire := tryPermits(row.permitsOfEach, row.permits)
			for round := range 5 {
				var results []func() error
				for _, c := range clients {
					results = append(results, startCall(func(context.Context) error {
						return errOf(acquire(c, fmt.Sprint("job", round)))
					}))
				}
				for _, result := range results {
					f.assertNoError(result())
				}
			}
		})
	}
}

// The listings show free slots, but a new competitor has always just taken the one that the call picks.
// After its guess, the first search makes four rounds. Up to permits-1 retries follow, unless waiters need the slots
// (Reply.HasSpareSlots is false) or half of MinHold has passed.
func TestTryAcquireRetriesLostRacesUpToALimit(t *testing.T) {
	const permits = 10
	type row struct {
		competitors, rounds int
		err                 error
		othersWait          bool
		opts                []redlock.LockOption
	}
	forEachCase(t, modelNodes(1), map[string]row{
		"a competitor for each other permit": {competitors: permits - 1, rounds: permits},
		"endless competitors":                {competitors: 1000, rounds: 3 + permits, err: redlock.ErrHeld},
		"waiters need the slots":             {competitors: 1000, rounds: 4, err: redlock.ErrHeld, othersWait: true},
		"half of the MinHold passes": {
			competitors: 1000,
			rounds:      4,
			err:         redlock.ErrHeld,
			opts:        []redlock.LockOption{redlock.WaitForNodes(sec), redlock.MinHold(20 * ms)},
		},
	}, func(direct *client, r row) {
		var rounds atomic.Int64
		c := direct.withWrappedLinks(func(_ int, n *link) fakenode.Sender {
			tellOfWaiters := func(_ protocol.Request, reply *protocol.Reply) { reply.HasSpareSlots = !r.othersWait }
			listing := replyEditor{Sender: n, edit: tellOfWaiters}
			return guessRefuser{contestedAtFirst{alwaysContested{Sender: listing, competitors: new(atomic.Int64)}, &rounds, int64(r.competitors)}}
		})
		err := c.acquireErr(tryAcquirePermit(permits), r.opts...)
		c.assertTrue(errors.Is(err, r.err), "the error is %v, not %v", err, r.err)
		c.assertEqual("rounds", rounds.Load(), r.rounds)
	})
}

// contestedAtFirst is like alwaysContested for the first rounds, and then like the node below it.
type contestedAtFirst struct {
	alwaysContested
	rounds          *atomic.Int64
	contestedRounds int64
}

func (n contestedAtFirst) Send(req protocol.Request, done func(protocol.Reply)) {
	if req.Op == protocol.OpAcquire && n.rounds.Add(1) <= n.contestedRounds {
		n.alwaysContested.Send(req, done)
		return
	}
	n.Sender.Send(req, done)
}

// The restarted node lists all slots as free, but does not vote. The second node has a holder for each of them.
// On the third node the calls meet each other's keys, but could not have won without those either.
func TestTryAcquireDoesNotGoThroughSlotsThatOnlyLookFree(t *testing.T) {
	const permits = 20
	modelNodes(3).run(t, func(c *client) {
		c.setLinks(refuseConnections, node2)
		for range permits {
			c.mustAcquire(tryAcquirePermit(permits), redlock.Lease(defaultTTL))
		}
		time.Sleep(sec) // Fresh keys would look like ties.
		c.models[0].restartEmpty()
		clients := c.newJitteryClients(5 * permits)
		var tries []func() error
		for _, late := range clients {
			tries = append(tries, startCall(func(context.Context) error { return late.acquireErr(tryAcquirePermit(permits)) }))
		}
		for i, late := range clients {
			c.assertErrorIs(tries[i](), redlock.ErrHeld)
			// One search has four listings, and may repeat each but the first.
			c.assertTrue(late.broadcastCount(protocol.OpSlots) <= 7, "%d listings", late.broadcastCount(protocol.OpSlots))
		}
	})
}

// A competitor wins the first round. During the next listing, the keys of lost rounds hide a different slot on each
// node.
func TestTryAcquireRepeatsASplitListingAfterALostRound(t *testing.T) {
	type row struct {
		splitListings, listings int64
		err                     error
	}
	forEachCase(t, modelNodes(2), map[string]row{
		"the keys are rolled back": {splitListings: 1, listings: 3},
		"the keys stay":            {splitListings: 1000, listings: 3, err: redlock.ErrHeld},
	}, func(direct *client, r row) {
		var listings [2]atomic.Int64
		c := direct.withWrappedLinks(func(i int, n *link) fakenode.Sender {
			edit := func(req protocol.Request, reply *protocol.Reply) {
				switch req.Op {
				case protocol.OpAcquire:
					if listings[i].Load() == 1 {
						*reply = protocol.Reply{Vote: quorum.Refused, Holder: foreignValue, Left: defaultTTL / 2}
					}
				case protocol.OpSlots:
					earlier := listings[i].Add(1) - 1
					if earlier >= 1 && earlier <= r.splitListings {
						reply.Free = []int{i}
					}
				}
			}
			return guessRefuser{replyEditor{Sender: n, edit: edit}}
		})
		err := c.acquireErr(tryAcquirePermit(2))
		c.assertTrue(errors.Is(err, r.err), "the error is %v, not %v", err, r.err)
		c.assertEqual("listings", listings[0].Load(), r.listings)
	})
}

// withEndlessListing returns a client whose free-slot listings fill every page but never yield a usable slot, because
// each node lists different slots, as happens after many races.
func (c *client) withEndlessListing() *client {
	return c.withWrappedLinks(func(i int, n *link) fakenode.Sender {
		return replyEditor{Sender: guessRefuser{n}, edit: func(req protocol.Request, reply *protocol.Reply) {
			reply.Free = nil
			for slot := req.FirstSlot; slot < req.Slots && len(reply.Free) < protocol.MaxFreeSlotsListed; slot++ {
				if slot%3 == i {
					reply.Free = append(reply.Free, slot)
				}
			}
		}}
	}, retryEvery(10*ms))
}

// The nodes list different free slots, so the search for a permit never succeeds. A listing has three pages of 6 ms
// each and the backoff is 10 ms, so the second attempt lasts from 28 ms to 46 ms.
func TestListingOfManyPagesEndsWithItsCall(t *testing.T) {
	const permits = 1000
	modelNodes(3).subtest(t, "the Wait", func(direct *client) {
		c := direct.withEndlessListing()
		c.assertErrorIs(c.acquireErr(acquirePermit(permits), redlock.Wait(37*ms)), redlock.ErrHeld)
		c.assertElapsed(37 * ms)
		c.assertEqual("pages", c.broadcastCount(protocol.OpSlots), 5)
	})
	modelNodes(3).subtest(t, "the context", func(direct *client) {
		c := direct.withEndlessListing()
		c.assertErrorIs(errOf(tryAcquirePermit(permits)(c, c.ctxWithTimeout(9*ms))), context.DeadlineExceeded)
		c.assertEqual("pages", c.broadcastCount(protocol.OpSlots), 2)
	})
}

// Every listed slot turns out to be reserved. A search in a large semaphore gets extra rounds only if the call cannot
// fall back on the wait queue. The guess is one further round.
func TestSearchForAPermitEndsAfterAFewLostRounds(t *testing.T) {
	type row struct {
		acquire acquireFunc
		rounds  int
	}
	const large = 2 * protocol.MaxFreeSlotsListed
	forEachCase(t, modelNodes(3), map[string]row{
		"TryAcquire, small semaphore":       {tryAcquirePermit(10), 1 + 4},
		"TryAcquire, large semaphore":       {tryAcquirePermit(large), 1 + 6},
		"a call that waits":                 {acquirePermit(large).with(redlock.Wait(1)), 1 + 4},
		"a Fair call without time to queue": {acquirePermit(large).with(redlock.Wait(1), redlock.Fair()), 1 + 4},
	}, func(direct *client, r row) {
		c := direct.withEditedReplies(func(req protocol.Request, reply *protocol.Reply) {
			if req.Op == protocol.OpAcquire {
				*reply = protocol.Reply{Vote: quorum.Refused, Sent: true}
			}
		})
		c.assertErrorIs(c.acquireErr(r.acquire), redlock.ErrHeld)
		c.assertEqual("rounds", c.broadcastCount(protocol.OpAcquire), r.rounds)
	})
}

// The first search lasts 32 ms. The pause after it is not shortened for a slot that the next search may not pick. The
// Wait ends during the first round of that search.
func TestSearchForAPermitEndsWithTheWait(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		refuse := func(req protocol.Request, reply *protocol.Reply) {
			if req.Op == protocol.OpAcquire {
				*reply = protocol.Reply{Vote: quorum.Refused, Sent: true, Holder: foreignValue, Left: ms}
			}
		}
		c := direct.withWrappedLinks(func(_ int, n *link) fakenode.Sender {
			return guessRefuser{replyEditor{Sender: n, edit: refuse}}
		}, retryEvery(10*ms))
		c.assertErrorIs(c.acquireErr(acquirePermit(100), redlock.Wait(48*ms)), redlock.ErrHeld)
		c.assertElapsed(50 * ms)
		c.assertEqual("listings", c.sendTimes(c.sentRequests(protocol.OpSlots, node0)), "[0s 8ms 16ms 24ms 42ms]")
	})
}

// A call that gets no messages cannot queue. The listing tells it when a slot expires, which may be before its backoff ends.
func TestAcquireWithoutMessagesRetriesWhenAPermitExpires(t *testing.T) {
	modelNodes(3).run(t, func(holder *client) {
		withoutMessages := func(_ int, n *link) fakenode.Sender { return struct{ fakenode.Sender }{n} }
		c := holder.withWrappedLinks(withoutMessages, redlock.WithRetry(func(int) time.Duration { return 5 * sec }))
		holder.mustAcquire(acquirePermit(1), redlock.Lease(sec))
		c.resetStopwatch()
		c.mustAcquire(acquirePermit(1))
		c.assertElapsedBetween(900*ms, 1100*ms)
	})
}

// The first page of each node has only high slots, as after their release, and no two nodes have the same ones.
func TestListingFindsTheSlotsThatTheFirstPageHasSkipped(t *testing.T) {
	const permits = 1000
	modelNodes(3).run(t, func(direct *client) {
		c := direct.withWrappedLinks(func(i int, n *link) fakenode.Sender {
			return replyEditor{Sender: n, edit: func(req protocol.Request, reply *protocol.Reply) {
				if req.Op == protocol.OpAcquireAll && req.Slots > 0 {
					*reply = protocol.Reply{Vote: quorum.Refused, Sent: true, Holder: foreignValue}
				}
				if req.Op == protocol.OpSlots && req.FirstSlot == 0 {
					reply.Free = nil
					for slot := permits - 300 + i; slot < permits; slot += 3 {
						reply.Free = append(reply.Free, slot)
					}
				}
			}}
		})
		c.assertNoError(errOf(tryPermits(10, permits)(c, "x")))
	})
}
