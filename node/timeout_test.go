package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

var silences = []struct {
	name  string
	begin func(*redlocktest.Node)
	end   func(*redlocktest.Node)
}{
	{"paused", (*redlocktest.Node).Pause, (*redlocktest.Node).Resume},
	{"cut", (*redlocktest.Node).Cut, (*redlocktest.Node).Mend},
	{"slow", func(n *redlocktest.Node) { n.Delay(time.Minute) }, func(n *redlocktest.Node) { n.Delay(0) }},
}

// R7: requests end exactly at the node timeout, whatever the client's options say. Here
// these are the defaults of go-redis, with seconds of ReadTimeout and three retries.
func TestSilentNode(t *testing.T) {
	t.Parallel()
	for _, s := range silences {
		for op := Acquire; op <= Force; op++ {
			for _, connected := range []bool{true, false} {
				t.Run(fmt.Sprintf("%s/%s/connected=%v", s.name, op, connected), func(t *testing.T) {
					inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
						if connected {
							vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
						}
						s.begin(n)
						reply, took := timed(t, r, Request{Op: op, Key: "k", Value: "mine", TTL: ttl})
						want(t, "time", took, exact)
						want(t, "vote", reply.Vote, quorum.Unknown)
						want(t, "permanent", reply.Permanent, false)
						want(t, "is a time-out", errors.Is(reply.Err, ErrTimeout), true)
						foreignContext(t, reply.Err)
						if connected {
							want(t, "sent", reply.Sent, true)
						}
						s.end(n)
						reply, took = timed(t, r, acquire("other", "mine", ttl))
						want(t, "vote afterwards", reply.Vote, quorum.Granted)
						want(t, "time afterwards", took, 0)
					})
				})
			}
		}
	}
}

// A host that is off does not even take a connection. redlock.New waits for Check.
func TestCheckOfASilentHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}})
		t.Cleanup(func() { _ = client.Close() })
		began := time.Now()
		err := open(t, client, exact).Check(context.Background())
		want(t, "is a time-out", errors.Is(err, ErrTimeout), true)
		want(t, "time", time.Since(began), 2*exact)
	})
}

// On a silent node each request has its own deadline, also if it waits behind others.
func TestEveryRequestInTheQueueIsTimed(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
		vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
		n.Pause()
		var users sync.WaitGroup
		for i := range 50 {
			users.Go(func() {
				time.Sleep(time.Duration(i) * time.Millisecond)
				op := Op(i % int(Force+1))
				reply, took := timed(t, r, Request{Op: op, Key: "k", Value: newValue(), TTL: ttl})
				if took != exact || reply.Vote != quorum.Unknown || !errors.Is(reply.Err, ErrTimeout) {
					t.Errorf("request %d: %v after %v, %v", i, reply.Vote, took, reply.Err)
				}
			})
		}
		users.Wait()
	})
}

// Requests that wait behind a batch without an answer end at different times. A reply in between
// still counts for the later ones.
func TestBatchOfDifferentAges(t *testing.T) {
	t.Parallel()
	busy(t, func(t *testing.T, r *Redis, n *redlocktest.Node, _ *tap, first <-chan Reply) {
		await(t, first)
		n.Delay(0)
		n.Pause()
		first = send(t, r, acquire("first", "first", ttl)) // due at 100
		time.Sleep(10 * time.Millisecond)
		old := send(t, r, acquire("old", "old", ttl)) // due at 110, sent at 100
		time.Sleep(65 * time.Millisecond)
		young, begin := send(t, r, acquire("young", "young", ttl)), time.Now() // due at 175

		want(t, "first", await(t, first).Vote, quorum.Unknown)
		reply := await(t, old)
		want(t, "old", reply.Vote, quorum.Unknown)
		want(t, "old sent", reply.Sent, true)
		want(t, "time of old", time.Since(begin), 35*time.Millisecond)
		n.Resume()
		want(t, "young", await(t, young).Vote, quorum.Granted)
		want(t, "stored", stored(t, n, "old"), "old")
		want(t, "left out", isDown(r), false)
	})
}

// R7: a node that answers is not silent, however many requests wait. When it stops, all end a node
// timeout after its last answer.
func TestTimeRunsFromTheLastAnswer(t *testing.T) {
	t.Parallel()
	busy(t, func(t *testing.T, r *Redis, n *redlocktest.Node, _ *tap, _ <-chan Reply) {
		var replies []<-chan Reply
		for range 40 * maxBatch {
			replies = append(replies, send(t, r, release("k", newValue(), ttl)))
		}
		for _, reply := range replies[:36*maxBatch] {
			want(t, "vote", await(t, reply).Vote, quorum.Refused)
		}
		n.Cut()
		begin := time.Now()
		for _, reply := range replies[36*maxBatch:] {
			want(t, "error", errors.Is(await(t, reply).Err, ErrTimeout), true)
		}
		want(t, "time", time.Since(begin), exact)
	})
}

// R7: while nothing is asked the node is not silent. But a worker that hangs does not hang its callers.
func TestStallOfTheWorker(t *testing.T) {
	t.Parallel()
	for stall, wanted := range map[time.Duration]quorum.Vote{exact * 9 / 10: quorum.Refused, 2 * exact: quorum.Refused, 10 * exact: quorum.Unknown} {
		busy(t, func(t *testing.T, r *Redis, _ *redlocktest.Node, _ *tap, _ <-chan Reply) {
			for range 3 {
				r.Send(release("k", "stalls", ttl), func(Reply) { time.Sleep(stall) })
				var last <-chan Reply
				for range 3 * maxBatch {
					last = send(t, r, release("k", newValue(), ttl))
				}
				want(t, fmt.Sprint("vote after ", stall), await(t, last).Vote, wanted)
				time.Sleep(stall + 10*time.Second)
			}
		})
	}
}

// R7: a renewal does not wait behind a crowd, unless the acquire of its value does.
func TestRenewalsGoFirst(t *testing.T) {
	t.Parallel()
	busy(t, func(t *testing.T, r *Redis, _ *redlocktest.Node, _ *tap, first <-chan Reply) {
		await(t, first)
		for range 20 * maxBatch {
			send(t, r, release("k", newValue(), ttl))
		}
		send(t, r, acquire("new", "new", ttl))
		behind := send(t, r, extend("new", "new", ttl))
		reply, took := timed(t, r, extend("first", "first", ttl))
		want(t, "vote", reply.Vote, quorum.Granted)
		want(t, "within two round trips", took <= 80*time.Millisecond, true)
		want(t, "behind its acquire", await(t, behind).Vote, quorum.Granted)

		for range 20 * maxBatch {
			send(t, r, extend("first", "first", ttl))
		}
		_, took = timed(t, r, release("new", "new", ttl))
		want(t, "nor do others starve", took <= 7*40*time.Millisecond, true)
	})
}

// R7: each step of a new connection is an answer too.
func TestConnectionToAFarNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 1, redlocktest.Piped())
		r := New(fleet.Clients()[0], Options{Timeout: exact, Rules: Rules{Guard: true, MaxTTL: ttl, N: 1}})
		defer r.Close()
		fleet.Node(0).Delay(exact / 5)
		reply, took := timed(t, r, Request{Op: Inspect, Key: "k"})
		want(t, "vote", reply.Vote, quorum.Refused)
		want(t, "longer than a node timeout", took > 2*exact, true)
	})
}

// R7: a node that is slower than the others drops what they have decided, and so is there for
// what they have not. A release is repeated later.
func TestSlowNodeDoesNotFallBehind(t *testing.T) {
	t.Parallel()
	busy(t, func(t *testing.T, r *Redis, n *redlocktest.Node, _ *tap, _ <-chan Reply) {
		decided := make(chan struct{})
		close(decided)
		var last <-chan Reply
		for i := range 30 * maxBatch {
			req := extend("k", newValue(), ttl)
			if i == 30*maxBatch-1 {
				req = release("first", "first", ttl)
			}
			req.Decided = decided
			last = send(t, r, req)
		}
		reply, took := timed(t, r, acquire("needed", "v", ttl))
		want(t, "vote", reply.Vote, quorum.Granted)
		want(t, "within three node timeouts", took <= 3*exact, true)
		want(t, "release sent", await(t, last).Sent, false)
		time.Sleep(time.Second)
		want(t, "stored", stored(t, n, "first"), "")
		nothingPending(t, r)
	})
}

// The same on a stopped process, over TCP. The socket times out at the same moment, which
// must not show.
func TestStoppedProcess(t *testing.T) {
	t.Parallel()
	n, client := process(t)
	r := open(t, client, 200*time.Millisecond)
	eventually(t, "connected", func() bool {
		return ask(t, r, acquire("k", "mine", ttl)).Vote == quorum.Granted
	})
	stop(t, n)
	for _, op := range []Op{Acquire, Extend, Release} {
		reply, took := timed(t, r, Request{Op: op, Key: "k", Value: "mine", TTL: ttl})
		want(t, "vote", reply.Vote, quorum.Unknown)
		if took < 200*time.Millisecond || took > 3*time.Second {
			t.Errorf("%s took %v", op, took)
		}
		foreignContext(t, reply.Err)
	}
	n.Resume()
	eventually(t, "it votes again", func() bool {
		return ask(t, r, acquire("k2", "mine", ttl)).Vote == quorum.Granted
	})
}

// If a hook, or a client of another kind, never returns, that costs the caller no more
// than a silent node does. It costs the node a limited number of goroutines.
func TestClientThatHangs(t *testing.T) { // not parallel: it counts goroutines
	t.Run("always", func(t *testing.T) { hangs(t, "") })
	// The probe is answered each time, the next batches are not.
	t.Run("in scripts", func(t *testing.T) { hangs(t, "evalsha") })
}

func hangs(t *testing.T, command string) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 1, redlocktest.Piped())
		client := fleet.Clients()[0]
		hang := &hangingHook{until: make(chan struct{}), command: command}
		client.AddHook(hang)
		r := open(t, client, exact)
		for i := range 200 {
			reply, took := timed(t, r, acquire("k", newValue(), ttl))
			if reply.Vote != quorum.Unknown || (took != exact && took != 0) {
				t.Fatalf("request %d: %v after %v", i, reply.Vote, took)
			}
			time.Sleep(10 * time.Millisecond)
		}
		r.mu.Lock()
		stuck := r.stuck
		r.mu.Unlock()
		if stuck > maxStuck+1 {
			t.Errorf("%d workers given up on, the limit is %d", stuck, maxStuck+1)
		}
		if n := goroutines(); n > maxStuck+5 {
			t.Errorf("%d goroutines", n)
		}
		close(hang.until)
		time.Sleep(5 * time.Second)
		vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
		r.mu.Lock()
		defer r.mu.Unlock()
		want(t, "workers that came back", r.stuck, 0)
	})
}

type hangingHook struct {
	until   chan struct{}
	command string // what it hangs on; "" for all
}

func (hangingHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (hangingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (h hangingHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if h.command == "" || cmds[0].Name() == h.command {
			<-h.until
		}
		return next(ctx, cmds)
	}
}

// R7: memory and goroutines stay limited while a node is silent under load.
func TestSilentNodeUnderLoad(t *testing.T) {
	inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
		vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
		n.Pause()
		most := 0
		for i := range 500 { // 5 s
			for range 10 {
				v := newValue()
				send(t, r, acquire("k2", v, time.Second))
				send(t, r, release("k2", v, time.Second))
			}
			if i%10 == 0 {
				most = max(most, goroutines())
			}
			time.Sleep(10 * time.Millisecond)
		}
		if most > 10 {
			t.Errorf("%d goroutines", most)
		}
		r.mu.Lock()
		if len(r.queue) > 0 || len(r.pending) > maxPending {
			t.Errorf("%d queued, %d pending", len(r.queue), len(r.pending))
		}
		r.mu.Unlock()
		n.Resume()
		time.Sleep(30 * time.Second)
		want(t, "left of it", stored(t, n, "k2"), "")
		nothingPending(t, r)
	})
}
