package acceptance_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// The locks take more than a node timeout to read, and as long to write. Meanwhile the Locker must keep serving other locks.
func TestLocksAreCopiedOverASlowLink(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		count, padding int
		megabits       float64
		isHold         bool
		lockerOptions  []redlock.Option
	}{
		"leases without a stall timeout": {
			count: 60, padding: 4000, megabits: 5, lockerOptions: []redlock.Option{redlock.WithNodeTimeout(250 * time.Millisecond)},
		},
		"minimum holds":                  {count: 30, padding: 4000, megabits: 1.5, isHold: true},
		"a name that outlasts a timeout": {count: 1, padding: 60_000, megabits: 1.5},
	} {
		t.Run(name, func(t *testing.T) {
			runSynctest(t, func(test *testing.T) {
				t := &fixture{T: test, Fleet: redlocktest.New(test, 3, redlocktest.Piped()), inBubble: true}
				holder := t.Locker(test)
				for i := range c.count {
					name := fmt.Sprint("long:", i, strings.Repeat("x", c.padding))
					if c.isHold {
						t.mustUnlock(t.mustTryAcquire(holder, name, redlock.MinHold(time.Hour)))
						continue
					}
					require.NoError(t, errOf(t.mustTryAcquire(holder, name, redlock.Lease(time.Hour)).Detach()))
				}
				require.NoError(t, holder.Close())

				var log logBuffer
				options := append(c.lockerOptions, log.option())
				locker := t.mustOpen(redlock.New(t.slowClients(c.megabits), options...))
				t.restartEmpty(t.Node(2))
				time.Sleep(2 * time.Second) // The Locker notices the restart, and begins the quarantine.
				isRestored := func() bool {
					return t.nodeVotes(2) && len(t.Node(2).Client().Keys(t.ctx(), "long:*").Val()) == c.count
				}
				for began := time.Now(); !isRestored(); time.Sleep(300 * time.Millisecond) {
					t.mustUnlock(t.mustTryAcquire(locker, "other"))
					if time.Since(began) > 30*time.Second {
						t.Fatal("the node does not vote, or lacks some locks")
					}
				}
				require.Equal(t, "warnings about failed copies", log.count("failed to"), 0)
			})
		})
	}
}

// slowClients returns clients whose connections share the given bandwidth in each direction.
func (t *fixture) slowClients(megabits float64) []redis.UniversalClient {
	out, back := &bottleneck{megabits: megabits}, &bottleneck{megabits: megabits}
	t.Cleanup(func() { time.Sleep(time.Minute) }) // The transfers that are under way must end.
	return t.clientsWith(func(options *redis.Options) {
		dial := options.Dialer
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			server, err := dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			client, relay := net.Pipe()
			go out.forward(relay, server)
			go back.forward(server, relay)
			return client, nil
		}
	})
}

// bottleneck is one direction of a slow link.
type bottleneck struct {
	megabits float64

	mu        sync.Mutex
	busyUntil time.Time
}

// forward copies data until either connection is closed.
func (b *bottleneck) forward(from, to net.Conn) {
	defer from.Close()
	defer to.Close()
	packet := make([]byte, 1500)
	for {
		size, err := from.Read(packet)
		if err != nil {
			return
		}
		time.Sleep(b.reserve(size))
		if _, err := to.Write(packet[:size]); err != nil {
			return
		}
	}
}

// reserve returns how long it takes until a packet has passed.
func (b *bottleneck) reserve(size int) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	wait := max(time.Until(b.busyUntil), 0) + time.Duration(float64(8*size)/b.megabits)*time.Microsecond
	b.busyUntil = time.Now().Add(wait)
	return wait
}
