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
	"github.com/quorumlock/redlock/internal/test/model"
)

// fakeClient is a driver.Client that records calls as events of its fixture.
type fakeClient struct {
	f *fakeFixture
	// number is 0 for the node's own client. The clients of shards and lanes are numbered from 1 in order of creation.
	number int
	closed atomic.Bool
	// onWrite is nil unless the client reports its writes.
	onWrite func()
}

func (c *fakeClient) recordEvent(name string) {
	c.f.recordEvent(fakeEvent{name: name, client: c.number})
}

func (c *fakeClient) Target() driver.Target { return c.f.clientTarget }
func (c *fakeClient) Closed() bool          { return c.f.clientIsClosed.Load() }
func (c *fakeClient) LenderClosed() bool    { return c.f.lenderIsClosed.Load() }
func (c *fakeClient) DropIdle()             { c.recordEvent("drop idle") }

func (c *fakeClient) Close() {
	if !c.closed.Swap(true) {
		c.f.openClients.Add(-1)
	}
}

func (c *fakeClient) Duplicate() driver.Client {
	c.recordEvent("open lane")
	return c.f.newClient()
}

func (c *fakeClient) Connect() driver.Conn {
	c.recordEvent("connect")
	c.f.openConns.Add(1)
	return &fakeConn{client: c, server: c.f.nextServer()}
}

// Subscribe delivers the messages sent to fakeFixture.published. An empty message breaks the connection.
func (c *fakeClient) Subscribe(ctx context.Context, _ string, _ time.Duration, onSubscribed func(), onMessage func(string)) error {
	c.recordEvent("subscribe")
	defer c.recordEvent("unsubscribe")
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
		c.client.recordEvent("return conn to pool")
	} else {
		c.client.recordEvent("close conn")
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
	defer func() { c.client.f.recordEvent(pipeline) }()
	for i, words := range commands {
		events := eventsOfCommand(words)
		for _, event := range events {
			if event.isRequest {
				pipeline.requestNames = append(pipeline.requestNames, event.name)
			}
		}
		results[i] = withReceipt(words, c.execute(ctx, events))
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
		c.client.f.recordEvent(event)
		answer, delay := c.server.nextReply(event)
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

// withReceipt adds the receipt of a command to its result, as receipt.lua does.
func withReceipt(words []any, result wire.Result) wire.Result {
	command, isRequest := wire.ParseCommand(words)
	isRollCall := !isRequest && words[0] == "eval" && wire.ReceiptOf(words) < wire.NoReceipt
	switch {
	case result.Value == nil, !isRequest && !isRollCall:
		return result
	case isRollCall:
		return wire.Result{Value: []any{int64(wire.ReceiptOf(words)), result.Value}}
	}
	answers := []any{result.Value}
	if wire.TakesSeveralLocks(command.Op) {
		answers = result.Value.([]any)
	}
	return wire.Result{Value: model.WithReceipt(wire.ReceiptOf(words), command, answers)}
}

// wait simulates a slow reply. The socket times out just after its deadline, so that it never races with one of the
// node's timers.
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

// slotClient is the client of a node that is hash slot 5 of a cluster.
type slotClient struct {
	*fakeClient
	members driver.Members
}

func (c slotClient) HashSlot() driver.HashSlot { return driver.HashSlot{Number: 5, Members: c.members} }

// unreachableMembers represents the other servers of a cluster, none of which can be reached.
type unreachableMembers struct{}

func (unreachableMembers) Ask(context.Context, driver.Member) (driver.MemberReply, error) {
	return driver.MemberReply{}, io.EOF
}

// shardedClient is a client that also serves as its own shard map, which fakeFixture.moveKey fills.
type shardedClient struct{ *fakeClient }

func (c shardedClient) NewShardMap() driver.ShardMap { return c }
func (c shardedClient) NewClient() driver.Client     { return c.f.newClient() }

func (c shardedClient) Load(ctx context.Context) {
	<-ctx.Done()
	c.recordEvent("give up loading")
}

func (c shardedClient) AddrOf(key string) string {
	c.f.fakeMu.Lock()
	defer c.f.fakeMu.Unlock()
	return c.f.masterOfKey[key]
}

// extendedClient adds further optional driver interfaces that the go-redis adapter implements.
type extendedClient struct{ *fakeClient }

func (c extendedClient) Tell(onWrite func())     { c.onWrite = onWrite }
func (c extendedClient) OmitHello()              { c.recordEvent("omit hello") }
func (c extendedClient) AllowRepeatedHandshake() { c.recordEvent("allow handshake") }
func (c extendedClient) DialAnotherServer() bool { return c.f.nextServer() != c.f.master }

func (c extendedClient) ConnectUnpooled() driver.Conn {
	c.recordEvent("connect unpooled")
	return c.Connect()
}

func (c extendedClient) Interrupt() {
	c.recordEvent("interrupt")
	select {
	case c.f.interrupts <- struct{}{}:
	default:
	}
}

func (c extendedClient) FindPeer(ctx context.Context) (string, error) {
	conn := fakeConn{client: c.fakeClient, server: c.f.nextServer()}
	return conn.server.runID, conn.execute(ctx, []fakeEvent{{name: "find peer"}}).Err
}

// duplexClient has connections that accept a pipeline while earlier pipelines are unanswered.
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
