package redlock_test

import (
	"context"
	"errors"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/goredis"
	"github.com/quorumlock/redlock/redlock"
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

// testOutdatedBypass uses a wrapper whose first client differs from the current one as outdate says.
func testOutdatedBypass(t *testing.T, outdate func(*redis.Options)) {
	wrapper := new(reloadingWrapper)
	wrap := func(current *redis.Client) redis.UniversalClient {
		first := &redis.Options{Addr: current.Options().Addr, Dialer: current.Options().Dialer}
		outdate(first)
		wrapper.Client = redis.NewClient(first)
		wrapper.current.Store(current)
		return wrapper
	}
	wantNoNodeDown := redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		if e.Kind == redlock.NodeDown {
			t.Errorf("the node was reported as down: %v", e.Err)
		}
	})
	setUp := proxySetUp{passesHandshakes: true, wrap: wrap, options: []redlock.Option{wantNoNodeDown}}
	setUp.run(t, func(t *testing.T, p *proxied) {
		defer wrapper.Close()
		held := p.mustLockMany("healthy", 20)
		p.startLanes()
		if _, err := p.TryLock(t.Context(), held[0].Name()); !errors.Is(err, redlock.ErrHeld) {
			t.Errorf("a try for a name that is held returned %v", err)
		}
		time.Sleep(20 * time.Second)
		p.wantHeld(held)
		if err := held[0].Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
