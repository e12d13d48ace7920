package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/holders"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
)

var lockOrPermit = map[string]acquireFunc{"lock": blockingLock, "permit": acquirePermit(1)}

// However a wait ends, it leaves no queue entry, key or subscription, even if the lock or permit is released at that
// moment. The next waiter for a permit must then be woken.
func TestNothingIsLeftOfAWaiter(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	const wait = 500 * ms
	for _, end := range []error{context.Canceled, redlock.ErrClosed, redlock.ErrHeld} {
		// The holder unlocks this long before the wait ends.
		for _, before := range []time.Duration{-100 * ms, 0, ms, 3 * ms, 5 * ms, 7 * ms, 9 * ms, 12 * ms} {
			forEachValue(t, embeddedNodes(3), []string{"lock", "permit"}, func(holder *client, kind string) {
				acquire := lockOrPermit[kind]
				c := holder.newClient()
				opt := map[error]redlock.LockOption{redlock.ErrHeld: redlock.Wait(wait)}[end]
				first := c.mustAcquire(acquire)
				held := holder.enqueueWaiter(acquire).mustAcquireAfterUnlock(first) // The holder is now subscribed.
				c.resetStopwatch()
				w := c.enqueueWaiter(acquire, opt)
				unlocked := startCallAfter(wait-100*ms-before, held.Unlock)
				var next *waiter
				if kind == "permit" {
					next = c.newClient().startAcquire(acquire)
				}
				time.Sleep(wait - c.elapsed())
				if end == context.Canceled {
					w.cancel()
				} else if end == redlock.ErrClosed {
					go holders.ReleaseOnClose(c.Locker)
					c.assertNoError(c.Close())
				}
				err := w.waitForResult()
				c.assertTrue(errors.Is(err, end) || err == nil && before >= 0, "%v after the unlock: error %v, want %v",
					before, err, end)
				c.assertElapsedBetween(0, wait+50*ms)
				_ = w.lock.Unlock(background) // The call may have succeeded just in time.
				c.assertNoError(unlocked())
				if next != nil {
					c.unlock(next.waitForLock())
					c.assertElapsedBetween(0, wait-before+100*ms)
				}
				c.healAndAssertClean()
				time.Sleep(4 * sec)
				for _, c := range c.clients {
					c.assertSubscriptions(0)
				}
				c.assertEqual("channels", c.embedded.Node(0).Client().PubSubChannels(background, "*").Val(), "[]")
			})
		}
	}
}

// A Lock call has returned without removing its queue entry. When the entry reaches the front, its Locker is notified
// and removes it with one poll, which wakes the next waiter.
func TestStaleQueueEntryIsRemovedOnItsTurn(t *testing.T) {
	embeddedNodes(5).run(t, func(a *client) {
		b, held, pending := a.enqueueBehindHolder()
		a.unlock(pending.mustAcquireAfterUnlock(held))
		lock := a.newClient().mustAcquire(blockingLock) // This holder is not subscribed.
		pending = a.enqueueWaiter(blockingLock)
		for _, n := range a.embedded.Nodes() {
			n.Client().ZAdd(background, keyspace.Queue("x"), redis.Z{
				Score:  1,
				Member: protocol.WaiterName(held.Value()[:protocol.LockerIDLength]+"gone", 2*sec),
			})
		}
		before := b.broadcastCount(protocol.OpPoll)
		lock = pending.mustAcquireAfterUnlock(lock)
		a.assertElapsedBetween(0, 100*ms)
		a.unlockAndAssertClean(lock)
		b.assertEqual("polls that remove the queue entry", b.broadcastCount(protocol.OpPoll)-before, 1)
	})
}

// Replies to a poll that was sent before a failed round must not trigger another round.
func TestStalePollReplyTriggersNoRound(t *testing.T) {
	embeddedNodes(3).run(t, func(a *client) {
		b := a.newClient()
		held := b.mustAcquire(blockingLock)
		pending := a.enqueueWaiter(blockingLock)
		var free messageBuffer
		a.setLinks(interceptMessages(free.add))
		a.setLinks(latency(0, 100*ms))
		b.unlock(held)
		for polls := a.broadcastCount(protocol.OpPoll); a.broadcastCount(protocol.OpPoll) == polls; {
			time.Sleep(ms)
		}
		time.Sleep(10 * ms) // The poll has reached the nodes, and the replies are in flight.
		a.plantForeignLock(time.Minute)
		rounds := a.broadcastCount(protocol.OpAcquire)
		free.deliverAll()
		time.Sleep(900 * ms)
		pending.requireWaiting()
		a.assertEqual("rounds", a.broadcastCount(protocol.OpAcquire)-rounds, 1)
	})
}

// publish sends a Pub/Sub message from the given nodes to the Locker that owns the lock value to.
func (f *fleet) publish(to, text string, from ...int) {
	for _, n := range selectByIndex(f.embedded.Nodes(), from) {
		n.Client().Publish(background, "redlock:"+to[:protocol.LockerIDLength], text)
	}
}

// encodeMessage encodes a message as the scripts do. The parts are time, kind, key, value, token and next waiter.
func encodeMessage(parts ...string) (text string) {
	for _, p := range parts {
		text += fmt.Sprintf("%d:%s", len(p), p)
	}
	return text
}

// Messages may come twice, late, or for a value that nobody waits for. The fields of a message are time, kind, key,
// value, token and next waiter.
func TestStrayMessages(t *testing.T) {
	embeddedNodes(5).subtest(t, "twice, and again later", func(a *client) {
		b, held, pending := a.enqueueBehindHolder()
		var messages messageBuffer
		twice := interceptMessages(func(m protocol.Message, deliver func()) {
			deliver()
			deliver()
			messages.add(m, deliver)
		})
		a.setLinks(twice)
		b.setLinks(twice)
		lock := pending.mustAcquireAfterUnlock(held)
		again := b.enqueueWaiter(blockingLock)
		messages.deliverAll()
		time.Sleep(2 * heartbeatInterval)
		a.assertEqual("nodes", len(a.nodesWithValue(lock.Value())), 5)
		lock = again.mustAcquireAfterUnlock(lock)
		messages.deliverAll() // These messages now refer to a released lock.
		time.Sleep(heartbeatInterval)
		a.assertEqual("nodes of the next", len(a.nodesWithValue(lock.Value())), 5)
		a.unlockAndAssertClean(lock)
	})
	embeddedNodes(3).subtest(t, "nobody waits", func(a *client) {
		_, held, pending := a.enqueueBehindHolder()
		nobody := a.sentRequests(protocol.OpPoll)[0].Value + "nobody"
		for _, s := range a.servers {
			s.put("y", nobody, time.Hour)
		}
		for _, text := range []string{
			encodeMessage("1", "granted", "y", nobody, "7", ""), encodeMessage("1", "granted", "z", nobody, "7", ""),
			encodeMessage("1", "free", "y", nobody, "0", ""), encodeMessage("1", "waits", "y", nobody, "0", "x"),
			encodeMessage("1", "what?", "y", nobody, "0", ""), encodeMessage("1", "granted", "x", held.Value(), "x", "x"),
			"", "x", "1:", "-1:x", "9999999999999999999999:x", "3:abc", encodeMessage("1", "granted", "y"),
			encodeMessage("", "", "", "", "", ""),
		} {
			a.publish(nobody, text)
		}
		time.Sleep(50 * ms)
		a.unlockAndAssertClean(pending.mustAcquireAfterUnlock(held)) // This also checks that "y" was released.
	})
}

// If any node lacks Pub/Sub, the waiter retries with backoff instead of subscribing and queueing.
func TestWaiterRetriesIfANodeLacksPubSub(t *testing.T) {
	embeddedNodes(3).run(t, func(f *client) {
		c := f.withWrappedLinks(func(i int, n *link) fakenode.Sender {
			return []fakenode.Sender{n, struct{ fakenode.Sender }{n}, n}[i]
		}, retryEvery(50*ms))
		unlocked := startCallAfter(sec, f.newClient().mustTryLockAndSleep().Unlock)
		lock := c.mustAcquire(fairLock)
		c.assertElapsedBetween(sec, 1100*ms)
		c.assertSubscriptions(0)
		c.assertEqual("polls", c.broadcastCount(protocol.OpPoll), 0)
		c.assertNoError(unlocked())
		c.unlockAndAssertClean(lock)
	})
}

// All slots are deleted without notification, and the waiter then receives an unusual message. Each case says whether
// that message makes it start a round. The fields of a message are time, kind, key, value, token and next waiter.
func TestMessagesAboutSlots(t *testing.T) {
	const family, future = "x:{x}:permit", "9999999999999999"
	type row struct {
		publish     func(c *client, value string)
		startsRound bool
	}
	forEachCase(t, embeddedNodes(3), map[string]row{
		"older than its last poll": {func(c *client, value string) {
			c.publish(value, encodeMessage("1", "free", family+":0", value, "0", ""))
		}, false},
		"something is free, but not what": {func(c *client, value string) {
			c.publish(value, encodeMessage(future, "free", family, value, "0", ""))
		}, true},
		"each node names another slot": {func(c *client, value string) {
			for i := range 3 {
				c.publish(value, encodeMessage(fmt.Sprint(time.Now().UnixMicro()), "free", keyspace.Slot(family, i), value,
					"0", ""), i)
			}
		}, true},
		"a handoff, as by a lock on the name of a slot, is released": {func(c *client, value string) {
			for _, key := range []string{family, family + ":7", "y"} {
				for _, s := range c.servers {
					s.put(key, value, time.Hour)
				}
				c.publish(value, encodeMessage(future, "granted", key, value, "7", ""))
			}
		}, true}, // The handoff may have removed the queue entry, so the waiter polls.
	}, func(c *client, r row) {
		holder := c.newClient()
		for range 3 {
			holder.mustAcquire(tryAcquirePermit(3))
		}
		pending := c.enqueueWaiter(acquirePermit(3))
		polls := c.sentRequests(protocol.OpPoll)
		for slot := range 3 {
			c.deleteKey(keyspace.Slot(family, slot))
		}
		guesses := c.broadcastCount(protocol.OpAcquire)
		r.publish(c, polls[len(polls)-1].QueueEntries[0].Value())
		time.Sleep(100 * ms)
		c.assertEqual("it has made a round", c.broadcastCount(protocol.OpAcquire) > guesses, r.startsRound)
		lock := pending.waitForLock()
		go holders.ReleaseOnClose(holder.Locker)
		c.assertNoError(holder.Close())
		c.unlockAndAssertClean(lock)
	})
}

// One poll serves all waiters of a Locker (R13). Waiters that are not queued on the nodes yet keep their order, even if
// they arrived before the Locker had subscribed and read the clocks.
func TestWaitersForOneLockSharePolls(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	embeddedNodes(1).run(t, func(c *client) {
		lock := c.newClient().mustAcquire(blockingLock)
		c.assertErrorIs(c.acquireErr(tryLock), redlock.ErrHeld)
		c.setServerLatency(10 * ms)
		waitForCallers := c.startCallers(300, c.acquireAndHold(fairLock, 0))
		time.Sleep(500 * ms)
		other := c.startCallers(1, c.newClient().acquireAndHold(fairLock, 0))
		before := c.broadcastCount(protocol.OpPoll)
		time.Sleep(4 * heartbeatInterval)
		c.assertEqual("polls", c.broadcastCount(protocol.OpPoll)-before, 4)
		c.unlock(lock)
		c.assertTrue(slices.IsSortedFunc(slices.Concat(waitForCallers(), other()), time.Time.Compare),
			"not served in their order")
	})
}

// A waiter that gives up at the back of its Locker's queue reports the error that the first waiters saw.
func TestWaiterAtBackOfQueueReportsTheReason(t *testing.T) {
	type row struct {
		acquire acquireFunc
		wait    time.Duration
		want    error
	}
	forEachCase(t, embeddedNodes(1), map[string]row{
		"before the first answer": {fairLock, ms, redlock.ErrHeld},
		"held":                    {fairLock, 200 * ms, redlock.ErrHeld},
		"in a quarantine":         {blockingLock, 7 * sec, redlock.ErrNoQuorum},
	}, func(c *client, r row) {
		c.subscribeByWaiting()
		c.newClient().mustTryLockAndSleep()
		waitForCallers := c.startCallers(200, func(string) error {
			return expectError(r.want, c.acquireErr(r.acquire, redlock.Wait(r.wait-c.elapsed())))
		})
		time.Sleep(300 * ms)
		c.assertNoError(c.embedded.Node(0).RestartEmpty())
		waitForCallers()
		c.assertTrue(!slices.ContainsFunc(c.events(redlock.WaitStarted), func(e redlock.Event) bool {
			return e.Err == nil
		}), "a WaitStarted has no reason")
	})
}

// A waiting writer blocks later readers, however many earlier readers its Locker has. If those readers use Fair, they
// all precede the writer (R15).
func TestWriterBehindManyReaders(t *testing.T) {
	forEachCase(t, embeddedNodes(1), map[string]redlock.LockOption{"plain": nil, "Fair": redlock.Fair()},
		func(a *client, opt redlock.LockOption) {
			b := a.newClient()
			lock := b.mustAcquire(blockingLock)
			readers := a.startCallers(300, a.acquireAndHold(blockingRLock, 50*ms, opt))
			time.Sleep(200 * ms)
			writer := a.startCallers(1, a.acquireAndHold(fairLock, 0))
			time.Sleep(200 * ms)
			late := a.startCallers(1, b.acquireAndHold(blockingRLock, 50*ms, redlock.Fair()))
			time.Sleep(200 * ms)
			a.unlock(lock)
			read := latestTime(readers())
			written := writer()[0]
			a.assertTrue(written.Before(late()[0]), "the later reader came before the writer")
			a.assertTrue(opt == nil || read.Before(written), "the writer came before earlier readers")
		})
}
