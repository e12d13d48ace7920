package node

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// A node may forget its scripts at any time.

func TestScriptFlush(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, _ kind, r *Redis, n *redlocktest.Node) {
		steps := []struct {
			req  Request
			want quorum.Vote
		}{
			{acquire("k", "a", ttl), quorum.Granted},
			{acquire("k", "a", ttl), quorum.Granted},
			{acquire("k", "b", ttl), quorum.Refused},
			{extend("k", "a", ttl), quorum.Granted},
			{extend("k", "b", ttl), quorum.Refused},
			{Request{Op: Inspect, Key: "k"}, quorum.Granted},
			{release("k", "b", ttl), quorum.Refused},
			{release("k", "a", ttl), quorum.Granted},
			{Request{Op: Force, Key: "k"}, quorum.Refused},
		}
		for _, s := range steps {
			do(t, n, "SCRIPT", "FLUSH")
			vote(t, r, s.req, s.want)
		}
		nothingPending(t, r)
	})
}

// Whichever scripts the node knows, a batch has the same effect as its requests one after
// the other.
func TestBatchWithHalfTheScripts(t *testing.T) {
	t.Parallel()
	const g, no = quorum.Granted, quorum.Refused
	lookup, force := Request{Op: Inspect, Key: "elsewhere"}, Request{Op: Force, Key: "k"}
	cases := []struct {
		name  string
		batch []Request
		want  []quorum.Vote
		left  string // the value of k after the batch; it was "x" before
	}{
		{"hand over", []Request{release("k", "x", ttl), acquire("k", "a", ttl), acquire("k", "b", ttl)},
			[]quorum.Vote{g, g, no}, "a"},
		{"acquire and release", []Request{release("k", "x", ttl), acquire("k", "a", ttl), release("k", "a", ttl)},
			[]quorum.Vote{g, g, g}, ""},
		{"again and again", []Request{
			release("k", "x", ttl), acquire("k", "a", ttl), release("k", "a", ttl),
			acquire("k", "b", ttl), release("k", "b", ttl), acquire("k", "c", ttl), release("k", "c", ttl),
		}, []quorum.Vote{g, g, g, g, g, g, g}, ""},
		{"force", []Request{force, acquire("k", "a", ttl), extend("k", "a", ttl)}, []quorum.Vote{g, g, g}, "a"},
		{"after another", []Request{lookup, force}, []quorum.Vote{no, g}, ""},
		{"release after another", []Request{lookup, release("k", "x", ttl)}, []quorum.Vote{no, g}, ""},
		{"resume", []Request{lookup, resume("k", "a", "x", ttl), extend("k", "x", ttl), extend("k", "a", ttl)},
			[]quorum.Vote{no, g, no, g}, "a"},
		{"put back", []Request{lookup, resume("k", "a", "x", ttl), {Op: Release, Key: "k", Value: "a", Other: "x", TTL: ttl}},
			[]quorum.Vote{no, g, g}, "x"},
		{"resume and release", []Request{resume("k", "a", "x", ttl), release("k", "x", ttl), release("k", "a", ttl)},
			[]quorum.Vote{g, no, g}, ""},
		{"stranger", []Request{lookup, extend("k", "a", ttl), release("k", "a", ttl), extend("k", "x", ttl)},
			[]quorum.Vote{no, no, no, g}, "x"},
	}
	onEach(t, func(t *testing.T, _ kind, r *Redis, n *redlocktest.Node) {
		for _, c := range cases {
			used := 0
			for _, req := range c.batch {
				used |= 1 << req.Op
			}
			for known := range 1 << len(operations) {
				if known&^used != 0 {
					continue
				}
				do(t, n, "SCRIPT", "FLUSH")
				for op, s := range operations {
					if known>>op&1 == 1 {
						do(t, n, "SCRIPT", "LOAD", s.source)
					}
				}
				do(t, n, "SET", "k", "x", "PX", 30_000)
				got := exchange(t, r, c.batch...)
				if !slices.Equal(got, c.want) || stored(t, n, "k") != c.left {
					t.Errorf("%s, scripts %011b known: got %v, k holds %q, want %v and %q",
						c.name, known, got, stored(t, n, "k"), c.want, c.left)
				}
			}
		}
	})
}

// actAsWorker lets the test send batches in place of the node's worker, once that rests.
func actAsWorker(t *testing.T, r *Redis) (w *worker, resign func()) {
	w = &worker{ctx: r.ctx, cancel: func() {}}
	eventually(t, "the worker rests", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.worker == nil {
			r.worker = w
		}
		return r.worker == w
	})
	return w, func() {
		w.closeConn()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.worker = nil
	}
}

// exchange sends exactly this batch, which Send might have changed.
func exchange(t *testing.T, r *Redis, reqs ...Request) []quorum.Vote {
	t.Helper()
	var batch []*call
	for _, req := range reqs {
		batch = append(batch, &call{req: req, queued: time.Now()})
	}
	w, resign := actAsWorker(t, r)
	defer resign()
	results, err := w.exchange(r, batch)
	if err != nil {
		t.Fatal(err)
	}
	var votes []quorum.Vote
	for i, c := range batch {
		votes = append(votes, c.req.reply(results[i], &r.rules).Vote)
	}
	return votes
}

func TestScriptFlushUnderLoad(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, r *Redis, n *redlocktest.Node) {
		stop := make(chan struct{})
		var flusher, users sync.WaitGroup
		flusher.Go(func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(time.Millisecond):
					do(t, n, "SCRIPT", "FLUSH")
				}
			}
		})
		for u := range 8 {
			users.Go(func() {
				key := fmt.Sprintf("k%d", u)
				for range 50 {
					v := newValue()
					acquired := send(t, r, acquire(key, v, ttl))
					if u%2 == 0 { // otherwise the release follows at once
						if reply := await(t, acquired); reply.Vote != quorum.Granted {
							t.Errorf("acquire: %v %v", reply.Vote, reply.Err)
						}
					}
					if reply := await(t, send(t, r, release(key, v, ttl))); reply.Vote != quorum.Granted {
						t.Errorf("release: %v %v", reply.Vote, reply.Err)
					}
				}
			})
		}
		users.Wait()
		close(stop)
		flusher.Wait()
		want(t, "keys left", do(t, n, "DBSIZE"), any(int64(0)))
		nothingPending(t, r)
	})
}

// R6: the node gets its scripts again. Each of the two round trips has a node timeout.
func TestScriptFlushWithinTheDeadline(t *testing.T) {
	t.Parallel()
	cases := []struct {
		delay, later time.Duration // one way; from when the first answer is on its way
		want         quorum.Vote
		takes        time.Duration
	}{
		{45 * time.Millisecond, 45 * time.Millisecond, quorum.Granted, 180 * time.Millisecond},
		{20 * time.Millisecond, 60 * time.Millisecond, quorum.Unknown, 40*time.Millisecond + exact},
	}
	for _, c := range cases {
		inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
			vote(t, r, acquire("warm", "x", ttl), quorum.Granted)
			do(t, n, "SCRIPT", "FLUSH")
			n.Delay(c.delay)
			time.AfterFunc(c.delay+time.Millisecond, func() { n.Delay(c.later) })
			reply, took := timed(t, r, acquire("k", "mine", ttl))
			want(t, "vote", reply.Vote, c.want)
			want(t, "sent", reply.Sent, true)
			want(t, "time", took, c.takes)
			if c.want == quorum.Granted {
				return
			}
			n.Delay(0)
			vote(t, r, release("k", "mine", ttl), quorum.Granted) // it was executed after all
			want(t, "stored", stored(t, n, "k"), "")
			nothingPending(t, r)
		})
	}
}

// The second try of a batch breaks off between an acquire and its release. The first try
// has executed both. The release does not count as done.
func TestRerunBreaksOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 1, redlocktest.Piped())
		client, wire := tapped(t, fleet, nil)
		r, n := open(t, client, exact), fleet.Node(0)
		do(t, n, "SCRIPT", "LOAD", operations[Acquire].source)
		do(t, n, "SCRIPT", "LOAD", operations[Release].source)
		wire.cut = "eval\r\n$" + fmt.Sprint(len(operations[Release].source)) // the first write with the source

		// Send never puts these two into one batch, but a pending release may follow a
		// repeated acquire.
		lookup := &call{req: Request{Op: Inspect, Key: "elsewhere"}}
		acq, rel := &call{req: acquire("k", "mine", ttl)}, &call{req: release("k", "mine", ttl)}
		batch := []*call{lookup, acq, rel}
		for _, c := range batch {
			c.queued, c.sent, c.done = time.Now(), true, func(Reply) {}
		}
		w, resign := actAsWorker(t, r)
		results, err := w.exchange(r, batch)
		resign()
		if err == nil {
			t.Fatal("the connection was to break")
		}
		want(t, "stored", stored(t, n, "k"), "mine")

		r.mu.Lock()
		r.acquires["mine"], r.flight = acq, batch
		r.finishBatch(results, err)
		r.deliver()
		time.Sleep(5 * time.Second)
		want(t, "stored in the end", stored(t, n, "k"), "")
		nothingPending(t, r)
	})
}
