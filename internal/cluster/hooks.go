package cluster

import (
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/goredis/userclient"
)

// withCompleteDialer takes a new client from the program's factory, and returns one whose Dialer includes the dial hooks.
// This package wraps and replaces that Dialer. Hooks outside it would get addresses that name no server and connections
// that stand for errors, and a connection that a hook makes by itself would lack the wrappers.
func withCompleteDialer(original *redis.Client, skipsHooks bool) *redis.Client {
	hooks, _ := userclient.Hooks(original)
	hasHooks := len(hooks) > 0
	if skipsHooks {
		hooks = nil
	}
	options := original.Options()
	options.Dialer = driver.WithoutDialErrors(userclient.Dialer(options, hooks))
	// The connections of that Dialer have deadlines, even if the program's have none.
	options.ReadTimeout = max(options.ReadTimeout, 0)
	options.WriteTimeout = max(options.WriteTimeout, 0)
	if !hasHooks {
		return original
	}

	// go-redis cannot remove a hook from a client.
	_ = original.Close()
	copied := *options
	copied.MaxRetries = -1 // go-redis has stored that as 0, which would now mean the default.
	copied.PushNotificationProcessor = nil
	client := redis.NewClient(&copied)
	for _, hook := range hooks {
		client.AddHook(withoutDialHook{Hook: hook})
	}
	return client
}

type withoutDialHook struct{ redis.Hook }

func (withoutDialHook) DialHook(next redis.DialHook) redis.DialHook { return next }
