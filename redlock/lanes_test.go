package redlock_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// proxied is a best-effort Locker behind an imitated twemproxy without a time-out. The names that begin with "hung" are on a
// server of their own, which can hang. Its replies then hold up all later ones on their connection.
type proxied struct {
	*redlock.Locker
	t      *testing.T
	server *redlocktest.Node
	// recovered is nil unless the server hangs. It is closed when that ends.
	recovered atomic.Pointer[chan struct{}]
}

func (p *proxied) hang() { p.recovered.Store(new(make(chan struct{}))) }

func (p *proxied) recover() {
	if recovered := p.recovered.Swap(nil); recovered != nil {
		close(*recovered)
	}
}

func (p *proxied) tap(c redlocktest.Command) redlocktest.Action {
	if c.Name() == "INFO" || c.Name() == "HELLO" {
		return redlocktest.Action{Fate: redlocktest.Reset}
	}
	isHungKey := func(word string) bool { return strings.HasPrefix(word, "hung") }
	recovered := p.recovered.Load()
	if c.Point == redlocktest.BeforeReply && recovered != nil && slices.ContainsFunc(c.Args(), isHungKey) {
		select {
		case <-c.Gone():
		case <-*recovered:
		}
	}
	return redlocktest.Action{}
}

func (p *proxied) mustLock(name string) *redlock.Lock {
	p.t.Helper()
	lock, err := p.TryLock(p.t.Context(), name)
	if err != nil {
		p.t.Fatalf("TryLock(%q): %v", name, err)
	}
	return lock
}

func (p *proxied) mustLockMany(prefix string, count int) (locks []*redlock.Lock) {
	for i := range count {
		locks = append(locks, p.mustLock(fmt.Sprint(prefix, i)))
	}
	return locks
}

func (p *proxied) wantHeld(locks []*redlock.Lock) {
	p.t.Helper()
	for _, lock := range locks {
		if err := lock.Err(); err != nil {
			p.t.Fatalf("the lock %s on a healthy server: %v", lock.Name(), err)
		}
	}
}

// connections counts those of the Locker.
func (p *proxied) connections() (count int) {
	synctest.Wait()
	info := p.server.Client().Info(p.t.Context(), "clients").Val()
	if _, err := fmt.Sscanf(info, "# Clients\r\nconnected_clients:%d", &count); err != nil {
		p.t.Fatal(err)
	}
	return count - 1
}

func behindProxy(t *testing.T, test func(*testing.T, *proxied), opts ...redlock.Option) {
	synctest.Test(t, func(t *testing.T) {
		p := &proxied{t: t, server: redlocktest.New(t, 1, redlocktest.Piped(), redlocktest.Tapped()).Node(0)}
		p.server.Tap(p.tap)
		client := redis.NewClient(p.server.Options())
		defer client.Close()
		var err error
		p.Locker, err = redlock.NewUniversal(client, append(opts, redlock.WithBestEffort())...)
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		defer p.recover()
		test(t, p)
	})
}

func TestHungServerBehindAProxyCostsOnlyItsOwnLocks(t *testing.T) {
	test := func(t *testing.T, p *proxied) {
		hung := p.mustLockMany("hung", 20)
		defer runtime.KeepAlive(hung) // A lock that has become garbage is not renewed.
		healthy := p.mustLockMany("healthy", 40)
		p.hang()
		time.Sleep(5 * time.Second)
		for i := range 60 {
			go func() { _, _ = p.TryLock(t.Context(), fmt.Sprint("hung-new", i)) }()
			time.Sleep(time.Second)
			began := time.Now()
			if err := p.mustLock("new").Unlock(t.Context()); err != nil || time.Since(began) > 0 {
				t.Fatalf("a healthy server took %v, and Unlock returned %v", time.Since(began), err)
			}
		}
		p.wantHeld(healthy)
		if hung[0].Err() == nil {
			t.Error("a lock on the hung server is still held")
		}
	}
	t.Run("default options", func(t *testing.T) { behindProxy(t, test) })
	t.Run("no stall timeout", func(t *testing.T) { behindProxy(t, test, redlock.WithNodeTimeout(100*time.Millisecond)) })
}

func TestTriesOnAHungServerLeaveLanesForRenewals(t *testing.T) {
	behindProxy(t, func(t *testing.T, p *proxied) {
		healthy := p.mustLockMany("healthy", 10)
		p.hang()
		for i := range 1000 {
			go func() { _, _ = p.TryLock(t.Context(), fmt.Sprint("hung", i)) }()
			time.Sleep(30 * time.Millisecond)
		}
		p.wantHeld(healthy)
		// A lane has a second connection while it replaces a silent one.
		if count := p.connections(); count > 2*128 {
			t.Errorf("the Locker has %d connections", count)
		}
	})
}

func TestLanesEndWithTheSilence(t *testing.T) {
	behindProxy(t, func(t *testing.T, p *proxied) {
		held := append(p.mustLockMany("hung", 5), p.mustLockMany("healthy", 5)...)
		before := p.connections()
		p.hang()
		time.AfterFunc(time.Second, p.recover)
		tried := make(chan error)
		go func() { tried <- errOf(p.TryLock(t.Context(), "hung-stalled", redlock.Lease(5*time.Second))) }()
		time.Sleep(500 * time.Millisecond)
		held = append(held, p.mustLock("beside-the-stall"))
		if err := <-tried; err != nil {
			t.Errorf("the stall was not waited out: %v", err)
		}
		time.Sleep(time.Minute)
		p.wantHeld(held)
		if after := p.connections(); after > before {
			t.Errorf("the Locker has %d connections, and had %d before the stall", after, before)
		}
	})
}
