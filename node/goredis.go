package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// sentinelAddr is the address that go-redis reports for a client that follows a Sentinel.
const sentinelAddr = "FailoverClient"

// newGoRedis makes a Client from a go-redis client. It does not use the program's
// connection pool, which may be small or full of blocking commands. From a *redis.Client
// it takes options and hooks, and makes its own connections. Other clients (a Cluster, or
// a wrapper around a client) do not show their options and hooks, and are used as they
// are.
func newGoRedis(client redis.UniversalClient, timeout time.Duration, number int) Client {
	single, ok := client.(*redis.Client)
	if !ok {
		return &borrowed{client, number}
	}
	c := &goRedis{theirs: single, target: targetOf(single.Options(), number), login: newLogin(single.Options())}
	c.options = c.changed(*single.Options(), timeout)
	c.own = redis.NewClient(c.options)
	c.own.AddHook(refusals{})
	c.look = single.WithTimeout(timeout) // without their hooks
	c.look.Options().Limiter = nil
	c.look.Options().MaxRetries = 0
	c.done, c.cancel = context.WithCancel(context.Background())
	c.cancel()
	c.ping = redis.NewStatusCmd(c.done, "ping")
	return c
}

func targetOf(o *redis.Options, number int) Target {
	t := Target{Name: o.Addr, DB: o.DB, TLS: o.TLSConfig != nil, Failover: o.Addr == sentinelAddr}
	if t.Failover {
		t.Name = numbered("sentinel", number) // go-redis does not tell which Sentinel
	}
	return t
}

func numbered(name string, number int) string {
	if number == 0 {
		return name
	}
	return fmt.Sprintf("%s#%d", name, number)
}

// goRedis makes connections like those of a *redis.Client.
type goRedis struct {
	theirs  *redis.Client
	options *redis.Options // of own
	own     *redis.Client
	target  Target
	login   *login // nil if name and password never change
	wrote   func() // called after each write, except those of subscriptions

	mu     sync.Mutex // guards the fields that Closed uses
	look   *redis.Client
	ping   *redis.StatusCmd
	done   context.Context
	cancel context.CancelFunc
}

// changed returns the options of the program's client, changed where the node does the
// work itself.
func (c *goRedis) changed(o redis.Options, timeout time.Duration) *redis.Options {
	dial := o.Dialer
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			conn = NoConn{err}
		}
		if ctx.Value(subscribing{}) != nil {
			context.AfterFunc(ctx, func() { _ = conn.Close() }) // ends a read that is under way
			return conn, nil
		}
		return Telling(conn, c.wrote), nil
	}
	// Without this option, go-redis ignores the deadline of a context and waits for its
	// own ReadTimeout. It must not repeat a batch either: on another connection, a
	// repeated acquire could overtake its release.
	o.ContextTimeoutEnabled = true
	o.DialTimeout = 2 * timeout // with TLS it takes three round trips, and a node timeout holds two
	o.ReadTimeout, o.WriteTimeout = timeout, timeout
	o.MaxRetries = -1
	// One connection is used. The others replace it while a call hangs.
	o.PoolSize, o.MinIdleConns, o.MaxIdleConns, o.MaxActiveConns, o.PipelinePoolSize = 4*maxStuck, 0, 2, 0, -1
	o.MaxConcurrentDials = 0
	// Pushed messages are for the program's client. Looking for them costs two system
	// calls per batch. go-redis also complains, or panics, if its handlers are registered
	// twice.
	o.Protocol = 2
	o.PushNotificationProcessor = nil
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	o.ClientSideCache, o.ClientSideCacheConfig, o.ClientSideCacheInvalidationBatchWindow = nil, nil, 0
	// CLIENT SETINFO needs a permission that few users have, and each refusal is logged.
	o.DisableIdentity = true
	if c.login != nil {
		o.StreamingCredentialsProvider, o.CredentialsProvider = nil, nil
		o.CredentialsProviderContext = c.login.get
	}
	return &o
}

func (c *goRedis) Target() Target    { return c.target }
func (c *goRedis) Tell(wrote func()) { c.wrote = wrote }

func (c *goRedis) Close() {
	_ = c.own.Close()
	if c.login != nil {
		c.login.close()
	}
}

// Closed asks the program's pool for a connection with a context that has already ended.
// It never gets one. But a closed pool reports that it is closed before it checks the
// context.
func (c *goRedis) Closed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return errors.Is(c.look.Process(c.done, c.ping), redis.ErrClosed)
}

// Connect makes pipelines on a Conn of the program's client, so that its hooks run
// (tracing, metrics). That Conn never opens a connection: the innermost hook sends
// everything over one of ours.
func (c *goRedis) Connect() Conn {
	conn := &goRedisConn{hooked: c.theirs.Conn(), own: c.own.Conn(), login: c.login}
	if c.login != nil {
		conn.version = c.login.version.Load()
	}
	conn.hooked.AddHook(inward{conn.own.Pipeline()})
	conn.pipe = conn.hooked.Pipeline()
	return conn
}

// fresh implements fresher. Connect may return a connection that the pool of own has.
func (c *goRedis) fresh() Conn { return freshConn{borrowedConn{redis.NewClient(c.options)}} }

type freshConn struct{ borrowedConn }

func (c freshConn) Close(bool) { _ = c.client.Close() }

type goRedisConn struct {
	hooked, own *redis.Conn
	pipe        redis.Pipeliner
	commands    []*redis.Cmd
	login       *login
	version     uint64 // version of the login that this connection used
	open        bool   // the last batch was answered
}

func (c *goRedisConn) Do(ctx context.Context, commands [][]any, results []Result) error {
	if err := c.renew(ctx); err != nil {
		return err
	}
	c.commands = c.commands[:0]
	err := pipeline(ctx, c.pipe, commands, results, &c.commands)
	c.open = answered(err)
	return err
}

// renew logs in again if name or password have changed.
func (c *goRedisConn) renew(ctx context.Context) error {
	if c.login == nil {
		return nil
	}
	version := c.login.latest()
	if version == c.version {
		return nil
	}
	var err error
	if user, password := c.login.known(); user != "" {
		err = c.own.AuthACL(ctx, user, password).Err()
	} else {
		err = c.own.Auth(ctx, password).Err()
	}
	if err == nil {
		c.version = version
	}
	return fresh(err)
}

func (c *goRedisConn) Close(fit bool) {
	if !fit && c.open {
		// go-redis has no method to close a connection instead of returning it to the
		// pool. But it closes a connection after a time-out. The deadline of this request
		// has passed, so it times out before anything is written.
		_ = c.own.Ping(deadline{context.Background(), time.Unix(1, 0)}).Err()
	}
	_ = c.hooked.Close()
	_ = c.own.Close()
}

// inward is the innermost hook of a Conn. It sends the pipelines over another one.
type inward struct{ pipe redis.Pipeliner }

func (inward) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (inward) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (h inward) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		_ = h.pipe.BatchProcess(ctx, cmds...) // only queues them
		_, err := h.pipe.Exec(ctx)
		for _, cmd := range cmds {
			cmd.SetErr(fresh(cmd.Err()))
		}
		return fresh(err)
	}
}

// fresh returns err as an error of the client if go-redis has made it around an earlier
// answer of the server. After READONLY, for example, it refuses all later commands on the
// connection with such an error, and sends none.
func fresh(err error) error {
	if _, direct := err.(ServerError); err == nil || direct || !answered(err) {
		return err
	}
	return errors.New(err.Error())
}

// refusals keeps the error of a server that refuses a connection, because it has too many
// clients or is in protected mode. go-redis would take this error for the answer of an
// old server to HELLO. It would go on, and report a broken pipe.
type refusals struct{}

func (refusals) DialHook(next redis.DialHook) redis.DialHook { return next }
func (refusals) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
func (refusals) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if err != nil && cmd.Name() == "hello" {
			if text := err.Error(); strings.Contains(text, "max number of clients") || strings.HasPrefix(text, "DENIED") {
				return refusal(text)
			}
		}
		return err
	}
}

// refusal must not be a ServerError, or go-redis would ignore it.
type refusal string

func (r refusal) Error() string { return string(r) }

func (r refusal) answer() error { return answeredRefusal{r} }

type answeredRefusal struct{ refusal }

func (answeredRefusal) RedisError() {}

func pipeline(ctx context.Context, pipe redis.Pipeliner, commands [][]any, results []Result, buffer *[]*redis.Cmd) error {
	for _, words := range commands {
		cmd := redis.NewCmd(ctx, words...)
		_ = pipe.Process(ctx, cmd) // only queues it
		*buffer = append(*buffer, cmd)
	}
	_, err := pipe.Exec(ctx)
	for i, cmd := range *buffer {
		results[i].Value, results[i].Err = cmd.Result()
		if err != nil {
			results[i].Err = translate(results[i].Err)
		}
	}
	clear(*buffer)
	return translate(err)
}

// translate turns errors of go-redis into those that explain knows.
func translate(err error) error {
	if err == nil {
		return nil // avoids an allocation
	}
	var refused refusal
	switch {
	case errors.Is(err, redis.ErrClosed):
		return errClientClosed
	case errors.As(err, &refused):
		return refused.answer()
	}
	return err
}

// subscribing marks a context whose end closes its connection.
type subscribing struct{}

func (c *goRedis) Subscribe(ctx context.Context, channel string, silent time.Duration, up func(), hear func(string)) error {
	ctx, cancel := context.WithCancel(context.WithValue(ctx, subscribing{}, true))
	defer cancel()
	sub := c.own.Subscribe(ctx)
	defer func() { _ = sub.Close() }()
	if err := sub.Subscribe(ctx, channel); err != nil {
		return err
	}
	for heard, asked := false, false; ; {
		said, err := sub.ReceiveTimeout(ctx, silent)
		var late net.Error
		switch {
		case errors.As(err, &late) && late.Timeout() && !asked && ctx.Err() == nil:
			asked = true
			err = sub.Subscribe(ctx, channel) // a second subscription is always answered, and needs no other permission
		case err == nil:
			asked = false
		}
		if err != nil {
			return err
		}
		switch said := said.(type) {
		case *redis.Subscription:
			if !heard { // later ones only show that the server answers
				heard = true
				up()
			}
		case *redis.Message:
			hear(said.Payload)
		}
	}
}

// borrowed is a client that makes its own connections. Its requests still end in time for
// the caller. A release that may have been overtaken is repeated, see release.go.
type borrowed struct {
	redis.UniversalClient
	number int
}

func (b *borrowed) Target() Target {
	t := Target{Name: numbered(fmt.Sprintf("%T", b.UniversalClient), b.number)}
	switch c := Unwrap(b.UniversalClient).(type) {
	case *redis.ClusterClient:
		t = Target{Name: "cluster " + strings.Join(c.Options().Addrs, ","), Cluster: true}
	case interface{ Options() *redis.Options }:
		name := t.Name
		t = targetOf(c.Options(), b.number)
		t.Name = name
	}
	t.Deaf, t.Pooled = true, true
	return t
}

func (b *borrowed) Connect() Conn { return borrowedConn{b.UniversalClient} }
func (b *borrowed) Closed() bool  { return false } // its first use reports that
func (b *borrowed) Close()        {}
func (b *borrowed) Subscribe(context.Context, string, time.Duration, func(), func(string)) error {
	return errors.ErrUnsupported
}

type borrowedConn struct{ client redis.UniversalClient }

func (c borrowedConn) Do(ctx context.Context, commands [][]any, results []Result) error {
	if at, ok := ctx.Deadline(); ok { // of type deadline, which does not end by itself
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, at)
		defer cancel()
	}
	return pipeline(ctx, c.client.Pipeline(), commands, results, new([]*redis.Cmd))
}

func (borrowedConn) Close(bool) {}
