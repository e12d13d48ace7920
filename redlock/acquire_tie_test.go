package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// These tests check that exactly one of several non-blocking calls wins when they split the votes.

// Two clients each win one node while the third is down (a tie). Both have the same retry delay, so only their
// agreement on the tie-breaking node can resolve the tie.
func TestEveryNonBlockingCallBreaksATie(t *testing.T) {
	for name, r := range competingCallPairs {
		t.Run(name, func(t *testing.T) {
			forEachCase(t, modelNodes(3, retryEvery(4*ms)), nodeOutages, func(a *client, fault linkFault) {
				b := newTiedCompetitor(a, fault, retryEvery(4*ms))
				for i := range 12 {
					a.resetStopwatch()
					r.assertOneWins(a, b, fmt.Sprint("job", i))
					a.assertElapsedBetween(0, 8*nodeTimeout)
					time.Sleep(sec)
				}
			})
		})
	}
}

// Releases are slow, so after a tie each search for a permit finds the slot still taken.
func TestTieForAPermitThatLooksTakenAfterwards(t *testing.T) {
	modelNodes(3, retryEvery(4*ms)).run(t, func(a *client) {
		b := newTiedCompetitor(a, refuseConnections, retryEvery(4*ms))
		slowReleases := func(state *linkState) {
			oneWay := state.requestDelay
			state.reorder = true
			state.delayFor = func(req protocol.Request) (requestDelay, replyDelay time.Duration) {
				if req.Op == protocol.OpRelease {
					return 20 * ms, oneWay
				}
				return oneWay, oneWay
			}
		}
		a.setLinks(slowReleases)
		b.setLinks(slowReleases)
		competingCallPairs["TryAcquire"].assertOneWins(a, b, "job")
	})
}

// An old key on a minority of the nodes is no holder, and its node does not break the tie. Both calls request the lock
// job+"b".
func TestTieWithALeftoverKey(t *testing.T) {
	modelNodes(3, retryEvery(4*ms)).run(t, func(a *client) {
		b := newTiedCompetitor(a, healthy, retryEvery(4*ms))
		for i := range 12 {
			job := fmt.Sprint("job", i)
			a.servers[2].put(job+"b", foreignValue, defaultTTL/2)
			competingCallPairs["TryLock"].assertOneWins(a, b, job)
		}
	})
}

// Each client learns of the old key and of its competitor's key before it learns of its own vote. Both calls request
// the lock "jobb".
func TestTieWithALeftoverKeyWhenTheGrantsComeLast(t *testing.T) {
	modelNodes(3, retryEvery(4*ms)).run(t, func(a *client) {
		b := a.newClient(retryEvery(4 * ms))
		a.setLinks(latency(2*ms, 2*ms))
		b.setLinks(latency(2*ms, 2*ms))
		a.setLinks(latency(ms, 5*ms), node0)
		b.setLinks(latency(ms, 5*ms), node1)
		a.servers[2].put("jobb", foreignValue, defaultTTL/2)
		competingCallPairs["TryLock"].assertOneWins(a, b, "job")
	})
}

// A different slot is taken on each node, so a multi-lock has to acquire its permits one by one.
func TestTieOfMultiLocksThatTakePermitsOneByOne(t *testing.T) {
	modelNodes(3, retryEvery(4*ms)).run(t, func(a *client) {
		b := newTiedCompetitor(a, healthy, retryEvery(4*ms))
		for i := range 12 {
			job := fmt.Sprint("job", i)
			slots, err := a.Semaphore(job, 3).Inspect(background)
			a.assertNoError(err)
			for j, slot := range slots {
				a.servers[2-j].put(slot.Name, foreignValue, defaultTTL/2)
			}
			competingCalls{first: tryPermits(3, 3), second: tryPermits(3, 3)}.assertOneWins(a, b, job)
		}
	})
}

// Six clients try within 4 ms, and the nodes are about 10 ms away. Any two of the multi-locks exclude each other.
func TestOneOfManyCallsForMultiLocksOrPermitsWins(t *testing.T) {
	groups := map[string][]tryFunc{
		"multi-locks with a common name":    {tryMultiLock("a", "b"), tryMultiLock("c", "b"), trySingleLock},
		"multi-locks without a common name": {tryMultiLock("a", "b"), tryMultiLock("b", "c"), tryMultiLock("c", "a")},
		"a permit":                          {tryPermit},
		"multi-locks of permits":            {tryPermits(2, 3)},
	}
	forEachCase(t, modelNodes(5), groups, func(f *client, kinds []tryFunc) {
		random := newLockedRand(1)
		var clients []*client
		for range 6 {
			c := f.newClient(withoutObserver)
			c.setLinks(func(state *linkState) {
				state.delayFor = func(protocol.Request) (requestDelay, replyDelay time.Duration) {
					return 8*ms + random.upTo(4*ms), 8*ms + random.upTo(4*ms)
				}
			})
			clients = append(clients, c)
		}
		for round := range 30 {
			job := fmt.Sprint("job", round)
			var tries []func() error
			for i, c := range clients {
				try := func(context.Context) error { return errOf(kinds[i%len(kinds)](c, job)) }
				tries = append(tries, startCallAfter(random.upTo(4*ms), try))
			}
			won := slices.DeleteFunc(tries, func(result func() error) bool { return errors.Is(result(), redlock.ErrHeld) })
			f.assertEqual(job+": calls that did not return ErrHeld", len(won), 1)
		}
	})
}

func TestOneOfThreeDistantHostsWinsWhileANodeIsDead(t *testing.T) {
	modelNodes(3).run(t, func(f *client) {
		var hosts []*client
		for _, oneWay := range [][2]time.Duration{{61 * ms, 97 * ms}, {33 * ms, 100 * ms}, {51 * ms, 23 * ms}} {
			c := f.newClient(retryEvery(4 * ms))
			c.setLinks(refuseConnections, node2)
			for i, d := range oneWay {
				c.setLinks(latency(d, d), i)
			}
			hosts = append(hosts, c)
		}
		for round := range 6 {
			job := fmt.Sprint("job", round)
			var tries []func() error
			for _, c := range hosts {
				tries = append(tries, startCall(func(context.Context) error { return errOf(trySingleLock(c, job)) }))
			}
			won := slices.DeleteFunc(tries, func(result func() error) bool { return result() != nil })
			f.assertEqual(job+": winners", len(won), 1)
		}
	})
}

// Ten clients call TryLock within 4 ms, on nodes that are 10 ms away. Exactly one wins, however the votes are split,
// even if the clients use different TTLs or node names.
func TestOneOfTenConcurrentTryLocksWins(t *testing.T) {
	forEachValue(t, modelNodes(5), []string{"alike", "other names", "other TTLs"}, func(f *client, variant string) {
		random := newLockedRand(1)
		var clients []*client
		for i := range 10 {
			opts := []redlock.Option{withoutObserver}
			if i%2 == 1 && variant == "other names" {
				opts = append(opts, redlock.WithNodeNames("a", "b", "c", "d", "e"))
			}
			c := f.newClient(opts...)
			c.setLinks(func(state *linkState) {
				state.delayFor = func(protocol.Request) (requestDelay, replyDelay time.Duration) {
					return 8*ms + random.upTo(4*ms), 8*ms + random.upTo(4*ms)
				}
			})
			clients = append(clients, c)
		}
		for range 100 {
			var tries []*waiter
			for i, c := range clients {
				tries = append(tries,
					c.startAcquire(func(c *client, ctx context.Context, _ ...redlock.LockOption) (*redlock.Lock, error) {
						time.Sleep(random.upTo(4 * ms))
						if i%2 == 1 && variant == "other TTLs" {
							return tryLock(c, ctx, redlock.Lease(3*sec))
						}
						return tryLock(c, ctx)
					}))
			}
			won := slices.DeleteFunc(tries, func(w *waiter) bool { return errors.Is(w.waitForResult(), redlock.ErrHeld) })
			if len(won) != 1 {
				f.Fatalf("%d of 10 calls did not return ErrHeld", len(won))
			}
			f.unlock(won[0].waitForLock())
			time.Sleep(sec)
		}
	})
}

// Two clients call TryLock concurrently. Each is closest to a different node and the third node is down, so
// simultaneous rounds always tie. Exactly one wins, even if their TTLs or node addresses differ.
func TestOneOfTwoTiedClientsWins(t *testing.T) {
	for i := range 60 {
		acquire := acquireNamed(fmt.Sprint("job", i/3), (*redlock.Locker).TryLock)
		other := []time.Duration{defaultTTL, defaultTTL + 100*ms, 2 * defaultTTL}[i%3]
		// The last TTL is above the MaxTTL of a.
		forEachCase(t, modelNodes(3, redlock.WithMaxTTL(defaultTTL+100*ms), retryEvery(4*ms)), nodeOutages,
			func(a *client, fault linkFault) {
				// Different fixed delays stand in for random backoff.
				b := a.newClient(redlock.WithMaxTTL(2*defaultTTL), retryEvery(12*ms))
				b.setLinks(latency(2*ms, 2*ms), node0)
				b.setLinks(latency(ms, ms), node1)
				for j, n := range b.links[:i%2*3] {
					n.host = fmt.Sprintf("host%d:6379", j)
				}
				a.setLinks(fault, node2)
				b.setLinks(fault, node2)
				first := a.startAcquire(acquire)
				err := b.acquireErr(acquire, redlock.TTL(other))
				a.assertTrue((first.waitForResult() == nil) != (err == nil), "errors %v and %v", first.waitForResult(), err)
			})
	}
}

// The following tests check how long a non-blocking call keeps retrying in a tie that never resolves.

// In every round a new competitor wins node0, the call can win only node1, and node2 is down.
func TestTieThatNeverEndsIsGivenUp(t *testing.T) {
	tries := map[string]tryFunc{"a single lock": trySingleLock, "a multi-lock": tryMultiLock("b", "a"), "a permit": tryPermit}
	forEachCase(t, modelNodes(3), tries, func(direct *client, try tryFunc) {
		c := newClientInEndlessTie(direct)
		err := errOf(try(c, "job"))
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertErrorContains(err, "split the vote")
		c.assertElapsedBetween(2*nodeTimeout, 3*nodeTimeout)
		c.healAndAssertClean()
	})
}

// In every round a new competitor wins node0, the call can win only node1, and node2 is down. The call succeeds once
// node2 recovers.
func TestWaitForNodesOutlastsATie(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		c := newClientInEndlessTie(direct)
		direct.setLinksAfter(2*sec, healthy, node2)
		c.unlockAndAssertClean(c.mustAcquire(tryLock, redlock.WaitForNodes(time.Minute)))
	})
}

// During a tie, a competitor may win and run the job at any time, even if a minority is in quarantine. The call must
// give up after half of its MinHold, or it could run the job a second time. A new competitor wins node0 in every round.
func TestJobLeavesATieAfterHalfOfItsMinHold(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		c := newClientInEndlessTie(direct)
		direct.setLinks(healthy, node2)
		direct.setLinks(temporaryError(node.ErrQuarantine), node2)
		err := c.acquireErr(tryLock, redlock.WaitForNodes(time.Minute), redlock.MinHold(2*sec))
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertErrorContains(err, "vote was split")
		c.assertElapsedBetween(sec, sec+250*ms)
	})
}

// Each attempt of a Join makes new inner calls, which must not restart the limit of half the MinHold. In every round a
// new competitor wins node0, the call can win only node1, and node2 is down until just after that limit.
func TestJoinedJobLeavesATieAfterHalfOfItsMinHold(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		c := newClientInEndlessTie(direct)
		direct.setLinks(refuseConnections, node1)
		direct.setLinksAfter(800*ms, healthy, node1)
		direct.setLinksAfter(sec+50*ms, healthy, node2)
		joined := multilock.Join(multilock.On(c.Locker, "a"), multilock.On(direct.Locker, "b"))
		c.assertErrorIs(errOf(joined.TryLock(background, redlock.WaitForNodes(time.Minute), redlock.MinHold(2*sec))),
			redlock.ErrNoQuorum)
	})
}

// A new competitor wins node0 in every round. With node1 taken and node2 down, the call gets no vote and does not
// retry.
func TestTryLockWithoutAVoteLeavesTheTieToItsCompetitors(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		c := newClientInEndlessTie(direct)
		c.plantForeignLock(defaultTTL, node1)
		c.assertErrorIs(c.acquireErr(tryLock), redlock.ErrHeld)
		c.assertEqual("rounds", direct.requestCount(protocol.OpAcquire, node1), 1)
	})
}

// The only grant arrives late. With a short Wait, the call stops waiting for each rollback before it sees that grant.
// In every round a new competitor wins node0, the call can win only node1, and node2 is down.
func TestTryLockWhoseVoteIsLateStaysInATieForFiveRounds(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		c := newClientInEndlessTie(direct)
		direct.setLinks(latency(ms, 3*nodeTimeout), node1)
		direct.setLinks(func(state *linkState) { state.timeout = sec }, node1)
		c.assertErrorIs(c.acquireErr(tryLock, redlock.Wait(ms)), redlock.ErrNoQuorum)
		c.assertEqual("rounds", direct.requestCount(protocol.OpAcquire, node1), 5)
	})
}

// A new competitor wins node0 in every round. Node1 is unresponsive and node2 is down, so the first round takes a node
// timeout.
func TestContendedTryLockWithoutQuorumRetriesOnceWithinItsWait(t *testing.T) {
	for wait, rounds := range map[time.Duration]int{nodeTimeout + 20*ms: 1, time.Minute: 2} {
		modelNodes(3).run(t, func(direct *client) {
			c := newClientInEndlessTie(direct)
			direct.setLinks(dropRequests, node1)
			c.assertErrorIs(c.acquireErr(tryLock, redlock.Wait(wait)), redlock.ErrNoQuorum)
			c.assertEqual("rounds", direct.requestCount(protocol.OpAcquire, node1), rounds)
		})
	}
}

// The following tests check how a non-blocking call distinguishes a holder's key from a competitor's key in a tie.

// A holder is not mistaken for a tie, even if its keys are fresh, so the call does not wait for the unresponsive node.
// A round trip to the majority takes 4 ms.
func TestTryLockOnAHeldLockCostsOneRoundTrip(t *testing.T) {
	forEachCase(t, modelNodes(3), competingCallPairs, func(a *client, r competingCalls) {
		b := a.newClient()
		b.setLinks(dropRequests, node2)
		held, err := r.first(a, "job")
		a.assertNoError(err)
		time.Sleep(20 * ms)
		b.resetStopwatch()
		b.assertErrorIs(errOf(r.second(b, "job")), redlock.ErrHeld)
		b.assertElapsed(time.Duration(1+r.uncontendedRounds) * 4 * ms)
		requests := b.broadcastCount(protocol.OpAcquire) + b.broadcastCount(protocol.OpAcquireAll) + b.broadcastCount(protocol.OpSlots)
		b.assertEqual("requests", requests, 1+r.uncontendedRounds)
		a.assertNoError(held.Unlock(background))
	})
}

func TestContextThatEndsInATieDoesNotReportAHolder(t *testing.T) {
	moments := map[string]time.Duration{"in the rollback": 5 * ms, "in a pause": 50 * ms}
	forEachCase(t, modelNodes(3), moments, func(direct *client, d time.Duration) {
		c := newClientInEndlessTie(direct)
		c.assertErrorIs(errOf(tryLock(c, c.ctxWithTimeout(d))), context.DeadlineExceeded, redlock.ErrNoQuorum)
	})
}

// A new competitor wins node0 in every round. With node1 unresponsive and node2 down, that refusal is the only vote.
func TestKeyOfACompetitorIsNotAHolderIfTooFewNodesVote(t *testing.T) {
	modelNodes(3).run(t, func(direct *client) {
		c := newClientInEndlessTie(direct)
		direct.setLinks(dropRequests, node1)
		err := c.acquireErr(tryLock, redlock.Wait(ms))
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertErrorNamesNodes(err, node1, node2)
	})
}

// The holder has a bare majority, of which one node is dead. Its TTL is longer, so its key never looks old.
func TestKeyThatOutlastsARoundIsAHolder(t *testing.T) {
	forEachValue(t, modelNodes(3), []int{0, 1}, func(c *client, i int) {
		c.setLinks(refuseConnections, node2)
		c.plantForeignLock(defaultTTL, i)
		c.assertErrorIs(c.acquireErr(tryLock, redlock.TTL(defaultTTL/2), redlock.WaitForNodes(time.Minute)), redlock.ErrHeld)
		c.assertElapsedBetween(nodeTimeout, 2*nodeTimeout)
	})
}

// One of the two reachable nodes has a fresh foreign key, which disappears as if its round were rolled back. TryLock
// must retry and succeed instead of returning ErrHeld.
func TestKeyOfASlowCompetitorIsNotAHolder(t *testing.T) {
	forEachValue(t, modelNodes(3), []int{0, 1}, func(c *client, i int) {
		c.setLinks(refuseConnections, node2)
		c.plantForeignLock(defaultTTL, i)
		runAfter(nodeTimeout/2, func() { c.deleteKey("x", i) })
		c.unlockAndAssertClean(c.mustAcquire(tryLock))
	})
}

// The holder's other node is down, so its fresh key looks like a tie at first. The multi-lock consists of "joba" and
// "jobb".
func TestMultiLockNamesTheHeldLockAfterWhatLookedLikeATie(t *testing.T) {
	modelNodes(3, retryEvery(4*ms)).run(t, func(c *client) {
		for i := range 2 { // One of the two is the tie-breaking node.
			c.setLinks(refuseConnections, node2)
			c.servers[i].put("jobb", foreignValue, defaultTTL)
			err := errOf(tryMultiLock("a", "b")(c, "job"))
			c.assertErrorIs(err, redlock.ErrHeld)
			c.assertErrorContains(err, `(lock "jobb")`)
			c.healAndAssertClean()
			c.deleteKey("jobb")
		}
	})
}

// Several rounds meet the same key within a moment. The wait for the hung node after that says nothing about the key's
// age.
func TestWaitForAHungNodeDoesNotMakeACompetitorAHolder(t *testing.T) {
	forEachValue(t, modelNodes(3, retryEvery(4*ms)), []int{0, 1}, func(c *client, i int) {
		c.setLinks(refuseConnections, node2)
		c.plantForeignLock(defaultTTL, i)
		runAfter(20*ms, func() {
			c.setLinks(healthy, node2)
			c.setLinks(dropRequests, node2)
		})
		runAfter(nodeTimeout/2, func() { c.deleteKey("x", i) })
		c.unlockAndAssertClean(c.mustAcquire(tryLock))
	})
}

// The call has one vote, and two competitors have two each. The context expires while the call awaits the release of
// its key.
func TestTryLockCancelledInATieDoesNotRetry(t *testing.T) {
	modelNodes(5).run(t, func(c *client) {
		for i, competitor := range []string{"a", "a", "b", "b"} {
			c.servers[i+1].put("x", competitor, defaultTTL)
		}
		c.setLinks(dropOp(protocol.OpRelease, lostReply), node0)
		c.assertErrorIs(errOf(tryLock(c, c.ctxWithTimeout(100*ms))), context.DeadlineExceeded, redlock.ErrNoQuorum)
		c.assertElapsed(100 * ms)
		c.assertEqual("rounds", c.broadcastCount(protocol.OpAcquire), 1)
	})
}
