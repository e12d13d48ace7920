package dialer

import (
	"context"
	"net/http/httptrace"
	"sync/atomic"
)

// dialTrace learns which server a dial has reached, before its TLS handshake begins. The application's Dialer hides
// that behind a host name, a Sentinel or a cluster. But a net.Dialer reports each TCP connection to the hooks in its
// context, and package httptrace is the public way to set those.
//
// A server is an IP address and a port, so all servers behind one proxy count as one. The connections on which a Dialer
// asks a cluster or a Sentinel are not reported, because the pools of go-redis dial with contexts of their own. The
// exception is the subscription to a newly chosen Sentinel, and the connection to the master follows that.
type dialTrace struct {
	// isReported says that the application's Dialer has called the hooks. One that ignores its context never does.
	isReported atomic.Bool
	// lastServer is the server that was reached last, or nil.
	lastServer atomic.Pointer[string]
}

// avoidance names the servers with which a dial must not begin a TLS handshake.
type avoidance struct {
	// lateDials stands for the servers that late dials have reached.
	lateDials bool
	// server is a further one, or "".
	server string
}

// follow returns the context of a dial with hooks that record its server. They end the dial if that is to be avoided.
func (t *dialTrace) follow(dial *pendingDial, late *lateDials, avoided avoidance) context.Context {
	endIfAvoided := func(server string) (hasEnded bool) {
		var otherDial *pendingDial
		if avoided.lateDials {
			otherDial = late.find(func(other *pendingDial) bool { return other != dial && other.hasReached(server) })
		}
		if otherDial == nil && server != avoided.server {
			return false
		}
		dial.yieldedTo.Store(otherDial)
		dial.giveUp()
		return true
	}
	return httptrace.WithClientTrace(dial.whileWanted, &httptrace.ClientTrace{
		ConnectStart: func(_, server string) {
			t.isReported.Store(true)
			endIfAvoided(server)
		},
		ConnectDone: func(_, server string, err error) {
			// A late dial may have reached the server meanwhile.
			if err == nil && !endIfAvoided(server) {
				dial.server.Store(&server)
				t.lastServer.Store(&server)
			}
		},
	})
}

// withConnectHook returns the context for a dial that calls onConnected when it has made a TCP connection.
func withConnectHook(ctx context.Context, onConnected func()) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) {
		if err == nil {
			onConnected()
		}
	}})
}
