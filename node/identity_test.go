package node

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// R8: each server has one vote, wherever addresses lead to.

// roads are the addresses of a fleet. Each leads to the node of the same number, until
// leads says otherwise.
type roads struct {
	*redlocktest.Fleet
	leads []atomic.Pointer[func() int]
}

func newRoads(t *testing.T, n int) *roads {
	t.Helper()
	r := &roads{redlocktest.New(t, n, redlocktest.Piped()), make([]atomic.Pointer[func() int], n)}
	for i := range n {
		r.lead(i, i)
	}
	return r
}

// lead has new connections to address i lead to these nodes in turn.
func (r *roads) lead(i int, to ...int) {
	var next atomic.Int64
	f := func() int { return to[int(next.Add(1)-1)%len(to)] }
	r.leads[i].Store(&f)
}

func (r *roads) client(t *testing.T, i int) *redis.Client {
	t.Helper()
	o := r.Node(i).Options()
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		return r.Node((*r.leads[i].Load())()).Options().Dialer(ctx, network, addr)
	}
	c := redis.NewClient(o)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func (r *roads) reset() {
	for _, n := range r.Nodes() {
		n.ResetConnections()
	}
}

// Two masters exchange their addresses. Each goes on to vote, for the other node.
func TestExchangedAddresses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := newRoads(t, 2)
		nodes := listed(t, exact, fleet.client(t, 0), fleet.client(t, 1))
		var was []string
		for _, r := range nodes {
			vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
			was = append(was, r.Server())
		}
		fleet.lead(0, 1)
		fleet.lead(1, 0)
		fleet.reset()
		for _, r := range nodes { // they notice that their connections are broken
			vote(t, r, acquire("k", "mine", ttl), quorum.Unknown)
		}
		for _, r := range nodes {
			if reply := vote(t, r, acquire("k", "mine", ttl), quorum.Unknown); reply.Permanent {
				t.Errorf("a fault that does not end by itself: %v", reply.Err)
			}
		}
		time.Sleep(2*exact + lastProbe)
		for i, r := range nodes {
			vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
			want(t, "server", r.Server(), was[1-i])
		}
	})
}

// After a restart, a name leads for a moment to the server of another one. That one gets
// its server back, though the connection there is sound.
func TestNameThatWasStale(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := newRoads(t, 2)
		nodes := listed(t, exact, fleet.client(t, 0), fleet.client(t, 1))
		fleet.lead(1, 0)
		vote(t, nodes[1], acquire(newValue(), "mine", ttl), quorum.Granted)
		fleet.lead(1, 1)
		duplicate(t, nodes[0], ask(t, nodes[0], acquire(newValue(), "mine", ttl)).Err)
		for range 5 {
			vote(t, nodes[1], acquire(newValue(), "mine", ttl), quorum.Granted)
			time.Sleep(lastProbe)
		}
		vote(t, nodes[0], acquire(newValue(), "mine", ttl), quorum.Granted)
	})
}

// A server that has voted in a round must not vote for another node in the same one. So
// that node waits until the round is over.
func TestNoSecondVoteInARound(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := newRoads(t, 2)
		nodes := listed(t, exact, fleet.client(t, 0), fleet.client(t, 1))
		for _, r := range nodes {
			vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
		}
		voted := time.Now()
		fleet.lead(0, 1)
		fleet.lead(1, 0)
		fleet.reset()
		for _, r := range nodes {
			vote(t, r, acquire("k", "mine", ttl), quorum.Unknown)
		}
		for ask(t, nodes[1], acquire("k", "mine", ttl)).Vote != quorum.Granted {
			time.Sleep(time.Millisecond)
		}
		if after := time.Since(voted); after < 2*exact || after > 2*exact+lastProbe {
			t.Errorf("it votes for another node after %v", after)
		}
	})
}

// A node that was refused for a fault of its server is there all the same.
func TestDuplicateOfAFaultyNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := newRoads(t, 1)
		peers := NewPeers()
		var nodes []*Redis
		for range 2 {
			r := New(fleet.client(t, 0), Options{Timeout: exact, Peers: peers, Rules: Rules{Guard: true, MaxTTL: time.Minute, N: 2}})
			t.Cleanup(r.Close)
			nodes = append(nodes, r)
		}
		vouched(t, kinds[1], fleet.Node(0), time.Second) // with another N
		if err := nodes[0].Check(plain(t)); !errors.Is(err, ErrConfig) {
			t.Fatal(err)
		}
		duplicate(t, nodes[1], nodes[1].Check(plain(t)))
	})
}

// A wrapper is used as it is, with connections of its own. The node finds out when these
// lead elsewhere, before it believes a vote.
func TestWrapperThatMoves(t *testing.T) {
	t.Parallel()
	for name, wrap := range map[string]func(*redis.Client) redis.UniversalClient{
		"client":    func(c *redis.Client) redis.UniversalClient { return struct{ *redis.Client }{c} },
		"interface": func(c *redis.Client) redis.UniversalClient { return struct{ redis.UniversalClient }{c} },
		"twice": func(c *redis.Client) redis.UniversalClient {
			return &struct{ redis.UniversalClient }{struct{ *redis.Client }{c}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fleet := newRoads(t, 2)
				nodes := listed(t, exact, wrap(fleet.client(t, 0)), wrap(fleet.client(t, 1)))
				for _, r := range nodes {
					vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
				}
				fleet.lead(0, 1)
				fleet.Node(0).ResetConnections()
				for range 5 {
					reply := vote(t, nodes[0], acquire("k", "mine", ttl), quorum.Unknown)
					want(t, "has an error", reply.Err != nil, true)
				}
				duplicate(t, nodes[0], ask(t, nodes[0], acquire("k", "mine", ttl)).Err)
				vote(t, nodes[1], acquire("k", "mine", ttl), quorum.Granted)
				fleet.lead(0, 0)
				fleet.reset()
				time.Sleep(2 * lastProbe)
				eventually(t, "it votes again", func() bool { return ask(t, nodes[0], acquire("k", "mine", ttl)).Vote == quorum.Granted })
			})
		})
	}
}

// One address leads to several masters. Clients that list it would not exclude each other.
func TestAddressOfSeveralMasters(t *testing.T) {
	t.Parallel()
	for name, to := range map[string][]int{"in turn": {0, 1, 2}, "by chance": {2, 2, 0, 1, 1, 1, 0, 0, 2, 0, 1}} {
		for _, rules := range []Rules{{}, {Guard: true, MaxTTL: fleetTTL, N: 1}} {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fleet := newRoads(t, 3)
					fleet.lead(0, to...)
					r := New(fleet.client(t, 0), Options{Timeout: exact, Rules: rules})
					t.Cleanup(r.Close)
					several := func(err error) {
						t.Helper()
						if !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "several masters") {
							t.Fatal(err)
						}
					}
					err := r.Check(plain(t))
					if name == "by chance" && err == nil { // it is found when the connection is made anew
						fleet.reset()
						_ = ask(t, r, acquire("k", "mine", ttl))
						err = ask(t, r, acquire("k", "mine", ttl)).Err
					}
					several(err)
					for range 30 {
						reply := ask(t, r, acquire("k", "mine", ttl))
						want(t, "permanent", reply.Permanent, true)
						several(reply.Err)
						time.Sleep(lastProbe)
					}
					fleet.lead(0, 1)
					time.Sleep((manyAgree + 2) * lastProbe)
					eventually(t, "it votes", func() bool { return grants(t, r) })
				})
			})
		}
	}
}

// A master that restarts, or is replaced, is still one.
func TestAddressThatMoves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := newRoads(t, 3)
		r := open(t, fleet.client(t, 0), exact)
		for _, to := range []int{0, 1, 0, 2, 0} { // a virtual address may go and come back
			fleet.lead(0, to)
			fleet.reset()
			_ = ask(t, r, acquire("k", newValue(), time.Millisecond))
			time.Sleep(time.Second)
			vote(t, r, acquire("k", newValue(), time.Millisecond), quorum.Granted)
		}
	})
}

// A message can be a vote too. So nothing is heard of a server that another node has.
func TestMessagesOfAnotherServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := newRoads(t, 2)
		nodes := listed(t, exact, fleet.client(t, 0), fleet.client(t, 1))
		for _, r := range nodes {
			vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
		}
		fleet.lead(0, 1) // its connection stays where it is
		var heard [2]ears
		for i, r := range nodes {
			stop, _ := r.Listen("AAAAAAAAAAA", heard[i].hear, heard[i].rise)
			t.Cleanup(stop)
		}
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			do(t, fleet.Node(1), "PUBLISH", "redlock:AAAAAAAAAAA", message("1", "granted", "k", "v", "0", ""))
		}
		want(t, "the subscription to another server is up", heard[0].times(), 0)
		want(t, "messages of another server", heard[0].messages(), 0)
		want(t, "messages", heard[1].messages() > 90, true)
		fleet.lead(0, 0)
		eventually(t, "it can tell", heard[0].isUp)
	})
}

// A subscription ends when the node speaks to another server, and begins there.
func TestSubscriptionMoves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := newRoads(t, 2)
		r := listed(t, exact, fleet.client(t, 0))[0]
		e, _ := listens(t, r, "AAAAAAAAAAA")
		fleet.lead(0, 1)
		r.mu.Lock()
		r.spare.Close(false) // that of the subscription stays
		r.spare = nil
		r.mu.Unlock()
		vote(t, r, acquire("k", "mine", ttl), quorum.Granted)
		time.Sleep(time.Second)
		want(t, "ups", e.times(), 2)
		e.silent(t, fleet.Node(1), "AAAAAAAAAAA")
	})
}
