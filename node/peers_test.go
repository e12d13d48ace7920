package node

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// R8: each server has one vote, wherever addresses lead to.

// duplicate is the reply of a node whose server another one has.
func (s *subject) duplicate() string {
	return fmt.Sprintf(` -> unknown duplicate permanent unsent %q "run_id"`, s.Addr())
}

// pair runs f on two nodes of one fleet, each with a server of its own.
func pair(t *testing.T, f func(a, b *subject)) {
	t.Helper()
	simulated(t, func(s *subject) { f(s.another("peer"), s.beside("peer")) })
}

func TestDuplicateNode(t *testing.T) {
	t.Parallel()
	onBoth(t, func(s *subject) {
		one, checked, asked := s.another("peer"), s.another("peer"), s.another("peer")
		one.do("check -> none")
		checked.do(`check -> duplicate "run_id"`)
		one.do("acquire k mine -> granted")
		for _, other := range []*subject{checked, asked} {
			other.do("acquire k mine" + other.duplicate())
			other.do("state -> down")
			other.do("sleep 150ms") // the probe refuses it too
			other.do("acquire k mine" + other.duplicate())
		}
		one.do("release k mine -> granted")

		asked.lead(s.beside(""))
		asked.do("until acquire k mine -> granted")
	})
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
			n.do("sleep 6s")
		}
		want(a.t, "few servers are known", len(a.list.bindings) <= 3, true) // the last one that was left may be among them
	})
}

// Two masters exchange their addresses. Each goes on to vote, for the other node, but not
// in a round in which it has voted.
func TestExchangedAddresses(t *testing.T) {
	t.Parallel()
	pair(t, func(a, b *subject) {
		both := func(line string) {
			a.do(line)
			b.do(line)
		}
		both("acquire k mine -> granted")
		was := a.Server() + " " + b.Server()
		a.lead(b)
		b.lead(a)
		both("reset")
		both("acquire k mine -> unknown error") // they notice that their connections are broken
		both(`acquire k mine -> unknown error unsent "may have its vote soon"`)
		b.do("until acquire k mine -> granted")
		b.do("mark -> refused now=T+200ms..T+1200ms")
		a.do("sleep 1s")
		both("acquire k mine -> granted")
		want(a.t, "servers", b.Server()+" "+a.Server(), was)
	})
}

// After a restart, a name leads for a moment to the server of another one. That one gets
// its server back, though the connection there is sound.
func TestNameThatWasStale(t *testing.T) {
	t.Parallel()
	pair(t, func(a, b *subject) {
		b.lead(a)
		b.do("acquire $new mine -> granted")
		b.lead(b)
		a.do("acquire $new mine" + a.duplicate())
		for range 5 {
			b.do("acquire $new mine -> granted")
			b.do("sleep 1s")
		}
		a.do("acquire $new mine -> granted")
	})
}

// A request may wait in a queue for long. A server that has voted on it for one node must not do so
// for another, whose address leads there by then.
func TestServerChangesItsNodeDuringARound(t *testing.T) {
	t.Parallel()
	pair(t, func(a, b *subject) {
		a.do("acquire warm x -> granted")
		a.do("delay 20ms")
		a.do("2560x & release other $new ttl=0")
		a.do(`& acquire k mine -> unknown error "the server has changed"`)
		b.do("acquire k mine -> granted")
		b.do("close")
		a.do("sleep 401ms")
		a.lead(b)
		a.do("reset")
		a.do("await")
		a.do("until acquire later v -> granted")
	})
}

// A wrapper is used as it is, with connections of its own. The node finds out when these
// lead elsewhere, before it believes a vote.
func TestWrapperThatMoves(t *testing.T) {
	t.Parallel()
	type client = redis.UniversalClient
	for _, wrap := range []func(*redis.Client) client{
		func(c *redis.Client) client { return struct{ *redis.Client }{c} },
		func(c *redis.Client) client { return struct{ redis.UniversalClient }{c} },
		func(c *redis.Client) client { return &struct{ redis.UniversalClient }{struct{ *redis.Client }{c}} },
	} {
		pair(t, func(a, b *subject) {
			a.of(wrap(a.program), "peer").do("acquire k mine -> granted")
			b.of(wrap(b.program), "peer").do("acquire k mine -> granted")
			a.lead(b)
			a.do("reset")
			a.do(`acquire k mine -> unknown error "another server answers"`)
			a.do("5x acquire k mine" + a.duplicate())
			b.do("acquire k mine -> granted")
			a.lead(a)
			b.do("reset")
			a.do("until acquire k mine -> granted")
		})
	}
}

// One address leads to several masters. Clients that list it would not exclude each other.
func TestAddressOfSeveralMasters(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"", "guard"} {
		for _, byChance := range []bool{false, true} {
			simulated(t, func(s *subject) {
				a, b, c := s.another(settings), s.beside("guard"), s.beside("")
				b.do("vouch -> granted")
				a.lead(a, b, c)
				if byChance { // it is found when the connection is made anew
					a.lead(c, c, a, b, b, b, a, a, c, a, b)
					a.do("check -> none")
					c.do("reset")
					a.do("acquire k mine -> unknown error")
				} else {
					a.do(`check -> config "several masters"`)
				}
				for range 30 {
					a.do(`acquire k mine -> unknown config permanent unsent "several masters"`)
					a.do("sleep 1s")
				}
				a.lead(b)
				a.do("sleep 22s")
				a.do("acquire k mine -> granted")
			})
		}
	}
}

// A master that is replaced is still one: a virtual address may go and come back.
func TestAddressThatMoves(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		at := s
		for _, to := range []*subject{s, s.beside(""), s, s.beside(""), s} {
			s.lead(to)
			at.do("reset")
			s.do("acquire $new mine")
			s.do("sleep 1s")
			s.do("acquire $new mine -> granted")
			at = to
		}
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
		want(a.t, "messages of another server", len(a.messages.drain()), 0)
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
			a.spare.Close(false) // that of the subscription stays
			a.spare = nil
		})
		a.do("acquire k mine -> granted")
		a.do("sleep 1s")
		a.do("subscription -> up down up")
		a.server = b.server
		a.do("silence")
	})
}
