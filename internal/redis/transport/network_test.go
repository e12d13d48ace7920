package transport

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// testNetwork dials the connections of a client, records their writes, and injects faults.
type testNetwork struct {
	openConns   atomic.Int64                   // the number of open connections
	targets     atomic.Pointer[[]*nodeFixture] // the fixtures whose servers get new connections, round-robin
	targetIndex atomic.Int64
	writeDelay  atomic.Int64           // the duration of each write, as on an overloaded machine
	breakBefore atomic.Pointer[string] // if set, the connection breaks just before these bytes
	dials       recorder[time.Time]
	writes      recorder[recordedWrite]
}

type recordedWrite struct {
	at   time.Time
	data string
}

// routeTo distributes new connections round-robin over the servers of the given fixtures. Open connections are not
// affected.
func (f *nodeFixture) routeTo(to ...*nodeFixture) {
	f.network.targets.Store(&to)
	f.network.targetIndex.Store(-1)
}

func (n *testNetwork) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	n.dials.add(time.Now())
	to := *n.targets.Load()
	o := to[int(n.targetIndex.Add(1))%len(to)].server.Options()
	if o.Dialer == nil {
		o.Dialer = new(net.Dialer).DialContext
	}
	conn, err := o.Dialer(ctx, network, o.Addr)
	if err == nil {
		n.openConns.Add(1)
	}
	if socket, ok := conn.(syscall.Conn); ok { // go-redis uses the socket for health checks.
		return struct {
			recordingConn
			syscall.Conn
		}{recordingConn{conn, n}, socket}, err
	}
	return recordingConn{conn, n}, err
}

type recordingConn struct {
	net.Conn
	network *testNetwork
}

func (c recordingConn) Close() error {
	c.network.openConns.Add(-1)
	return c.Conn.Close()
}

func (c recordingConn) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(c.network.writeDelay.Load()))
	data := string(p)
	c.network.writes.add(recordedWrite{time.Now(), data})
	if tear := c.network.breakBefore.Load(); tear != nil && strings.Contains(data, *tear) {
		c.network.breakBefore.Store(nil)
		written, _ := c.Conn.Write(p[:strings.Index(data, *tear)])
		time.Sleep(time.Millisecond) // Let the server execute the part that was sent.
		_ = c.Conn.Close()
		return written, net.ErrClosed
	}
	return c.Conn.Write(p)
}

// pipelineHook is called before each pipeline of a client. If it returns an error, the pipeline is not sent.
type pipelineHook func(cmds []redis.Cmder) error

func (pipelineHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (pipelineHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (h pipelineHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if err := h(cmds); err != nil {
			return err
		}
		return next(ctx, cmds)
	}
}

// blockPipelines blocks every pipeline whose first command has the given prefix, until unblock is called.
func (f *nodeFixture) blockPipelines(prefix string) (unblock func()) {
	unblocked := make(chan struct{})
	f.addHook(pipelineHook(func(cmds []redis.Cmder) error {
		if strings.HasPrefix(cmds[0].Name(), prefix) {
			<-unblocked
		}
		return nil
	}))
	return func() { close(unblocked) }
}

// serialClient simulates a client library that reports its writes and handles one pipeline at a time.
type serialClient struct {
	driver.Client
	onWrite func()
}

func (c *serialClient) Tell(onWrite func()) { c.onWrite = onWrite }

func (c *serialClient) Connect() driver.Conn {
	return serialConn{Conn: c.Client.Connect(), onWrite: c.onWrite}
}

type serialConn struct {
	driver.Conn
	onWrite func()
}

func (c serialConn) Do(ctx context.Context, commands [][]any, results []wire.Result) error {
	return c.Conn.(driver.DuplexConn).Exchange(ctx, commands, results, c.onWrite)
}
