package redlock_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	wireformat "github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/model"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

// keyStore gives tests direct access to the keys of a node.
type keyStore interface {
	get(key string) (value string, left time.Duration)
	put(key, value string, ttl time.Duration)
	del(key string)
	keys() []string // The epoch, counter and identity keys are omitted.
}

// embeddedServer is a redlocktest node, which runs the real Lua scripts.
type embeddedServer struct{ *redlocktest.Node }

func (e embeddedServer) put(key, value string, ttl time.Duration) {
	e.Client().Set(background, key, value, ttl)
}
func (e embeddedServer) del(key string) { e.Client().Del(background, key) }

func (e embeddedServer) get(key string) (string, time.Duration) {
	if !e.Running() {
		return "", 0
	}
	return e.Client().Get(background, key).Val(), e.Client().PTTL(background, key).Val()
}

func (e embeddedServer) keys() []string {
	if !e.Running() {
		return nil
	}
	return slices.DeleteFunc(e.Client().Keys(background, "*").Val(), func(key string) bool {
		return key == keyspace.Epoch || key == keyspace.Counters || key == keyspace.Identity
	})
}

// modelServer is an in-memory model of a Redis master. As a fakenode.Sender it replies immediately, and a link adds the
// network. It also implements node.Client, for tests that include the real transport.
type modelServer struct {
	number      int
	clockDrift  float64       // Its clock runs faster than the test's by this fraction.
	clockOffset time.Duration // Its clock is ahead by this much.
	createdAt   time.Time

	mu sync.Mutex
	model.Server
	boot        int
	loss        packetLoss // This applies only to connections of the node.Client.
	subscribers map[string]chan string
}

// modelRules leave the length of a quarantine to the test.
var modelRules = protocol.Rules{Guard: true, Fencing: true, MaxTTL: 1000 * time.Hour, N: 1}

func newModelServer(i int) *modelServer {
	m := &modelServer{number: i + 1, createdAt: time.Now(), subscribers: map[string]chan string{}}
	m.Clock, m.Publish = m.clock, m.publish
	m.restartEmpty()
	return m
}

func (m *modelServer) clock() int64 {
	passed := time.Since(m.createdAt)
	return m.createdAt.Add(passed + time.Duration(float64(passed)*m.clockDrift) + m.clockOffset).UnixNano()
}

// locked locks m.mu and returns the unlock function. Use it as defer m.locked()().
func (m *modelServer) locked() (unlock func()) {
	m.mu.Lock()
	return m.mu.Unlock
}

func (m *modelServer) Addr() string { return fmt.Sprintf("node%d:6379", m.number) }

func (m *modelServer) Send(req protocol.Request, done func(protocol.Reply)) {
	if req.Op == protocol.OpCatchUp {
		catchUp := protocol.ParametersOf[protocol.CatchUp](&req)
		catchUp.MaxTTL = 0 // See modelRules.
		req = catchUp.Request()
	}
	var answers []any
	m.mu.Lock()
	for _, part := range partsOf(req) {
		answers = append(answers, m.Answer(&modelRules, &part))
	}
	m.mu.Unlock()
	answer := answers[0]
	if req.Op == protocol.OpExtendMany {
		answer = answers
	}
	done(wireformat.ParseReply(&req, node.Result{Value: answer}, &modelRules))
}

func (m *modelServer) bootstrap() {
	m.Send(protocol.Vouch{Identity: m.Identity, MaxTTL: modelRules.MaxTTL}.Request(), func(protocol.Reply) {})
}

// restartEmpty restarts the server without its data.
func (m *modelServer) restartEmpty() {
	defer m.locked()()
	m.boot++
	m.Data = model.NewData()
	m.Identity = fmt.Sprint("id", m.number, m.boot)
	m.Start(fmt.Sprint("run", m.number, m.boot))
}

// These constants name the second argument of wipeAndQuarantine.
const (
	dropCounters = true
	keepCounters = false
)

// wipeAndQuarantine deletes all keys, and optionally the token counters, and quarantines the server for d.
func (m *modelServer) wipeAndQuarantine(d time.Duration, counters bool) {
	defer m.locked()()
	old := m.Data
	m.Data = model.NewData()
	if !counters {
		m.KeepCounters(old)
	}
	m.Quarantine(modelRules, d)
}

// tokenState returns the token counter of "x" and the floor that all tokens must exceed.
func (m *modelServer) tokenState() (counter, floor uint64) {
	defer m.locked()()
	return m.Counter("x"), m.Floor()
}

// advanceTokenCounter sets the token counter of "x" ahead of the clock, and returns the next token. Doing so on a
// minority of the nodes makes the next acquisition write its token back.
func (m *modelServer) advanceTokenCounter(by time.Duration) uint64 {
	defer m.locked()()
	m.SetCounter("x", uint64(time.Now().Add(by).UnixMicro()))
	return m.Counter("x") + 1
}

func (m *modelServer) get(key string) (string, time.Duration) {
	defer m.locked()()
	return m.Get(key)
}

func (m *modelServer) put(key, value string, ttl time.Duration) {
	defer m.locked()()
	m.Put(key, value, ttl)
}

func (m *modelServer) del(key string) {
	defer m.locked()()
	m.Del(key)
}

func (m *modelServer) keys() []string { return m.keysWithValuePrefix("") }

// keysWithValuePrefix returns the lock keys whose value starts with value. An empty value matches all of them.
func (m *modelServer) keysWithValuePrefix(value string) []string {
	defer m.locked()()
	return m.Held(value)
}

func (m *modelServer) setLoss(what packetLoss) {
	defer m.locked()()
	m.loss = what
}

func (m *modelServer) sleepOneWay()        { time.Sleep(time.Duration(m.number) * ms) }
func (m *modelServer) Target() node.Target { return node.Target{Name: m.Addr()} }
func (m *modelServer) Closed() bool        { return false }
func (m *modelServer) Close()              {}
func (m *modelServer) Connect() node.Conn  { return &modelConn{m, m.boot} }

// modelConn is a connection to a modelServer. It breaks when the server restarts.
type modelConn struct {
	*modelServer
	bootAtConnect int
}

func (c *modelConn) Close(bool) {}

func (c *modelConn) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	c.sleepOneWay()
	c.mu.Lock()
	loses, gone := c.loss, c.boot != c.bootAtConnect
	for i, words := range commands {
		if loses != lostRequest && !gone {
			results[i] = c.execute(words)
		}
	}
	c.mu.Unlock()
	if loses != delivered {
		clear(results)
		ends, _ := ctx.Deadline()
		time.Sleep(time.Until(ends))
		return os.ErrDeadlineExceeded
	}
	c.sleepOneWay()
	if gone {
		return syscall.ECONNRESET
	}
	return nil
}

// execute runs a command as a server that has all scripts cached, so that every request takes one round trip.
func (m *modelServer) execute(words []any) node.Result {
	c, ok := wireformat.ParseCommand(words)
	if !ok {
		return m.Server.Do(words)
	}
	answers := make([]any, len(c.Requests))
	for i := range c.Requests {
		answers[i] = m.Answer(&c.Rules, &c.Requests[i])
	}
	return node.Result{Value: model.WithReceipt(wireformat.ReceiptOf(words), c, answers)}
}

func (m *modelServer) publish(channel, text string) bool { // The caller holds m.mu.
	inbox := m.subscribers[channel]
	if inbox != nil {
		time.AfterFunc(time.Duration(m.number)*ms, func() { inbox <- text })
	}
	return inbox != nil
}

func (m *modelServer) Subscribe(ctx context.Context, channel string, _ time.Duration, up func(), onMessage func(string)) error {
	inbox := make(chan string, 100)
	m.sleepOneWay()
	m.mu.Lock()
	m.subscribers[channel] = inbox
	m.mu.Unlock()
	defer func() {
		defer m.locked()()
		delete(m.subscribers, channel)
	}()
	m.sleepOneWay()
	up()
	for {
		select {
		case text := <-inbox:
			onMessage(text)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
