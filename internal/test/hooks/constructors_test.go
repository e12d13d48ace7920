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

// unreachableOptions configures a client that never connects. The constructors check hooks without a server.
func unreachableOptions() *redis.UniversalOptions {
	dial := func(context.Context, string, string) (net.Conn, error) { return nil, io.EOF }
	return &redis.UniversalOptions{Addrs: []string{"127.0.0.1:1"}, Dialer: dial}
}

func withHook[C redis.UniversalClient](client C, h hook) C {
	client.AddHook(h)
	return client
}

func plainClient(h hook) redis.UniversalClient {
	return withHook(redis.NewClient(unreachableOptions().Simple()), h)
}

func wrappedClient(h hook) redis.UniversalClient {
	return struct{ redis.UniversalClient }{plainClient(h)}
}

// routedClient returns a Sentinel client with RouteByLatency, which go-redis implements as a ClusterClient.
func routedClient(h hook) redis.UniversalClient {
	options := unreachableOptions()
	options.MasterName = "master"
	options.RouteByLatency = true
	return withHook(redis.NewUniversalClient(options), h)
}

func wrappedRoutedClient(h hook) redis.UniversalClient {
	return struct{ redis.UniversalClient }{routedClient(h)}
}

func ringClient(h hook) redis.UniversalClient {
	options := unreachableOptions()
	return withHook(redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": options.Addrs[0]}, Dialer: options.Dialer}), h)
}

func clusterClient(h hook) redis.UniversalClient {
	return withHook(redis.NewClusterClient(unreachableOptions().Cluster()), h)
}

func clusterWithServerHook(h hook) redis.UniversalClient {
	options := unreachableOptions().Cluster()
	options.NewClient = func(options *redis.Options) *redis.Client { return withHook(redis.NewClient(options), h) }
	return redis.NewClusterClient(options)
}

func clusterWithBothHooks(h hook) redis.UniversalClient { return withHook(clusterWithServerHook(h), h) }

// A constructor fails if a hook would rewrite keys inconsistently or panic in the Locker. Each case is named after its
// client, hook and option. "routed" is a Sentinel client that routes by latency. "voters" and "whole cluster" have the
// hook on a ClusterClient, and "servers" on its per-server clients. A "single" hook ignores pipelines.
func TestConstructorsCheckHooks(t *testing.T) {
	const (
		namespaceAdvice = `use WithNamespace("prod:")`
		skipAdvice      = "(no tenant): use WithoutHooks"
		clientAdvice    = "pass a client without that hook"
		skippedHook     = "the Locker does not apply that hook to its keys"
		renameAdvice    = "pass a client without that hook, and change your lock names"
	)
	needTenant := func(redis.Cmder) { panic("no tenant") }
	var (
		prefixes       = keyAffixHook("prod:", "")
		prefixesSingle = hook{single: prefixes.single}
		harmless       = hook{single: func(redis.Cmder) {}, pipelined: func(redis.Cmder) {}}
		panics         = hook{single: needTenant, pipelined: needTenant}
		panicsSingle   = hook{single: needTenant}
		panicsOnKeys   = hook{single: keyRewritingHook(func(string) string { panic("no tenant") }).single}
		keyPrefix      = redlock.WithKeyPrefix("prod:lock:")
		withoutHooks   = redlock.WithoutHooks()
		bestEffort     = redlock.WithBestEffort()
		namespace      = redlock.WithNamespace("prod:")
	)
	for name, tc := range map[string]struct {
		client func(hook) redis.UniversalClient
		hook   hook
		option redlock.Option
		// If both are empty, the constructor must succeed without a warning about hooks.
		wantWarning, wantError string
	}{
		"routed, harmless hook":        {client: routedClient, hook: harmless},
		"routed, prefix":               {client: routedClient, hook: prefixes, wantError: namespaceAdvice},
		"routed, prefix, wrapped":      {client: wrappedRoutedClient, hook: prefixes, wantError: namespaceAdvice},
		"routed, prefix, WithoutHooks": {client: routedClient, hook: prefixes, option: withoutHooks, wantError: namespaceAdvice},
		"routed, prefix, namespace":    {client: routedClient, hook: prefixes, option: namespace},
		"routed, prefix, best effort":  {client: routedClient, hook: prefixes, option: bestEffort},
		"routed, prefix, key prefix":   {client: routedClient, hook: prefixes, option: keyPrefix, wantError: "from WithKeyPrefix"},
		"routed, suffix":               {client: routedClient, hook: keyAffixHook("", ":prod"), wantError: renameAdvice},
		"routed, panic":                {client: routedClient, hook: panics, wantWarning: skippedHook},
		"routed, panic, best effort":   {client: routedClient, hook: panics, option: bestEffort, wantError: clientAdvice},

		"voters, prefix":               {client: clusterClient, hook: prefixes, wantError: namespaceAdvice},
		"voters, prefix, WithoutHooks": {client: clusterClient, hook: prefixes, option: withoutHooks, wantError: namespaceAdvice},
		"voters, prefix, namespace":    {client: clusterClient, hook: prefixes, option: namespace},
		"voters, harmless hook":        {client: clusterClient, hook: harmless},
		"voters, hash tag":             {client: clusterClient, hook: keyAffixHook("{prod}:", ""), wantError: renameAdvice},
		"voters, suffix":               {client: clusterClient, hook: keyAffixHook("", ":prod"), wantError: renameAdvice},
		"voters and servers, prefix":   {client: clusterWithBothHooks, hook: prefixes},
		"voters, panic":                {client: clusterClient, hook: panics, wantWarning: skippedHook},

		"servers, prefix":               {client: clusterWithServerHook, hook: prefixes},
		"servers, prefix, WithoutHooks": {client: clusterWithServerHook, hook: prefixes, option: withoutHooks, wantError: namespaceAdvice},
		"servers, single prefix":        {client: clusterWithServerHook, hook: prefixesSingle, wantError: namespaceAdvice},
		"servers, panic on keys":        {client: clusterWithServerHook, hook: panicsOnKeys, wantWarning: skippedHook},
		"servers, single panic":         {client: clusterWithServerHook, hook: panicsSingle, wantError: skipAdvice},
		"servers, panic, WithoutHooks":  {client: clusterWithServerHook, hook: panics, option: withoutHooks},

		"whole cluster, single prefix": {client: clusterClient, hook: prefixesSingle, option: bestEffort, wantError: namespaceAdvice},
		"whole cluster, panic":         {client: clusterClient, hook: panics, option: bestEffort, wantError: clientAdvice},
		"ring, single prefix":          {client: ringClient, hook: prefixesSingle, option: bestEffort, wantError: namespaceAdvice},
		"ring, panic":                  {client: ringClient, hook: panics, option: bestEffort, wantError: clientAdvice},

		"plain, panic":               {client: plainClient, hook: panics, wantError: skipAdvice},
		"plain, pipeline panic":      {client: plainClient, hook: hook{pipelined: needTenant}, wantError: skipAdvice},
		"plain, single panic":        {client: plainClient, hook: panicsSingle, wantWarning: skippedHook},
		"plain, panic, WithoutHooks": {client: plainClient, hook: panics, option: withoutHooks},
		"wrapped, single panic":      {client: wrappedClient, hook: panicsSingle, wantError: clientAdvice},
	} {
		t.Run(name, func(t *testing.T) {
			// go-redis holds a mutex while it retries a Sentinel, which would stop the clock of a synctest bubble.
			t.Parallel()
			client := tc.client(tc.hook)
			defer client.Close()
			var log logBuffer
			locker, err := redlock.NewUniversal(client, tc.option, log.option(),
				redlock.WithNodeTimeout(10*time.Millisecond))
			if err == nil {
				defer locker.Close()
			}
			if tc.wantError != "" {
				if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(err.Error(), tc.wantError) {
					t.Errorf("got %v, want ErrConfig with %q", err, tc.wantError)
				}
				return
			}
			require.NoError(t, err)
			if tc.wantWarning == "" {
				log.assertCount(t, 0, "hook")
			} else {
				log.assertCount(t, 1, tc.wantWarning)
			}
		})
	}
}

// The only single commands that a Locker causes are those that set up a connection, and they have no keys.
func TestWrappedClientWorksIfOnlySingleCommandsWithKeysPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		needsTenant := hook{single: keyRewritingHook(func(string) string { panic("no tenant") }).single}
		locker := newLocker(t, wrapClients(newClients(t, newFleet(t), needsTenant)))
		require.NoError(t, locker.Do(t.Context(), "job", doNothing))
	})
}

// A hook that enforces a key prefix panics on the plain sample key, but never on the keys of a Locker in that namespace.
func TestHookMayRejectKeysOutsideTheNamespace(t *testing.T) {
	requiresPrefix := keyRewritingHook(func(key string) string {
		if !strings.HasPrefix(key, "prod:") {
			panic("foreign key " + key)
		}
		return key
	})
	synctest.Test(t, func(t *testing.T) {
		clients := newClients(t, newFleet(t), requiresPrefix)
		assertNewFails(t, "foreign key", clients)
		// The library's own records lack the key prefix, so the hook would panic in the background.
		assertNewFails(t, "foreign key", clients, redlock.WithKeyPrefix("prod:"))
		var log logBuffer
		locker := newLocker(t, clients, redlock.WithNamespace("prod:"), log.option())
		require.NoError(t, locker.Do(t.Context(), "job", doNothing))
		log.assertCount(t, 0, "does not apply that hook")
	})
}

// The constructor probes hooks with a sample command. A successful script always has a non-nil result, so the sample
// needs one too.
func TestHookMayInspectTheResultOfTheSampleCommand(t *testing.T) {
	inspect := func(cmds []redis.Cmder) {
		if cmd := cmds[0].(*redis.Cmd); cmd.Name() == "eval" && cmd.Err() == nil {
			_ = reflect.TypeOf(cmd.Val()).Kind()
		}
	}
	synctest.Test(t, func(t *testing.T) {
		clients := newClients(t, newFleet(t))
		clients[0].AddHook(resultHook{change: inspect})
		require.NoError(t, newLocker(t, clients).Do(t.Context(), "job", doNothing))
	})
}
