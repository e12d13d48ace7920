package node

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// However long the queue, each request has one answer, and no key outlives its release.
func TestCrowdUnderFaults(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			fleet := redlocktest.New(t, 1, redlocktest.Piped())
			n := fleet.Node(0)
			r := New(fleet.Clients()[0], Options{Timeout: exact, Peers: NewPeers()})
			defer r.Close()
			var open atomic.Int64
			closed := make(chan struct{})
			close(closed)
			put := func(req Request) {
				if rnd.IntN(2) == 0 {
					req.Decided = closed
				}
				var once atomic.Bool
				open.Add(1)
				r.Send(req, func(reply Reply) {
					if once.Swap(true) {
						t.Error("twice", seed)
					}
					open.Add(-1)
				})
			}
			var held []string
			n.Delay(10 * time.Millisecond)
			for range 40 {
				switch rnd.IntN(14) {
				case 0:
					n.Pause()
				case 1, 2, 3, 4:
					n.Resume()
				case 5:
					n.ResetConnections()
				case 6:
					n.Delay(time.Duration(rnd.IntN(24)) * time.Millisecond)
				}
				for range rnd.IntN(2) * rnd.IntN(400) {
					switch k := rnd.IntN(10); {
					case k < 3 || len(held) == 0:
						v := newValue()
						held = append(held, v)
						put(acquire(v, v, time.Hour))
					case k < 7:
						v := held[rnd.IntN(len(held))]
						req := extend(v, v, time.Hour)
						req.Repair = k == 3
						put(req)
					default:
						i := rnd.IntN(len(held))
						put(release(held[i], held[i], time.Hour))
						held = append(held[:i], held[i+1:]...)
					}
				}
				time.Sleep(time.Duration(rnd.IntN(70)) * time.Millisecond)
			}
			for _, v := range held {
				put(release(v, v, time.Hour))
			}
			n.Resume()
			n.Delay(0)
			time.Sleep(5 * time.Second)
			want(t, fmt.Sprint("unanswered ", seed), open.Load(), 0)
			want(t, fmt.Sprint("keys ", seed), fmt.Sprint(do(t, n, "KEYS", "value-*")), "[]")
		})
	}
}

// Releases that a slow node has dropped are repeated as fast as it answers, beside other requests.
func TestCrowdOfRepeatedReleases(t *testing.T) {
	t.Parallel()
	busy(t, func(t *testing.T, r *Redis, _ *redlocktest.Node, _ *tap, _ <-chan Reply) {
		decided := make(chan struct{})
		close(decided)
		for range 40 * maxBatch { // 1.6 s
			req := release("k", newValue(), ttl)
			req.Decided = decided
			send(t, r, req)
		}
		time.Sleep(600 * time.Millisecond)
		_, took := timed(t, r, acquire("other", "v", ttl))
		want(t, "another request within six round trips", took <= 240*time.Millisecond, true)
		time.Sleep(2 * time.Second)
		nothingPending(t, r)
	})
}

// Neither a repair that got no answer nor one that is wanted keeps a renewal behind a crowd.
func TestRepairInACrowd(t *testing.T) {
	t.Parallel()
	busy(t, func(t *testing.T, r *Redis, n *redlocktest.Node, _ *tap, first <-chan Reply) {
		await(t, first)
		repair := extend("first", "first", ttl)
		repair.Repair = true
		n.Cut()
		vote(t, r, repair, quorum.Unknown)
		n.Mend()
		n.Delay(10 * time.Millisecond)
		time.Sleep(time.Second)
		vote(t, r, repair, quorum.Granted)
		for range 20 * maxBatch {
			send(t, r, release("k", newValue(), ttl))
		}
		reply, took := timed(t, r, repair)
		want(t, "vote", reply.Vote, quorum.Granted)
		want(t, "within two round trips", took <= 40*time.Millisecond, true)
	})
}

// A renewal that has gone first does not hide an older request from the timer.
func TestQueueBehindAYoungRenewal(t *testing.T) {
	t.Parallel()
	busy(t, func(t *testing.T, r *Redis, n *redlocktest.Node, _ *tap, first <-chan Reply) {
		await(t, first)
		n.Cut()
		send(t, r, release("k", "a", ttl))
		time.Sleep(10 * time.Millisecond)
		for range maxBatch {
			send(t, r, release("k", newValue(), ttl))
		}
		time.Sleep(10 * time.Millisecond)
		begin, c := time.Now(), send(t, r, release("k", "b", ttl))
		time.Sleep(79 * time.Millisecond)
		send(t, r, extend("first", "first", ttl))
		await(t, c)
		want(t, "time", time.Since(begin), exact)
	})
}

// Written does not wait for all steps of a new connection.
func TestWrittenBesideANewConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 1, redlocktest.Piped())
		r := New(fleet.Clients()[0], Options{Timeout: exact, Rules: Rules{Guard: true, MaxTTL: ttl, N: 1}})
		defer r.Close()
		fleet.Node(0).Delay(exact / 5)
		begin, reply := time.Now(), send(t, r, release("k", "v", ttl))
		r.Written("v")
		want(t, "time", time.Since(begin), exact)
		await(t, reply)
	})
}
