package redlock

import (
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/node"
)

// WithoutHooks keeps the hooks of the go-redis clients off the Locker's connections. Use it with a hook for tracing, such
// as that of redisotel. One pipeline serves several calls and may outlast them, so hooks get no caller's context, and each
// pipeline would start a trace of its own. The module github.com/quorumlock/redlock/otel makes spans for locks instead.
//
// Also use it with a hook that panics without a request's context, for which the constructor otherwise returns [ErrConfig].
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

// nodeOfClient is node.New with the choice of [WithoutHooks].
func nodeOfClient(s *settings.Locker, client redis.UniversalClient, options node.Options) *node.Redis {
	if !s.SkipsHooks {
		return node.New(client, options)
	}
	plain := client.(*redis.Client) // clientReview has refused any other type.
	return node.NewClient(goredis.NewWithoutHooks(plain, options.Timeout, options.Number), options)
}
