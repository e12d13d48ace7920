package node

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// R5: releases that are repeated until they are final.

const lease = 10 * time.Second

// lose leaves an acquire of k unanswered. The node works again after that.
func lose(t *testing.T, r *Redis, n *redlocktest.Node) {
	t.Helper()
	vote(t, r, Request{Op: Inspect, Key: "k"}, quorum.Refused) // connect first, or it would not be sent
	n.Cut()
	want(t, "sent", vote(t, r, acquire("k", "mine", lease), quorum.Unknown).Sent, true)
	n.Mend()
}

// A stopped node executes what was sent to it when it continues. It may take the
// connections in any order.
func TestAcquireExecutedAfterItsRelease(t *testing.T) {
	t.Parallel()
	for round := range 20 {
		inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
			vote(t, r, acquire("warm", "x", ttl), quorum.Granted)
			n.Pause()
			vote(t, r, acquire("k", "mine", lease), quorum.Unknown)
			if round%2 == 0 {
				vote(t, r, release("k", "mine", lease), quorum.Unknown)
			}
			time.Sleep(time.Minute)
			n.Resume()
			synctest.Wait()
			if round%2 == 1 {
				vote(t, r, release("k", "mine", lease), quorum.Granted)
			}
			time.Sleep(time.Second)
			want(t, "stored", stored(t, n, "k"), "")
			time.Sleep(2 * lease)
			nothingPending(t, r)
		})
	}
}

// The same on a stopped process.
func TestStoppedProcessExecutesLate(t *testing.T) {
	t.Parallel()
	n, client := process(t)
	r := open(t, client, 200*time.Millisecond)
	for range 3 {
		eventually(t, "it votes", func() bool {
			return ask(t, r, acquire("warm", "x", ttl)).Vote == quorum.Granted
		})
		stop(t, n)
		vote(t, r, acquire("k", "mine", ttl), quorum.Unknown)
		released := send(t, r, release("k", "mine", time.Second))
		n.Resume()
		await(t, released)
		eventually(t, "nothing is pending", func() bool {
			pending, acquires := pendingWork(r)
			return pending+acquires == 0
		})
		want(t, "stored", stored(t, n, "k"), "")
	}
}

// The acquire arrives late, but within its TTL after it was given up. The key is then
// deleted within the longest pause.
func TestLateAcquireIsDeleted(t *testing.T) {
	t.Parallel()
	for _, lands := range []time.Duration{0, 100, 300, 1000, 3000, 7000, 9999} {
		inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
			vote(t, r, acquire("warm", "x", ttl), quorum.Granted)
			lose(t, r, n)
			vote(t, r, release("k", "mine", lease), quorum.Refused)
			time.Sleep(lands * time.Millisecond)
			do(t, n, "SET", "k", "mine", "PX", lease.Milliseconds())
			time.Sleep(lastRetry)
			want(t, fmt.Sprintf("stored, landed after %d ms", lands), stored(t, n, "k"), "")
			time.Sleep(2 * lease)
			nothingPending(t, r)
		})
	}
}

// The release is repeated after 0.25, 0.5, 1, 2, 2 … s. It ends with the first try after
// the TTL has passed since the node last failed to answer.
func TestScheduleOfRepeats(t *testing.T) {
	t.Parallel()
	repeats := func(t *testing.T, r *Redis, n *redlocktest.Node, wire *tap) []int64 {
		begin, before := time.Now(), wire.count(Release)
		vote(t, r, release("k", "mine", lease), quorum.Refused)
		time.Sleep(10 * lease)
		nothingPending(t, r)
		var ms []int64
		for _, at := range wire.times(Release, begin)[before:] {
			ms = append(ms, at.Milliseconds())
		}
		return ms
	}
	busy(t, func(t *testing.T, r *Redis, n *redlocktest.Node, wire *tap, first <-chan Reply) {
		await(t, first)
		n.Delay(0)
		lose(t, r, n)
		got := repeats(t, r, n, wire)
		if expected := []int64{0, 250, 750, 1750, 3750, 5750, 7750, 9750, 11750}; !slices.Equal(got, expected) {
			t.Errorf("got %v, want %v", got, expected)
		}
		// The TTL counts from the timeout, not from the release.
		lose(t, r, n)
		time.Sleep(6 * time.Second)
		got = repeats(t, r, n, wire)
		if expected := []int64{0, 250, 750, 1750, 3750, 5750}; !slices.Equal(got, expected) {
			t.Errorf("got %v, want %v", got, expected)
		}
		// If the acquire was answered, nothing is repeated.
		vote(t, r, acquire("k", "mine", lease), quorum.Granted)
		do(t, n, "DEL", "k")
		got = repeats(t, r, n, wire)
		if expected := []int64{0}; !slices.Equal(got, expected) {
			t.Errorf("got %v, want %v", got, expected)
		}
	})
}

// The late acquire was found, so nothing more is sent.
func TestRepeatsEndWhenTheKeyWasFound(t *testing.T) {
	t.Parallel()
	busy(t, func(t *testing.T, r *Redis, n *redlocktest.Node, wire *tap, first <-chan Reply) {
		await(t, first)
		n.Delay(0)
		lose(t, r, n)
		vote(t, r, release("k", "mine", lease), quorum.Refused)
		do(t, n, "SET", "k", "mine", "PX", lease.Milliseconds())
		time.Sleep(300 * time.Millisecond)
		want(t, "stored", stored(t, n, "k"), "")
		nothingPending(t, r)
		sent := wire.count(Release)
		time.Sleep(10 * lease)
		want(t, "releases sent", wire.count(Release), sent)
	})
}

// A repair and a Resume may set the key too. If one arrives after its release, it is
// undone like an acquire; for the Resume, the old value is put back.
func TestLateRepairAndResume(t *testing.T) {
	t.Parallel()
	repair := extend("k", "mine", lease)
	repair.Repair = true
	back := release("k", "mine", lease)
	back.Other = "old"
	for _, c := range []struct {
		lost, release Request
		want          string
	}{
		{repair, release("k", "mine", lease), ""},
		{resume("k", "mine", "old", lease), back, "old"},
	} {
		inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
			vote(t, r, acquire("warm", "x", ttl), quorum.Granted)
			n.Cut()
			want(t, "sent", vote(t, r, c.lost, quorum.Unknown).Sent, true)
			n.Mend()
			vote(t, r, c.release, quorum.Refused)
			time.Sleep(3 * time.Second)
			do(t, n, "SET", "k", "mine", "PX", lease.Milliseconds()) // now it has arrived
			do(t, n, "SET", QueueKey("k")+":old", "mine", "PX", lease.Milliseconds())
			time.Sleep(lastRetry)
			want(t, fmt.Sprintf("stored, a late %s", c.lost.Op), stored(t, n, "k"), c.want)
			time.Sleep(2 * lease)
			nothingPending(t, r)
		})
	}
}

// A lost request may set the key again after its release has deleted it, if the value was
// there before. That can be a repeated acquire, or a repair.
func TestLateSecondThatSets(t *testing.T) {
	t.Parallel()
	repair := extend("first", "first", lease)
	repair.Repair = true
	for _, lost := range []Request{acquire("first", "first", lease), repair} {
		busy(t, func(t *testing.T, r *Redis, n *redlocktest.Node, _ *tap, first <-chan Reply) {
			if lost.Op == Extend {
				await(t, first)
			}
			second := send(t, r, lost)
			if lost.Op == Acquire {
				await(t, first)
			}
			synctest.Wait()
			n.Cut() // while the second is on its way
			want(t, "sent", await(t, second).Sent, true)
			n.Mend()
			n.Delay(0)
			want(t, "stored", stored(t, n, "first"), "first")
			vote(t, r, release("first", "first", lease), quorum.Granted)
			time.Sleep(3 * time.Second)
			do(t, n, "SET", "first", "first", "PX", lease.Milliseconds()) // now it has arrived
			time.Sleep(lastRetry)
			want(t, fmt.Sprintf("stored, a late %s", lost.Op), stored(t, n, "first"), "")
			time.Sleep(2 * lease)
			nothingPending(t, r)
		})
	}
}

// The repeated release deletes only its own value. Another holder keeps the key.
func TestRepeatsHarmNobody(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
		vote(t, r, acquire("warm", "x", ttl), quorum.Granted)
		lose(t, r, n)
		vote(t, r, release("k", "mine", lease), quorum.Refused)
		vote(t, r, acquire("k", "theirs", ttl), quorum.Granted)
		time.Sleep(2 * lease)
		want(t, "stored", stored(t, n, "k"), "theirs")
		want(t, "TTL", pttl(t, n, "k"), ttl-2*lease)
		nothingPending(t, r)
	})
}

// loseReply executes a request and loses the reply.
func loseReply(t *testing.T, r *Redis, n *redlocktest.Node, req Request) {
	t.Helper()
	n.Delay(20 * time.Millisecond)
	replies := send(t, r, req)
	time.Sleep(30 * time.Millisecond)
	n.Cut()
	want(t, "vote", await(t, replies).Vote, quorum.Unknown)
	n.Delay(0)
	n.Mend()
}

// R6: the reply to a release was lost. The repetition finds nothing, which counts as
// success.
func TestLostReplyOfARelease(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
		do(t, n, "SCRIPT", "LOAD", operations[Release].source)
		vote(t, r, acquire("k", "mine", lease), quorum.Granted)
		loseReply(t, r, n, release("k", "mine", lease))
		want(t, "stored", stored(t, n, "k"), "")
		vote(t, r, release("k", "mine", lease), quorum.Granted) // by its owner
		nothingPending(t, r)
		vote(t, r, release("k", "mine", lease), quorum.Refused) // nothing more is sent

		vote(t, r, acquire("k", "mine", lease), quorum.Granted)
		loseReply(t, r, n, release("k", "mine", lease))
		time.Sleep(time.Second) // by itself
		nothingPending(t, r)
	})
}

// The release was never sent, so it did not delete the key. If the first try finds
// nothing, the lock was gone before.
func TestReleaseThatWasNotSent(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
		vote(t, r, acquire("k", "mine", time.Second), quorum.Granted)
		synctest.Wait() // the worker has gone
		r.mu.Lock()
		r.stuck = maxStuck + 1 // there is no free worker, as with a client that hangs
		r.mu.Unlock()
		reply := vote(t, r, release("k", "mine", lease), quorum.Unknown)
		want(t, "sent", reply.Sent, false)
		r.mu.Lock()
		r.stuck = 0
		r.mu.Unlock()
		do(t, n, "DEL", "k") // it expires
		vote(t, r, release("k", "mine", lease), quorum.Refused)
	})
}

// The same for an acquire and an extend.
func TestLostReplies(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
		do(t, n, "SCRIPT", "LOAD", operations[Acquire].source)
		do(t, n, "SCRIPT", "LOAD", operations[Extend].source)
		vote(t, r, acquire("warm", "x", ttl), quorum.Granted)
		loseReply(t, r, n, acquire("k", "mine", lease))
		want(t, "stored", stored(t, n, "k"), "mine")
		vote(t, r, acquire("k", "mine", lease), quorum.Granted)
		loseReply(t, r, n, extend("k", "mine", ttl))
		if left := pttl(t, n, "k"); left < ttl-time.Second {
			t.Fatalf("%v left", left)
		}
		vote(t, r, extend("k", "mine", ttl), quorum.Granted)
		vote(t, r, release("k", "mine", lease), quorum.Granted)
	})
}

// Releases that are pending while the node is left out are sent when it is back.
func TestReleaseOwedToANodeLeftOut(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
		vote(t, r, acquire("k", "mine", time.Hour), quorum.Granted)
		n.Cut()
		for range tripAt {
			vote(t, r, acquire("k2", newValue(), ttl), quorum.Unknown)
		}
		reply, took := timed(t, r, release("k", "mine", time.Hour))
		want(t, "vote", reply.Vote, quorum.Unknown)
		want(t, "sent", reply.Sent, false)
		want(t, "time", took, 0)
		time.Sleep(time.Minute)
		n.Mend()
		want(t, "stored", stored(t, n, "k"), "mine")
		for isDown(r) {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Millisecond)
		want(t, "stored when it is back", stored(t, n, "k"), "")
		pending, _ := pendingWork(r)
		want(t, "pending", pending, 0)
	})
}

// An acquire was lost before the node was left out. After the node is back, it may arrive
// as late as if it had been lost then.
func TestSilenceEndsWhenTheNodeIsBack(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
		vote(t, r, acquire("warm", "x", ttl), quorum.Granted)
		n.Cut()
		vote(t, r, acquire("k", "mine", lease), quorum.Unknown)
		for range tripAt - 1 {
			vote(t, r, extend("k", "x", ttl), quorum.Unknown)
		}
		vote(t, r, release("k", "mine", lease), quorum.Unknown)
		time.Sleep(10 * lease)
		n.Mend()
		time.Sleep(lastProbe + exact)
		want(t, "left out", isDown(r), false)
		time.Sleep(lease - 3*time.Second)
		do(t, n, "SET", "k", "mine", "PX", lease.Milliseconds())
		time.Sleep(lastRetry)
		want(t, "stored", stored(t, n, "k"), "")
		nothingPending(t, r)
	})
}

// R7: the number of pending releases is limited. If there are more than a batch takes,
// they are sent in turn.
func TestManyDebts(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
		vote(t, r, acquire("warm", "x", ttl), quorum.Granted)
		n.Cut()
		vote(t, r, acquire("k", "lost", ttl), quorum.Unknown)
		_, acquires := pendingWork(r)
		want(t, "acquires that were lost", acquires, 1)
		for range tripAt - 1 {
			vote(t, r, extend("k", "x", ttl), quorum.Unknown)
		}
		for range maxPending {
			vote(t, r, release("k", newValue(), time.Second), quorum.Unknown)
		}
		vote(t, r, release("k", "lost", ttl), quorum.Unknown)
		pending, acquires := pendingWork(r)
		want(t, "pending", pending, maxPending)
		want(t, "acquires whose release nobody will repeat", acquires, 0)
		r.mu.Lock()
		for v := range r.pending { // the rest would take this test some time
			if len(r.pending) <= 4*maxBatch {
				break
			}
			delete(r.pending, v)
		}
		r.mu.Unlock()
		n.Mend()
		time.Sleep(time.Minute)
		nothingPending(t, r)
	})
}
