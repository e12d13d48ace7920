package upstream

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

// connectResult is what one call of Connect has returned.
type connectResult struct {
	conn *Conn
	err  error
}

// ConnectWithHedges is Connect for a handshake that waits seconds for a silent server (R7). The caller must cancel ctx
// afterwards.
//
// The answer may never come, as when a proxy has lost its backend or a master is paused for its failover. Held locks
// would expire during that wait. Additional handshakes, called hedges, therefore run concurrently with the first, and
// the earliest result is used.
func (s *Server) ConnectWithHedges(ctx context.Context, onReply func()) (*Conn, error) {
	results := make(chan connectResult)
	decided := make(chan struct{})
	defer close(decided)
	connect := func() {
		conn, err := s.Connect(ctx, onReply)
		select {
		case results <- connectResult{conn: conn, err: err}:
		case <-decided:
			if conn != nil {
				conn.Close(false)
			}
		}
	}
	s.options.Goroutines.Go(connect)
	hedgeIsDue := time.NewTicker(s.options.HedgeInterval)
	defer hedgeIsDue.Stop()
	for {
		select {
		case result := <-results:
			return result.conn, result.err
		case <-hedgeIsDue.C:
			s.options.Goroutines.Go(func() {
				if s.prepareHedge() {
					connect()
				}
			})
		case <-s.hedgeNow:
			s.options.Goroutines.Go(connect)
		}
	}
}

// prepareHedge reports whether a hedge that is due may begin. With TLS, it may only if the address leads to another
// server by now, because the handshakes of many clients would keep a small server down.
func (s *Server) prepareHedge() bool {
	if !s.target.TLS {
		return true
	}
	client, ok := s.client.(driver.HandshakeLimiter)
	return ok && client.DialAnotherServer()
}

// HedgeNow makes a waiting [Server.ConnectWithHedges] start another handshake immediately. It returns false if no call
// is waiting. It does not block or use the mutex.
func (s *Server) HedgeNow() bool {
	select {
	case s.hedgeNow <- struct{}{}:
		return true
	default:
		return false
	}
}
