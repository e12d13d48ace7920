package hooks

import (
	"context"
	"errors"
	"io"
	"net"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

// unreachable returns the options of a client that never connects. The constructors check hooks without a server.
func unreachable() *redis.UniversalOptions {
	dial := func(context.Context, string, string) (net.Conn, error) { return nil, io.EOF }
	return &redis.UniversalOptions{Addrs: []string{"127.0.0.1:1"}, Dialer: dial}
}

func withHook[C redis.UniversalClient](client C, h hook) C {
	client.AddHook(h)
	return client
}

func plainClient(h hook) redis.UniversalClient {
	return withHook(redis.NewClient(unreachable().Simple()), h)
}

func wrappedClient(h hook) redis.UniversalClient {
	return struct{ redis.UniversalClient }{plainClient(h)}
}

func routedClient(h hook) redis.UniversalClient {
	options := unreachable()
	options.MasterName = "master"
	options.RouteByLatency = true
	return withHook(redis.NewUniversalClient(options), h)
}

func wrappedRoutedClient(h hook) redis.UniversalClient {
	return struct{ redis.UniversalClient }{routedClient(h)}
}

func ringClient(h hook) redis.UniversalClient {
	options := unreachable()
	return withHook(redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": options.Addrs[0]}, Dialer: options.Dialer}), h)
}

func clusterClient(h hook) redis.UniversalClient {
	return withHook(redis.NewClusterClient(unreachable().Cluster()), h)
}

func clusterWithServerHook(h hook) redis.UniversalClient {
	options := unreachable().Cluster()
	options.NewClient = func(options *redis.Options) *redis.Client { return withHook(redis.NewClient(options), h) }
	return redis.NewClusterClient(options)
}

func TestConstructorsCheckHooks(t *testing.T) {
	const (
		namespaceAdvice = "use WithNamespace("
		skipAdvice      = "(no tenant): use WithoutHooks"
		clientAdvice    = "pass a client without that hook"
		skippedHook     = "the Locker does not apply that hook to its keys"
		sharedLocks     = "from other applications' locks: use WithNamespace("
	)
	needTenant := func(redis.Cmder) { panic("no tenant") }
	var (
		prefixes       = affix("prod:", "")
		prefixesSingle = hook{single: prefixes.single}
		panics         = hook{single: needTenant, pipelined: needTenant}
		panicsSingle   = hook{single: needTenant}
		panicsOnKeys   = hook{single: rewriting(func(string) string { panic("no tenant") }).single}
		keyPrefix      = redlock.WithKeyPrefix("prod:lock:")
		withoutHooks   = redlock.WithoutHooks()
		bestEffort     = redlock.WithBestEffort()
		namespace      = redlock.WithNamespace("prod:")
	)
	for name, c := range map[string]struct {
		client func(hook) redis.UniversalClient
		hook   hook
		option redlock.Option
		// If both are empty, the constructor must succeed without a warning about hooks.
		warning, refusal string
	}{
		"routed, harmless hook":        {client: routedClient},
		"routed, prefix":               {client: routedClient, hook: prefixes, warning: namespaceAdvice},
		"routed, prefix, wrapped":      {client: wrappedRoutedClient, hook: prefixes, warning: namespaceAdvice},
		"routed, prefix, WithoutHooks": {client: routedClient, hook: prefixes, option: withoutHooks, refusal: namespaceAdvice},
		"routed, prefix, namespace":    {client: routedClient, hook: prefixes, option: namespace},
		"routed, prefix, best effort":  {client: routedClient, hook: prefixes, option: bestEffort},
		"routed, prefix, key prefix":   {client: routedClient, hook: prefixes, option: keyPrefix, warning: "from WithKeyPrefix"},
		"routed, suffix":               {client: routedClient, hook: affix("", ":prod"), warning: "NewFailoverClient"},
		"routed, panic":                {client: routedClient, hook: panics, warning: skippedHook},
		"routed, panic, best effort":   {client: routedClient, hook: panics, option: bestEffort, refusal: clientAdvice},

		"voters, prefix":               {client: clusterClient, hook: prefixes, warning: sharedLocks},
		"voters, prefix, WithoutHooks": {client: clusterClient, hook: prefixes, option: withoutHooks, warning: namespaceAdvice},
		"voters, prefix, namespace":    {client: clusterClient, hook: prefixes, option: namespace},
		"voters, panic":                {client: clusterClient, hook: panics, warning: skippedHook},

		"servers, prefix":               {client: clusterWithServerHook, hook: prefixes},
		"servers, prefix, WithoutHooks": {client: clusterWithServerHook, hook: prefixes, option: withoutHooks, refusal: namespaceAdvice},
		"servers, panic on keys":        {client: clusterWithServerHook, hook: panicsOnKeys, warning: skippedHook},
		"servers, single panic":         {client: clusterWithServerHook, hook: panicsSingle, refusal: skipAdvice},
		"servers, panic, WithoutHooks":  {client: clusterWithServerHook, hook: panics, option: withoutHooks},

		"whole cluster, single prefix": {client: clusterClient, hook: prefixesSingle, option: bestEffort, warning: namespaceAdvice},
		"whole cluster, panic":         {client: clusterClient, hook: panics, option: bestEffort, refusal: clientAdvice},
		"ring, single prefix":          {client: ringClient, hook: prefixesSingle, option: bestEffort, warning: namespaceAdvice},
		"ring, panic":                  {client: ringClient, hook: panics, option: bestEffort, refusal: clientAdvice},

		"plain, panic":               {client: plainClient, hook: panics, refusal: skipAdvice},
		"plain, pipeline panic":      {client: plainClient, hook: hook{pipelined: needTenant}, refusal: skipAdvice},
		"plain, single panic":        {client: plainClient, hook: panicsSingle, warning: skippedHook},
		"plain, panic, WithoutHooks": {client: plainClient, hook: panics, option: withoutHooks},
		"wrapped, single panic":      {client: wrappedClient, hook: panicsSingle, refusal: clientAdvice},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // go-redis holds a mutex while it retries a Sentinel, which would stop the clock of a synctest bubble.
			client := c.client(c.hook)
			defer client.Close()
			var log logBuffer
			locker, err := redlock.NewUniversal(client, c.option, log.option(), redlock.WithNodeTimeout(10*time.Millisecond))
			if err == nil {
				defer locker.Close()
			}
			if c.refusal != "" {
				if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(err.Error(), c.refusal) {
					t.Errorf("got %v, want ErrConfig with %q", err, c.refusal)
				}
				return
			}
			require.NoError(t, err)
			if c.warning == "" {
				log.want(t, 0, "hook")
			} else {
				log.want(t, 1, c.warning)
			}
		})
	}
}

// The only single commands that a Locker causes are those that set up a connection, and they have no keys.
func TestWrappedClientWorksIfOnlySingleCommandsWithKeysPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		needsTenant := hook{single: rewriting(func(string) string { panic("no tenant") }).single}
		locker := newLocker(t, wrapped(clientsOf(t, newFleet(t), needsTenant)))
		require.NoError(t, locker.Do(t.Context(), "job", nothing))
	})
}

// A successful script always has a non-nil result, so the sample command needs one too.
func TestHookMayInspectTheResultOfTheSampleCommand(t *testing.T) {
	inspect := func(cmds []redis.Cmder) {
		if cmd := cmds[0].(*redis.Cmd); cmd.Name() == "eval" && cmd.Err() == nil {
			_ = reflect.TypeOf(cmd.Val()).Kind()
		}
	}
	synctest.Test(t, func(t *testing.T) {
		clients := clientsOf(t, newFleet(t))
		clients[0].AddHook(resultHook{change: inspect})
		require.NoError(t, newLocker(t, clients).Do(t.Context(), "job", nothing))
	})
}
