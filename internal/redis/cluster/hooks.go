package cluster

import (
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// moveDialHooksIntoDialer makes the Dialer of a new client from the application's factory include its dial hooks. This
// package wraps and replaces that Dialer. Hooks outside it would get addresses that name no server and connections that
// stand for errors, and a connection that a hook makes by itself would lack the wrappers.
func moveDialHooksIntoDialer(client *redis.Client) {
	hooks := userclient.Hooks(client)
	userclient.RemoveDialHooks(client)
	options := client.Options()
	options.Dialer = driver.WithoutDialErrors(userclient.Dialer(options, hooks))
	// The connections of that Dialer have deadlines even if the application's have none. With 0, go-redis sets those of
	// a context.
	options.ReadTimeout = max(options.ReadTimeout, 0)
	options.WriteTimeout = max(options.WriteTimeout, 0)
}
