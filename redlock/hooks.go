package redlock

import (
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
)

// WithoutHooks prevents the go-redis clients' hooks from running on the Locker's connections.
//
// Use it if your clients have a tracing hook, such as redisotel. The Locker batches several calls into one pipeline,
// which may outlive those calls, so hooks do not receive a caller's context and every pipeline would start a separate
// trace. To trace locks, use the github.com/quorumlock/redlock/otel module instead. WithoutHooks is also needed if a
// hook panics without a request context, which otherwise causes the constructor to return [ErrConfig].
//
// Dial hooks are skipped as well. If a DialHook controls how the server is reached, move that logic to the client's
// Dialer.
//
// To detect key prefixes, the constructor passes one sample command through each client's hooks. The command appears in
// traces but is not sent to a server. If the hooks add a prefix, include it at the start of [WithNamespace] so that
// lock keys remain the same; otherwise the constructor returns [ErrConfig]. It also returns ErrConfig if it cannot
// bypass the client, which is the case for a wrapped client and for a ClusterClient or Ring used as a single node.
func WithoutHooks() Option {
	return func(c *config) { c.SkipsHooks = true }
}

// nodeOfClient returns the node for an application's client, with the choice of [WithoutHooks].
func nodeOfClient(s *settings.Locker, client redis.UniversalClient, options nodeapi.Options) nodeapi.Node {
	if !s.SkipsHooks {
		return redisnode.New(client, options)
	}
	plain := client.(*redis.Client) // clientReview has refused any other type.
	return redisnode.WithoutHooks(plain, options)
}
