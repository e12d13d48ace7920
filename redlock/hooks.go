package redlock

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/cluster"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/goredis"
	"github.com/quorumlock/redlock/internal/goredis/userclient"
	"github.com/quorumlock/redlock/internal/settings"
	"github.com/quorumlock/redlock/node"
)

// WithoutHooks keeps the hooks of the go-redis clients off the Locker's connections. Use it with a hook for tracing, such
// as that of redisotel. One pipeline serves several calls and may outlast them, so hooks get no caller's context, and each
// pipeline would start a trace of its own. The module github.com/quorumlock/redlock/otel makes spans for locks instead.
//
// A DialHook is left out too: if it chooses the way to the server, make it the client's Dialer.
//
// The constructor passes one command through the hooks of each client, which a tracer records but no server gets. If they
// put a prefix before its key, put that prefix before the text of [WithNamespace], so that the locks keep their keys. The
// constructor returns [ErrConfig] for a namespace without it. It also does if requests have to go through the client: with a
// struct around one, or with a ClusterClient or Ring as one node.
func WithoutHooks() Option {
	return func(c *config) { c.SkipsHooks = true }
}

var errHooksUnavoidable = errors.New("WithoutHooks needs connections of the Locker's own, and requests go through this client: " +
	"pass the *redis.Client itself if there is one (node.Unwrap), or leave the option out and pass a client without hooks")

const wrapperWarning = "redlock: requests go through the pool and the hooks of a struct around a client, " +
	"so a full pool can cost locks, waiting calls are not woken, and the checks of idle nodes are traced: pass the *redis.Client itself"

// reviewClient looks at the way that requests would take through a client. It records the prefix of its hooks in s, and
// returns a line for the log, or an error if the Locker must not use the client.
func reviewClient(s *settings.Locker, client redis.UniversalClient) (warning string, err error) {
	_, hasOwnConnections := client.(*redis.Client)
	if s.SkipsHooks && !hasOwnConnections {
		return "", errHooksUnavoidable
	}
	inner, isPlain := goredis.Unwrap(client).(*redis.Client)
	if !isPlain {
		return "", nil
	}
	switch mismatch := compareKeys(s, inner); {
	case mismatch != nil && s.SkipsHooks:
		return "", mismatch
	case mismatch != nil:
		// Lockers exclude each other with such a hook, so a program that has no other locks must keep working.
		return "redlock: " + mismatch.Error(), nil
	case !hasOwnConnections:
		return wrapperWarning, nil
	}
	return "", nil
}

// reviewClientsOfServers is reviewClient for the hooks that the option NewClient of a ClusterClient adds.
// It drops the warning, because voters have keys of their own, and so exclude no other library in any case.
func reviewClientsOfServers(s *settings.Locker, program *redis.ClusterClient) error {
	const skipsHooks = false
	client := cluster.FromOptions(program.Options(), s.NodeTimeout, skipsHooks).NewSlotClient(0)
	defer client.Close()
	if _, err := reviewClient(s, client); err != nil {
		return errs.Config([]error{err})
	}
	return nil
}

// compareKeys returns an error if the hooks change the keys of single commands, as redsync sends them, but not the Locker's.
// If they give both a prefix, it records that in s.
func compareKeys(s *settings.Locker, client *redis.Client) error {
	const key = userclient.SampleKey
	ctx, cancel := context.WithTimeout(context.Background(), s.NodeTimeout)
	defer cancel()
	hooks, _ := userclient.Hooks(client)
	keyOfOthers := userclient.KeyOfCommand(ctx, hooks)
	if keyOfOthers == key {
		return nil
	}
	prefix, isPrefixed := strings.CutSuffix(keyOfOthers, key)
	if !isPrefixed {
		prefix = ""
	}
	if !s.SkipsHooks && userclient.KeyInPipeline(ctx, hooks) == keyOfOthers {
		s.Keys.HookPrefix = prefix
		return nil
	}
	if isPrefixed && strings.HasPrefix(string(s.Keys.Namespace), prefix) {
		return nil
	}
	advice := "let the hook change pipelines too, and do not use WithoutHooks"
	if isPrefixed {
		advice = fmt.Sprintf("use WithNamespace(%q)", prefix+string(s.Keys.Namespace))
	}
	return fmt.Errorf("a hook turns the key %q into %q, but not for this Locker, "+
		"which therefore does not exclude programs that lock through the hook: %s", key, keyOfOthers, advice)
}

// nodeOfClient is node.New with the choice of [WithoutHooks].
func nodeOfClient(s *settings.Locker, client redis.UniversalClient, options node.Options) *node.Redis {
	if !s.SkipsHooks {
		return node.New(client, options)
	}
	plain := client.(*redis.Client) // reviewClient has refused any other type.
	return node.NewClient(goredis.NewWithoutHooks(plain, options.Timeout, options.Number), options)
}
