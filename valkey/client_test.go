package redlockvalkey

import (
	"context"
	"crypto/tls"
	"net"
	"testing"

	"github.com/valkey-io/valkey-go"

	"github.com/quorumlock/redlock/internal/conformance"
)

func option(dial conformance.Dial, addrs ...string) valkey.ClientOption {
	// The last two would have writes told late, if they were obeyed.
	o := valkey.ClientOption{InitAddress: addrs, AlwaysPipelining: true, OnInvalidations: func([]valkey.ValkeyMessage) {}}
	if dial != nil {
		o.DialCtxFn = func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return dial(ctx, "tcp", addr)
		}
	}
	return o
}

func TestConformance(t *testing.T) {
	conformance.Library[valkey.ClientOption]{Option: option, Client: Client}.Test(t)
}
