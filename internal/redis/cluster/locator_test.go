package cluster

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
)

const timeout = 100 * time.Millisecond

// noReply, as a value in slotsReplies, makes a server accept connections but never answer.
const noReply = ""

// fakeNetwork is a set of in-memory servers that answer CLUSTER SLOTS and PING, and reject HELLO.
type fakeNetwork struct {
	// slotsReplies maps an address to its reply to CLUSTER SLOTS. A server without an entry is down.
	slotsReplies sync.Map
	// otherReplies maps a word of any other command to the reply that all servers give.
	otherReplies map[string]string
	openSockets  atomic.Int32
	// clients is the set of all clients created for this network.
	clients sync.Map
}

// newFakeNetwork returns a network that checks at the end of the test that all connections and clients are closed. It
// must run in a synctest bubble.
func newFakeNetwork(t *testing.T) *fakeNetwork {
	n := new(fakeNetwork)
	t.Cleanup(func() {
		synctest.Wait()
		require.Equal(t, "open sockets", n.openSockets.Load(), 0)
		for client := range n.clients.Range {
			require.Equal(t, "closing a client again", client.(*redis.Client).Close(), redis.ErrClosed)
		}
	})
	return n
}

func (n *fakeNetwork) cluster(seeds ...string) Cluster {
	options := &redis.ClusterOptions{Addrs: seeds, Dialer: n.dial, NewClient: n.newClient}
	return FromOptions(options, timeout, false)
}

func (n *fakeNetwork) newClient(options *redis.Options) *redis.Client {
	client := redis.NewClient(options)
	n.clients.Store(client, true)
	return client
}

func (n *fakeNetwork) dial(_ context.Context, _, addr string) (net.Conn, error) {
	reply, isUp := n.slotsReplies.Load(addr)
	if !isUp {
		return nil, fmt.Errorf("%s is down", addr)
	}
	client, server := net.Pipe()
	n.openSockets.Add(1)
	go func() {
		defer n.openSockets.Add(-1)
		for lines := bufio.NewScanner(server); lines.Scan(); {
			switch word := strings.ToLower(lines.Text()); {
			case reply == noReply:
			case word == "hello":
				_, _ = io.WriteString(server, "-ERR unknown command\r\n")
			case word == "slots":
				_, _ = io.WriteString(server, reply.(string))
			case word == "ping":
				_, _ = io.WriteString(server, "+PONG\r\n")
			case n.otherReplies[word] != "":
				_, _ = io.WriteString(server, n.otherReplies[word])
			}
		}
	}()
	return client, nil
}

// clusterSlotsReply returns the CLUSTER SLOTS reply of a cluster with one master, which has the given ID, and one
// replica. Both use port 1.
func clusterSlotsReply(masterHost, replicaHost, id string) string {
	server := func(host, id string) string {
		return fmt.Sprintf("*3\r\n$%d\r\n%s\r\n:1\r\n$%d\r\n%s\r\n", len(host), host, len(id), id)
	}
	return "*1\r\n*4\r\n:0\r\n:16383\r\n" + server(masterHost, id) + server(replicaHost, id+"'")
}

func requireMaster(t *testing.T, l *locator, want string) {
	t.Helper()
	if got, err := l.findMaster(t.Context()); got != want || err != nil {
		t.Fatalf("the master is %q, %v; want %s", got, err, want)
	}
}

func TestLocatorSkipsSeedsThatHangOrAreDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNetwork(t)
		n.slotsReplies.Store("10.0.0.1:1", noReply)
		n.slotsReplies.Store("10.0.0.2:1", "*0\r\n")
		n.slotsReplies.Store("10.0.0.3:1", clusterSlotsReply("10.0.0.8", "10.0.0.9", "id"))
		for range 20 {
			began := time.Now()
			requireMaster(t, &locator{cluster: n.cluster("10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1", "10.0.0.4:1")}, "10.0.0.8:1")
			if took := time.Since(began); took > timeout/2 {
				t.Fatalf("the lookup took %v", took)
			}
			synctest.Wait()
			require.Equal(t, "sockets that are left open", n.openSockets.Load(), 0)
		}
	})
}

// The seed goes down, and the old master's address is taken over by a server of another cluster. The locator must find
// the new master through the replica that it learned of earlier.
func TestLocatorOutlastsItsSeedButIgnoresAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNetwork(t)
		l := &locator{cluster: n.cluster("10.0.0.1:1")}
		n.slotsReplies.Store("10.0.0.1:1", clusterSlotsReply("10.0.0.8", "10.0.0.9", "id"))
		requireMaster(t, l, "10.0.0.8:1")

		n.slotsReplies.Delete("10.0.0.1:1")
		n.slotsReplies.Store("10.0.0.8:1", clusterSlotsReply("10.0.0.8", "10.0.0.7", "stranger"))
		n.slotsReplies.Store("10.0.0.9:1", clusterSlotsReply("10.0.0.9", "10.0.0.8", "id"))
		for range 20 {
			requireMaster(t, l, "10.0.0.9:1")
		}
	})
}

func TestLocatorPrefersAnErrorThatCanBeCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNetwork(t)
		n.slotsReplies.Store("10.0.0.1:1", "-NOAUTH Authentication required.\r\n")
		for range 20 {
			_, err := n.cluster("10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1").MasterOf(t.Context(), 0)
			if !redis.HasErrorPrefix(err, "NOAUTH") {
				t.Fatal(err)
			}
		}
	})
}

// The origin is the server that announced the address. It supplies a missing host or zero port. A remote origin also
// replaces a loopback host. If either address is not host:port, nothing changes.
func TestCompleteAddr(t *testing.T) {
	for _, c := range []struct{ announced, origin, want string }{
		{"10.0.0.1:1", "seed:2", "10.0.0.1:1"},
		{":1", "seed:2", "seed:1"},
		{"localhost:1", "seed:2", "seed:1"},
		{"no-port", "seed:2", "no-port"},
		{"127.0.0.1:1", "/a/socket", "127.0.0.1:1"},
		{"10.0.0.1:0", "seed:2", "10.0.0.1:2"},
		{"127.0.0.1:1", "seed:2", "seed:1"},
		{"127.0.0.2:1", "localhost:2", "127.0.0.2:1"},
		{"[::1]:1", "[2001:db8::1]:2", "[2001:db8::1]:1"},
	} {
		if got := CompleteAddr(c.announced, c.origin); got != c.want {
			t.Errorf("%s from %s is %s, want %s", c.announced, c.origin, got, c.want)
		}
	}
}
