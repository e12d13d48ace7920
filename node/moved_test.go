package node

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// moving is a client for a host name, and the server that the name leads to.
func moving(t *testing.T, to *redlocktest.Node) (*redis.Client, *atomic.Pointer[redlocktest.Node]) {
	t.Helper()
	var leads atomic.Pointer[redlocktest.Node]
	leads.Store(to)
	opts := to.Options()
	opts.Addr = "master.example:6379"
	opts.Dialer = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, leads.Load().Addr())
	}
	client := redis.NewClient(opts)
	t.Cleanup(func() { _ = client.Close() })
	return client, &leads
}

// After a fail-over, a host name or virtual address leads to the new master, while the
// old one still runs as a replica. The old connections must not be used again, although
// go-redis keeps them for as long as they work.
func TestNameMovesToTheNewMaster(t *testing.T) {
	t.Parallel()
	redlocktest.RequireServer(t)
	for name, rules := range map[string]Rules{"guarded": {Guard: true, MaxTTL: fleetTTL, N: 1}, "plain": {}} {
		for _, busy := range []bool{true, false} {
			t.Run(name+map[bool]string{true: " busy", false: " idle"}[busy], func(t *testing.T) {
				fleet := redlocktest.New(t, 2, redlocktest.Processes())
				old, promoted := fleet.Node(0), fleet.Node(1)
				client, leads := moving(t, old)
				r := New(client, Options{Timeout: ample, Rules: rules})
				t.Cleanup(r.Close)
				votes := func() bool { return grants(t, r) }
				eventually(t, "it votes", votes)

				host, port, _ := strings.Cut(promoted.Addr(), ":")
				do(t, old, "REPLICAOF", host, port)
				if busy { // noticed before the name has moved
					eventually(t, "left out as a replica", func() bool { return !votes() && isDown(r) })
				}
				leads.Store(promoted)
				eventually(t, "the new master votes", votes)
			})
		}
	}
}

// The same for a name that led to another node of the list for a while.
func TestNameLeavesADuplicate(t *testing.T) {
	t.Parallel()
	redlocktest.RequireServer(t)
	fleet := redlocktest.New(t, 2, redlocktest.Processes())
	client, leads := moving(t, fleet.Node(0))
	nodes := listed(t, ample, fleet.Clients()[0], client)
	vote(t, nodes[0], acquire("k", newValue(), time.Millisecond), quorum.Granted)
	duplicate(t, nodes[1], ask(t, nodes[1], acquire("k", newValue(), ttl)).Err)
	leads.Store(fleet.Node(1))
	eventually(t, "it votes", func() bool {
		return ask(t, nodes[1], acquire("k", newValue(), ttl)).Vote == quorum.Granted
	})
}
