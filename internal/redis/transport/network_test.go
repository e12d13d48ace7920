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

// network makes the connections of a client, and sees what is written to them.
type network struct {
	open   atomic.Int64               // counts the connections that are not closed
	to     atomic.Pointer[[]*subject] // new connections lead to their servers, in turn
	turn   atomic.Int64
	takes  atomic.Int64           // how long each write does, as on a busy machine
	tear   atomic.Pointer[string] // a write breaks off before these bytes, and so does its connection
	dials  record[time.Time]
	writes record[parcel]
}

type parcel struct {
	at   time.Time
	data string
}

// lead makes the address of the node lead to other servers. Open connections stay.
func (s *subject) lead(to ...*subject) {
	s.wire.to.Store(&to)
	s.wire.turn.Store(-1)
}

func (w *network) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	w.dials.add(time.Now())
	to := *w.to.Load()
	o := to[int(w.turn.Add(1))%len(to)].server.Options()
	if o.Dialer == nil {
		o.Dialer = new(net.Dialer).DialContext
	}
	conn, err := o.Dialer(ctx, network, o.Addr)
	if err == nil {
		w.open.Add(1)
	}
	if socket, ok := conn.(syscall.Conn); ok { // go-redis looks at it
		return struct {
			tapped
			syscall.Conn
		}{tapped{conn, w}, socket}, err
	}
	return tapped{conn, w}, err
}

type tapped struct {
	net.Conn
	wire *network
}

func (c tapped) Close() error {
	c.wire.open.Add(-1)
	return c.Conn.Close()
}

func (c tapped) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(c.wire.takes.Load()))
	data := string(p)
	c.wire.writes.add(parcel{time.Now(), data})
	if tear := c.wire.tear.Load(); tear != nil && strings.Contains(data, *tear) {
		c.wire.tear.Store(nil)
		n, _ := c.Conn.Write(p[:strings.Index(data, *tear)])
		time.Sleep(time.Millisecond) // what was sent is executed
		_ = c.Conn.Close()
		return n, net.ErrClosed
	}
	return c.Conn.Write(p)
}

// hook sees the pipelines of a client before they are sent. Its error keeps one from being sent.
type hook func(cmds []redis.Cmder) error

func (hook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (hook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (h hook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if err := h(cmds); err != nil {
			return err
		}
		return next(ctx, cmds)
	}
}

// hang keeps the pipelines whose first command begins so from returning, until end is called.
func (s *subject) hang(command string) (end func()) {
	until := make(chan struct{})
	s.addHook(hook(func(cmds []redis.Cmder) error {
		if strings.HasPrefix(cmds[0].Name(), command) {
			<-until
		}
		return nil
	}))
	return func() { close(until) }
}

// serialClient stands for a client library that reports its writes, and takes one pipeline at a time.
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
