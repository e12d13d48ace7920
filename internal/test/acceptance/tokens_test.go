package acceptance_test

// These tests verify that each holder of a lock has a higher fencing token than the previous holder (R10).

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
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// skewedSender simulates a client with a wrong wall clock, by shifting the tokens that it proposes.
type skewedSender struct {
	nodeapi.Node
	skew time.Duration
}

func (s skewedSender) Send(req protocol.Request, done func(protocol.Reply)) {
	if req.Op == protocol.OpAcquire || req.Op == protocol.OpResume || req.Op == protocol.OpHandoff {
		req.Token = uint64(max(0, int64(req.Token)+s.skew.Microseconds()))
	}
	s.Node.Send(req, done)
}

func (t *fixture) skewedLocker(ttl, skew time.Duration, opts ...redlock.Option) *redlock.Locker {
	var clients []node.Client
	for _, client := range t.Clients() {
		clients = append(clients, fakenode.Client(func(options nodeapi.Options) nodeapi.Node {
			base := redisnode.New(client, options)
			return fakenode.Intercept(base, skewedSender{base, skew}, options)
		}))
	}
	return t.mustOpen(redlock.NewClients(clients, testOptions(ttl, append(opts, withShortNodeTimeout)...)...))
}

// raiseTokenCounters sets all token counters of a node above any proposed token or floor.
func (t *fixture) raiseTokenCounters(n *server) {
	args, score := []any{"ZADD", keyspace.Counters}, time.Now().Add(2*time.Minute).UnixMicro()
	for i := range 4096 {
		args = append(args, score, i)
	}
	t.runCommand(n, args...)
}

// contendAndCheckTokens lets the Lockers compete for one lock, holding it for the given time, until enough returns
// true. It checks that there is only one holder at a time and that tokens increase.
func (t *fixture) contendAndCheckTokens(lockers []*redlock.Locker, hold time.Duration, enough func(taken int) bool) {
	var mu sync.Mutex
	var before *redlock.Lock
	var users sync.WaitGroup
	taken := 0
	for _, locker := range lockers {
		users.Go(func() {
			for done := false; !done; {
				lock, err := locker.Lock(context.Background(), "lock:one", redlock.Wait(3*hangTimeout))
				t.assertTrue(err == nil, "Lock: %v", err)
				mu.Lock()
				if lock.Err() == nil { // Skip a lock that is already lost.
					t.assertTrue(before.Err() != nil && lock.Token() > before.Token(), "token %d after %d, whose lock has the error %v",
						lock.Token(), before.Token(), before.Err())
					before = lock
					taken++
				}
				done = enough(taken) || t.Failed()
				mu.Unlock()
				time.Sleep(hold)
				_ = lock.Unlock(context.Background())
			}
		})
	}
	users.Wait()
}

// clockFallbacks counts the catch-ups that relied on clocks, because too few nodes could be queried for their tokens.
func (r *eventRecorder) clockFallbacks() int {
	return len(slices.DeleteFunc(r.ofKind(redlock.NodeSettled), func(e redlock.Event) bool { return e.Err == nil }))
}

// Tokens increase while random minorities of the nodes restart without data. With REDLOCK_TEST_LONG=1, the test covers
// 100,000 acquisitions.
func TestTokensRiseOverRestarts(t *testing.T) {
	runInBubbleAndOnServers(t, func(t *fixture) {
		var recorder eventRecorder
		observeCatchUps := recorder.observer(redlock.NodeSettled)
		shortQuarantine := redlock.WithMinQuarantine(time.Second)
		lockers := []*redlock.Locker{ // Two of the Lockers have clocks that are off by hours.
			t.newLocker(time.Second, observeCatchUps), t.skewedLocker(time.Second, -3*time.Hour, observeCatchUps, shortQuarantine),
			t.newLocker(time.Second, observeCatchUps), t.skewedLocker(time.Second, 5*time.Hour, observeCatchUps, shortQuarantine),
		}
		wanted := 50
		hold := 25 * time.Millisecond // The test lasts for two quarantines, however many locks are taken meanwhile.
		if t.inBubble {
			forEach(t.Nodes(), func(n *server) { n.Delay(10 * time.Millisecond) })
		} else if longTestsEnabled {
			lockers = slices.Repeat(lockers, 4)
			wanted = 100_000
			hold = time.Millisecond
		}
		var restarts atomic.Int64
		var finished atomic.Bool
		var users sync.WaitGroup
		defer users.Wait()
		users.Go(func() {
			t.contendAndCheckTokens(lockers, hold, func(taken int) bool { return taken >= wanted && restarts.Load() >= 4 })
			finished.Store(true)
		})
		for !finished.Load() {
			victims := rand.Perm(5)[:2]
			t.Node(victims[0]).Pause()
			time.Sleep(100 * time.Millisecond)
			t.Node(victims[0]).Resume()
			forEach([]*server{t.Node(victims[0]), t.Node(victims[1])}, t.restartEmpty)
			require.Eventually(t, hangTimeout, "both nodes have caught up", func() bool {
				return finished.Load() || t.epoch(victims[0]).CaughtUp && t.epoch(victims[1]).CaughtUp
			})
			restarts.Add(2)
		}
		// On real servers and a loaded machine, one of the three remaining nodes may not respond in time.
		t.assertTrue(!t.inBubble || recorder.clockFallbacks() == 0,
			"too few nodes were asked for their tokens, though only a minority had restarted")
	})
}

// If a majority loses its data at the same time, too few nodes know the latest token. Tokens then depend on the nodes'
// clocks, and an event reports that. They still increase, although one client's clock is 50 s ahead.
func TestTokensWhenAMajorityLosesItsData(t *testing.T) {
	const ttl = 2 * time.Second
	runOnFiveNodes(t, func(t *fixture) {
		var recorder eventRecorder
		// Only the Locker that runs the catch-up reports the event, and any of them may.
		locker, ahead := t.newLocker(ttl, recorder.observer()), t.skewedLocker(ttl, 50*time.Second, recorder.observer())
		var last uint64
		requireHigherToken := func(locker *redlock.Locker) {
			lock := t.mustAcquire(locker, "lock:a")
			t.assertTrue(lock.Token() > last, "token %d after %d", lock.Token(), last)
			last = lock.Token()
			t.mustUnlock(lock)
		}
		for _, restarted := range []int{3, 5} {
			requireHigherToken(ahead)
			before := recorder.clockFallbacks()
			// An unused Locker with a slow clock proposes the lowest possible tokens. If it were created after the
			// restart of all nodes, it would take the fleet for a new one, and report nothing.
			slow := t.skewedLocker(ttl, -24*time.Hour, recorder.observer())
			forEach(t.Nodes()[:restarted], t.restartEmpty)
			requireHigherToken(slow)
			t.waitForAllNodesToGrant(locker, "lock:all")
			t.assertTrue(recorder.clockFallbacks() > before,
				"%d of 5 nodes lost their data, but no event reports it", restarted)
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
				runSynctest(t, func(test *testing.T) {
					t := &fixture{T: test, Fleet: redlocktest.New(test, n, redlocktest.Piped()), inBubble: true}
					ahead := t.skewedLocker(ttl, 50*time.Second)
					var last uint64
					// The first token comes from the floor that the quarantine has set.
					for range 3 {
						lock := t.mustAcquire(ahead, "lock:a")
						last = lock.Token()
						t.mustUnlock(lock)
					}
					// An open Locker would start a quarantine on the restarted servers.
					require.NoError(t, ahead.Close())

					forEach(t.Nodes(), t.restartEmpty)
					locker := t.lockerFromClients(t.Clients(), ttl)
					if bootstrap {
						t.mustBootstrap(locker)
					}
					token := t.mustAcquire(locker, "lock:a").Token()
					t.assertTrue(token > last, "token %d after %d", token, last)
				})
			})
		}
	}
}
