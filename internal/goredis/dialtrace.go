package goredis

import (
	"context"
	"net/http/httptrace"
	"sync/atomic"
)

// dialTrace learns which server a dial has reached, before its TLS handshake ends. The program's Dialer hides that
// behind a host name, a Sentinel or a cluster. But a net.Dialer reports each TCP connection to the hooks in its context,
// and package httptrace is the public way to set those.
type dialTrace struct {
	// isReported says that the program's Dialer has called the hooks. One that ignores its context never does.
	isReported atomic.Bool
	// lastServer is the IP address and port that the latest recorded dial has reached. It is nil until it has.
	lastServer atomic.Pointer[string]
}

// record returns the context for a dial whose server becomes the last server.
func (t *dialTrace) record(ctx context.Context) context.Context {
	t.lastServer.Store(nil)
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		ConnectStart: func(_, _ string) { t.isReported.Store(true) },
		ConnectDone:  t.recordServer,
	})
}

// avoidLastServer returns the context for a dial that ends before its TLS handshake if it leads to the last server.
func (t *dialTrace) avoidLastServer(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		ConnectStart: func(_, server string) {
			if last := t.lastServer.Load(); last != nil && *last == server {
				cancel()
			}
		},
		ConnectDone: t.recordServer,
	}), cancel
}

func (t *dialTrace) recordServer(_, server string, err error) {
	if err == nil {
		t.lastServer.Store(&server)
	}
}

// withConnectHook returns the context for a dial that calls onConnected when it has made a TCP connection.
func withConnectHook(ctx context.Context, onConnected func()) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) {
		if err == nil {
			onConnected()
		}
	}})
}
