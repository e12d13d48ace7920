package goredis

import (
	"context"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/goredis/resp"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// errNoHello stands for the reply of a server without HELLO.
const errNoHello = resp.ServerError("ERR unknown command 'hello'")

// OmitHello implements driver.HelloOmitter.
func (c *ownConnectionsClient) OmitHello() { c.helloHook.omitsHello.Store(true) }

// OmitHelloOn makes a client log in with AUTH, as on a server that does not know HELLO.
func OmitHelloOn(client *redis.Client) {
	hook := &helloHook{}
	hook.omitsHello.Store(true)
	client.AddHook(hook)
}

// helloHook can refuse HELLO in place of the server. go-redis has no option to leave that command out, and a proxy
// such as twemproxy closes the connection on it.
type helloHook struct {
	userclient.NoHook
	omitsHello atomic.Bool
}

func (h *helloHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if h.omitsHello.Load() && cmd.Name() == "hello" {
			return errNoHello
		}
		return next(ctx, cmd)
	}
}
