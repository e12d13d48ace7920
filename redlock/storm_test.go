package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// dice gives random numbers to many goroutines.
type dice struct {
	mu  sync.Mutex
	rng *rand.Rand
}

func newDice(seed uint64) *dice { return &dice{rng: rand.New(rand.NewPCG(seed, 1))} }

// upTo is a time of at most d. It practically never repeats, so the order of events depends on the seed alone.
func (d *dice) upTo(most time.Duration) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Duration(d.rng.Int64N(int64(most)) + 1)
}

func (d *dice) chance(p float64) bool { return d.upTo(sec).Seconds() <= p }

// storm is clients that compete on a bad network, and what they have held.
type storm struct {
	*dice
	f     *fleet
	turns sync.WaitGroup

	noting sync.Mutex
	holds  []hold
}

// hold lasts from the return of the call to the call of Unlock, or to the end of the lock.
type hold struct {
	by              *client
	asked, from, to time.Time
	token           uint64
}

// compete has c take the lock n times, and call use with it.
func (s *storm) compete(c *client, n int, take way, use func(k *redlock.Lock)) {
	s.turns.Go(func() {
		for range n {
			asked := time.Now()
			k, err := take(c, background)
			if err != nil {
				continue
			}
			from := time.Now()
			use(k)
			h := hold{c, asked, from, slices.MinFunc([]time.Time{time.Now(), k.Until()}, time.Time.Compare), k.Token()}
			s.noting.Lock()
			s.holds = append(s.holds, h)
			s.noting.Unlock()
			_ = k.Unlock(background) // it may be lost
			time.Sleep(s.upTo(5 * ms))
		}
	})
}

// rage calls strike again and again, until all have had their turns.
func (s *storm) rage(pause time.Duration, strike func(i int)) {
	over := make(chan struct{})
	go func() {
		s.turns.Wait()
		close(over)
	}()
	for i := 0; ; i++ {
		select {
		case <-over:
			return
		case <-time.After(pause):
			strike(i % len(s.f.servers))
		}
	}
}

// judge fails if there were ever more holders than that, or if a token is not above all that were held
// before its call began. It returns the largest number of holders.
func (s *storm) judge(permits int) (most int) {
	slices.SortFunc(s.holds, func(a, b hold) int { return a.from.Compare(b.from) })
	changes := 0
	for i, h := range s.holds {
		together := 1
		for _, before := range s.holds[max(0, i-100):i] {
			if h.from.Before(before.to) {
				together++
			}
			if h.token <= before.token && (permits == 1 || before.from.Before(h.asked)) {
				s.f.Errorf("token %d after %d", h.token, before.token)
			}
		}
		if most = max(most, together); i > 0 && h.by != s.holds[i-1].by {
			changes++
		}
	}
	s.f.that(most <= permits, "%d holders at a time, of %d permits", most, permits)
	s.f.that(len(s.holds) >= 40 && changes >= 15, "only %d holds and %d changes of hand: this proves little", len(s.holds), changes)
	s.f.clean()
	return most
}

// roughen makes a link lose this share of its requests, or make them late.
func (s *storm) roughen(share float64) strike {
	return func(w *weather) {
		w.timeout = 20 * ms
		w.delay = func(node.Request) (there, back time.Duration) {
			if s.chance(share) {
				return s.upTo(60 * ms), s.upTo(5 * ms)
			}
			return s.upTo(4 * ms), s.upTo(4 * ms)
		}
		w.lose = func(node.Request) loss {
			if s.chance(share * 2 / 3) {
				return lostRequest + loss(s.upTo(2)-1)
			}
			return delivered
		}
	}
}

// rough plays a storm on nodes whose clocks are up to 1 % off. Holders extend their locks, or are cut off.
// The clocks of the clients differ too. If restarts is set, one node after the other restarts empty.
func rough(t *testing.T, seed uint64, take way, permits int, restarts bool) (most int) {
	modelled([]int{3, 5, 5, 4, 3, 2, 1, 5}[seed%8]).run(t, fmt.Sprint("seed=", seed), func(f *client) {
		s, ttl := &storm{dice: newDice(seed), f: f.fleet}, 150*ms
		for _, m := range f.masters {
			m.fast = (s.upTo(2*sec) - sec).Seconds() / 100
			if seed%4 == 2 { // all at the limit, where drift matters more than latency
				ttl, m.fast = sec, 0.01
			}
		}
		for who := range time.Duration(6) {
			c := f.client(redlock.WithTTL(ttl), redlock.WithNodeTimeout(20*ms), redlock.WithRetry(func(int) time.Duration { return s.upTo(10 * ms) }), unobserved)
			c.set(s.roughen([]float64{0, 0.05, 0.2}[seed%3]))
			if restarts {
				c.Saw(uint64(time.Now().Add(who * 9 * sec).UnixMicro()))
			}
			s.compete(c, 15, take.with(redlock.Wait(20*ttl)), func(k *redlock.Lock) {
				if time.Sleep(s.upTo(10 * ms)); s.chance(0.3) {
					_ = k.Extend(background)
					time.Sleep(s.upTo(10 * ms))
				}
				if s.chance(0.25) { // the keys stay; the holder may rely on the lock until Until
					c.set(hung)
					<-k.Context().Done()
					c.setAfter(s.upTo(50*ms), func(w *weather) { w.hung = false })
				}
			})
		}
		s.rage(3*ttl, func(i int) {
			if restarts && len(f.masters) > 2 {
				f.masters[i].wipe(ttl+ttl/50, true)
			}
		})
		most = s.judge(permits)
	})
	return most
}

// stormCount returns how many seeds a test gives to rough. Eight seeds have every size of fleet and every share of
// losses, and 24 have every combination of the two.
func stormCount() uint64 {
	if slowtest.Enabled() {
		return 24
	}
	return 8
}

func TestNeverTwoHolders(t *testing.T) {
	t.Parallel()
	for seed := range stormCount() {
		rough(t, seed, locking, 1, false)
	}
}

func TestNeverMoreThanPermits(t *testing.T) {
	t.Parallel()
	var full uint64
	for seed := range stormCount() {
		if permits := 1 + int(seed%3); rough(t, seed, acquiring(permits), permits, true) == permits {
			full++
		}
	}
	if full < stormCount()*2/3 {
		t.Errorf("all permits were held in %d of %d storms: this proves little", full, stormCount())
	}
}

// The same with queues on the nodes. Messages are lost, late, or repeated. Nodes are emptied. Waiters give
// up at random times.
func TestNeverMoreThanPermitsWithQueues(t *testing.T) {
	t.Parallel()
	for permits := 1; permits <= 3; permits++ {
		scripted(5-permits%2*2).run(t, fmt.Sprint(permits), func(f *client) {
			s := &storm{dice: newDice(uint64(permits)), f: f.fleet}
			take := func(c *client, _ context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
				patience := time.Minute
				if s.chance(0.3) {
					patience = s.upTo(2 * sec)
				}
				if s.chance(0.5) {
					opts = append(opts, redlock.Fair())
				}
				k, err := acquiring(permits)(c, c.ending(patience), opts...)
				c.that(err == nil || errors.Is(err, expired), "Acquire: %v", err)
				return k, err
			}
			for range 6 {
				c := f.client()
				c.set(posts(func(_ node.Message, deliver func()) {
					if s.chance(0.2) {
						return
					}
					if deliver(); s.chance(0.2) {
						time.AfterFunc(s.upTo(2*sec), deliver)
					}
				}))
				s.compete(c, 15, take, func(*redlock.Lock) { time.Sleep(s.upTo(sec)) })
			}
			s.rage(2*ttl+s.upTo(sec), func(i int) { f.ok(f.embedded.Node(i).RestartEmpty()) })
			s.judge(permits)
		})
	}
}

// Tokens rise strictly over thousands of locks. 16 contenders have clocks that differ by up to 20 s, and one
// node after the other restarts empty.
func TestTokensRise(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	modelled(5).play(t, func(f *client) {
		s := &storm{dice: newDice(10), f: f.fleet}
		for range 16 {
			c := f.client(redlock.WithTTL(sec))
			c.set(s.roughen(0))
			s.compete(c, 500, func(c *client, ctx context.Context, _ ...redlock.LockOption) (*redlock.Lock, error) {
				if time.Sleep(s.upTo(200 * ms)); s.chance(0.02) {
					c.Saw(uint64(time.Now().Add(s.upTo(20 * sec)).UnixMicro()))
				}
				return trying(c, ctx)
			}, func(*redlock.Lock) {})
		}
		s.rage(3*sec, func(i int) { f.masters[i].wipe(sec, s.chance(0.5)) })
		s.judge(1)
		written, settled := 0, 0
		for _, c := range f.clients {
			written, settled = written+len(c.events(redlock.TokenWrittenBack)), settled+len(c.events(redlock.NodeSettled))
		}
		f.that(len(s.holds) > 2000 && written > 50 && settled >= 5, "%d locks, %d written back, %d nodes settled", len(s.holds), written, settled)
	})
}
