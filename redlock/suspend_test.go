package redlock_test

import (
	"context"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/machine"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// sleep has the machine of a client be suspended for d: that time passes for others alone.
func (c *client) sleep(d time.Duration) {
	n := c.links[0]
	n.mu.Lock()
	defer n.mu.Unlock()
	n.slept += d
}

// Suspended is what a Locker asks its first node. It begins far below 0, as it may in a time
// namespace. So a time of Go's clock does not pass for one of the Locker's in any test.
func (n *link) Suspended() machine.Asleep {
	n.mu.Lock()
	defer n.mu.Unlock()
	return machine.Asleep(n.slept - 1000*time.Hour)
}

// The machine is suspended for an hour while it holds a lock. Go's clock stands still,
// and another client has had the lock. The first call of Err and the like must say so.
// Contexts that derive from the lock's end within a heartbeat.
func TestSuspendedMachine(t *testing.T) {
	looks := map[string]func(ctx context.Context, k *redlock.Lock) bool{
		"ctx of Do":         func(ctx context.Context, _ *redlock.Lock) bool { return ctx.Err() == nil },
		"context of a lock": func(_ context.Context, k *redlock.Lock) bool { return k.Context().Err() == nil },
		"Err":               func(_ context.Context, k *redlock.Lock) bool { return k.Err() == nil },
		"Until":             func(_ context.Context, k *redlock.Lock) bool { return time.Until(k.Until()) > 0 },
		"a context from Do's": func(ctx context.Context, _ *redlock.Lock) bool {
			own, cancel := context.WithCancel(ctx)
			defer cancel()
			began := time.Now()
			<-own.Done()
			return time.Since(began) > time.Second
		},
	}
	for what, held := range looks {
		for kind, opts := range map[string][]redlock.LockOption{"renewed": nil, "lease": {redlock.Lease(ttl)}} {
			bubble(t, what+"/"+kind, func(t *testing.T) {
				c := newClient(t, 3)
				err := c.Do(background, "x", func(ctx context.Context, k *redlock.Lock) error {
					time.Sleep(time.Second)
					c.sleep(time.Hour)
					if held(ctx, k) {
						t.Error("says that the lock is held")
					}
					return nil
				}, opts...)
				only(t, "Do", err, redlock.ErrLost)
			})
		}
	}
}

// After a machine was suspended for longer than its locks live, the first call of Err
// says so, although the monotonic clock has not moved.
func TestSuspended(t *testing.T) {
	looks := map[string]func(t *testing.T, k *redlock.Lock){
		"Err":     func(t *testing.T, k *redlock.Lock) { only(t, "Err", k.Err(), redlock.ErrLost) },
		"Context": func(t *testing.T, k *redlock.Lock) { only(t, "Context", k.Context().Err(), context.Canceled) },
		"Extend":  func(t *testing.T, k *redlock.Lock) { only(t, "Extend", k.Extend(background), redlock.ErrLost) },
		"Unlock":  func(t *testing.T, k *redlock.Lock) { only(t, "Unlock", k.Unlock(background), redlock.ErrLost) },
		"renewal": func(t *testing.T, k *redlock.Lock) { <-k.Context().Done() },
	}
	for name, look := range looks {
		bubble(t, name, func(t *testing.T) {
			c := newClient(t, 3)
			k, err := c.TryLock(background, "x")
			must(t, k, err)
			time.Sleep(time.Second)
			c.sleep(ttl)
			look(t, k)
			only(t, "Err", k.Err(), redlock.ErrLost)
			only(t, "cause", context.Cause(k.Context()), redlock.ErrLost)
			same(t, "extends", c.count(node.Extend), 0)
			c.servers.quiet(t, "a lost lock")
		})
	}
	bubble(t, "noticed late", func(t *testing.T) {
		c := newClient(t, 3)
		k, err := c.TryLock(background, "x", redlock.Lease(ttl))
		must(t, k, err)
		time.Sleep(5 * time.Second)
		fell := time.Now()
		c.sleep(ttl)
		time.Sleep(time.Second)
		only(t, "Err", k.Err(), redlock.ErrLost)
		c.sleep(time.Hour)
		if late := k.Until().Sub(fell); late > 0 || late < -time.Second {
			t.Errorf("Until is %v after the machine fell asleep", late)
		}
	})
	bubble(t, "for less, and derived contexts", func(t *testing.T) {
		c := newClient(t, 3)
		began := time.Now()
		k, err := c.TryLock(background, "x", redlock.Lease(ttl))
		must(t, k, err)
		time.Sleep(time.Second)
		c.sleep(5 * time.Second)
		own, cancel := context.WithCancel(k.Context())
		defer cancel()
		<-own.Done()
		same(t, "ended after", time.Since(began), valid-5*time.Second)
	})
	bubble(t, "for less, after a long extension", func(t *testing.T) {
		c := newClient(t, 3, redlock.WithMaxTTL(10*ttl))
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		only(t, "ExtendFor", k.ExtendFor(background, 10*ttl))
		c.sleep(9 * ttl)
		time.Sleep(time.Minute)
		only(t, "Err", k.Err())
		only(t, "Unlock", k.Unlock(background))
	})
	bubble(t, "for less", func(t *testing.T) {
		c := newClient(t, 3)
		began := time.Now()
		k, err := c.TryLock(background, "x", redlock.Lease(ttl))
		must(t, k, err)
		time.Sleep(time.Second)
		c.sleep(5 * time.Second)
		only(t, "Err", k.Err())
		same(t, "Until", k.Until(), began.Add(valid-5*time.Second))
		at(began, valid-5*time.Second-1)
		only(t, "Err", k.Err())
		time.Sleep(time.Nanosecond)
		only(t, "Err", k.Err(), redlock.ErrLost)
	})
	bubble(t, "for less, and renewed", func(t *testing.T) {
		c := newClient(t, 3)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		time.Sleep(time.Second)
		c.sleep(5 * time.Second)
		time.Sleep(time.Minute)
		only(t, "Err", k.Err())
		only(t, "Unlock", k.Unlock(background))
	})
	bubble(t, "for less, but so that the next renewal would be too late", func(t *testing.T) {
		c := newClient(t, 3)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		time.Sleep(time.Second)
		c.sleep(7 * time.Second)
		time.Sleep(time.Minute)
		only(t, "Err", k.Err())
		only(t, "Unlock", k.Unlock(background))
	})
	bubble(t, "in the acquire", func(t *testing.T) {
		c := newClient(t, 3)
		time.AfterFunc(3*ms, func() { c.sleep(ttl) })
		k, err := c.TryLock(background, "x")
		if err == nil {
			t.Errorf("won with its validity used up; Err says %v", k.Err())
		} else {
			only(t, "TryLock", err, redlock.ErrNoQuorum)
		}
		c.servers.quiet(t, "a late lock")
	})
}

// A suspension is the Reason if it has used up the time of the lock, and only then.
func TestReasonAndSleep(t *testing.T) {
	bubble(t, "sleep in the acquire", func(t *testing.T) {
		c := newClient(t, 3)
		time.AfterFunc(3*ms, func() { c.sleep(9 * time.Second) })
		k, err := c.TryLock(background, "x", redlock.Lease(ttl))
		<-must(t, k, err).Context().Done()
		if !strings.Contains(k.Reason().Error(), "suspended") {
			t.Error(k.Reason())
		}
	})
	bubble(t, "a short sleep", func(t *testing.T) {
		c := newClient(t, 3)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		time.Sleep(time.Second)
		c.sleep(60 * ms)
		c.servers.seize("x", ttl, 0, 1, 2)
		<-k.Context().Done()
		if len(c.servers.nodeErrors(k.Reason())) == 0 {
			t.Error(k.Reason())
		}
	})
}

// Renewals that became due in a suspension do not go out at once. Another client has a clock of
// its own, and has not slept.
func TestRenewalsAfterSleep(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 1)
		other, err := c.servers.client(t).TryLock(background, "other", redlock.Lease(4*time.Second))
		must(t, other, err)
		for i := range 250 {
			k, err := c.TryLock(background, fmt.Sprint(i))
			must(t, k, err).Context().Done()
		}
		c.sleep(4 * time.Second)
		time.Sleep(time.Second)
		bursts := make(map[int64]int)
		for _, at := range c.links[0].times(node.Extend) {
			bursts[at.UnixMilli()]++
		}
		same(t, "renewals at a time", fmt.Sprint(slices.Sorted(maps.Values(bursts))), "[50 100 100]")
		only(t, "the other client", other.Err())
	})
}

// A short lock with time left is not put behind long ones that can wait.
func TestStaggerPastUntil(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 1)
		c.links[0].take(0, 0)
		var all []*redlock.Lock
		for i := range 5000 {
			k, err := c.TryLock(background, fmt.Sprint(i))
			all = append(all, must(t, k, err))
		}
		time.Sleep(3200 * ms)
		k, err := c.TryLock(background, "short", redlock.TTL(600*ms))
		must(t, k, err)
		c.sleep(150 * ms)
		time.Sleep(2 * time.Second)
		only(t, "the short lock", k.Reason())
		runtime.KeepAlive(all)
	})
}

// A suspension from before the locks were taken delays no renewal.
func TestStaggerLongAfterSleep(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 1)
		c.links[0].take(0, 0)
		c.sleep(time.Second)
		time.Sleep(time.Hour)
		var all []*redlock.Lock
		for i := range 5000 {
			k, err := c.TryLock(background, fmt.Sprint(i), redlock.TTL(600*ms))
			all = append(all, must(t, k, err))
		}
		time.Sleep(700 * ms)
		lost := 0
		for _, k := range all {
			if k.Err() != nil {
				lost++
			}
		}
		same(t, "lost", lost, 0)
	})
}

// 60 ms of sleep do not hide from Reason that the nodes were down for 9 s.
func TestReasonOfAnOutage(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		c := newClient(t, 3)
		k, err := c.TryLock(background, "x")
		must(t, k, err)
		time.Sleep(time.Second)
		c.sleep(60 * ms)
		c.each((*link).die)
		<-k.Context().Done()
		if len(c.servers.nodeErrors(k.Reason())) == 0 {
			t.Error(k.Reason())
		}
	})
}
