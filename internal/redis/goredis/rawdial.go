package goredis

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// DialRaw implements servercheck.RawDialer.
func (c *ownConnectionsClient) DialRaw(ctx context.Context) (net.Conn, error) {
	return c.options.Dialer(ctx, c.options.Network, c.options.Addr)
}

// DialRaw implements servercheck.RawDialer, if the borrowed client is a wrapper around a *redis.Client.
func (b *borrowedClient) DialRaw(ctx context.Context) (net.Conn, error) {
	inner, ok := userclient.Unwrap(b.client).(*redis.Client)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	options := inner.Options()
	hooks := userclient.Hooks(inner)
	return userclient.Dialer(options, hooks)(ctx, options.Network, options.Addr)
}

// FindPeer implements driver.PeerFinder. It avoids the hooks, since it is a part of the periodic check. It serves only
// behind Sentinel, where the Dialer ignores any address that a hook might give it.
func (c *ownConnectionsClient) FindPeer(ctx context.Context) (string, error) {
	conn, err := c.dialer.Dial(driver.WithoutHooks(ctx), c.options.Network, c.options.Addr)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if failed, ok := conn.(driver.NoConn); ok {
		return "", failed.Err
	}
	return fmt.Sprint(conn.RemoteAddr()), nil
}
