package acceptance_test

// The MaxTTL of a fleet: the cases of internal/fleetmodel, on the real scripts.

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	least   = 2 * time.Second // the shortest quarantine here
	lengthy = 5 * least
)

// three is the first three nodes of a fleet. The last node is off.
type three struct {
	*testing.T
	*redlocktest.Fleet
}

// onThree runs f on nodes that vote, with this MaxTTL.
func onThree(t *testing.T, name string, maxTTL time.Duration, f func(three)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		onEach(t, func(t *testing.T, fleet *redlocktest.Fleet) {
			tr := three{t, fleet}
			fleet.Node(4).Kill()
			_ = bootstrap(t, tr.client(maxTTL)).Close()
			f(tr)
		}, redlocktest.Proxied())
	})
}

// client knows nothing but its own TTL.
func (t three) client(ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	return t.clientOf(t.Clients()[:3], ttl, opts...)
}

// holder does not reach node 2. So its locks are gone for a majority if node 1 forgets.
func (t three) holder(ttl time.Duration) *redlock.Locker {
	return t.clientOf(append(t.Clients()[:2:2], t.Node(4).Client()), ttl)
}

func (t three) clientOf(nodes []redis.UniversalClient, ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	return newLockerOf(t.T, nodes, ttl, append(opts, redlock.WithMinQuarantine(least), redlock.WithNodeTimeout(250*time.Millisecond))...)
}

func (t three) setMaxTTL(d time.Duration) {
	t.Helper()
	l := t.client(time.Second)
	defer l.Close()
	if changed, err := l.SetMaxTTL(t.Context(), d); !changed || err != nil {
		t.Fatal(changed, err)
	}
}

func (t three) epoch(i int) node.EpochRecord {
	e, _ := node.ParseEpoch(get(t.T, t.Node(i), node.EpochKey))
	return e
}

// abandon leaves a lock on the nodes, and returns until when its holder may believe in it.
func (t three) abandon(l *redlock.Locker, k *redlock.Lock) time.Time {
	t.Helper()
	until := k.Until()
	if _, err := k.Detach(); err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
	return until
}

// restore has nodes come back without the lock, and with this epoch or none.
func (t three) restore(epoch string, nodes ...int) {
	for _, i := range nodes {
		if err := t.Node(i).RestartEmpty(); err != nil {
			t.Fatal(err)
		}
		if epoch != "" {
			do(t.T, t.Node(i), "SET", node.EpochKey, epoch)
		}
	}
}

// excluded wants l to get the lock, but not before that time; and then all nodes with this MaxTTL.
func (t three) excluded(l *redlock.Locker, until time.Time, maxTTL time.Duration) {
	t.Helper()
	k := lock(t.T, l, "lock:a")
	if early := time.Until(until); early > 0 {
		t.Fatalf("two holders, for %v", early)
	}
	unlock(t.T, k)
	for i := range 3 {
		eventually(t.T, "all vote", func() bool { return t.epoch(i).CaughtUp })
		if got := t.epoch(i).MaxTTL; got != maxTTL {
			t.Errorf("node %d has a MaxTTL of %v, want %v", i, got, maxTTL)
		}
	}
}

func TestRestartsWithMixedTTLs(t *testing.T) {
	t.Parallel()
	leased := func(t three, d time.Duration) time.Time {
		l := t.holder(time.Second)
		return t.abandon(l, tryLock(t.T, l, "lock:a", redlock.Lease(d)))
	}
	for name, opt := range map[string]redlock.Option{"with tokens": nil, "without": redlock.WithoutFencing()} {
		onThree(t, "one comes back from before a raise, "+name, least, func(t three) {
			snapshot := get(t.T, t.Node(1), node.EpochKey)
			t.setMaxTTL(lengthy)
			until := leased(t, lengthy)
			t.restore(snapshot, 1)
			t.excluded(t.client(time.Second, opt), until, lengthy)
		})
	}
	for _, own := range []time.Duration{time.Second, time.Hour} {
		onThree(t, fmt.Sprint("one loses everything, and is all that a client of ", own, " reaches"), lengthy, func(t three) {
			until := leased(t, lengthy)
			t.restore("", 1)
			t.Node(0).Cut()
			t.Node(2).Cut()
			l := t.client(time.Second, redlock.WithMaxTTL(own))
			if _, err := l.Lock(t.Context(), "lock:other", redlock.Wait(least)); err == nil || t.epoch(1).MaxTTL != 0 {
				t.Errorf("Lock: %v; the node has a MaxTTL of %v", err, t.epoch(1).MaxTTL)
			}
			t.Node(0).Mend()
			t.Node(2).Mend()
			t.excluded(l, until, lengthy)
		})
	}
	onThree(t, "one loses everything, and one is out of reach", lengthy, func(t three) {
		until := leased(t, lengthy)
		t.restore("", 1)
		t.Node(0).Cut()
		time.AfterFunc(lengthy-least, t.Node(0).Mend)
		t.excluded(t.client(time.Second), until, lengthy)
	})
	onThree(t, "one comes back from before a lowering", time.Hour, func(t three) {
		snapshot := get(t.T, t.Node(1), node.EpochKey)
		t.setMaxTTL(least)
		for _, n := range t.Nodes()[:3] { // an hour later
			do(t.T, n, "DEL", node.TTLsKey)
		}
		until := leased(t, least)
		t.restore(snapshot, 1)
		t.excluded(t.client(time.Second), until, least)
	})
	onThree(t, "all lose the last grants", lengthy, func(t three) {
		until := leased(t, lengthy)
		t.restore(get(t.T, t.Node(1), node.EpochKey), 0, 1, 2)
		t.excluded(t.client(time.Second), until, lengthy)
	})
	for _, ttl := range []time.Duration{time.Second, lengthy} {
		onThree(t, fmt.Sprint("most come back from before a raise, and one loses the last grants: ", ttl), least, func(t three) {
			snapshot := get(t.T, t.Node(1), node.EpochKey)
			t.setMaxTTL(lengthy)
			until := leased(t, lengthy)
			t.restore(get(t.T, t.Node(0), node.EpochKey), 0)
			t.restore(snapshot, 1, 2)
			t.Node(0).Delay(5 * time.Millisecond) // the client hears the old value first
			t.excluded(t.client(ttl), until, lengthy)
		})
	}
	onThree(t, "all lose everything", least, func(t three) {
		until := leased(t, least)
		t.restore("", 0, 1, 2)
		t.excluded(t.client(time.Second), until, time.Second)
	})
	onThree(t, "all lose everything, and a busy client remembers", least, func(t three) {
		l := t.client(time.Second)
		t.setMaxTTL(lengthy)
		for end := time.Now().Add(lengthy + least); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			unlock(t.T, tryLock(t.T, l, "lock:other"))
		}
		until := leased(t, lengthy)
		t.restore("", 0, 1, 2)
		t.excluded(l, until, lengthy)
	})
	onThree(t, "one loses everything after a lowering", lengthy, func(t three) {
		until := leased(t, lengthy)
		t.setMaxTTL(least)
		t.restore("", 1)
		t.excluded(t.client(time.Second), until, least)
	})
	onThree(t, "one loses everything long after a lowering, while a long lock is renewed", lengthy, func(t three) {
		l := t.holder(lengthy)
		k := tryLock(t.T, l, "lock:a")
		t.setMaxTTL(least)
		time.Sleep(lengthy + least)
		until := t.abandon(l, k)
		t.restore("", 1)
		t.excluded(t.client(time.Second), until, least)
	})
	onThree(t, "most lose the last grants during a raise", least, func(t three) {
		t.setMaxTTL(lengthy)
		until := leased(t, lengthy)
		old := get(t.T, t.Node(2), node.EpochKey)
		t.restore(old, 0, 1)
		do(t.T, t.Node(2), "SET", node.EpochKey, strings.Replace(old, "|10000|", "|2000|", 1)) // the command has not come there
		l := t.client(time.Second)
		eventually(t.T, "node 0 takes the MaxTTL of the one that votes", func() bool { return t.epoch(0).MaxTTL == least })
		t.restore(get(t.T, t.Node(2), node.EpochKey), 1) // now only node 0 can tell of the lock
		t.excluded(l, until, least)
	})
}

// Locks up to 10 s are safe whatever the nodes forget, and whoever finds them.
func TestShortestQuarantine(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		began := time.Now()
		lock(t, closing(t)(redlock.New(fleet.Clients(), redlock.WithTTL(time.Second), redlock.WithMaxTTL(time.Second))), "lock:a")
		if took := time.Since(began); took < 10*time.Second || took > 12*time.Second {
			t.Errorf("new nodes voted after %v", took)
		}
	})
}

func TestSetMaxTTL(t *testing.T) {
	t.Parallel()
	refused := func(t three, what string, err error) {
		t.Helper()
		wantErr(t.T, what, err, redlock.ErrConfig)
		says(t.T, what, err, "MaxTTL of 2s", "redlock init --max-ttl 10s")
	}
	onThree(t, "up", least, func(t three) {
		l := t.client(time.Second)
		k := tryLock(t.T, l, "lock:a")
		_, err := redlock.New(t.Clients()[:3], redlock.WithTTL(lengthy))
		refused(t, "New", err)
		for name, opt := range map[string]redlock.LockOption{"lock:a": redlock.Fair(), "lock:free": nil} {
			_, err = l.Lock(within(t.T, guard), name, redlock.Lease(lengthy), opt)
			refused(t, "Lock", err)
		}
		_, err = t.holder(time.Second).Lock(within(t.T, guard), "lock:b", redlock.TTL(lengthy))
		refused(t, "Lock beside a node that is down", err)
		refused(t, "ExtendFor", k.ExtendFor(t.Context(), lengthy))
		for _, d := range []time.Duration{1000 * time.Hour, math.MaxInt64} {
			wantErr(t.T, "ExtendFor", k.ExtendFor(t.Context(), d), redlock.ErrConfig)
		}
		one := l.Semaphore("lock:s", 1)
		if _, err := one.Acquire(t.Context()); err != nil {
			t.Fatal(err)
		}
		_, err = one.Acquire(within(t.T, guard), redlock.Lease(lengthy))
		refused(t, "Acquire", err)
		if err := k.Downgrade(t.Context()); err != nil {
			t.Fatal(err)
		}

		t.setMaxTTL(lengthy)
		tryLock(t.T, l, "lock:b", redlock.Lease(lengthy)) // at once, by a client that has not heard of it
		tryLock(t.T, t.client(lengthy), "lock:c")
		if err := k.ExtendFor(t.Context(), lengthy); err != nil || time.Until(k.Until()) < least {
			t.Errorf("the lock that was held: %v, until %v", err, k.Until())
		}
		eventually(t.T, "the client hears of it", func() bool { return l.MaxTTL() == lengthy })
		_, err = t.client(time.Second, redlock.WithMaxTTL(least)).TryLock(t.Context(), "lock:d", redlock.Lease(lengthy))
		refused(t, "above the client's own", err)
	})
	onThree(t, "down", lengthy, func(t three) {
		l := t.client(lengthy)
		k := tryLock(t.T, l, "lock:a")
		t.setMaxTTL(least)
		_, err := l.Lock(within(t.T, guard), "lock:b")
		refused(t, "Lock", err)
		time.Sleep(lengthy + least)
		if err := k.Downgrade(t.Context()); err != nil { // it has stayed held
			t.Fatal(err)
		}
		if unlock(t.T, k); l.MaxTTL() != least {
			t.Errorf("the client knows of a MaxTTL of %v", l.MaxTTL())
		}
		time.Sleep(lengthy)
		t.restore("", 1)
		began := time.Now()
		if t.excluded(t.client(time.Second), began, least); time.Since(began) > lengthy-least {
			t.Errorf("the restart lasted %v", time.Since(began))
		}
	})
	onThree(t, "down, and a Lease goes on with less", lengthy, func(t three) {
		k := tryLock(t.T, t.client(time.Second), "lock:a", redlock.Lease(lengthy))
		t.setMaxTTL(least)
		for range 12 {
			time.Sleep(time.Second)
			if err := k.ExtendFor(t.Context(), least); err != nil {
				t.Fatal(err)
			}
		}
		if err := k.Downgrade(t.Context()); err != nil {
			t.Error(err)
		}
	})
	onThree(t, "refused", least, func(t three) {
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
			if wantErr(t.T, what, err, c.kind); changed || t.epoch(0).MaxTTL != least {
				t.Errorf("%s: changed: %v, to %v", what, changed, t.epoch(0).MaxTTL)
			}
		}
	})
}

// A round that lasts as long as a quarantine may have a vote that its node has forgotten, and
// that the others did not know of when that node asked them.
func TestRoundLongerThanAQuarantine(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, fleet *redlocktest.Fleet) {
		l := newLocker(t, fleet, 2*time.Minute, redlock.WithNodeTimeout(30*time.Second))
		k := tryLock(t, l, "lock:a")
		until := k.Until()
		for _, n := range fleet.Nodes() {
			n.Delay(5 * time.Second)
		}
		if _, err := l.TryLock(t.Context(), "lock:b"); !errors.Is(err, redlock.ErrNoQuorum) {
			t.Errorf("TryLock: %v", err)
		}
		if err := k.Extend(within(t, time.Minute)); err == nil || !k.Until().Equal(until) {
			t.Errorf("Extend: %v, Until moved by %v", err, k.Until().Sub(until))
		}
	})
}

// A node is told the MaxTTL of the others just after an operator has changed it.
func TestLateSettleLeavesMaxTTL(t *testing.T) {
	t.Parallel()
	inBubble(t, func(tt *testing.T, fleet *redlocktest.Fleet) {
		t := three{tt, fleet}
		l := bootstrap(tt, t.client(least))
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
