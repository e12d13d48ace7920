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

// R8: each server has one vote.

// listed makes the nodes of one list. Entries may be the same server.
func listed(t *testing.T, timeout time.Duration, clients ...redis.UniversalClient) []*Redis {
	t.Helper()
	peers := NewPeers()
	var nodes []*Redis
	for _, c := range clients {
		r := New(c, Options{Timeout: timeout, Peers: peers})
		t.Cleanup(r.Close)
		nodes = append(nodes, r)
	}
	return nodes
}

func duplicate(t *testing.T, r *Redis, err error) {
	t.Helper()
	if !errors.Is(err, ErrDuplicate) || !strings.Contains(err.Error(), r.Addr()) || !strings.Contains(err.Error(), "run_id") {
		t.Fatalf("got %v", err)
	}
}

func TestDuplicateNode(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		for _, byCheck := range []bool{true, false} {
			for first := range 2 {
				same := func() redis.UniversalClient {
					c := redis.NewClient(n.Options())
					t.Cleanup(func() { _ = c.Close() })
					return c
				}
				nodes := listed(t, k.timeout, same(), same())
				one, other := nodes[first], nodes[1-first]
				if byCheck {
					if err := one.Check(plain(t)); err != nil {
						t.Fatal(err)
					}
					duplicate(t, other, other.Check(plain(t)))
				}
				vote(t, one, acquire("k", "mine", ttl), quorum.Granted)
				for range 3 {
					reply := vote(t, other, acquire("k", "mine", ttl), quorum.Unknown)
					want(t, "permanent", reply.Permanent, true)
					want(t, "sent", reply.Sent, false)
					want(t, "left out at once", isDown(other), true)
					duplicate(t, other, reply.Err)
				}
				vote(t, one, release("k", "mine", ttl), quorum.Granted)
				time.Sleep(3 * firstProbe) // the probe refuses it too
				duplicate(t, other, ask(t, other, acquire("k", "mine", ttl)).Err)
			}
		}
	})
}

// The node was down when the list was first checked.
func TestDuplicateThatWasDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 1, redlocktest.Piped())
		nodes := listed(t, exact, fleet.Clients()[0], fleet.Clients()[0])
		fleet.Node(0).Kill()
		for _, r := range nodes {
			err := r.Check(plain(t))
			if err == nil || errors.Is(err, ErrDuplicate) {
				t.Fatalf("got %v", err)
			}
			foreignContext(t, err)
			for range tripAt {
				vote(t, r, acquire("k", "mine", ttl), quorum.Unknown)
			}
		}
		if err := fleet.Node(0).Restart(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		granted := 0
		for _, r := range nodes {
			reply := ask(t, r, acquire("k", "mine", ttl))
			if reply.Vote == quorum.Granted {
				granted++
				continue
			}
			want(t, "permanent", reply.Permanent, true)
			duplicate(t, r, reply.Err)
		}
		want(t, "nodes that vote", granted, 1)
	})
}

// A restart changes the run_id, which is no duplicate.
func TestRestartIsNoDuplicate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		nodes := listed(t, exact, fleet.Clients()...)
		for round := range 6 {
			for _, r := range nodes {
				vote(t, r, acquire("k", newValue(), time.Millisecond), quorum.Granted)
				time.Sleep(10 * time.Millisecond)
			}
			if err := fleet.Node(round % 3).Restart(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(maxIdle + time.Second)
		}
		if known := len(nodes[0].peers.bindings); known > 4 { // the last one that was left may be among them
			t.Errorf("%d servers are known", known)
		}
	})
}

// A request may wait in a queue for long. A server that has voted on it for one node must not do so
// for another, whose address leads there by then.
func TestServerChangesItsNodeDuringARound(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 2, redlocktest.Piped())
		var moved atomic.Int32
		o := fleet.Node(0).Options()
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return fleet.Node(int(moved.Load())).Options().Dialer(ctx, network, addr)
		}
		client := redis.NewClient(o)
		defer client.Close()
		nodes := listed(t, exact, client, fleet.Clients()[1])
		vote(t, nodes[0], acquire("warm", "x", ttl), quorum.Granted)
		fleet.Node(0).Delay(20 * time.Millisecond)
		for range 20 * maxBatch {
			send(t, nodes[0], Request{Op: Release, Key: "other", Value: newValue()})
		}
		second := send(t, nodes[0], acquire("k", "mine", ttl))
		vote(t, nodes[1], acquire("k", "mine", ttl), quorum.Granted)
		nodes[1].Close()
		time.Sleep(4 * exact)
		moved.Store(1)
		fleet.Node(0).ResetConnections()
		want(t, "second vote", await(t, second).Vote, quorum.Unknown)
		eventually(t, "it votes in later rounds", func() bool { return ask(t, nodes[0], acquire("later", "v", ttl)).Vote == quorum.Granted })
	})
}
