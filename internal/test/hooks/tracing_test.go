package hooks

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
)

// countingHook returns a hook that counts dials and pipelined commands.
func countingHook(count *atomic.Int32) hook {
	countDials := func(next redis.DialHook) redis.DialHook {
		return func(ctx context.Context, network, addr string) (net.Conn, error) {
			count.Add(1)
			return next(ctx, network, addr)
		}
	}
	return hook{dial: countDials, pipelined: func(redis.Cmder) { count.Add(1) }}
}

func TestHooksSeeNothingOfAnIdleLocker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen atomic.Int32
		locker := newLocker(t, newClients(t, newFleet(t), countingHook(&seen), keyAffixHook(prefix, "")))
		for _, state := range []string{"new nodes", "nodes that vote, after a wait"} {
			synctest.Wait()
			if seen.Swap(0) == 0 {
				t.Error("the hook has seen nothing of a call")
			}
			time.Sleep(15 * time.Second)
			if count := seen.Load(); count > 0 {
				t.Errorf("on %s the hook has seen %d commands or dials", state, count)
			}
			requireWaiterAcquiresWithin(t, time.Millisecond, locker, locker)
		}
	})
}

// A tracer may format a command only when it exports the span.
func TestHookMayKeepItsCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		argsWhenSent := make(map[redis.Cmder][]any)
		keeping := hook{pipelined: func(cmd redis.Cmder) {
			mu.Lock()
			defer mu.Unlock()
			argsWhenSent[cmd] = slices.Clone(cmd.Args())
		}}
		plain := newClients(t, newFleet(t), keeping)
		for _, clients := range [][]redis.UniversalClient{plain, wrapClients(plain)} {
			locker := newLocker(t, clients)
			requireWaiterAcquiresWithin(t, time.Second, locker, locker)
			require.NoError(t, locker.Close())
		}
		for cmd, want := range argsWhenSent {
			if !slices.Equal(cmd.Args(), want) {
				t.Fatalf("the command %.20v has become %.20v", want, cmd.Args())
			}
		}
	})
}

func TestWithoutHooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen atomic.Int32
		needsRequest := hook{single: func(redis.Cmder) { panic("no tenant in the context") }}
		clients := newClients(t, newFleet(t), countingHook(&seen), needsRequest)
		locker := newLocker(t, clients, redlock.WithoutHooks())
		requireWaiterAcquiresWithin(t, time.Millisecond, locker, locker)
		if count := seen.Load(); count > 0 {
			t.Errorf("the hook has seen %d commands or dials", count)
		}
		assertNewFails(t, "pass the underlying *redis.Client", wrapClients(clients), redlock.WithoutHooks())
	})
}

func TestWrappedClientIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		clients := newClients(t, newFleet(t))
		newLocker(t, clients, log.option())
		log.assertCount(t, 0, "pool")
		newLocker(t, wrapClients(clients), log.option())
		log.assertCount(t, 1, "pool exhaustion")
	})
}

// Without INFO, the periodic check dials to learn which master Sentinel names.
func TestHooksSeeNothingOfAnIdleLockerBehindSentinelWithoutInfo(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	group := sentineltest.NewGroup(t, sentineltest.Config{})
	require.NoError(t, group.Master().Client().Do(t.Context(), "acl", "setuser", "app", "on", ">secret", "~*", "&*", "+@all", "-info").Err())
	options := group.FailoverOptions()
	options.Username, options.Password = "app", "secret"
	var dials, seen atomic.Int32
	options.Dialer = countingHook(&dials).dial(new(net.Dialer).DialContext)
	client := redis.NewFailoverClient(options)
	t.Cleanup(func() { _ = client.Close() })
	client.AddHook(countingHook(&seen))
	newLocker(t, []redis.UniversalClient{client}, redlock.WithBestEffort(), redlock.WithNodeTimeout(time.Second))

	waitForDials := func(count int32) {
		dials.Store(0)
		require.Eventually(t, time.Minute, "the Locker looks for a new master", func() bool {
			return dials.Load() >= count
		})
	}
	waitForDials(4) // The first check replaces the connection.
	seen.Store(0)
	waitForDials(2)
	if count := seen.Load(); count > 0 {
		t.Errorf("the hook has seen %d commands or dials", count)
	}
}
