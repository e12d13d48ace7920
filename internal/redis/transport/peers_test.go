package transport

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"reflect"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/transport/upstream"
	"github.com/quorumlock/redlock/internal/test/require"
)

// R8: each server has one vote, wherever addresses lead to. See also testdata/peers.txt.

// pair runs f on two nodes of one fleet, each with a server of its own.
func pair(t *testing.T, f func(a, b *subject)) {
	t.Helper()
	simulated(t, func(s *subject) { f(s.another("peer"), s.beside("peer")) })
}

// A node that was down at the start comes back, and is a server that is listed already. An
// expired certificate, which tells the time, is a fault of the same kind with each probe.
func TestLaterFaultsAreToldOnce(t *testing.T) {
	t.Parallel()
	pair(t, func(a, b *subject) {
		a.do("check -> none")
		b.do("kill")
		late := b.another("peer", func(o *redis.Options) {
			dial := o.Dialer
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if time.Since(a.began) > 10*time.Second {
					return nil, x509.CertificateInvalidError{Reason: x509.Expired, Detail: time.Now().String()}
				}
				return dial(ctx, network, addr)
			}
		})
		late.do("3x acquire k mine -> unknown error unsent")
		got, _ := late.try("acquire k mine")
		require.Equal(a.t, "it wraps the cause", errors.Is(got.err, syscall.ECONNREFUSED), true)
		late.do("sleep 5s")
		late.do(`told -> error "refused"`)
		late.lead(a)
		late.do("sleep 10s")
		late.do(`told -> duplicate error "certificate is not trusted"`)
	})
}

// A restart changes the run_id, which is no duplicate, and old ones are forgotten.
func TestRestartIsNoDuplicate(t *testing.T) {
	t.Parallel()
	pair(t, func(a, b *subject) {
		for _, n := range []*subject{a, b, a, b, a, b} {
			a.do("acquire $new mine -> granted")
			b.do("acquire $new mine -> granted")
			n.do("restart")
			n.do("sleep 61s")
		}
		bindings := reflect.ValueOf(a.list).Elem().FieldByName("bindingsByRunID")
		require.Equal(a.t, "few servers are known", bindings.Len() <= 3, true) // The last server that was left may be among them.
	})
}

// A message can be a vote too. So nothing is heard of a server that another node has.
func TestMessagesOfAnotherServer(t *testing.T) {
	t.Parallel()
	pair(t, func(a, b *subject) {
		a.do("acquire k mine -> granted")
		b.do("acquire k mine -> granted")
		a.lead(b) // its connection stays where it is
		a.do("listen")
		b.do("listen")
		for range 50 {
			b.do("sleep 101ms")
			b.do("silence") // publishes a message, which b hears
		}
		a.do("subscription -> none")
		require.Equal(a.t, "messages of another server", len(a.messages.drain()), 0)
		a.lead(a)
		a.do("until subscription -> up")
	})
}

// A subscription ends when the node speaks to another server, and begins there.
func TestSubscriptionMoves(t *testing.T) {
	t.Parallel()
	pair(t, func(a, b *subject) {
		a.do("listen")
		a.lead(b)
		a.locked(func() {
			upstreamAdapter{a.Node}.ReconnectLocked(upstream.LeaveOldServer) // That of the subscription stays.
		})
		a.do("acquire k mine -> granted")
		a.do("sleep 1s")
		a.do("subscription -> up down up")
		a.server = b.server
		a.do("silence")
	})
}
