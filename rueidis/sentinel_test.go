package redlockrueidis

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

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/node"
)

// countDials changes o so that it counts the dials of addr.
func countDials(o *rueidis.ClientOption, addr string) *atomic.Int32 {
	dials := new(atomic.Int32)
	o.DialCtxFn = func(ctx context.Context, dialed string, d *net.Dialer, _ *tls.Config) (net.Conn, error) {
		if dialed == addr {
			dials.Add(1)
		}
		return d.DialContext(ctx, "tcp", dialed)
	}
	return dials
}

// tell sends a command to a Sentinel, and returns the reply as text.
func tell(t *testing.T, sentinel string, words ...string) string {
	t.Helper()
	c := theirs(t, option(nil, sentinel))
	reply, err := c.Do(t.Context(), c.B().Arbitrary(words...).Build()).ToAny()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(reply)
}

// announce tells a Sentinel of a peer, and of the master that the peer knows. A higher epoch makes that a failover.
func announce(t *testing.T, sentinel, peer, master string, epoch int) {
	t.Helper()
	hello := fmt.Sprintf("%s,%s,%d,main,%s,%d", peer, strings.Repeat("a", 40), epoch, master, epoch)
	tell(t, sentinel, "PUBLISH", "__sentinel__:hello", strings.ReplaceAll(hello, ":", ","))
}

func awaitSubscribers(t *testing.T, sentinel string, want int) {
	t.Helper()
	eventually(t, func() error {
		if got := strings.Count(tell(t, sentinel, "CLIENT", "LIST"), "flags=P"); got < want {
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
		ctx, cancel := context.WithTimeout(t.Context(), ample)
		defer cancel()
		return conn.Do(ctx, [][]any{{"PING"}}, make([]node.Result, 1))
	}
	if err := send(); err != nil {
		t.Fatal(err)
	}
	return send
}

func TestFailoverEndsConnectionsAndSparesTheSentinels(t *testing.T) {
	t.Parallel()
	o := startSentinel(t, startServer(t))
	sentinel := o.InitAddress[0]
	dials := countDials(&o, sentinel)
	client := Client(o)
	defer client.Close()
	send := openConn(t, client)
	newMaster := startServer(t)
	peer := startSentinel(t, newMaster).InitAddress[0]

	ctx, cancel := context.WithTimeout(t.Context(), ample)
	defer cancel()
	events := make(chan error, 2)
	go func() { events <- client.Subscribe(ctx, "news", ample, func() { events <- nil }, nil) }()
	if err := <-events; err != nil {
		t.Fatal(err)
	}
	awaitSubscribers(t, sentinel, 2)

	dials.Store(0)
	announce(t, sentinel, peer, newMaster.Addr(), 1)
	time.Sleep(300 * time.Millisecond)
	if got := dials.Load(); got > 10 {
		t.Fatalf("the Sentinel got %d connections", got)
	}
	if err := <-events; ctx.Err() != nil {
		t.Errorf("the subscription has stayed with the old master: %v", err)
	}
	eventually(t, func() error {
		if send() == nil {
			return errors.New("requests still go to the old master")
		}
		return nil
	})
}

// The library turns to a Sentinel that it has only heard of. That dial must not be taken for one of a new master.
func TestConnectionOutlastsAChangeOfSentinel(t *testing.T) {
	t.Parallel()
	master := startServer(t)
	o := startSentinel(t, master)
	listed := o.InitAddress[0]
	unlisted := startSentinel(t, master).InitAddress[0]
	announce(t, listed, unlisted, master.Addr(), 0)
	client := Client(o)
	defer client.Close()
	send := openConn(t, client)
	awaitSubscribers(t, listed, 1)

	tell(t, listed, "CLIENT", "KILL", "TYPE", "pubsub")
	awaitSubscribers(t, unlisted, 1)
	if err := send(); err != nil {
		t.Error(err)
	}
}

// The Sentinel still names the old master, as after the command FAILOVER. So the library dials no other server.
func TestSearchThatFindsNoMasterSparesTheSentinels(t *testing.T) {
	t.Parallel()
	master := startServer(t)
	o := startSentinel(t, master)
	sentinel := o.InitAddress[0]
	dials := countDials(&o, sentinel)
	client := Client(o)
	defer client.Close()
	openConn(t, client)
	awaitSubscribers(t, sentinel, 1)
	host, port, _ := net.SplitHostPort(startServer(t).Addr())
	if err := master.Client().Do(t.Context(), "REPLICAOF", host, port).Err(); err != nil {
		t.Fatal(err)
	}

	dials.Store(0)
	tell(t, sentinel, "CLIENT", "KILL", "TYPE", "pubsub")
	time.Sleep(500 * time.Millisecond)
	if got := dials.Load(); got > 10 {
		t.Errorf("the Sentinel got %d connections", got)
	}
}
