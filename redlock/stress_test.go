package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
)

// stressTest runs competing clients on a faulty network and records when each held the lock.
type stressTest struct {
	*lockedRand
	fleet      *fleet
	contenders sync.WaitGroup

	holdsMu sync.Mutex
	holds   []holdInterval
}

// holdInterval lasts from the return of the acquisition until Unlock is called or the lock expires.
type holdInterval struct {
	by                  *client
	requested, from, to time.Time
	token               uint64
}

// startContender starts a goroutine in which c makes n attempts, and calls use with each lock that it acquires.
func (s *stressTest) startContender(c *client, n int, acquire acquireFunc, use func(lock *redlock.Lock)) {
	s.contenders.Go(func() {
		for range n {
			asked := time.Now()
			lock, err := acquire(c, background)
			if err != nil {
				continue
			}
			from := time.Now()
			use(lock)
			h := holdInterval{
				c,
				asked,
				from,
				slices.MinFunc([]time.Time{time.Now(), lock.Until()}, time.Time.Compare),
				lock.Token(),
			}
			s.holdsMu.Lock()
			s.holds = append(s.holds, h)
			s.holdsMu.Unlock()
			_ = lock.Unlock(background) // It may be lost.
			time.Sleep(s.upTo(5 * ms))
		}
	})
}

// injectUntilDone calls inject for one node after another, once per pause, until all contenders have finished.
func (s *stressTest) injectUntilDone(pause time.Duration, inject func(i int)) {
	over := make(chan struct{})
	go func() {
		s.contenders.Wait()
		close(over)
	}()
	for i := 0; ; i++ {
		select {
		case <-over:
			return
		case <-time.After(pause):
			inject(i % len(s.fleet.servers))
		}
	}
}

// assertSafety checks that there were never more holders than permits, and that each token exceeds the tokens that were
// held before its call started. It compares each hold with the previous 100, and returns the highest number of
// concurrent holders.
func (s *stressTest) assertSafety(permits int) (most int) {
	slices.SortFunc(s.holds, func(a, b holdInterval) int { return a.from.Compare(b.from) })
	changes := 0
	for i, h := range s.holds {
		together := 1
		for _, before := range s.holds[max(0, i-100):i] {
			if h.from.Before(before.to) {
				together++
			}
			if h.token <= before.token && (permits == 1 || before.from.Before(h.requested)) {
				s.fleet.Errorf("token %d after %d", h.token, before.token)
			}
		}
		most = max(most, together)
		if i > 0 && h.by != s.holds[i-1].by {
			changes++
		}
	}
	s.fleet.assertTrue(most <= permits, "%d holders at a time, of %d permits", most, permits)
	s.fleet.assertTrue(len(s.holds) >= 40 && changes >= 15,
		"only %d holds and %d changes of holder: too few to be meaningful", len(s.holds), changes)
	s.fleet.healAndAssertClean()
	return most
}

// lossyLink returns a fault that delays the given share of requests, and drops two thirds as many requests or replies.
func (s *stressTest) lossyLink(share float64) linkFault {
	return func(state *linkState) {
		state.timeout = 20 * ms
		state.delayFor = func(protocol.Request) (requestDelay, replyDelay time.Duration) {
			if s.chance(share) {
				return s.upTo(60 * ms), s.upTo(5 * ms)
			}
			return s.upTo(4 * ms), s.upTo(4 * ms)
		}
		state.lossFor = func(protocol.Request) packetLoss {
			if s.chance(share * 2 / 3) {
				return lostRequest + packetLoss(s.upTo(2)-1)
			}
			return delivered
		}
	}
}

// runStressTest runs six clients on nodes whose clocks drift by up to 1%. Holders randomly extend their locks or are
// partitioned. If restarts is set, the clients' clocks differ too, and in fleets of three or more the nodes lose their
// data in turn. It returns the highest number of concurrent holders.
func runStressTest(t *testing.T, seed uint64, acquire acquireFunc, permits int, restarts bool) (most int) {
	modelNodes([]int{3, 5, 5, 4, 3, 2, 1, 5}[seed%8]).subtest(t, fmt.Sprint("seed=", seed), func(f *client) {
		s := &stressTest{lockedRand: newLockedRand(seed), fleet: f.fleet}
		ttl := 150 * ms
		for _, m := range f.models {
			m.clockDrift = (s.upTo(2*sec) - sec).Seconds() / 100
			if seed%4 == 2 { // All clocks run at the limit, and drift matters more than latency.
				ttl, m.clockDrift = sec, 0.01
			}
		}
		for who := range time.Duration(6) {
			c := f.newClient(redlock.WithTTL(ttl), redlock.WithNodeTimeout(20*ms), redlock.WithRetry(func(int) time.Duration {
				return s.upTo(10 * ms)
			}), withoutObserver)
			c.setLinks(s.lossyLink([]float64{0, 0.05, 0.2}[seed%3]))
			if restarts {
				c.ObserveToken(uint64(time.Now().Add(who * 9 * sec).UnixMicro()))
			}
			s.startContender(c, 15, acquire.with(redlock.Wait(20*ttl)), func(lock *redlock.Lock) {
				time.Sleep(s.upTo(10 * ms))
				if s.chance(0.3) {
					_ = lock.Extend(background)
					time.Sleep(s.upTo(10 * ms))
				}
				if s.chance(0.25) { // The keys stay; the holder may rely on the lock until Until.
					c.setLinks(dropRequests)
					<-lock.Context().Done()
					c.setLinksAfter(s.upTo(50*ms), func(state *linkState) { state.dropsRequests = false })
				}
			})
		}
		s.injectUntilDone(3*ttl, func(i int) {
			if restarts && len(f.models) > 2 {
				f.models[i].wipeAndQuarantine(ttl+ttl/50, dropCounters)
			}
		})
		most = s.assertSafety(permits)
	})
	return most
}

// stressSeedCount returns the number of seeds to run. Eight seeds cover every fleet size and loss rate, and 24 cover
// every combination of the two.
func stressSeedCount() uint64 {
	if slowtest.Enabled() {
		return 24
	}
	return 8
}

// Six clients compete for a lock under packet loss, partitions and clock drift. Their holds must not overlap, and their
// tokens must increase.
func TestNeverTwoHolders(t *testing.T) {
	t.Parallel()
	for seed := range stressSeedCount() {
		const permits, restarts = 1, false
		runStressTest(t, seed, blockingLock, permits, restarts)
	}
}

// Six clients compete for permits under packet loss, partitions, clock drift and data loss. There must never be more
// holders than permits.
func TestNeverMoreThanPermits(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	var full uint64
	for seed := range stressSeedCount() {
		const restarts = true
		permits := 1 + int(seed%3)
		if runStressTest(t, seed, acquirePermit(permits), permits, restarts) == permits {
			full++
		}
	}
	if full < stressSeedCount()*2/3 {
		t.Errorf("all permits were held in %d of %d runs: too few to be meaningful", full, stressSeedCount())
	}
}

// The permit limit also holds with wait queues, while messages are lost or duplicated late, nodes restart without data,
// and waiters give up at random times.
func TestNeverMoreThanPermitsWithQueues(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	for permits := 1; permits <= 3; permits++ {
		embeddedNodes(5-permits%2*2).subtest(t, fmt.Sprint(permits), func(f *client) {
			s := &stressTest{lockedRand: newLockedRand(uint64(permits)), fleet: f.fleet}
			acquire := func(c *client, _ context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
				timeout := time.Minute
				if s.chance(0.3) {
					timeout = s.upTo(2 * sec)
				}
				if s.chance(0.5) {
					opts = append(opts, redlock.Fair())
				}
				lock, err := acquirePermit(permits)(c, c.ctxWithTimeout(timeout), opts...)
				c.assertTrue(err == nil || errors.Is(err, context.DeadlineExceeded), "Acquire: %v", err)
				return lock, err
			}
			for range 6 {
				c := f.newClient()
				c.setLinks(interceptMessages(func(_ protocol.Message, deliver func()) {
					if s.chance(0.2) {
						return
					}
					deliver()
					if s.chance(0.2) {
						time.AfterFunc(s.upTo(2*sec), deliver)
					}
				}))
				s.startContender(c, 15, acquire, func(*redlock.Lock) { time.Sleep(s.upTo(sec)) })
			}
			s.injectUntilDone(2*defaultTTL+s.upTo(sec), func(i int) { f.assertNoError(f.embedded.Node(i).RestartEmpty()) })
			s.assertSafety(permits)
		})
	}
}

// Tokens rise strictly over thousands of locks. 16 contenders have clocks that differ by up to 20 s, and one
// node after the other restarts empty.
func TestTokensRise(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	modelNodes(5).run(t, func(f *client) {
		s := &stressTest{lockedRand: newLockedRand(10), fleet: f.fleet}
		for range 16 {
			c := f.newClient(redlock.WithTTL(sec))
			c.setLinks(s.lossyLink(0))
			s.startContender(c, 500, func(c *client, ctx context.Context, _ ...redlock.LockOption) (*redlock.Lock, error) {
				time.Sleep(s.upTo(200 * ms))
				if s.chance(0.02) {
					c.ObserveToken(uint64(time.Now().Add(s.upTo(20 * sec)).UnixMicro()))
				}
				return tryLock(c, ctx)
			}, func(*redlock.Lock) {})
		}
		s.injectUntilDone(3*sec, func(i int) { f.models[i].wipeAndQuarantine(sec, s.chance(0.5)) })
		s.assertSafety(1)
		written, catchUps := 0, 0
		for _, c := range f.clients {
			written += len(c.events(redlock.TokenWrittenBack))
			catchUps += len(c.events(redlock.NodeSettled))
		}
		f.assertTrue(len(s.holds) > 2000 && written > 50 && catchUps >= 5, "%d locks, %d written back, %d nodes caught up",
			len(s.holds), written, catchUps)
	})
}
