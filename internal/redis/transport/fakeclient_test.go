package transport

import (
	"cmp"
	"context"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// fakeClient stands for a client library. It notes each call as an event of its fake.
type fakeClient struct {
	f *fake
	// number is 0 for the client of the node, and counts those of shards and lanes from 1.
	number int
	closed atomic.Bool
	// onWrite is nil unless the client reports its writes.
	onWrite func()
}

func (c *fakeClient) note(name string) { c.f.note(fakeEvent{name: name, client: c.number}) }

func (c *fakeClient) Target() driver.Target { return c.f.clientTarget }
func (c *fakeClient) Closed() bool          { return c.f.clientIsClosed.Load() }
func (c *fakeClient) LenderClosed() bool    { return c.f.lenderIsClosed.Load() }
func (c *fakeClient) DropIdle()             { c.note("drop idle") }

func (c *fakeClient) Close() {
	if !c.closed.Swap(true) {
		c.f.openClients.Add(-1)
	}
}

func (c *fakeClient) Duplicate() driver.Client {
	c.note("lane")
	return c.f.newClient()
}

func (c *fakeClient) Connect() driver.Conn {
	c.note("connect")
	c.f.openConns.Add(1)
	return &fakeConn{client: c, server: c.f.nextServer()}
}

// Subscribe passes on what the test sends to fake.published. An empty text breaks the connection.
func (c *fakeClient) Subscribe(ctx context.Context, _ string, _ time.Duration, onSubscribed func(), onMessage func(string)) error {
	c.note("subscribe")
	defer c.note("unsubscribe")
	if c.f.refusesSubscriptions.Load() {
		return errNoPermission
	}
	onSubscribed()
	for {
		select {
		case text := <-c.f.published:
			if text == "" {
				return io.EOF
			}
			onMessage(text)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

type fakeConn struct {
	client *fakeClient
	server *fakeServer
	closed atomic.Bool
}

func (c *fakeConn) Close(reusable bool) {
	if c.closed.Swap(true) {
		c.client.f.t.Error("a connection is closed twice")
	}
	c.client.f.openConns.Add(-1)
	if reusable {
		c.client.note("give back")
	} else {
		c.client.note("hang up")
	}
}

func (c *fakeConn) Do(ctx context.Context, commands [][]any, results []wire.Result) (firstErr error) {
	if c.closed.Load() {
		c.client.f.t.Error("a closed connection is used")
	}
	if len(commands) == 0 {
		c.client.f.t.Error("a pipeline is empty")
	}
	if c.client.onWrite != nil {
		c.client.onWrite()
	}
	pipeline := fakeEvent{name: "pipeline"}
	defer func() { c.client.f.note(pipeline) }()
	for i, words := range commands {
		events := readCommand(words)
		for _, event := range events {
			if event.isRequest {
				pipeline.requestNames = append(pipeline.requestNames, event.name)
			}
		}
		results[i] = c.execute(ctx, events)
		if err := results[i].Err; !nodeerror.ServerReplied(err) {
			return err
		}
		firstErr = cmp.Or(firstErr, results[i].Err)
	}
	return firstErr
}

func (c *fakeConn) execute(ctx context.Context, events []fakeEvent) wire.Result {
	var values []any
	for _, event := range events {
		event.client = c.client.number
		event.server = c.server
		c.client.f.note(event)
		answer, delay := c.server.nextAnswer(event)
		if err := c.wait(ctx, delay); err != nil {
			return wire.Result{Err: err}
		}
		if err, isError := answer.(error); isError {
			return wire.Result{Err: err}
		}
		values = append(values, answer)
	}
	if events[0].isRequest && wire.TakesSeveralLocks(events[0].req.Op) {
		return wire.Result{Value: values}
	}
	return wire.Result{Value: values[0]}
}

// wait lets a delay pass. The socket times out a moment after its deadline, so that it never races with a timer of the node.
func (c *fakeConn) wait(ctx context.Context, delay time.Duration) error {
	if delay == 0 {
		return nil
	}
	if c.client.f.ignoresDeadlines {
		time.Sleep(delay)
		return nil
	}
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		c.client.f.t.Error("a command has no time limit")
	}
	select {
	case <-time.After(delay):
		return nil
	case <-time.After(time.Until(deadline) + time.Nanosecond):
	case <-c.client.f.interrupts:
	case <-ctx.Done():
	}
	return os.ErrDeadlineExceeded
}

// slotClient is the client of the hash slot 5.
type slotClient struct {
	*fakeClient
	members driver.Members
}

func (c slotClient) HashSlot() driver.HashSlot { return driver.HashSlot{Number: 5, Members: c.members} }

// silentMembers stands for the other servers of a cluster, none of which can be reached.
type silentMembers struct{}

func (silentMembers) Ask(context.Context, driver.Member) (driver.MemberReply, error) {
	return driver.MemberReply{}, io.EOF
}

// shardedClient is its own map of shards, which fake.moveKey fills.
type shardedClient struct{ *fakeClient }

func (c shardedClient) NewShardMap() driver.ShardMap { return c }
func (c shardedClient) NewClient() driver.Client     { return c.f.newClient() }

func (c shardedClient) Load(ctx context.Context) {
	<-ctx.Done()
	c.note("give up loading")
}

func (c shardedClient) AddrOf(key string) string {
	c.f.fakeMu.Lock()
	defer c.f.fakeMu.Unlock()
	return c.f.masterOfKey[key]
}

// ableClient has the abilities that go-redis has beyond those of fakeClient.
type ableClient struct{ *fakeClient }

func (c ableClient) Tell(onWrite func())     { c.onWrite = onWrite }
func (c ableClient) OmitHello()              { c.note("omit hello") }
func (c ableClient) AllowRepeatedHandshake() { c.note("allow handshake") }
func (c ableClient) DialAnotherServer() bool { return c.f.nextServer() != c.f.master }

func (c ableClient) ConnectUnpooled() driver.Conn {
	c.note("connect unpooled")
	return c.Connect()
}

func (c ableClient) Interrupt() {
	c.note("interrupt")
	select {
	case c.f.interrupts <- struct{}{}:
	default:
	}
}

func (c ableClient) FindPeer(ctx context.Context) (string, error) {
	conn := fakeConn{client: c.fakeClient, server: c.f.nextServer()}
	return conn.server.runID, conn.execute(ctx, []fakeEvent{{name: "find peer"}}).Err
}

// duplexClient has connections that take a pipeline while earlier ones are unanswered.
type duplexClient struct{ *fakeClient }

func (c duplexClient) Connect() driver.Conn { return duplexConn{Conn: c.fakeClient.Connect()} }

type duplexConn struct{ driver.Conn }

func (c duplexConn) Exchange(ctx context.Context, commands [][]any, results []wire.Result, onWritten func()) error {
	onWritten()
	return c.Do(ctx, commands, results)
}

func (duplexConn) CanExchangeDirectly() bool { return true }

func (c duplexConn) ExchangeDirectly(ctx context.Context, commands [][]any, results []wire.Result, onWritten func()) func() error {
	finished := make(chan error, 1)
	go func() { finished <- c.Exchange(ctx, commands, results, onWritten) }()
	select {
	case err := <-finished:
		if err == nil {
			return nil
		}
		finished <- err
	case <-time.After(driver.DirectWait):
	}
	return func() error { return <-finished }
}
