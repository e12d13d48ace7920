package redlockrueidis

import (
	"context"
	"crypto/tls"
	"net"
	"testing"

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/internal/conformance"
)

func option(dial conformance.Dial, addrs ...string) rueidis.ClientOption {
	// The last two would have writes told late, if they were obeyed.
	o := rueidis.ClientOption{InitAddress: addrs, AlwaysPipelining: true, OnInvalidations: func([]rueidis.RedisMessage) {}}
	if dial != nil {
		o.DialCtxFn = func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return dial(ctx, "tcp", addr)
		}
	}
	return o
}

func TestConformance(t *testing.T) {
	conformance.Library[rueidis.ClientOption]{Option: option, Client: Client}.Test(t)
}
