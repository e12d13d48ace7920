package acceptance_test

// R10: whoever gets the lock later has the larger token.

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// skewed is a node as a client sees it whose wall clock is off: what it proposes as a token is off by as much.
// It sends messages, because a client without them gets no turn while others hand the lock to each other.
type skewed struct {
	node.Listener
	by time.Duration
}

func (s skewed) Send(req node.Request, done func(node.Reply)) {
	if req.Op == node.Acquire || req.Op == node.Resume || req.Op == node.Pass {
		req.Token = uint64(max(0, int64(req.Token)+s.by.Microseconds()))
	}
	s.Listener.Send(req, done)
}

// skewedNodes returns nodes for NewNodes, and a function that closes them before the test ends.
func (t *bed) skewedNodes(ttl, by time.Duration) (nodes []node.Node, closeAll func()) {
	var closers []func()
	for _, client := range t.Clients() {
		r := node.New(client, node.Options{Timeout: nodeTimeout, Rules: node.Rules{Guard: true, MaxTTL: ttl, N: t.Len(), Fencing: true}})
		closers = append(closers, r.Close)
		nodes = append(nodes, skewed{r, by})
	}
	closeAll = sync.OnceFunc(func() {
		for _, closeNode := range closers {
			closeNode()
		}
	})
	t.Cleanup(closeAll)
	return nodes, closeAll
}

func (t *bed) skewedLocker(ttl, by time.Duration, opts ...redlock.Option) *redlock.Locker {
	nodes, _ := t.skewedNodes(ttl, by)
	return t.closing(redlock.NewNodes(nodes, append(opts, redlock.WithTTL(ttl), brisk)...))
}

// ahead brings all counters of a node above any proposal and floor.
func (t *bed) ahead(n *server) {
	words, score := []any{"ZADD", keyspace.Counters}, time.Now().Add(2*time.Minute).UnixMicro()
	for i := range 4096 {
		words = append(words, score, i)
	}
	t.do(n, words...)
}

// contend has a goroutine for each Locker take one name, until there were enough holders. Each holds for
// the given time, is alone, and has a greater token than the one before.
func (t *bed) contend(lockers []*redlock.Locker, hold time.Duration, enough func(taken int) bool) {
	var mu sync.Mutex
	var before *redlock.Lock
	var users sync.WaitGroup
	taken := 0
	for _, l := range lockers {
		users.Go(func() {
			for done := false; !done; {
				k, err := l.Lock(context.Background(), "lock:one", redlock.Wait(3*guard))
				t.check(err == nil, "Lock: %v", err)
				mu.Lock()
				if k.Err() == nil { // else it was lost before it was looked at
					t.check(before.Err() != nil && k.Token() > before.Token(), "token %d after %d, which is over: %v",
						k.Token(), before.Token(), before.Err())
					before = k
					taken++
				}
				done = enough(taken) || t.Failed()
				mu.Unlock()
				time.Sleep(hold)
				_ = k.Unlock(context.Background())
			}
		})
	}
	users.Wait()
}

// onClocks counts the nodes that were settled though too few others could be asked for their tokens.
func (w *witness) onClocks() int {
	return len(slices.DeleteFunc(w.of(redlock.NodeSettled), func(e redlock.Event) bool { return e.Err == nil }))
}

// Tokens rise whatever a minority of the nodes has forgotten meanwhile. At night over 100,000 locks.
func TestTokensRiseOverRestarts(t *testing.T) {
	onBoth(t, func(t *bed) {
		var w witness
		settled := w.watch(redlock.NodeSettled)
		shortQuarantine := redlock.WithMinQuarantine(time.Second)
		lockers := []*redlock.Locker{ // the clocks of two are of no help to them
			t.locker(time.Second, settled), t.skewedLocker(time.Second, -3*time.Hour, settled, shortQuarantine),
			t.locker(time.Second, settled), t.skewedLocker(time.Second, 5*time.Hour, settled, shortQuarantine),
		}
		wanted := 50
		hold := 25 * time.Millisecond // The test lasts for two quarantines, however many locks are taken meanwhile.
		if t.piped {
			each(t.Nodes(), func(n *server) { n.Delay(10 * time.Millisecond) })
		} else if nightly {
			lockers = slices.Repeat(lockers, 4)
			wanted = 100_000
			hold = time.Millisecond
		}
		var restarts atomic.Int64
		var over atomic.Bool
		var users sync.WaitGroup
		defer users.Wait()
		users.Go(func() {
			t.contend(lockers, hold, func(taken int) bool { return taken >= wanted && restarts.Load() >= 4 })
			over.Store(true)
		})
		for !over.Load() {
			two := rand.Perm(5)[:2]
			t.Node(two[0]).Pause()
			time.Sleep(100 * time.Millisecond)
			t.Node(two[0]).Resume()
			each([]*server{t.Node(two[0]), t.Node(two[1])}, t.restartEmpty)
			t.eventually("both are back", func() bool { return over.Load() || t.epoch(two[0]).CaughtUp && t.epoch(two[1]).CaughtUp })
			restarts.Add(2)
		}
		// A busy machine may keep one of the three that are left from answering in time.
		t.check(!t.piped || w.onClocks() == 0, "too few nodes were asked for their tokens, though only a minority had restarted")
	})
}

// A majority, or all, forget everything at once. There is nobody left to ask: tokens then rest on the
// nodes' clocks, which an event says. They rise though the clock of one client is 50 s ahead of these.
func TestTokensWhenAMajorityForgets(t *testing.T) {
	const ttl = 2 * time.Second
	onEach(t, func(t *bed) {
		var w witness
		l, ahead := t.locker(ttl, w.watch()), t.skewedLocker(ttl, 50*time.Second)
		var last uint64
		rises := func(l *redlock.Locker) {
			k := t.lock(l, "lock:a")
			t.check(k.Token() > last, "token %d after %d", k.Token(), last)
			last = k.Token()
			t.unlock(k)
		}
		for _, forget := range []int{3, 5} {
			rises(ahead)
			before := w.onClocks()
			each(t.Nodes()[:forget], t.restartEmpty)
			rises(t.skewedLocker(ttl, -24*time.Hour, w.watch())) // it remembers nothing: its proposals are as low as can be
			t.allVote(l, "lock:all")
			t.check(w.onClocks() > before, "%d of 5 forgot, and no event says so", forget)
		}
	})
}

// After a total loss, tokens are above those of a client whose clock was ahead, however many nodes
// the fleet has, and whether it waits out its quarantine or an operator bootstraps it.
func TestTokensAfterATotalLoss(t *testing.T) {
	t.Parallel()
	const ttl = 2 * time.Second
	for _, n := range []int{1, 2, 3} {
		for _, bootstrap := range []bool{false, true} {
			t.Run(fmt.Sprintf("%d nodes, bootstrap %t", n, bootstrap), func(t *testing.T) {
				runBubble(t, func(test *testing.T) {
					t := &bed{T: test, Fleet: redlocktest.New(test, n, redlocktest.Piped()), piped: true}
					nodes, closeNodes := t.skewedNodes(ttl, 50*time.Second)
					ahead := t.closing(redlock.NewNodes(nodes, redlock.WithTTL(ttl), brisk))
					var last uint64
					for range 3 { // The first token follows a quarantine, and has the floor of that.
						k := t.lock(ahead, "lock:a")
						last = k.Token()
						t.unlock(k)
					}
					t.ok(ahead.Close())
					closeNodes() // A node that has taken locks would start a quarantine if it met its emptied server.

					each(t.Nodes(), t.restartEmpty)
					l := t.lockerOf(t.Clients(), ttl)
					if bootstrap {
						t.bootstrap(l)
					}
					token := t.lock(l, "lock:a").Token()
					t.check(token > last, "token %d after %d", token, last)
				})
			})
		}
	}
}
