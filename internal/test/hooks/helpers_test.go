package hooks

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	_ "github.com/quorumlock/redlock/internal/test/nodns"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// hook is a redis.Hook. Each of its functions may be nil.
type hook struct {
	dial func(next redis.DialHook) redis.DialHook
	// single is called for each command outside a pipeline, and pipelined for each command in a pipeline.
	single, pipelined func(redis.Cmder)
}

func (h hook) DialHook(next redis.DialHook) redis.DialHook {
	if h.dial == nil {
		return next
	}
	return h.dial(next)
}

func (h hook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	if h.single == nil {
		return next
	}
	return func(ctx context.Context, cmd redis.Cmder) error {
		h.single(cmd)
		return next(ctx, cmd)
	}
}

func (h hook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	if h.pipelined == nil {
		return next
	}
	return func(ctx context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			h.pipelined(cmd)
		}
		return next(ctx, cmds)
	}
}

// keyAffixHook returns a hook that adds a prefix and a suffix to the keys of scripts.
func keyAffixHook(prefix, suffix string) hook {
	return keyRewritingHook(func(key string) string { return prefix + key + suffix })
}

// keyRewritingHook returns a hook that changes the keys of scripts.
func keyRewritingHook(change func(key string) string) hook {
	rewrite := func(cmd redis.Cmder) {
		if !strings.HasPrefix(cmd.Name(), "eval") {
			return
		}
		keys := cmd.Args()[3:][:cmd.Args()[2].(int)]
		for i, key := range keys {
			keys[i] = change(key.(string))
		}
	}
	return hook{single: rewrite, pipelined: rewrite}
}

func newFleet(t *testing.T) *redlocktest.Fleet { return redlocktest.New(t, 3, redlocktest.Piped()) }

func newClients(t *testing.T, fleet *redlocktest.Fleet, hooks ...hook) []redis.UniversalClient {
	var clients []redis.UniversalClient
	for _, n := range fleet.Nodes() {
		client := redis.NewClient(n.Options())
		t.Cleanup(func() { _ = client.Close() })
		for _, hook := range hooks {
			client.AddHook(hook)
		}
		clients = append(clients, client)
	}
	return clients
}

// wrapClients embeds each client in a struct. That hides its type, so a Locker has to use the client's own pool.
func wrapClients(clients []redis.UniversalClient) []redis.UniversalClient {
	var wrappers []redis.UniversalClient
	for _, client := range clients {
		wrappers = append(wrappers, struct{ redis.UniversalClient }{client})
	}
	return wrappers
}

func newLocker(t *testing.T, clients []redis.UniversalClient, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	locker, err := redlock.New(clients, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = locker.Close() })
	return locker
}

func doNothing(context.Context, *redlock.Lock) error { return nil }

// assertNewFails checks that redlock.New returns an ErrConfig that contains advice.
func assertNewFails(t *testing.T, advice string, clients []redis.UniversalClient, opts ...redlock.Option) {
	t.Helper()
	locker, err := redlock.New(clients, opts...)
	if err == nil {
		_ = locker.Close()
	}
	if !errors.Is(err, redlock.ErrConfig) || !strings.Contains(err.Error(), advice) {
		t.Errorf("got %v, want ErrConfig with %q", err, advice)
	}
}

func assertHeld(t *testing.T, locker *redlock.Locker, name string) {
	t.Helper()
	if _, err := locker.TryLock(t.Context(), name); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("TryLock(%q): got %v, want ErrHeld", name, err)
	}
}

// logBuffer collects the log of a Locker.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) option() redlock.Option {
	return redlock.WithLogger(slog.New(slog.NewTextHandler(b, nil)))
}

func (b *logBuffer) assertCount(t *testing.T, count int, text string) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if strings.Count(b.text.String(), text) != count {
		t.Errorf("want %q %d times in the log:\n%s", text, count, &b.text)
	}
}
