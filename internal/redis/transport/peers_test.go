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

// These tests cover R8: each server has one vote, however addresses are routed. See also testdata/peers.txt.

// runWithTwoPeers runs a test in simulated time on two nodes of one fleet, each with its own server.
func runWithTwoPeers(t *testing.T, test func(a, b *nodeFixture)) {
	t.Helper()
	runSimulated(t, func(f *nodeFixture) { test(f.newNode("peer"), f.newNodeOnNewServer("peer")) })
}

// A node is first down, then a duplicate of another node, and finally has an expired certificate. Each cause is
// reported once, although the certificate error contains the time and so differs for every probe.
func TestEachNewFailureCauseIsReportedOnce(t *testing.T) {
	t.Parallel()
	runWithTwoPeers(t, func(a, b *nodeFixture) {
		a.run("check -> none")
		b.run("kill")
		late := b.newNode("peer", func(o *redis.Options) {
			dial := o.Dialer
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if time.Since(a.startTime) > 10*time.Second {
					return nil, x509.CertificateInvalidError{Reason: x509.Expired, Detail: time.Now().String()}
				}
				return dial(ctx, network, addr)
			}
		})
		late.run("3x acquire k mine -> unknown error unsent")
		got, _ := late.runUnchecked("acquire k mine")
		require.Equal(a.t, "the error wraps the cause", errors.Is(got.err, syscall.ECONNREFUSED), true)
		late.run("sleep 5s")
		late.run(`told -> error "refused"`)
		late.routeTo(a)
		late.run("sleep 10s")
		late.run(`told -> duplicate error "certificate is not trusted"`)
	})
}

// A restart changes the run_id. The node keeps voting, and the peer group forgets old run IDs.
func TestRestartedServerIsNotADuplicate(t *testing.T) {
	t.Parallel()
	runWithTwoPeers(t, func(a, b *nodeFixture) {
		for _, n := range []*nodeFixture{a, b, a, b, a, b} {
			a.run("acquire $new mine -> granted")
			b.run("acquire $new mine -> granted")
			n.run("restart")
			n.run("sleep 61s")
		}
		bindings := reflect.ValueOf(a.peerGroup).Elem().FieldByName("bindingsByRunID")
		// The limit allows for the most recently replaced run ID.
		require.Equal(a.t, "at most three run IDs are remembered", bindings.Len() <= 3, true)
	})
}

// A message can carry a vote, so a node must ignore a subscription that reaches the server of another node.
func TestMessagesFromAnotherNodesServerAreIgnored(t *testing.T) {
	t.Parallel()
	runWithTwoPeers(t, func(a, b *nodeFixture) {
		a.run("acquire k mine -> granted")
		b.run("acquire k mine -> granted")
		a.routeTo(b) // The existing connection for requests is not affected.
		a.run("listen")
		b.run("listen")
		for range 50 {
			b.run("sleep 101ms")
			b.run("silence") // This publishes a message and checks that b receives it.
		}
		a.run("subscription -> none")
		require.Equal(a.t, "messages of another server", len(a.messages.drain()), 0)
		a.routeTo(a)
		a.run("until subscription -> up")
	})
}

// When the node moves to another server, its subscription is closed and reopened there. "silence" publishes a marker on
// the new server and checks that it is the next message received.
func TestSubscriptionMoves(t *testing.T) {
	t.Parallel()
	runWithTwoPeers(t, func(a, b *nodeFixture) {
		a.run("listen")
		a.routeTo(b)
		a.withLock(func() {
			// This does not close the subscription's connection.
			upstreamAdapter{a.Node}.ReconnectLocked(upstream.LeaveOldServer)
		})
		a.run("acquire k mine -> granted")
		a.run("sleep 1s")
		a.run("subscription -> up down up")
		a.server = b.server
		a.run("silence")
	})
}
