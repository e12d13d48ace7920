package hooks

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// prefix contains characters that are special in a SCAN pattern.
const prefix = "[prod]:"

// requireWaiterAcquiresWithin lets waiter wait for a lock of holder, and checks that it acquires the lock within limit
// of the release. A limit of a millisecond shows that the waiter was notified and did not poll.
func requireWaiterAcquiresWithin(t *testing.T, limit time.Duration, holder, waiter *redlock.Locker) {
	t.Helper()
	const hold = 1300 * time.Millisecond
	lock, err := holder.Lock(t.Context(), "order", redlock.Wait(time.Minute))
	require.NoError(t, err)
	time.AfterFunc(hold, func() { _ = lock.Unlock(context.Background()) })
	began := time.Now()
	require.NoError(t, waiter.Do(t.Context(), "order", doNothing, redlock.Wait(time.Minute)))
	if delay := time.Since(began) - hold; delay < 0 || delay > limit {
		t.Errorf("the waiter was served %v after the release, want at most %v", delay, limit)
	}
}

// A Locker whose go-redis hook prefixes every key shares its locks with a Locker that uses WithNamespace. Acquiring
// within 1 ms of the release shows that the waiter was notified and did not poll.
func TestPrefixOfAHookActsAsANamespace(t *testing.T) {
	for name, guard := range map[string]redlock.Option{"defaults": nil, "best effort": redlock.WithBestEffort()} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fleet := newFleet(t)
				hooked := newLocker(t, newClients(t, fleet, keyAffixHook(prefix, "")), guard)
				plain := newLocker(t, newClients(t, fleet), guard, redlock.WithNamespace(prefix))
				requireWaiterAcquiresWithin(t, time.Millisecond, hooked, plain)
				requireWaiterAcquiresWithin(t, time.Millisecond, plain, hooked)

				_, err := hooked.TryRLock(t.Context(), prefix+"shared")
				require.NoError(t, err)
				assertHeld(t, plain, prefix+"shared")
				_, err = plain.TryRLock(t.Context(), prefix+"shared")
				require.NoError(t, err)

				state, err := hooked.Inspect(t.Context(), prefix+"shared")
				require.NoError(t, err)
				if len(state.Readers) != 2 {
					t.Errorf("the readers are not recognised: %+v", state)
				}
				locks, err := hooked.List(t.Context(), "")
				require.NoError(t, err)
				if len(locks) != 1 || locks[0].Name != prefix+"shared" {
					t.Errorf("listed: %+v", locks)
				}
				for _, key := range fleet.Node(0).Client().Keys(t.Context(), "*").Val() {
					if !strings.HasPrefix(key, prefix) || strings.HasPrefix(key, prefix+prefix+"redlock") {
						t.Errorf("the key %q does not have the prefix once", key)
					}
				}
			})
		})
	}
}

func TestLongLockBehindAPrefixSurvivesRollingRestarts(t *testing.T) {
	for name, isWrapped := range map[string]bool{"plain": false, "wrapped": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fleet := newFleet(t)
				clients := newClients(t, fleet, keyAffixHook("prod:", ""))
				if isWrapped {
					clients = wrapClients(clients)
				}
				var log logBuffer
				locker := newLocker(t, clients, redlock.WithNamespace("shop:"), log.option())
				lock, err := locker.Lock(t.Context(), "cart", redlock.Lease(time.Hour), redlock.Wait(time.Minute))
				require.NoError(t, err)
				log.assertCount(t, 1, "redlock init --namespace=prod:shop: --force")
				_, err = lock.Detach()
				require.NoError(t, err)
				for _, n := range fleet.Nodes() {
					require.NoError(t, n.RestartEmpty())
					time.Sleep(15 * time.Second)
				}
				assertHeld(t, locker, "cart")
			})
		})
	}
}

// The Lockers are created while all nodes are down, and must still detect the hook's key prefix. Acquiring within 1 ms
// of the release shows that the waiter was notified and did not poll.
func TestPrefixIsFoundOnNodesThatWereDownAtFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := newFleet(t)
		for _, n := range fleet.Nodes() {
			n.Kill()
			time.AfterFunc(time.Second, func() {
				if err := n.Restart(); err != nil {
					t.Error(err)
				}
			})
		}
		first := newLocker(t, newClients(t, fleet, keyAffixHook(prefix, "")))
		second := newLocker(t, newClients(t, fleet, keyAffixHook(prefix, "")))
		requireWaiterAcquiresWithin(t, time.Millisecond, first, second)
		requireWaiterAcquiresWithin(t, time.Millisecond, second, first)
	})
}

// New rejects a hook that appends to every key, and suggests WithBestEffort. In that mode locks work, and the 300 ms
// limit allows the waiter to poll.
func TestHookThatAddsASuffixNeedsBestEffort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := newClients(t, newFleet(t), keyAffixHook("", ":prod"))
		assertNewFails(t, "WithBestEffort", clients)
		holder := newLocker(t, clients, redlock.WithBestEffort())
		waiter := newLocker(t, clients, redlock.WithBestEffort())
		requireWaiterAcquiresWithin(t, 300*time.Millisecond, holder, waiter)
	})
}

// With such a hook the handshake and the requests would use different epoch keys, and the node would never vote.
// With best effort a name would have two keys, and so two holders.
func TestHookThatPrefixesOnlyOneKindOfScriptIsRefused(t *testing.T) {
	for _, command := range []string{"eval", "evalsha"} {
		synctest.Test(t, func(t *testing.T) {
			partial := hook{pipelined: func(cmd redis.Cmder) {
				if cmd.Name() == command {
					keyAffixHook(prefix, "").pipelined(cmd)
				}
			}}
			assertNewFails(t, "EVAL and EVALSHA identically", newClients(t, newFleet(t), partial))
			assertNewFails(t, "EVAL and EVALSHA identically", newClients(t, newFleet(t), partial), redlock.WithBestEffort())
		})
	}
}

func TestWithoutHooksDoesNotSilentlyDropAPrefix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := newClients(t, newFleet(t), keyAffixHook("prod:", ""))
		assertNewFails(t, `WithNamespace("prod:")`, clients, redlock.WithoutHooks())
		assertNewFails(t, `WithNamespace("prod:")`, clients, redlock.WithoutHooks(), redlock.WithKeyPrefix("prod:lock:"))
		advised := newLocker(t, clients, redlock.WithoutHooks(), redlock.WithNamespace("prod:"))
		requireWaiterAcquiresWithin(t, time.Millisecond, newLocker(t, clients), advised)
	})
}

// The hook prefixes the keys of single commands, as redsync sends them, but not of the pipelines that a Locker sends.
func TestPrefixThatPipelinesLackIsRefused(t *testing.T) {
	singleOnly := hook{single: keyAffixHook("prod:", "").single}
	for name, hooks := range map[string][]hook{"alone": {singleOnly}, "before another prefix": {singleOnly, keyAffixHook("eu:", "")}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				clients := newClients(t, redlocktest.New(t, 1, redlocktest.Piped()), hooks...)
				assertNewFails(t, `WithNamespace("prod:")`, clients)
				locker := newLocker(t, clients, redlock.WithNamespace("prod:"))
				lock, err := locker.Lock(t.Context(), "order", redlock.Wait(time.Minute))
				require.NoError(t, err)
				value := clients[0].Eval(t.Context(), "return redis.call('get', KEYS[1])", []string{"order"}).Val()
				require.Equal(t, "the value that the application sees", value, any(lock.Value()))
			})
		})
	}
}

// No namespace can put a prefix before that of a hook which the Locker runs.
func TestPrefixThatPipelinesLackCannotPrecedeAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := newClients(t, newFleet(t), keyAffixHook("eu:", ""), hook{single: keyAffixHook("prod:", "").single})
		assertNewFails(t, "pass a client without that hook, and", clients, redlock.WithNamespace("prod:eu:"))
	})
}

// rejectsFirstPipeline is a hook like a circuit breaker that is open for a moment.
type rejectsFirstPipeline struct {
	hook
	hasRejected *atomic.Bool
}

func (h rejectsFirstPipeline) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if !h.hasRejected.Swap(true) {
			return errors.New("the circuit is open")
		}
		return next(ctx, cmds)
	}
}

func TestRejectedSamplePipelineIsNotTakenForAMissingPrefix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := newFleet(t)
		clients := newClients(t, fleet, keyAffixHook(prefix, ""))
		clients[0].AddHook(rejectsFirstPipeline{hasRejected: new(atomic.Bool)})
		plain := newLocker(t, newClients(t, fleet), redlock.WithNamespace(prefix))
		requireWaiterAcquiresWithin(t, time.Millisecond, newLocker(t, clients), plain)
	})
}

// openBreaker is a hook that rejects all commands and pipelines.
type openBreaker struct{ hook }

func (openBreaker) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(context.Context, redis.Cmder) error { return errors.New("the circuit is open") }
}

func (openBreaker) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(context.Context, []redis.Cmder) error { return errors.New("the circuit is open") }
}

func TestHookThatStopsTheSampleDoesNotHideASkippedPrefix(t *testing.T) {
	prefixes := keyAffixHook("prod:", "")
	prefixesSingle := hook{single: prefixes.single}
	tracer := hook{single: func(redis.Cmder) { panic("no span in the context") }}
	for name, tc := range map[string]struct {
		hooks  []redis.Hook
		option redlock.Option
	}{
		"breaker first":         {[]redis.Hook{openBreaker{}, prefixes}, redlock.WithoutHooks()},
		"breaker last":          {[]redis.Hook{prefixes, openBreaker{}}, redlock.WithoutHooks()},
		"tracer first":          {[]redis.Hook{tracer, prefixes}, redlock.WithoutHooks()},
		"tracer last":           {[]redis.Hook{prefixes, tracer}, redlock.WithoutHooks()},
		"pipelines lack prefix": {[]redis.Hook{openBreaker{}, prefixesSingle}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				clients := newClients(t, newFleet(t))
				for _, h := range tc.hooks {
					clients[0].AddHook(h)
				}
				assertNewFails(t, `use WithNamespace("prod:")`, clients, tc.option)
				newLocker(t, clients, tc.option, redlock.WithNamespace("prod:"))
			})
		})
	}
}

// Two services have the same hook, but only one routes its reads, so only its Locker skips the hook.
func TestNamespaceReplacesASkippedHookBehindSentinel(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	group := sentineltest.NewGroup(t, sentineltest.Config{Replicas: 1, Settings: []string{"repl-diskless-sync-delay 0"}})
	plain := withHook(redis.NewFailoverClient(group.FailoverOptions()), keyAffixHook(prefix, ""))
	t.Cleanup(func() { _ = plain.Close() })
	routed := withHook(redis.NewFailoverClusterClient(group.FailoverOptions()), keyAffixHook(prefix, ""))
	t.Cleanup(func() { _ = routed.Close() })

	_, err := redlock.NewUniversal(routed)
	require.ErrorContains(t, err, `WithNamespace("[prod]:")`)
	advised, err := redlock.NewUniversal(routed, redlock.WithNamespace(prefix))
	require.NoError(t, err)
	defer advised.Close()
	lock, err := advised.Lock(t.Context(), "order", redlock.Wait(time.Minute))
	require.NoError(t, err)
	hooked := newLocker(t, []redis.UniversalClient{plain})
	if err := hooked.TryDo(t.Context(), "order", doNothing, redlock.WaitForNodes(time.Minute)); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("got %v, want ErrHeld", err)
	}
	require.NoError(t, lock.Unlock(t.Context()))
}

func TestHookThatSkipsAlreadyPrefixedKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		prefixOnce := keyRewritingHook(func(key string) string { return prefix + strings.TrimPrefix(key, prefix) })
		clients := newClients(t, newFleet(t), prefixOnce)
		holder := newLocker(t, clients, redlock.WithKeyPrefix(prefix))
		waiter := newLocker(t, clients, redlock.WithKeyPrefix(prefix))
		requireWaiterAcquiresWithin(t, 300*time.Millisecond, holder, waiter)
	})
}

// A roll call among the cluster's members shortens the quarantine (R18). Without it, the first lock would wait for an
// additional 92 s.
func TestRollCallWorksBehindAPrefix(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	options := redlocktest.NewCluster(t, 3, redlocktest.ClusterNodeTimeout(time.Minute)).Options()
	options.NewClient = func(options *redis.Options) *redis.Client {
		client := redis.NewClient(options)
		client.AddHook(keyAffixHook(prefix, ""))
		return client
	}
	client := redis.NewClusterClient(options)
	defer client.Close()
	locker, err := redlock.NewUniversal(client)
	require.NoError(t, err)
	defer locker.Close()
	require.NoError(t, locker.Do(t.Context(), "job", doNothing, redlock.Wait(45*time.Second)))
}

// resultTrimmer is a hook that strips the prefix from the strings in an array reply.
type resultTrimmer struct{ hook }

func (resultTrimmer) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		err := next(ctx, cmds)
		for _, cmd := range cmds {
			list, _ := cmd.(*redis.Cmd).Val().([]any)
			for i, element := range list {
				if text, isText := element.(string); isText {
					list[i] = strings.TrimPrefix(text, prefix)
				}
			}
		}
		return err
	}
}

// If the prefix went unnoticed, the periodic check would miss the epoch key and reconnect forever.
func TestHookThatStripsItsPrefixFromResultsNeedsBestEffort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := newClients(t, newFleet(t), keyAffixHook(prefix, ""))
		for _, client := range clients {
			client.AddHook(resultTrimmer{})
		}
		assertNewFails(t, "WithBestEffort", clients)
		holder := newLocker(t, clients, redlock.WithBestEffort())
		waiter := newLocker(t, clients, redlock.WithBestEffort())
		requireWaiterAcquiresWithin(t, 300*time.Millisecond, holder, waiter)
	})
}
