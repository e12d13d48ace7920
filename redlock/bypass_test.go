package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/goredis"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// embedClient makes the usual wrapper, around a client with the hook that a program needs to use twemproxy at all.
func embedClient(client *redis.Client) redis.UniversalClient {
	goredis.OmitHelloOn(client)
	return struct{ *redis.Client }{client}
}

// reloadingWrapper embeds the program's first client, but sends its pipelines through the current one.
type reloadingWrapper struct {
	*redis.Client
	current atomic.Pointer[redis.Client]
}

func (w *reloadingWrapper) Pipeline() redis.Pipeliner { return w.current.Load().Pipeline() }

// outdatedBy returns a function that makes a client the current one. The first client differs from it as outdate says.
func (w *reloadingWrapper) outdatedBy(outdate func(*redis.Options)) func(*redis.Client) redis.UniversalClient {
	return func(current *redis.Client) redis.UniversalClient {
		first := &redis.Options{Addr: current.Options().Addr, Dialer: current.Options().Dialer}
		outdate(first)
		w.Client = redis.NewClient(first)
		w.current.Store(current)
		return w
	}
}

func TestHungServerBehindAProxyCostsAWrappedClientNoOtherHeldLock(t *testing.T) {
	proxySetUp{wrap: embedClient}.run(t, func(t *testing.T, p *proxied) {
		hung := p.mustLockMany("hung", 30)
		defer runtime.KeepAlive(hung) // A lock that has become garbage is not renewed.
		healthy := p.mustLockMany("healthy", 60)
		p.hang()
		time.Sleep(time.Minute)
		p.wantHeld(healthy)
		if hung[0].Err() == nil {
			t.Error("a lock on the hung server is still held")
		}
	})
}

func TestBypassDoesNotWaitOutAStallAgain(t *testing.T) {
	proxySetUp{wrap: embedClient}.run(t, func(t *testing.T, p *proxied) {
		value, err := p.mustLock("hung").Detach()
		if err != nil {
			t.Fatal(err)
		}
		p.hang()
		began := time.Now()
		_, err = p.Extend(t.Context(), "hung", value, 10*time.Second)
		if took := time.Since(began); !errors.Is(err, redlock.ErrNoQuorum) || took > 4*time.Second {
			t.Errorf("Extend took %v, and returned %v", took, err)
		}
	})
}

func TestBypassDoesNotHideThatTheWrapperHasMoved(t *testing.T) {
	wrapper := new(reloadingWrapper)
	wrap := func(first *redis.Client) redis.UniversalClient {
		wrapper.Client = first
		wrapper.current.Store(first)
		return wrapper
	}
	proxySetUp{passesHandshakes: true, wrap: wrap}.run(t, func(t *testing.T, p *proxied) {
		lock := p.mustLock("healthy")
		p.startLanes()
		next := redis.NewClient(redlocktest.New(t, 1, redlocktest.Piped()).Node(0).Options())
		defer next.Close()
		wrapper.current.Store(next)
		if err := lock.Extend(t.Context()); !errors.Is(err, redlock.ErrLost) {
			t.Errorf("Extend on a server that lacks the lock returned %v", err)
		}
	})
}

func TestBypassThatLeadsElsewhereChangesNothing(t *testing.T) {
	for name, outdate := range map[string]func(*redis.Options){
		"another database": func(o *redis.Options) { o.DB = 1 },
		"an old password":  func(o *redis.Options) { o.Password = "old" },
		"an address that does not answer": func(o *redis.Options) {
			o.Dialer = func(ctx context.Context, _, _ string) (net.Conn, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
		},
	} {
		t.Run(name, func(t *testing.T) { testOutdatedBypass(t, outdate) })
	}
}

func testOutdatedBypass(t *testing.T, outdate func(*redis.Options)) {
	wrapper := new(reloadingWrapper)
	wrap := wrapper.outdatedBy(outdate)
	wantNoFaultOfBypass := redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		if e.Kind == redlock.NodeDown && strings.Contains(e.Err.Error(), "AUTH") {
			t.Errorf("the node was reported as down: %v", e.Err)
		}
	})
	setUp := proxySetUp{passesHandshakes: true, wrap: wrap, options: []redlock.Option{wantNoFaultOfBypass}}
	setUp.run(t, func(t *testing.T, p *proxied) {
		defer wrapper.Close()
		// The renewals of the second half wait behind those of the first, but their bypass is answered.
		held := append(p.mustLockMany("hung", 10), p.mustLockMany("healthy", 10)...)
		p.hang()
		time.Sleep(7 * time.Second) // The first renewals have met silence by then, and have taken the bypass.
		p.recover()
		time.Sleep(time.Second)
		if _, err := p.TryLock(t.Context(), held[0].Name()); !errors.Is(err, redlock.ErrHeld) {
			t.Errorf("a try for a name that is held returned %v", err)
		}
		time.Sleep(time.Minute)
		p.wantHeld(held)
	})
}

// A try that took the bypass would find the name free in the other database.
func TestTryTakesNoBypass(t *testing.T) {
	wrapper := new(reloadingWrapper)
	wrap := wrapper.outdatedBy(func(o *redis.Options) { o.DB = 1 })
	proxySetUp{passesHandshakes: true, wrap: wrap}.run(t, func(t *testing.T, p *proxied) {
		defer wrapper.Close()
		held := p.mustLock("healthy")
		p.hang()
		for i := range 20 {
			go func() { _, _ = p.TryLock(t.Context(), fmt.Sprint("hung", i)) }()
			time.Sleep(50 * time.Millisecond)
		}
		if _, err := p.TryLock(t.Context(), held.Name()); err == nil {
			t.Error("the name has two holders")
		}
	})
}
