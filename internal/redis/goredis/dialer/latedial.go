package dialer

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

// pendingDial is a dial that runs apart from its request, so that it can outlast it.
type pendingDial struct {
	began time.Time
	// repeatsHandshake says that the dial has TLS but does not yield to late dials, because a lock is about to expire.
	repeatsHandshake bool
	// whileWanted is the context of the dial, and giveUp ends it. That leaves a connection open.
	whileWanted context.Context
	giveUp      context.CancelFunc
	// server is the IP address and port that the dial has reached. It is nil until then, and always without TLS.
	server atomic.Pointer[string]
	// yieldedTo is the late dial whose server this dial would have reached too, or nil.
	yieldedTo atomic.Pointer[pendingDial]
	// finished is closed when conn and err are set.
	finished chan struct{}
	conn     net.Conn
	err      error
	// noLongerLate is closed when the dial is removed from the lateDials.
	noLongerLate chan struct{}
}

func (p *pendingDial) hasReached(server string) bool {
	own := p.server.Load()
	return own != nil && *own == server
}

// hasConn reports whether the dial has succeeded. A Dialer may report its failure as a driver.NoConn.
func (p *pendingDial) hasConn() bool {
	select {
	case <-p.finished:
		_, hasFailed := p.conn.(driver.NoConn)
		return p.err == nil && !hasFailed
	default:
		return false
	}
}

// discard ends the dial, and closes its connection if it makes one. It does not block.
func (p *pendingDial) discard() {
	p.giveUp()
	go func() {
		<-p.finished
		if p.err == nil {
			_ = p.conn.Close()
		}
	}()
}

// lateDials holds the dials that have outlasted their requests. Each stays until it has failed or run out of time, or
// its connection has been taken or closed.
type lateDials struct {
	mu    sync.Mutex
	dials []*pendingDial
}

// add reports whether it has added the dial. One late dial is enough, and more would pile up while a host is down. The
// exceptions are a dial that has begun a TLS handshake with a server that no other has reached, and one that repeats
// a handshake on purpose.
func (l *lateDials) add(dial *pendingDial) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	server := dial.server.Load()
	hasSameServer := func(other *pendingDial) bool { return other.hasReached(*server) }
	hasOwnServer := server != nil && !slices.ContainsFunc(l.dials, hasSameServer)
	if len(l.dials) > 0 && !hasOwnServer && !dial.repeatsHandshake {
		return false
	}
	l.dials = append(l.dials, dial)
	return true
}

// remove does nothing if the dial has been removed before.
func (l *lateDials) remove(dial *pendingDial) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.dials, dial); i >= 0 {
		l.dials = slices.Delete(l.dials, i, i+1)
		close(dial.noLongerLate)
	}
}

// find returns the first late dial that matches, or nil.
func (l *lateDials) find(matches func(*pendingDial) bool) *pendingDial {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.dials, matches); i >= 0 {
		return l.dials[i]
	}
	return nil
}

// giveUpReplacedBy ends the late dials that a successful one has overtaken. They probably lead to an old master, even
// if that has the same address, as behind a proxy. It does nothing if the server of the successful dial is unknown.
func (l *lateDials) giveUpReplacedBy(successful *pendingDial) {
	if successful.server.Load() == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, dial := range l.dials {
		if dial.began.Before(successful.began) {
			dial.giveUp()
		}
	}
}
