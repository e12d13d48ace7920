package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// These tests check that exactly one of several non-blocking calls wins when they split the votes.

// Both clients have the same retry delay, so only their agreement on the tie-breaking node can resolve the tie.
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
		slowReleases := func(w *linkState) {
			oneWay := w.requestDelay
			w.reorder = true
			w.delayFor = func(req node.Request) (requestDelay, replyDelay time.Duration) {
				if req.Op == node.Release {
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

// An old key on a minority of the nodes is no holder, and its node does not break the tie.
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

// Each client learns of the old key and of its competitor's key before it learns of its own vote.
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

// Each node lacks another slot, so a multi-lock has to take its permits one by one.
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
			c.setLinks(func(w *linkState) {
				w.delayFor = func(node.Request) (requestDelay, replyDelay time.Duration) {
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
