package upstream

import (
	"context"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
)

// maxConnectTries limits the closed connections that one connect tries. It exceeds the number of idle connections
// that the go-redis adapter keeps.
const maxConnectTries = 4

// CanGuard returns an error if the server lacks something that the restart guard needs. It changes
// nothing on the server.
func (s *Server) CanGuard(ctx context.Context) error {
	conn := s.client.Connect()
	server, err := servercheck.DescribeForGuard(ctx, conn)
	conn.Close(err == nil)
	if err != nil {
		return nodeerror.WithoutPassword(err)
	}
	return server.CheckDataIdentity(s.options.Witness)
}

// Connect makes a connection and performs the handshake. onReply, if set, is called after each round trip of the
// handshake, so that the caller can restart its timeout.
//
// The client's pool may hand out idle connections that the server has closed; go-redis cannot check them under TLS. The
// application's pool may also have some to an old master. Each failed handshake removes at least one from the pool,
// so Connect tries again.
func (s *Server) Connect(ctx context.Context, onReply func()) (*Conn, error) {
	for tries := 1; ; tries++ {
		conn, err := s.connectOnce(ctx, onReply)
		if s.adaptToProxy(err) {
			continue
		}
		isOldMaster := err == nodeerror.ErrReplica || err == errReplacedMaster
		isStale := nodeerror.IsClosedByServer(err) || isOldMaster && s.mayDrainPool()
		mayHaveBeenIdle := isStale && s.everWorked.Load()
		if !mayHaveBeenIdle || tries == maxConnectTries || ctx.Err() != nil {
			return conn, err
		}
	}
}

// connectOnce takes one connection from the client, and performs the handshake.
func (s *Server) connectOnce(ctx context.Context, onReply func()) (*Conn, error) {
	conn := &Conn{raw: s.client.Connect(), facts: s.Facts}
	if !s.target.Pooled {
		conn.duplex, _ = conn.raw.(driver.DuplexConn)
	}
	if s.omitsHandshake.Load() {
		return conn, nil
	}
	conn.onReply = onReply
	err := s.handshake(ctx, conn)
	conn.onReply = nil
	if s.slot != nil {
		s.slot.recordLayoutVerdict(err)
	}
	if err != nil {
		_, conn.serverRejected = nodeerror.Explain(err)
		conn.Close(false)
		return nil, nodeerror.InHandshake(err)
	}
	s.everWorked.Store(true)
	return conn, nil
}
