package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// timeSeries returns first, first+step and so on, up to but excluding end.
func timeSeries(first, step, end time.Duration) (times []time.Duration) {
	for at := first; at < end; at += step {
		times = append(times, at)
	}
	return times
}

// A lock is renewed every third of its TTL for as long as it is held, whatever a minority of the nodes
// does, from the beginning or later. Only relays follow its Unlock, and only for a while.
func TestRenewal(t *testing.T) {
	for _, from := range []time.Duration{0, 20 * ms} {
		forEachCase(t, modelNodes(5, withoutObserver), map[string]linkFault{
			"healthy":             healthy,
			"slow":                latency(100*ms, 100*ms),
			"too slow":            latency(300*ms, 100*ms),
			"drops requests":      dropRequests,
			"refuses connections": refuseConnections,
			"broken":              permanentError(errDown),
		}, func(c *client, s linkFault) {
			runAfter(from, func() { c.setLinks(s, node0, node2) })
			lock := c.mustAcquire(tryLock)
			want := timeSeries(renewalInterval, renewalInterval, 10*time.Minute)
			c.sleepUntil(10 * time.Minute)
			c.assertNoError(errors.Join(lock.Err(), lock.Context().Err()))
			for i := range 5 {
				c.assertEqual("renewals", c.sendTimes(c.sentRequests(protocol.OpExtend, i)), want)
			}
			c.assertValidUntil(lock, want[len(want)-1]+defaultValidity)
			c.assertTrue(len(c.nodesWithValue(lock.Value())) >= 3, "on %v", c.nodesWithValue(lock.Value()))
			c.unlock(lock)
			time.Sleep(20 * ms)
			c.assertOnlyRelaysFor(10 * heartbeatInterval)
			c.assertNoRequestsFor(time.Minute)
			c.healAndAssertClean()
		})
	}
}

// A restarted node cannot be repaired during its quarantine. So a node that misses two renewals must still have its
// key when the third arrives, even if that renewal is delayed.
func TestKeyOutlivesTwoMissedRenewals(t *testing.T) {
	ttls := []time.Duration{
		sec,
		1500 * ms,
		3 * sec,
		6 * sec,
		9 * sec,
		10 * sec,
		15 * sec,
		30 * sec,
		31 * sec,
		time.Minute,
		time.Hour,
	}
	for _, ttl := range ttls {
		modelNodes(3, redlock.WithTTL(ttl)).subtest(t, ttl.String(), func(c *client) {
			lock := c.mustTryLockAndSleep()
			c.sleepUntil(ttl / 2)
			c.setLinks(refuseConnections, node0)
			c.sleepUntil(ttl/2 + 2*ttl/3)
			c.setLinks(healthy, node0)
			jitter := max(90*ms, ttl/110)
			expiresAt := c.keyExpiry(node0)
			c.sleepUntil(expiresAt - jitter)
			c.assertTrue(c.keyExpiry(node0) > expiresAt+ttl/2, "the key is not renewed %v before it expires", jitter)
			c.unlockAndAssertClean(lock)
		})
	}
}

// Each lock's context is cancelled exactly at Until, even while the renewals and releases of other locks block in Send.
func TestExpiryIsNotDelayedByRenewals(t *testing.T) {
	modelNodes(5, withoutObserver).run(t, func(c *client) {
		var over sync.WaitGroup
		for i := range 200 {
			lock := c.mustLock(c.TryLock(background, fmt.Sprint(i)))
			over.Go(func() {
				<-lock.Context().Done()
				c.assertEqual("late by", time.Since(lock.Until()), "0s")
			})
		}
		c.setLinks(func(state *linkState) {
			state.refusesConnections, state.sendBlocksFor, state.releaseBlocksFor = true, 2*ms, 2*ms
		})
		over.Wait()
		c.healAndAssertClean()
	})
}

// With a very short TTL, the renewal interval is close to the timer granularity. Renewals must not become much more
// frequent than three per TTL.
func TestRenewalOfShortTTLs(t *testing.T) {
	for _, short := range []time.Duration{25 * ms, 31 * ms, 45 * ms, 61 * ms, 150 * ms} {
		forEachValue(t, modelNodes(3, redlock.WithTTL(short), redlock.WithNodeTimeout(10*ms), withoutObserver),
			timeSteps(10, 7*ms/5), func(c *client, at time.Duration) {
				if at > 7*ms {
					c.setLinks(latency(ms/20, 0))
				}
				c.sleepUntil(at)
				lock := c.mustAcquire(tryLock)
				time.Sleep(sec)
				c.assertTrue(len(c.renewalTimes()) <= int(2*sec/(short/3))+1, "TTL %v: %d renewals in a second", short,
					len(c.renewalTimes()))
				c.unlock(lock)
			})
	}
}

// Thousands of locks renew with one timer and no goroutine of their own.
func TestManyLocks(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	modelNodes(1, withoutObserver).run(t, func(c *client) {
		const n = 3000
		c.setLinks(latency(ms/100, 0))
		before := runtime.NumGoroutine()
		c.mustLockMany(n)
		for _, at := range timeSeries(sec, sec, 20*sec) {
			c.sleepUntil(at)
			c.assertTrue(runtime.NumGoroutine()-before < 100, "%d goroutines more", runtime.NumGoroutine()-before)
		}
		c.assertEqual("locks and renewals", []int{c.HeldLockCount(), c.requestCount(protocol.OpExtend)}, []int{n, 5 * n})
		c.unlockWhenCancelled()
		c.assertNoError(c.Close())
		c.assertNoOwnKeys()
		c.assertLockerIdle()
		for _, lock := range c.acquired {
			c.assertErrorIs(lock.Err(), redlock.ErrReleased, redlock.ErrClosed)
		}
		c.assertNoRequestsFor(time.Minute)
	})
}

// R11: a client is partitioned at a random moment. It knows that its lock is lost before a majority has lost
// the key, and before the last node that it could reach has. The clocks of the nodes are up to 1 % fast.
func TestPartitionedHolderLearnsOfLossBeforeKeysExpire(t *testing.T) {
	random := newLockedRand(30)
	for range 400 {
		modelNodes(5, withoutObserver).run(t, func(c *client) {
			atOnce := random.chance(0.5)
			cut := dropRequests
			moment := 100*ms + random.upTo(20*sec)
			if random.chance(0.5) {
				cut = dropReplies
			}
			for i, m := range c.models {
				m.clockDrift = random.upTo(sec).Seconds() / 100
				c.setLinks(latency(random.upTo(30*ms), random.upTo(30*ms)), i)
				c.setLinksAfter(moment, cut, i)
				if !atOnce {
					moment = 100*ms + random.upTo(20*sec)
				}
			}
			lock := c.mustAcquire(tryLock)
			<-lock.Context().Done()
			c.assertEndedWith(lock, redlock.ErrLost)
			on := slices.DeleteFunc(c.nodesWithValue(lock.Value()), func(i int) bool { return c.keyExpiry(i) <= c.elapsed() })
			c.assertTrue(len(on) >= 3 && (!atOnce || len(on) == 5),
				"told of the loss when the nodes %v had it; partitioned from all nodes together: %t", on, atOnce)
			c.assertErrorIs(lock.Unlock(background), redlock.ErrLost)
		})
	}
}

// Every subset of the nodes loses the key, by deletion or to a foreign client. Extend succeeds if a majority is left,
// and otherwise returns ErrLost as soon as that is certain. It creates no key and leaves foreign keys alone.
func TestExtendWithKeyMissingOnEverySubset(t *testing.T) {
	for _, taken := range []bool{false, true} {
		forEachNodeSplit(t, 2, func(c *client, subsets [][]int) {
			lock := c.mustTryLockAndSleep()
			kept := subsets[0]
			gone := subsets[1]
			c.deleteKey("x", gone...)
			if taken {
				c.plantForeignLock(time.Minute, gone...)
			}
			until := lock.Until()
			spare := len(c.links) - c.majority()
			if len(gone) > spare+1 {
				c.setLinks(refuseConnections, gone[0]) // The other replies suffice to prove the loss.
				spare++
			}
			if err := lock.Extend(background); len(kept) >= c.majority() {
				c.assertNoError(err)
				c.assertValidUntil(lock, defaultValidity)
				time.Sleep(20 * ms)
				c.assertEqual("nodes", c.nodesWithValue(lock.Value()), kept)
				c.unlock(lock)
			} else {
				c.assertErrorIs(err, redlock.ErrLost)
				c.assertElapsed(time.Duration(2*(gone[spare]+1)) * ms)
				c.assertEndedWith(lock, redlock.ErrLost)
				time.Sleep(time.Until(until) - ms) // The application may have read Until.
				c.assertEqual("nodes", c.nodesWithValue(lock.Value()), kept)
			}
			c.assertEqual("extensions", c.requestCount(protocol.OpExtend), len(c.links))
			c.healAndAssertClean()
			c.assertTrue(!taken || len(c.nodesWithValue(foreignValue)) == len(gone), "a foreign key was deleted")
		})
	}
}

// forEachMomentOfRenewal calls f at every half millisecond of the n-th renewal of a lock that two nodes have
// forgotten. The second renewal repairs them.
func forEachMomentOfRenewal(t *testing.T, n time.Duration, inject func(c *client), f func(c *client, lock *redlock.Lock)) {
	forEachValue(t, modelNodes(5, withoutObserver), timeSteps(50, ms/2), func(c *client, at time.Duration) {
		lock := c.mustAcquire(tryLock)
		c.sleepUntil(20 * ms)
		c.deleteKey("x", node1, node3)
		c.sleepUntil(n*renewalInterval - ms)
		inject(c)
		c.sleepUntil(n*renewalInterval + at)
		f(c, lock)
	})
}

// An Unlock during a renewal leaves no key, and only relays follow it. The test interrupts each of the first three
// renewals. The key was deleted on node1 and node3, and the second renewal restores (repairs) it.
func TestUnlockRacesWithRenewal(t *testing.T) {
	for name, inject := range map[string]func(c *client){
		"in order":     func(*client) {},
		"slow Sends":   func(c *client) { c.setLinks(blockSend(3 * ms)) },
		"overdue":      func(c *client) { c.setLinks(deliverAfterTimeout, node1, node3) },
		"replies lost": func(c *client) { c.setLinks(dropReplies, node1, node3) },
	} {
		for n := range time.Duration(3) {
			t.Run(fmt.Sprint(name, " ", int(n+1)), func(t *testing.T) {
				forEachMomentOfRenewal(t, n+1, inject, func(c *client, lock *redlock.Lock) {
					c.unlockAndAssertClean(lock)
					c.assertEqual("repaired", c.repairTimes(node1) != nil, n > 0)
					c.assertOnlyRelaysFor(10 * heartbeatInterval)
					c.assertNoRequestsFor(5 * sec)
				})
			})
		}
	}
}

// A Detach during a renewal deletes no key. The test interrupts the third renewal, when all five nodes have the key.
func TestDetachRacesWithRenewal(t *testing.T) {
	for _, stall := range []time.Duration{0, 3 * ms} {
		forEachMomentOfRenewal(t, 3, func(c *client) { c.setLinks(blockSend(stall)) }, func(c *client, lock *redlock.Lock) {
			value := c.mustDetach(lock)
			time.Sleep(sec)
			c.assertEqual("nodes and releases", []int{len(c.nodesWithValue(value)), c.requestCount(protocol.OpRelease)}, "[5 0]")
		})
	}
}

// A node that has lost a reader gets it again, as it does for a writer.
func TestReaderIsRepaired(t *testing.T) {
	embeddedNodes(5).run(t, func(c *client) {
		r := c.mustAcquire(tryRLock)
		other := c.newClient().mustAcquire(tryRLock)
		for _, n := range c.embedded.Nodes()[:2] {
			n.Client().ZRem(background, keyspace.ReadersPrefix+"{x}", r.Value())
		}
		time.Sleep(defaultTTL)
		for _, n := range c.embedded.Nodes() {
			c.assertNoError(n.Client().ZScore(background, keyspace.ReadersPrefix+"{x}", r.Value()).Err())
		}
		c.unlockAndAssertClean(other, r)
	})
}

// A renewal that becomes due during a Downgrade is not sent: it would ask for the value that the
// Downgrade is replacing.
func TestNoRenewalDuringADowngrade(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		lock := c.mustTryLockAndSleep()
		c.sleepUntil(renewalInterval - 120*ms)
		c.setLinks(latency(100*ms, 100*ms))
		c.assertNoError(lock.Downgrade(background))
		c.assertEqual("renewals", c.renewalTimes(), "[]")
		c.unlockAndAssertClean(lock)
	})
}

// With WithRevocation, all locks are checked when a majority of the subscriptions is up again. One
// subscription that returns while the majority has worked throughout causes no such check.
func TestSubscriptionBeyondTheMajorityCausesNoRenewal(t *testing.T) {
	embeddedNodes(3, redlock.WithRevocation()).run(t, func(c *client) {
		lock := c.mustTryLockAndSleep()
		c.sleepUntil(500 * ms)
		renewalsBefore := len(c.renewalTimes())
		c.embedded.Node(2).ResetConnections()
		c.sleepUntil(renewalInterval - 500*ms)
		c.assertEqual("renewals", len(c.renewalTimes())-renewalsBefore, 0)
		c.unlockAndAssertClean(lock)
	})
}

// WithRevocation verifies all locks when its subscriptions come back. It paces the requests so that the nodes can reply
// in time, and unsubscribes when no lock is left.
func TestRevocationOfManyLocks(t *testing.T) {
	embeddedNodes(1, redlock.WithRevocation()).run(t, func(c *client) {
		c.mustLockMany(2048, redlock.Lease(defaultTTL))
		before := c.broadcastCount(protocol.OpExtend)
		c.resetStopwatch()
		c.links[0].reportSubscribed(false)
		c.links[0].reportSubscribed(true)
		c.sleepUntil(1)
		// The sizes of the bundles vary, because the timer fires while the locks are still being scheduled.
		early := c.broadcastCount(protocol.OpExtend) - before
		c.assertTrue(early >= 1024 && early < 2048, "%d renewals before the first answer", early)
		c.sleepUntil(100 * ms)
		c.assertEqual("renewals", c.broadcastCount(protocol.OpExtend)-before, 2048)
		time.Sleep(defaultTTL + 5*sec)
		c.assertSubscriptions(0)
	})
}

// A repair restores a held lock's key on a node that lacks it. A foreign key blocks the first repair on node2, so the
// repair must be retried after that key expires.
func TestBlockedRepairIsRepeated(t *testing.T) {
	forEachCase(t, modelNodes(3), map[string]redlock.LockOption{
		"renewed": nil,
		"lease":   redlock.Lease(defaultTTL),
	}, func(c *client, option redlock.LockOption) {
		c.plantForeignLock(250*ms, node2)
		lock := c.mustTryLockAndSleep(option)
		c.assertNoError(lock.Extend(background))
		c.sleepUntil(400 * ms)
		c.assertEqual("nodes with the lock", c.nodesWithValue(lock.Value()), "[0 1 2]")
		c.assertNoRequestsFor(sec)
		c.unlockAndAssertClean(lock)
	})
}

// A node waits only briefly for the repair of a short lease, so the holder must not pause for the usual 100 ms.
func TestBlockedRepairOfAShortLeaseIsRepeatedSooner(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.plantForeignLock(40*ms, node2)
		lock := c.mustTryLockAndSleep(redlock.Lease(200 * ms))
		c.assertNoError(lock.Extend(background))
		c.sleepUntil(90 * ms)
		c.assertEqual("nodes with the lock", c.nodesWithValue(lock.Value()), "[0 1 2]")
		c.unlockAndAssertClean(lock)
	})
}

// After node0 loses its data, the renewal needs to restore (repair) the key on node2, where a foreign key blocks it.
// The lock is lost only if that key stays.
func TestBlockedRepairIsNoProofOfALoss(t *testing.T) {
	holdWithBlockedRepair := func(c *client, foreignKeyStays time.Duration) *redlock.Lock {
		c.plantForeignLock(defaultTTL/3+foreignKeyStays, node2)
		lock := c.mustTryLockAndSleep()
		c.models[0].wipeAndQuarantine(defaultTTL, dropCounters)
		c.sleepUntil(defaultTTL/3 + sec)
		return lock
	}
	modelNodes(3).subtest(t, "if the other key goes", func(c *client) {
		c.assertNoError(holdWithBlockedRepair(c, 300*ms).Extend(background))
	})
	modelNodes(3).subtest(t, "unless it stays", func(c *client) {
		c.assertEndedWith(holdWithBlockedRepair(c, defaultTTL), redlock.ErrLost)
	})
}

// Another client has the key on two of three nodes, so the first renewal must report the lock as lost.
func TestRepairThatMeetsTheNextHolderEndsTheLock(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.plantForeignLock(defaultTTL, node2)
		lock := c.mustTryLockAndSleep()
		c.plantForeignLock(defaultTTL, node0)
		c.sleepUntil(defaultTTL/3 + 20*ms)
		c.assertEndedWith(lock, redlock.ErrLost)
		c.assertErrorContains(lock.Reason(), "held by another client")
	})
}

// distantMaster is a node.Client for a master that is a given round trip away.
type distantMaster struct {
	*modelServer
	roundTrip time.Duration
	isDead    atomic.Bool
}

func (m *distantMaster) Connect() node.Conn { return distantConn{m} }

// distantConn is a node.DuplexConn. The master executes a pipeline as soon as it is written, which keeps their order.
type distantConn struct{ to *distantMaster }

func (distantConn) Close(bool) {}

func (c distantConn) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	return c.Exchange(ctx, commands, results, func() {})
}

func (c distantConn) Exchange(_ context.Context, commands [][]any, results []node.Result, onWritten func()) error {
	if c.to.isDead.Load() {
		return syscall.ECONNREFUSED
	}
	c.to.mu.Lock()
	for i, words := range commands {
		results[i] = c.to.execute(words)
	}
	c.to.mu.Unlock()
	onWritten()
	time.Sleep(c.to.roundTrip)
	return nil
}

// countLostAfterNearNodeFails acquires locks on two near nodes and a far one, kills a near one, and returns how many
// locks are lost then. The TTLs are spread evenly over the given span below longestTTL.
func (f *fleet) countLostAfterNearNodeFails(count int, longestTTL, span time.Duration) (lost int) {
	doomed := &distantMaster{modelServer: newModelServer(0), roundTrip: 2 * ms}
	near := &distantMaster{modelServer: newModelServer(1), roundTrip: 2 * ms}
	far := &distantMaster{modelServer: newModelServer(2), roundTrip: 150 * ms}
	locker, err := redlock.NewClients([]node.Client{doomed, near, far})
	if err != nil {
		f.Fatal(err)
	}
	defer locker.Close()
	f.assertNoError(locker.Bootstrap(background))
	time.Sleep(61 * sec) // Tokens then need no second round trip.

	const callsAtATime = 50
	locks := make([]*redlock.Lock, count)
	var calls sync.WaitGroup
	for i := range locks {
		if i%callsAtATime == 0 {
			time.Sleep(longestTTL * 3 / 10 * callsAtATime / time.Duration(count))
		}
		lockTTL := longestTTL - span*time.Duration(i*37%1000)/1000
		calls.Go(func() {
			var err error
			locks[i], err = locker.TryLock(background, fmt.Sprint("session/", i), redlock.TTL(lockTTL))
			f.assertNoError(err)
		})
	}
	calls.Wait()
	if f.Failed() {
		f.FailNow()
	}
	time.Sleep(longestTTL * 4 / 10)
	doomed.isDead.Store(true)
	time.Sleep(longestTTL * 12 / 10)
	for _, lock := range locks {
		if lock.Err() != nil {
			lost++
		}
	}
	return lost
}

// The renewals of these locks fit through the link to the far node only if they share requests.
func TestLocksWithDifferentTTLsSurviveOnANearAndAFarNode(t *testing.T) {
	t.Parallel()
	modelNodes(3).run(t, func(c *client) {
		const locks, longestTTL, ttlSpread = 4000, 3 * sec, 300 * ms
		c.assertEqual("lost locks", c.countLostAfterNearNodeFails(locks, longestTTL, ttlSpread), 0)
	})
}
