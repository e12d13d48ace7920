package cluster

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// serverClient is the client of one server. It runs one query at a time, each on a new connection. An open connection
// might lead to a server that has lost its address, and every Locker would keep one to every member of the cluster.
type serverClient struct {
	destination destination
	client      *redis.Client
	// dial is the Dialer with which client was created.
	dial driver.DialFunc
	// latestQuery is cancelled when the latest query returns. It is nil before the first query. go-redis reads it on a
	// goroutine that may outlast the query.
	latestQuery atomic.Pointer[context.Context]
}

func newServerClient(to destination, client *redis.Client) *serverClient {
	s := &serverClient{destination: to, client: client, dial: client.Options().Dialer}
	client.Options().Dialer = driver.WithoutDialErrors(s.dialForQuery)
	replaceStreamingCredentials(client.Options())
	return s
}

// replaceStreamingCredentials makes a client ask its streaming provider once for each connection. go-redis 9.17 would
// keep the listener and the buffers of every connection that it has found closed, which is 64 KB for each query.
func replaceStreamingCredentials(options *redis.Options) {
	stream := options.StreamingCredentialsProvider
	if stream == nil {
		return
	}
	options.StreamingCredentialsProvider = nil
	options.CredentialsProviderContext = func(ctx context.Context) (user, password string, err error) {
		return userclient.CurrentCredentials(ctx, stream)
	}
}

// query calls send, which must send one command or pipeline with the given context, and returns its error.
func (s *serverClient) query(ctx context.Context, send func(context.Context, *redis.Client) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.latestQuery.Store(&ctx)
	err := send(ctx, s.client)
	if errors.Is(err, net.ErrClosed) && ctx.Err() == nil {
		// go-redis has used the connection of an earlier query. That happens if its dial ended late, and on Windows, where
		// go-redis does not inspect idle connections.
		return send(ctx, s.client)
	}
	return err
}

// dialForQuery returns a connection that is closed when the query ends. go-redis does not interrupt a read when its
// context is cancelled. The dial ends with the query too, or it would occupy the pool that later queries need.
func (s *serverClient) dialForQuery(ctx context.Context, network, addr string) (net.Conn, error) {
	latestQuery := s.latestQuery.Load()
	if latestQuery == nil {
		return nil, net.ErrClosed
	}
	query := *latestQuery
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopWatchingQuery := context.AfterFunc(query, cancel)
	defer stopWatchingQuery()
	conn, err := s.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(query, func() { _ = conn.Close() })
	if query.Err() != nil {
		// go-redis may hand this result to the next query, which must not mistake it for a failure of the server.
		return singleUseConn{Conn: driver.NoConn{Err: net.ErrClosed}}, nil
	}
	return singleUseConn{Conn: withTLSAlerts(conn)}, nil
}

// singleUseConn fails the check that go-redis makes before it reuses an idle connection. go-redis skips that check for
// a connection without a SyscallConn method, and the application's hooks would then see a command fail.
type singleUseConn struct{ net.Conn }

func (singleUseConn) SyscallConn() (syscall.RawConn, error) { return nil, net.ErrClosed }
