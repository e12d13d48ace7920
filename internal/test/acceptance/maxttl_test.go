package acceptance_test

// The MaxTTL of a fleet: the cases of internal/test/fleetmodel, on the real scripts.

import (
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	least   = 2 * time.Second // the shortest quarantine here
	lengthy = 5 * least
)

// onThree runs f on the first three nodes, which vote with this MaxTTL. The last node is off.
func onThree(t *testing.T, name string, maxTTL time.Duration, f func(*bed)) {
	t.Run(name, func(t *testing.T) {
		onEach(t, func(t *bed) {
			t.Node(4).Kill()
			_ = t.bootstrap(t.client(maxTTL)).Close()
			f(t)
		}, redlocktest.Proxied())
	})
}

// client knows nothing but its own TTL.
func (t *bed) client(ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	return t.clientOf(t.Clients()[:3], ttl, opts...)
}

// holder does not reach node 2. So its locks are gone for a majority if node 1 forgets.
func (t *bed) holder(ttl time.Duration) *redlock.Locker {
	return t.clientOf(append(t.Clients()[:2:2], t.Node(4).Client()), ttl)
}

func (t *bed) clientOf(nodes []redis.UniversalClient, ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	return t.lockerOf(nodes, ttl, append(opts, redlock.WithMinQuarantine(least), redlock.WithNodeTimeout(250*time.Millisecond))...)
}

func (t *bed) setMaxTTL(d time.Duration) {
	t.Helper()
	l := t.client(time.Second)
	defer l.Close()
	changed, err := l.SetMaxTTL(t.Context(), d)
	t.ok(err)
	t.check(changed, "the MaxTTL was %v before", d)
}

func (t *bed) epoch(i int) node.EpochRecord {
	e, _ := node.ParseEpoch(t.snapshot(i))
	return e
}

// abandon leaves a lock on the nodes, and returns until when its holder may believe in it.
func (t *bed) abandon(l *redlock.Locker, k *redlock.Lock) time.Time {
	t.Helper()
	until := k.Until()
	t.ok(errOf(k.Detach()))
	_ = l.Close()
	return until
}

// leased abandons a lock that is on nodes 0 and 1.
func (t *bed) leased(d time.Duration) time.Time {
	l := t.holder(time.Second)
	return t.abandon(l, t.try(l, "lock:a", redlock.Lease(d)))
}

// snapshot is the epoch of a node, as restore takes it.
func (t *bed) snapshot(i int) string { return t.get(t.Node(i), keyspace.Epoch) }

// restore has nodes come back without the lock, and with this epoch or none.
func (t *bed) restore(epoch string, nodes ...int) {
	for _, i := range nodes {
		t.restartEmpty(t.Node(i))
		if epoch != "" {
			t.do(t.Node(i), "SET", keyspace.Epoch, epoch)
		}
	}
}

// excluded wants l to get the lock, but not before that time; and then all nodes with this MaxTTL.
func (t *bed) excluded(l *redlock.Locker, until time.Time, maxTTL time.Duration) {
	t.Helper()
	k := t.lock(l, "lock:a")
	t.check(!time.Now().Before(until), "two holders, for %v", time.Until(until))
	t.unlock(k)
	for i := range 3 {
		t.eventually("all vote", func() bool { return t.epoch(i).CaughtUp })
		t.check(t.epoch(i).MaxTTL == maxTTL, "node %d has a MaxTTL of %v, want %v", i, t.epoch(i).MaxTTL, maxTTL)
	}
}

func TestRestartsWithMixedTTLs(t *testing.T) {
	t.Parallel()
	for name, opt := range map[string]redlock.Option{"with tokens": nil, "without": redlock.WithoutFencing()} {
		onThree(t, "one comes back from before a raise, "+name, least, func(t *bed) {
			snapshot := t.snapshot(1)
			t.setMaxTTL(lengthy)
			until := t.leased(lengthy)
			t.restore(snapshot, 1)
			t.excluded(t.client(time.Second, opt), until, lengthy)
		})
	}
	for _, own := range []time.Duration{time.Second, time.Hour} {
		onThree(t, fmt.Sprint("one loses everything, and is all that a client of ", own, " reaches"), lengthy, func(t *bed) {
			until := t.leased(lengthy)
			t.restore("", 1)
			t.Node(0).Cut()
			t.Node(2).Cut()
			l := t.client(time.Second, redlock.WithMaxTTL(own))
			_, err := l.Lock(t.Context(), "lock:other", redlock.Wait(least))
			t.check(err != nil && t.epoch(1).MaxTTL == 0, "Lock: %v; the node has a MaxTTL of %v", err, t.epoch(1).MaxTTL)
			t.Node(0).Mend()
			t.Node(2).Mend()
			t.excluded(l, until, lengthy)
		})
	}
	onThree(t, "one loses everything, and one is out of reach", lengthy, func(t *bed) {
		until := t.leased(lengthy)
		t.restore("", 1)
		t.Node(0).Cut()
		time.AfterFunc(lengthy-least, t.Node(0).Mend)
		t.excluded(t.client(time.Second), until, lengthy)
	})
	onThree(t, "one comes back from before a lowering", time.Hour, func(t *bed) {
		snapshot := t.snapshot(1)
		t.setMaxTTL(least)
		t.doAll(t.Nodes()[:3], "DEL", keyspace.TTLs) // an hour later
		until := t.leased(least)
		t.restore(snapshot, 1)
		t.excluded(t.client(time.Second), until, least)
	})
	onThree(t, "all lose the last grants", lengthy, func(t *bed) {
		until := t.leased(lengthy)
		t.restore(t.snapshot(1), 0, 1, 2)
		t.excluded(t.client(time.Second), until, lengthy)
	})
	for _, ttl := range []time.Duration{time.Second, lengthy} {
		onThree(t, fmt.Sprint("most come back from before a raise, and one loses the last grants: ", ttl), least, func(t *bed) {
			snapshot := t.snapshot(1)
			t.setMaxTTL(lengthy)
			until := t.leased(lengthy)
			t.restore(t.snapshot(0), 0)
			t.restore(snapshot, 1, 2)
			t.Node(0).Delay(5 * time.Millisecond) // the client hears the old value first
			t.excluded(t.client(ttl), until, lengthy)
		})
	}
	onThree(t, "all lose everything", least, func(t *bed) {
		until := t.leased(least)
		t.restore("", 0, 1, 2)
		t.excluded(t.client(time.Second), until, least)
	})
	onThree(t, "all lose everything, and a busy client remembers", least, func(t *bed) {
		l := t.client(time.Second)
		t.setMaxTTL(lengthy)
		for end := time.Now().Add(lengthy + least); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			t.unlock(t.try(l, "lock:other"))
		}
		until := t.leased(lengthy)
		t.restore("", 0, 1, 2)
		t.excluded(l, until, lengthy)
	})
	onThree(t, "all lose everything after a lowering, and a client remembers", lengthy, func(t *bed) {
		until := t.leased(lengthy)
		t.setMaxTTL(least)
		l := t.client(time.Second) // It has never heard of the longer MaxTTL, only of the longer locks.
		t.restore("", 0, 1, 2)
		t.excluded(l, until, least)
	})
	onThree(t, "all lose everything long after a lowering, while a long lock is renewed", lengthy, func(t *bed) {
		l := t.client(time.Second)
		holder := t.holder(lengthy)
		k := t.try(holder, "lock:a")
		t.setMaxTTL(least)
		time.Sleep(lengthy + least)
		until := t.abandon(holder, k)
		t.restore("", 0, 1, 2)
		t.excluded(l, until, least)
	})
	onThree(t, "a client forgets long locks that are over, also those of a node that is gone", lengthy, func(t *bed) {
		l := t.client(time.Second)
		t.setMaxTTL(least)
		t.Node(2).Kill()
		time.Sleep(lengthy + least)
		t.restore("", 0, 1)
		t.unlock(t.lock(l, "lock:a"))
		quarantine := t.epoch(0).Quarantine
		t.check(quarantine == least, "the quarantine lasted %v, want %v", quarantine, least)
	})
	onThree(t, "one loses everything after a lowering", lengthy, func(t *bed) {
		until := t.leased(lengthy)
		t.setMaxTTL(least)
		t.restore("", 1)
		t.excluded(t.client(time.Second), until, least)
	})
	onThree(t, "one loses everything long after a lowering, while a long lock is renewed", lengthy, func(t *bed) {
		l := t.holder(lengthy)
		k := t.try(l, "lock:a")
		t.setMaxTTL(least)
		time.Sleep(lengthy + least)
		until := t.abandon(l, k)
		t.restore("", 1)
		t.excluded(t.client(time.Second), until, least)
	})
	onThree(t, "most lose the last grants during a raise", least, func(t *bed) {
		t.setMaxTTL(lengthy)
		until := t.leased(lengthy)
		old := t.snapshot(2)
		t.restore(old, 0, 1)
		t.do(t.Node(2), "SET", keyspace.Epoch, strings.Replace(old, "|10000|", "|2000|", 1)) // the command has not come there
		l := t.client(time.Second)
		t.eventually("node 0 takes the MaxTTL of the one that votes", func() bool { return t.epoch(0).MaxTTL == least })
		t.restore(t.snapshot(2), 1) // now only node 0 can tell of the lock
		t.excluded(l, until, least)
	})
}

func TestSetMaxTTL(t *testing.T) {
	t.Parallel()
	onThree(t, "up", least, func(t *bed) {
		l := t.client(time.Second)
		k := t.try(l, "lock:a")
		t.fails(k.ExtendFor(t.Context(), math.MaxInt64), redlock.ErrConfig)
		t.setMaxTTL(lengthy)
		t.try(l, "lock:b", redlock.Lease(lengthy)) // at once, by a client that has not heard of it
		t.try(t.client(lengthy), "lock:c")
		t.ok(k.ExtendFor(t.Context(), lengthy))
		t.check(time.Until(k.Until()) >= least, "the lock that was held has %v", time.Until(k.Until()))
		t.check(len(t.on(keyspace.LongLocks)) == 0, "locks up to the new MaxTTL are listed")
		t.eventually("the client hears of it", func() bool { return l.MaxTTL() == lengthy })
		limited := t.client(time.Second, redlock.WithMaxTTL(least))
		t.fails(errOf(limited.TryLock(t.Context(), "lock:d", redlock.Lease(lengthy))), redlock.ErrConfig, "WithMaxTTL")
	})
	onThree(t, "down", lengthy, func(t *bed) {
		l := t.client(lengthy)
		k := t.try(l, "lock:a")
		t.setMaxTTL(least)
		time.Sleep(lengthy + least)
		t.ok(k.Downgrade(t.Context())) // it has stayed held
		t.unlock(k)
		t.check(l.MaxTTL() == least, "the client knows of a MaxTTL of %v", l.MaxTTL())
		time.Sleep(lengthy + 2*time.Second) // Clients hear a little later that the long locks are over.
		t.restore("", 1)
		t.prompt(lengthy-least, func() { t.excluded(t.client(time.Second), time.Now(), least) })
	})
	onThree(t, "down, and a Lease goes on with less", lengthy, func(t *bed) {
		k := t.try(t.client(time.Second), "lock:a", redlock.Lease(lengthy))
		t.setMaxTTL(least)
		for range 12 {
			time.Sleep(time.Second)
			t.ok(k.ExtendFor(t.Context(), least))
		}
		t.ok(k.Downgrade(t.Context()))
	})
	onThree(t, "refused", least, func(t *bed) {
		for what, c := range map[string]struct {
			l    *redlock.Locker
			d    time.Duration
			kind error
		}{
			"a node is down": {t.holder(time.Second), lengthy, redlock.ErrNoQuorum},
			"too short":      {t.client(time.Second), time.Millisecond, redlock.ErrConfig},
			"too long":       {t.client(time.Second), math.MaxInt64, redlock.ErrConfig},
			"another number": {t.clientOf(t.Clients()[:2], time.Second, redlock.WithoutRestartGuard()), lengthy, redlock.ErrConfig},
			"new nodes":      {t.clientOf(t.Clients()[3:4], time.Second), lengthy, redlock.ErrConfig},
		} {
			changed, err := c.l.SetMaxTTL(t.Context(), c.d)
			t.fails(err, c.kind)
			t.check(!changed && t.epoch(0).MaxTTL == least, "%s: changed: %v, to %v", what, changed, t.epoch(0).MaxTTL)
		}
	})
}

// A round that lasts as long as a quarantine may have a vote that its node has forgotten, and
// that the others did not know of when that node asked them.
func TestRoundLongerThanAQuarantine(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		l := t.locker(2*time.Minute, redlock.WithNodeTimeout(30*time.Second))
		k := t.try(l, "lock:a")
		until := k.Until()
		each(t.Nodes(), func(n *server) { n.Delay(5 * time.Second) })
		t.fails(errOf(l.TryLock(t.Context(), "lock:b")), redlock.ErrNoQuorum)
		err := k.Extend(t.within(time.Minute))
		t.check(err != nil && k.Until().Equal(until), "Extend: %v, Until moved by %v", err, k.Until().Sub(until))
	})
}

// A node is told the MaxTTL of the others just after an operator has changed it.
func TestLateSettleLeavesMaxTTL(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		l := t.bootstrap(t.client(least))
		held := make(chan struct{})
		var once atomic.Bool
		t.Node(1).Tap(func(c redlocktest.Command) redlocktest.Action {
			if op, _, _ := node.Recognise(c.Args()); op != node.Settle || c.Args()[0] != "eval" || once.Swap(true) {
				return redlocktest.Action{}
			}
			close(held)
			return redlocktest.Action{Delay: 100 * time.Millisecond}
		})
		t.restore("", 1)
		<-held
		t.setMaxTTL(lengthy)
		t.excluded(l, time.Now(), lengthy)
	}, redlocktest.Tapped())
}
