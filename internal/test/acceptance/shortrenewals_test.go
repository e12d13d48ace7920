package acceptance_test

// A long lock lives on short renewals while the nodes are in quarantine, and so outlasts what a lock of 10 s does (R19).

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// longTTL is a little above the default MaxTTL, so that two thirds of it do not cover a quarantine.
const longTTL = 14 * time.Second

// withDefaults runs f with a Locker that has the default options and these, on three nodes that keep their data.
func withDefaults(t *testing.T, title string, f func(*bed, *redlock.Locker), opts ...redlock.Option) {
	t.Run(title, func(t *testing.T) {
		onEach(t, func(t *bed) {
			_ = t.bootstrap(t.closing(redlock.New(t.Clients()[:3]))).Close()
			f(t, t.closing(redlock.New(t.Clients()[:3], opts...)))
		}, redlocktest.Persist(redlocktest.Always), redlocktest.Proxied())
	})
}

// restartThree stops the first three nodes for this long.
func (t *bed) restartThree(downtime time.Duration) {
	each(t.Nodes()[:3], (*server).Kill)
	time.Sleep(downtime)
	each(t.Nodes()[:3], t.restart)
}

// keepInQuarantine begins the quarantine of nodes anew every few seconds, for the given time. It calls watch often.
func (t *bed) keepInQuarantine(nodes []*server, d time.Duration, watch func()) {
	const step = 50 * time.Millisecond
	for elapsed := time.Duration(0); elapsed < d; elapsed += step {
		if elapsed%(5*time.Second) == 0 {
			t.doAll(nodes, "DEL", keyspace.Epoch)
		}
		time.Sleep(step)
		watch()
	}
}

func TestEveryKindOfLongLockOutlastsRestarts(t *testing.T) {
	t.Parallel()
	for _, ttl := range []time.Duration{11 * time.Second, longTTL, 30 * time.Second} {
		withDefaults(t, ttl.String(), func(t *bed, l *redlock.Locker) {
			set, err := multilock.New(l, "lock:x", "lock:y").Lock(t.ctx())
			t.ok(err)
			downgraded := t.lock(l, "lock:downgraded")
			t.ok(downgraded.Downgrade(t.ctx()))
			locks := []*redlock.Lock{
				downgraded,
				t.lock(l, "lock:a"),
				t.got(l.RLock(t.ctx(), "lock:shared")),
				t.got(l.Semaphore("lock:permits", 2).Acquire(t.ctx())),
			}
			term, err := leader.New(l, "lock:leader", "me").Campaign(t.ctx())
			t.ok(err)

			// Each restart falls into the quarantine of the one before.
			for range 3 {
				t.restartThree(5 * time.Second)
				time.Sleep(7 * time.Second)
			}
			t.awaitVotes()
			time.Sleep(4 * time.Second)
			for _, k := range locks {
				t.ok(k.Reason())
				t.check(time.Until(k.Until()) > ttl*3/5, "%s has not got its TTL back", k.Name())
			}
			t.ok(term.Context().Err())
			t.ok(set.Unlock(t.ctx()))
			t.unlock(locks...)
		}, redlock.WithTTL(ttl))
	}
}

// A promoted master may stop renewing at any moment. So what counts is the least validity that a lock ever has.
func TestLongLockInQuarantineKeepsMostOfTheMaxTTL(t *testing.T) {
	t.Parallel()
	leastLeft := func(t *bed, k *redlock.Lock, quarantined []*server) time.Duration {
		least := longTTL
		t.keepInQuarantine(quarantined, 20*time.Second, func() { least = min(least, time.Until(k.Until())) })
		return least
	}
	withDefaults(t, "all nodes answer", func(t *bed, l *redlock.Locker) {
		least := leastLeft(t, t.lock(l, "lock:a", redlock.TTL(longTTL)), t.Nodes()[:3])
		t.check(least > 8700*time.Millisecond, "only %v were left", least)
	})
	withDefaults(t, "a silent node keeps the long renewals undecided", func(t *bed, l *redlock.Locker) {
		k := t.lock(l, "lock:a", redlock.TTL(longTTL))
		t.eventually("all nodes have the lock", func() bool { return len(t.on("lock:a")) == 3 })
		t.Node(2).Pause()
		defer t.Node(2).Resume()
		least := leastLeft(t, k, t.Nodes()[:1])
		t.check(least > 8*time.Second, "only %v were left", least)
	}, redlock.WithNodeTimeout(3*time.Second))
}

func TestShortRenewalsOfLongLocksEnd(t *testing.T) {
	t.Parallel()
	withDefaults(t, "with MaxHold", func(t *bed, l *redlock.Locker) {
		// A confirmed check ends short renewals too, so some MaxHold must fall well between two checks.
		maxHolds := []time.Duration{20 * time.Second, 21 * time.Second, 22 * time.Second, 23 * time.Second}
		began := time.Now()
		var locks []*redlock.Lock
		for _, maxHold := range maxHolds {
			locks = append(locks, t.lock(l, "lock:"+maxHold.String(), redlock.TTL(longTTL), redlock.MaxHold(maxHold)))
		}
		t.keepInQuarantine(t.Nodes()[:3], 35*time.Second, func() {})
		for i, k := range locks {
			t.fails(k.Err(), redlock.ErrLost)
			overrun := k.Until().Sub(began) - maxHolds[i]
			t.check(overrun > 0 && overrun < 10*time.Second, "%s has ended %v after its MaxHold", k.Name(), overrun)
		}
	})
	withDefaults(t, "with the loss of the lock", func(t *bed, l *redlock.Locker) {
		k := t.lock(l, "lock:a", redlock.TTL(longTTL))
		t.keepInQuarantine(t.Nodes()[:3], longTTL, func() {})
		t.ok(k.Err())
		t.restore("", 0, 1, 2)
		t.lock(t.clientOfFirst(3), "lock:a")
		t.fails(k.Err(), redlock.ErrLost)
	})

	var renewals atomic.Int64
	countRenewals := redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		if e.Kind == redlock.RenewEnded {
			renewals.Add(1)
		}
	})
	withDefaults(t, "with the quarantine", func(t *bed, l *redlock.Locker) {
		const ttl = 10500 * time.Millisecond
		k := t.lock(l, "lock:a", redlock.TTL(ttl))
		t.restartThree(time.Second)
		time.Sleep(20 * time.Second)
		renewals.Store(0)
		time.Sleep(2 * ttl)
		t.check(renewals.Load() <= 7, "%d renewals in two TTLs", renewals.Load())
		t.unlock(k)
	}, countRenewals)
}

func TestShortRenewalsOfLongLocksTravelInBundles(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		const lockCount = 50
		l := t.bootstrap(t.closing(redlock.New(t.Clients()[:1])))
		var locks []*redlock.Lock
		for i := range lockCount {
			locks = append(locks, t.lock(l, fmt.Sprint("lock:", i), redlock.TTL(longTTL+time.Duration(i%2)*time.Second)))
		}
		var words, renewals atomic.Int64
		t.Node(0).Tap(func(command redlocktest.Command) redlocktest.Action {
			// The TTL is the first argument, and follows the last key.
			if command.Point == redlocktest.BeforeSend && strings.Contains(command.String(), keyspace.Counters+" 10000 ") {
				words.Add(int64(len(command.Args())))
				renewals.Add(int64(strings.Count(command.String(), " lock:")))
			}
			return redlocktest.Action{}
		})
		t.keepInQuarantine(t.Nodes()[:1], 20*time.Second, func() {})
		// A bundle has only the key and the value of each lock. Other renewals have five words, even if they share a call.
		t.check(words.Load() < 3*renewals.Load(), "%d short renewals took %d words", renewals.Load(), words.Load())
		t.unlock(locks...)
	}, redlocktest.Tapped())
}

func TestExtendKeepsALongLeaseAliveInQuarantine(t *testing.T) {
	t.Parallel()
	withDefaults(t, "it returns when the whole TTL is confirmed", func(t *bed, l *redlock.Locker) {
		k := t.lock(l, "lock:a", redlock.Lease(30*time.Second))
		time.Sleep(24 * time.Second)
		t.restartThree(time.Second)
		t.ok(k.Extend(t.within(time.Minute)))
		t.check(time.Until(k.Until()) > 29*time.Second, "only %v are left", time.Until(k.Until()))
	})
	withDefaults(t, "the lease runs out after the call has given up", func(t *bed, l *redlock.Locker) {
		k := t.lock(l, "lock:a", redlock.Lease(5*time.Second))
		t.doAll(t.Nodes()[:3], "DEL", keyspace.Epoch)
		t.check(k.ExtendFor(t.within(200*time.Millisecond), time.Hour) != nil, "a long extension is confirmed")
		t.check(time.Until(k.Until()) > 9*time.Second, "only %v are left", time.Until(k.Until()))
		time.Sleep(10 * time.Second)
		t.fails(k.Err(), redlock.ErrLost)
	})
}

// Thousands of locks may be retrying, so short renewals must slow down as the others do.
func TestShortRenewalsBackOffWhileTheNodesAreDown(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		var renewals atomic.Int64
		countRenewals := redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.RenewEnded {
				renewals.Add(1)
			}
		})
		l := t.bootstrap(t.closing(redlock.New(t.Clients()[:1], countRenewals)))
		k := t.lock(l, "lock:a", redlock.TTL(longTTL))
		t.Node(0).Kill()
		time.Sleep(time.Minute)
		t.fails(k.Err(), redlock.ErrLost)
		t.check(renewals.Load() < 55, "%d renewals were tried", renewals.Load())
	})
}
