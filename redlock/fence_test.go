package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// Tokens rise strictly over 10,000 acquisitions. 16 contenders have clocks that differ by
// up to 20 s, and one node after the other restarts empty.
func TestTokensRise(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		total := 10_000
		if testing.Short() {
			total = 1_000
		}
		rng := rand.New(rand.NewPCG(1, 10))
		w := &witness{}
		f := newFleet(5)
		var mu sync.Mutex
		var last uint64
		var done int
		var wg sync.WaitGroup
		ctx, cancel := context.WithCancel(background)
		defer cancel()
		random := func(d time.Duration) time.Duration {
			mu.Lock()
			defer mu.Unlock()
			return time.Duration(rng.Int64N(int64(d)) + 1)
		}
		for range 16 {
			c := f.client(t, redlock.WithTTL(time.Second), redlock.WithObserver(w.see))
			c.each(func(n *link) {
				n.set(func(w *weather) {
					w.delay = func(node.Request) (there, back time.Duration) { return random(3 * ms), random(3 * ms) }
				})
			})
			wg.Go(func() {
				for ctx.Err() == nil {
					time.Sleep(random(100 * ms))
					if random(100) == 1 {
						c.Saw(uint64(time.Now().Add(random(20 * time.Second)).UnixMicro()))
					}
					k, err := c.TryLock(ctx, "x")
					if err != nil {
						continue
					}
					mu.Lock()
					if k.Token() <= last {
						t.Errorf("token %d after %d", k.Token(), last)
					}
					last = k.Token()
					if done++; done == total {
						cancel()
					}
					mu.Unlock()
					_ = k.Unlock(background)
				}
			})
		}
		wg.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				f[i%5].wipe(time.Second, i%2 == 0)
				time.Sleep(5 * time.Second)
			}
		})
		wg.Wait()
		if w.count(redlock.TokenWrittenBack) < total/100 || w.count(redlock.NodeSettled) < 5 {
			t.Errorf("%d tokens written back, %d nodes settled", w.count(redlock.TokenWrittenBack), w.count(redlock.NodeSettled))
		}
		time.Sleep(time.Second)
	})
}

// ahead is a Locker on 3 nodes. The counter of the first node is far above any proposal.
func ahead(t *testing.T, opts ...redlock.Option) (*client, *witness, uint64) {
	w := &witness{}
	c := newClient(t, 3, append(opts, redlock.WithObserver(w.see), redlock.WithKeyPrefix("p:"))...)
	n := uint64(time.Now().Add(time.Hour).UnixMicro())
	c.servers[0].setCounter("p:x", n)
	return c, w, n + 1
}

// If a majority has the token, it costs nothing. Otherwise the token is written back
// before the lock is returned, which takes another round trip.
func TestWriteBack(t *testing.T) {
	bubble(t, "agreed", func(t *testing.T) {
		c := newClient(t, 3)
		began := time.Now()
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		took(t, "TryLock", began, 4*ms)
		same(t, "fences", c.count(node.Fence), 0)
		same(t, "token", k.Token(), uint64(began.UnixMicro()))
		only(t, "Unlock", k.Unlock(background))
	})
	bubble(t, "written back", func(t *testing.T) {
		c, w, token := ahead(t)
		began := time.Now()
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		took(t, "TryLock", began, 8*ms)
		same(t, "token", k.Token(), token)
		same(t, "Until", k.Until(), began.Add(valid))
		same(t, "counter", c.servers[1].counter("p:x"), token)
		time.Sleep(10 * ms)
		same(t, "counter", c.servers[2].counter("p:x"), token)
		same(t, "events", w.count(redlock.TokenWrittenBack), 1)
		e := w.of(redlock.TokenWrittenBack)[0]
		same(t, "event", e, redlock.Event{Kind: redlock.TokenWrittenBack, ID: e.ID, Name: "x", Token: token})
		only(t, "Unlock", k.Unlock(background))
		// The next proposal is above the token.
		began = time.Now()
		k, err = c.TryLock(background, "x")
		must(t, k, err)
		took(t, "TryLock", began, 4*ms)
		same(t, "token", k.Token(), token+1)
		only(t, "Unlock", k.Unlock(background))
		// So is the next one for another name, as far as the clocks of the nodes allow.
		k, err = c.TryLock(background, "y")
		must(t, k, err)
		if now := uint64(time.Now().UnixMicro()); k.Token() < now+50_000_000 || k.Token() > now+60_000_000 {
			t.Errorf("token %d of another name, seen were %d", k.Token(), token)
		}
		only(t, "Unlock", k.Unlock(background))
		c.servers.quiet(t, "Unlock")
	})
	bubble(t, "without fencing", func(t *testing.T) {
		c := newClient(t, 3, redlock.WithoutFencing())
		c.servers[0].setCounter("x", 1<<62)
		began := time.Now()
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		took(t, "TryLock", began, 4*ms)
		same(t, "token", k.Token(), 0)
	})
	bubble(t, "a late grant counts", func(t *testing.T) {
		c := newClient(t, 3)
		token := uint64(time.Now().Add(time.Hour).UnixMicro()) + 1
		c.servers[0].setCounter("x", token-1)
		c.servers[2].setCounter("x", token-1)
		c.links[1].set(func(w *weather) {
			w.lose = func(req node.Request) loss { return map[bool]loss{true: lostRequest}[req.Op == node.Fence] }
		})
		began := time.Now()
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		took(t, "TryLock", began, 10*ms)
		same(t, "token", k.Token(), token)
	})
}

// If one node is lost during the write-back, the lock is won all the same. If a majority
// is lost, nothing is held and no key is left.
func TestWriteBackWithNodesLost(t *testing.T) {
	lost := func(n *link) {
		n.set(func(w *weather) {
			w.lose = func(req node.Request) loss { return map[bool]loss{true: lostRequest}[req.Op == node.Fence] }
		})
	}
	bubble(t, "one", func(t *testing.T) {
		c, _, token := ahead(t)
		c.each(lost, 1)
		began := time.Now()
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		took(t, "TryLock", began, 10*ms)
		same(t, "token", k.Token(), token)
		same(t, "counter", c.servers[2].counter("p:x"), token)
		only(t, "Unlock", k.Unlock(background))
		c.servers.quiet(t, "Unlock")
	})
	bubble(t, "two", func(t *testing.T) {
		c, _, _ := ahead(t)
		c.each(lost, 1, 2)
		began := time.Now()
		_, err := c.TryLock(background, "x")
		only(t, "TryLock", err, redlock.ErrNoQuorum)
		took(t, "TryLock", began, 254*ms)
		same(t, "nodes named", fmt.Sprint(c.servers.nodeErrors(err)), "[1 2]")
		if !strings.Contains(err.Error(), "fencing token") || strings.Contains(err.Error(), "validity") {
			t.Errorf("the reason is another: %v", err)
		}
		c.servers.quiet(t, "TryLock")
		c.idle(t)
	})
	for name, strike := range map[string]func(c *client){
		"refused": func(c *client) { c.servers.seize("x", 0, 3, 4) },
		"dead":    func(c *client) { c.each((*link).die, 3, 4) },
	} {
		bubble(t, "two, and two others "+name+" the acquire", func(t *testing.T) {
			c := newClient(t, 5)
			strike(c)
			c.servers[0].setCounter("x", uint64(time.Now().Add(time.Hour).UnixMicro()))
			c.each(lost, 1, 2)
			_, err := c.TryLock(background, "x")
			only(t, "TryLock", err, redlock.ErrNoQuorum)
			if named := c.servers.nodeErrors(err); !slices.Contains(named, 1) && !slices.Contains(named, 2) { // the first call that ends decides
				t.Errorf("nodes named: %v", named)
			}
			c.each((*link).clear)
			c.servers.quiet(t, "TryLock")
		})
	}
	bubble(t, "deleted meanwhile", func(t *testing.T) {
		c, _, _ := ahead(t)
		time.AfterFunc(5*ms, func() { c.servers[1].del("p:x"); c.servers[2].del("p:x") })
		_, err := c.TryLock(background, "x")
		only(t, "TryLock", err, redlock.ErrNoQuorum)
		c.servers.quiet(t, "TryLock")
	})
	bubble(t, "Lock goes on", func(t *testing.T) {
		c, _, token := ahead(t)
		c.each(lost, 1, 2)
		time.AfterFunc(500*ms, func() { c.each((*link).clear) })
		k, err := c.Lock(background, "x")
		must(t, k, err)
		if k.Token() < token {
			t.Errorf("token %d, want %d or more", k.Token(), token)
		}
		only(t, "Unlock", k.Unlock(background))
		c.servers.quiet(t, "Unlock")
	})
}

// R8: after a node timeout the server of a vote may be that of another node, so it is asked again.
func TestWriteBackAfterALongRound(t *testing.T) {
	for trip, asked := range map[time.Duration]int{nodeTimeout - 2*ms: 0, nodeTimeout + 2*ms: 1} {
		bubble(t, trip.String(), func(t *testing.T) {
			c, _, token := ahead(t)
			c.each(func(n *link) { n.set(func(w *weather) { w.there, w.back, w.timeout = trip/2, trip/2, time.Second }) }, 1, 2)
			k, err := c.TryLock(background, "x")
			same(t, "token", must(t, k, err).Token(), token)
			same(t, "requests to the node that has the token", c.links[0].count(node.Fence), asked)
			only(t, "Unlock", k.Unlock(background))
			time.Sleep(time.Second)
		})
	}
}

// Validity counts from the acquire, so a write-back that ends later than that is too
// late.
func TestWriteBackTooLate(t *testing.T) {
	for _, d := range []time.Duration{93*ms - 1, 93 * ms, 120 * ms} { // valid for 97 ms; acquired after 4 ms
		bubble(t, d.String(), func(t *testing.T) {
			c, _, token := ahead(t, redlock.WithTTL(100*ms), redlock.WithNodeTimeout(10*ms))
			for i, n := range c.links {
				n.set(func(w *weather) {
					w.delay = func(req node.Request) (there, back time.Duration) {
						if req.Op == node.Fence {
							return 10 * ms, d - 10*ms
						}
						return time.Duration(i+1) * ms, time.Duration(i+1) * ms
					}
				})
			}
			began := time.Now()
			k, err := c.TryLock(background, "x")
			if d < 93*ms {
				must(t, k, err)
				same(t, "token", k.Token(), token)
				same(t, "Until", k.Until(), began.Add(97*ms))
				only(t, "Unlock", k.Unlock(background))
			} else {
				only(t, "TryLock", err, redlock.ErrNoQuorum)
				took(t, "TryLock", began, d+4*ms)
			}
			time.Sleep(20 * ms) // long before its TTL
			c.nothingLeft(t)
			time.Sleep(time.Second)
		})
	}
}

// A cancel or a Close ends the write-back, as it ends the acquire.
func TestWriteBackCancelled(t *testing.T) {
	for at := range 16 {
		end := time.Duration(at)*ms/2 + 1
		for name, call := range map[string]func(c *client, ctx context.Context) error{
			"TryLock": func(c *client, ctx context.Context) error { _, err := c.TryLock(ctx, "x"); return err },
			"Lock":    func(c *client, ctx context.Context) error { _, err := c.Lock(ctx, "x"); return err },
		} {
			bubble(t, fmt.Sprint(name, " cancelled after ", end), func(t *testing.T) {
				c, _, _ := ahead(t)
				ctx, cancel := deadline(end)
				defer cancel()
				began := time.Now()
				only(t, name, call(c, ctx), context.DeadlineExceeded)
				took(t, name, began, end)
				c.servers.quiet(t, name)
				c.idle(t)
			})
			bubble(t, fmt.Sprint(name, " closed after ", end), func(t *testing.T) {
				c, _, _ := ahead(t)
				time.AfterFunc(end, func() { _ = c.Close() })
				began := time.Now()
				only(t, name, call(c, background), redlock.ErrClosed)
				took(t, name, began, end)
				c.servers.quiet(t, name)
				c.idle(t)
			})
		}
	}
}

// A node that restarted does not grant until it is settled above the tokens of the
// others. If too few of them can be asked, it is settled all the same, and the event has
// an error.
func TestSettle(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c, w, token := ahead(t)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		only(t, "Unlock", k.Unlock(background))
		time.Sleep(20 * ms)
		c.servers[0].wipe(time.Second, true)
		time.Sleep(1100 * ms)
		k, err = c.TryLock(background, "y") // this acquire finds that the node has to catch up
		must(t, k, err)
		time.Sleep(100 * ms)
		same(t, "nodes", len(c.servers.have("p:y", k.Value())), 2)
		same(t, "settled", w.count(redlock.NodeSettled), 1)
		same(t, "floor", c.servers[0].floor(), token)
		c.links[2].die() // one node that was away, and one that was not
		k2, err := c.TryLock(background, "x")
		must(t, k2, err)
		if k2.Token() <= token {
			t.Errorf("token %d after %d", k2.Token(), token)
		}
	})
	bubble(t, "others away for a while", func(t *testing.T) {
		// A lock was on nodes 1 to 3. Node 1 has forgotten it. While 2 and 3 are away,
		// node 1 could vote with the other two. It has to wait for one of the two first.
		w := &witness{}
		c := newClient(t, 5, redlock.WithObserver(w.see))
		token := uint64(time.Now().Add(30 * time.Second).UnixMicro())
		for i := range 3 {
			c.servers[i].setCounter("x", token)
		}
		c.servers[0].wipe(time.Second, true)
		time.Sleep(1100 * ms)
		c.each((*link).die, 1, 2)
		time.AfterFunc(600*ms, func() {
			same(t, "settled", w.count(redlock.NodeSettled), 0)
			c.links[2].clear()
		})
		k, err := c.TryLock(background, "x") // finds that the node has to catch up, and waits for it
		must(t, k, err)
		same(t, "settled", w.count(redlock.NodeSettled), 1)
		only(t, "NodeSettled", w.of(redlock.NodeSettled)[0].Err)
		same(t, "floor", c.servers[0].floor(), token)
		if k.Token() <= token {
			t.Errorf("token %d after %d", k.Token(), token)
		}
	})
	bubble(t, "too few others", func(t *testing.T) {
		c, w, _ := ahead(t)
		c.servers[2].wall = time.Minute // the clock of any node that answers counts
		for _, s := range c.servers {
			s.wipe(time.Second, true)
		}
		time.Sleep(1100 * ms)
		began := time.Now()
		k, err := c.Lock(background, "x")
		must(t, k, err)
		if time.Since(began) > 2*time.Second {
			t.Errorf("took %v", time.Since(began))
		}
		short := 0
		w.mu.Lock()
		for _, e := range w.events {
			if e.Kind == redlock.NodeSettled && e.Err != nil {
				short++
			}
		}
		w.mu.Unlock()
		if short == 0 {
			t.Errorf("no word of it: %v", w.events)
		}
		if ahead := time.Until(time.UnixMicro(int64(k.Token()))); ahead < 55*time.Second {
			t.Errorf("the token is %v ahead, and the clock of one of the nodes a minute", ahead)
		}
		only(t, "Unlock", k.Unlock(background))
	})
}
