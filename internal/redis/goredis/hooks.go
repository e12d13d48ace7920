package goredis

import (
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// programHooks are the hooks that the application's client had when the adapter was made. Later ones never run: one
// that changes keys would otherwise begin to do so at any new connection, while locks are held under the old keys.
type programHooks struct {
	list []redis.Hook
	// areUnreadable says that this version of go-redis does not show them. Only those for pipelines run then. The
	// constructors of a Locker refuse such a client, but New cannot return an error.
	areUnreadable bool
}

func programHooksOf(client *redis.Client) programHooks {
	return programHooks{list: userclient.Hooks(client), areUnreadable: !userclient.CanReadHooks(client)}
}

// newHookedConn returns a redis.Conn that has the application's hooks. Nothing may be sent on its own connection.
func (c *ownConnectionsClient) newHookedConn() *redis.Conn {
	if c.programHooks.areUnreadable {
		return c.userClient.Conn()
	}
	conn := c.subscriptionClient.Conn() // Any client without hooks of the application would do.
	for _, hook := range c.programHooks.list {
		conn.AddHook(hook)
	}
	return conn
}

// HasHooks implements driver.Hooked.
func (c *ownConnectionsClient) HasHooks() bool {
	return c.programHooks.areUnreadable || len(c.programHooks.list) > 0
}

// HasHooks implements driver.Hooked. A wrapper can do all that a hook can.
func (b *borrowedClient) HasHooks() bool { return true }

// CanSkipHooks implements driver.HookSkipper. The stream never opens if a hook answers by itself or sends through another
// client, and such a hook has to run.
func (c *dedicatedConn) CanSkipHooks() bool { return c.stream.isOpen() }
