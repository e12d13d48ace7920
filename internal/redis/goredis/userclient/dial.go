package userclient

import (
	"context"
	"net"
	"slices"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

// Dialer returns a function that dials as a client with these options and hooks does. Its connections have deadlines.
func Dialer(options *redis.Options, hooks []redis.Hook) driver.DialFunc {
	dial := options.Dialer
	if len(hooks) > 0 {
		dial = withDialHooks(dial, hooks)
	}
	// go-redis stores the timeout -2, with which it sets no deadlines, as -1.
	if options.ReadTimeout < 0 || options.WriteTimeout < 0 {
		dial = withDeadlines(dial)
	}
	return dial
}

// dialedKey is the key of the context value in which the Dialer below the hooks leaves its connection.
type dialedKey struct{}

func withDialHooks(dial driver.DialFunc, hooks []redis.Hook) driver.DialFunc {
	hooked := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if dialed, ok := ctx.Value(dialedKey{}).(*atomic.Pointer[net.Conn]); ok && err == nil {
			dialed.Store(&conn)
		}
		return conn, err
	}
	for _, hook := range slices.Backward(hooks) {
		if wrapped := hook.DialHook(hooked); wrapped != nil {
			hooked = wrapped
		}
	}
	// canSkipHooks says that the Dialer has made the last connection. Otherwise only a hook may know the way.
	var canSkipHooks atomic.Bool
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if driver.SkipsHooks(ctx) && canSkipHooks.Load() {
			conn, err := dial(ctx, network, addr)
			canSkipHooks.Store(err == nil)
			return conn, err
		}
		var dialed atomic.Pointer[net.Conn]
		conn, err := hooked(context.WithValue(ctx, dialedKey{}, &dialed), network, addr)
		inner := dialed.Load()
		canSkipHooks.Store(inner != nil)
		if err == nil && inner != nil && hidesSocket(conn) {
			return hookedConn{Conn: conn, inner: *inner}, nil
		}
		return conn, err
	}
}

// hidesSocket reports whether driver.ResetOnClose would miss the socket of a connection.
func hidesSocket(conn net.Conn) bool {
	switch conn.(type) {
	case interface{ SetLinger(int) error }, interface{ NetConn() net.Conn }, driver.NoConn:
		return false
	}
	return true
}

// hookedConn is a connection that a hook may have wrapped, as one does that counts bytes.
type hookedConn struct {
	net.Conn
	inner net.Conn
}

// NetConn returns the connection below the hooks, so that it can be reset.
func (c hookedConn) NetConn() net.Conn { return c.inner }
