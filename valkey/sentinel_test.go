// Code generated from ../rueidis/sentinel_test.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valkey-io/valkey-go"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
)

// countDials changes o so that it counts the dials of addr.
func countDials(o *valkey.ClientOption, addr string) *atomic.Int32 {
	dials := new(atomic.Int32)
	o.DialCtxFn = func(ctx context.Context, dialed string, d *net.Dialer, _ *tls.Config) (net.Conn, error) {
		if dialed == addr {
			dials.Add(1)
		}
		return d.DialContext(ctx, "tcp", dialed)
	}
	return dials
}

// mustSendCommand sends a command to a Sentinel, and returns the reply as text.
func mustSendCommand(t *testing.T, sentinel string, words ...string) string {
	t.Helper()
	c := newAppClient(t, clientOption(nil, sentinel))
	reply, err := c.Do(t.Context(), c.B().Arbitrary(words...).Build()).ToAny()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(reply)
}

// publishHello sends a Sentinel the hello message of a peer Sentinel that monitors master. If the configuration epoch
// is higher than the Sentinel's own, the Sentinel switches to that master.
func publishHello(t *testing.T, sentinel, peer, master string, epoch int) {
	t.Helper()
	hello := fmt.Sprintf("%s,%s,%d,main,%s,%d", peer, strings.Repeat("a", 40), epoch, master, epoch)
	mustSendCommand(t, sentinel, "PUBLISH", "__sentinel__:hello", strings.ReplaceAll(hello, ":", ","))
}

func waitForSubscribers(t *testing.T, sentinel string, want int) {
	t.Helper()
	require.EventuallyNoError(t, hangTimeout, func() error {
		if got := strings.Count(mustSendCommand(t, sentinel, "CLIENT", "LIST"), "flags=P"); got < want {
			return fmt.Errorf("the Sentinel has %d subscribers, want %d", got, want)
		}
		return nil
	})
}

// openConn connects, and returns a function that sends a request over that connection.
func openConn(t *testing.T, client node.Client) (send func() error) {
	t.Helper()
	conn := client.Connect()
	t.Cleanup(func() { conn.Close(true) })
	send = func() error {
		ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
		defer cancel()
		return conn.Do(ctx, [][]any{{"PING"}}, make([]node.Result, 1))
	}
	if err := send(); err != nil {
		t.Fatal(err)
	}
	return send
}

// A failover closes the request connection and the subscription to the old master, without flooding the Sentinel with
// new connections.
func TestFailoverClosesConnectionsWithoutFloodingSentinels(t *testing.T) {
	t.Parallel()
	o := startSentinel(t, startServer(t))
	sentinel := o.InitAddress[0]
	dials := countDials(&o, sentinel)
	client := Client(o)
	defer client.Close()
	send := openConn(t, client)
	newMaster := startServer(t)
	peer := startSentinel(t, newMaster).InitAddress[0]

	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	events := make(chan error, 2)
	go func() { events <- client.Subscribe(ctx, "news", hangTimeout, func() { events <- nil }, nil) }()
	if err := <-events; err != nil {
		t.Fatal(err)
	}
	waitForSubscribers(t, sentinel, 2)

	dials.Store(0)
	publishHello(t, sentinel, peer, newMaster.Addr(), 1) // The higher epoch, 1, simulates a failover.
	time.Sleep(300 * time.Millisecond)
	if got := dials.Load(); got > 10 {
		t.Fatalf("the Sentinel got %d connections", got)
	}
	if err := <-events; ctx.Err() != nil {
		t.Errorf("the subscription has stayed with the old master: %v", err)
	}
	require.EventuallyNoError(t, hangTimeout, func() error {
		if send() == nil {
			return errors.New("requests still go to the old master")
		}
		return nil
	})
}

// After losing its Sentinel connection, the client library dials a discovered Sentinel that is not in InitAddress. The
// adapter must not mistake that for a dial to a new master, so the existing connection keeps working.
func TestConnectionOutlastsAChangeOfSentinel(t *testing.T) {
	t.Parallel()
	master := startServer(t)
	o := startSentinel(t, master)
	listed := o.InitAddress[0]
	unlisted := startSentinel(t, master).InitAddress[0]
	publishHello(t, listed, unlisted, master.Addr(), 0) // With an unchanged epoch, 0, this only introduces the peer.
	client := Client(o)
	defer client.Close()
	send := openConn(t, client)
	waitForSubscribers(t, listed, 1)

	mustSendCommand(t, listed, "CLIENT", "KILL", "TYPE", "pubsub")
	waitForSubscribers(t, unlisted, 1)
	if err := send(); err != nil {
		t.Error(err)
	}
}

// The Sentinel still reports a demoted master, as it does after the FAILOVER command. The client library therefore
// keeps searching without dialing another server. The search must not flood the Sentinel with connections.
func TestFailedMasterSearchDoesNotFloodSentinels(t *testing.T) {
	t.Parallel()
	master := startServer(t)
	o := startSentinel(t, master)
	sentinel := o.InitAddress[0]
	dials := countDials(&o, sentinel)
	client := Client(o)
	defer client.Close()
	openConn(t, client)
	waitForSubscribers(t, sentinel, 1)
	host, port, _ := net.SplitHostPort(startServer(t).Addr())
	if err := master.Client().Do(t.Context(), "REPLICAOF", host, port).Err(); err != nil {
		t.Fatal(err)
	}

	dials.Store(0)
	mustSendCommand(t, sentinel, "CLIENT", "KILL", "TYPE", "pubsub")
	time.Sleep(500 * time.Millisecond)
	if got := dials.Load(); got > 10 {
		t.Errorf("the Sentinel got %d connections", got)
	}
}
