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
	wireformat "github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/model"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

// server is the keys of a node, as an operator sees them.
type server interface {
	get(key string) (value string, left time.Duration)
	put(key, value string, ttl time.Duration)
	del(key string)
	keys() []string // of locks and queues
}

// embedded runs the real scripts.
type embedded struct{ *redlocktest.Node }

func (e embedded) put(key, value string, ttl time.Duration) {
	e.Client().Set(background, key, value, ttl)
}
func (e embedded) del(key string) { e.Client().Del(background, key) }

func (e embedded) get(key string) (string, time.Duration) {
	if !e.Running() {
		return "", 0
	}
	return e.Client().Get(background, key).Val(), e.Client().PTTL(background, key).Val()
}

func (e embedded) keys() []string {
	if !e.Running() {
		return nil
	}
	return slices.DeleteFunc(e.Client().Keys(background, "*").Val(), func(key string) bool {
		return key == keyspace.Epoch || key == keyspace.Counters || key == keyspace.Identity
	})
}

// master is a Redis in Go. It is a node.Node that answers at once, for a link to be put before it. For the
// table it is also a node.Client.
type master struct {
	number int
	fast   float64       // by how much its clock runs faster than ours
	wall   time.Duration // by how much it is ahead
	began  time.Time

	mu sync.Mutex
	model.Server
	boot  int
	loses loss // what the network of the node.Client does
	ears  map[string]chan string
}

// masterRules leave the length of a quarantine to the test.
var masterRules = node.Rules{Guard: true, Fencing: true, MaxTTL: 1000 * time.Hour, N: 1}

func newMaster(i int) *master {
	m := &master{number: i + 1, began: time.Now(), ears: map[string]chan string{}}
	m.Clock, m.Publish = m.clock, m.publish
	m.restart()
	return m
}

func (m *master) clock() int64 {
	passed := time.Since(m.began)
	return m.began.Add(passed + time.Duration(float64(passed)*m.fast) + m.wall).UnixNano()
}

// locked is for defer m.locked()().
func (m *master) locked() (unlock func()) {
	m.mu.Lock()
	return m.mu.Unlock
}

func (m *master) Addr() string { return fmt.Sprintf("node%d:6379", m.number) }

func (m *master) Send(req node.Request, done func(node.Reply)) {
	if req.Op == node.Settle {
		req.TTL = 0 // see masterRules
	}
	m.mu.Lock()
	answer := m.Answer(&masterRules, &req)
	m.mu.Unlock()
	done(node.ParseReply(req, node.Result{Value: answer}, masterRules))
}

func (m *master) vouch() {
	m.Send(node.Request{Op: node.Vouch, Other: m.Identity}, func(node.Reply) {})
}

// restart starts it without its data.
func (m *master) restart() {
	defer m.locked()()
	m.boot++
	m.Data, m.Identity = model.NewData(), fmt.Sprint("id", m.number, m.boot)
	m.Start(fmt.Sprint("run", m.number, m.boot))
}

// wipe takes its keys, and its counters if that is wanted. It is in quarantine for d then.
func (m *master) wipe(d time.Duration, counters bool) {
	defer m.locked()()
	old := m.Data
	if m.Data = model.NewData(); !counters {
		m.KeepCounters(old)
	}
	m.Quarantine(masterRules, d)
}

// tokens returns the counter of x, and what all tokens stay above.
func (m *master) tokens() (counter, floor uint64) {
	defer m.locked()()
	return m.Counter("x"), m.Floor()
}

// outrun sets the counter of x to a time in the future, and returns the next token.
func (m *master) outrun(by time.Duration) uint64 {
	defer m.locked()()
	m.SetCounter("x", uint64(time.Now().Add(by).UnixMicro()))
	return m.Counter("x") + 1
}

func (m *master) get(key string) (string, time.Duration) {
	defer m.locked()()
	return m.Get(key)
}

func (m *master) put(key, value string, ttl time.Duration) {
	defer m.locked()()
	m.Put(key, value, ttl)
}

func (m *master) del(key string) {
	defer m.locked()()
	m.Del(key)
}

func (m *master) keys() []string { return m.held("") }

// held returns the keys that have a value, or those that have any if it is "".
func (m *master) held(value string) []string {
	defer m.locked()()
	return m.Held(value)
}

func (m *master) lose(what loss) {
	defer m.locked()()
	m.loses = what
}

func (m *master) travel()             { time.Sleep(time.Duration(m.number) * ms) }
func (m *master) Target() node.Target { return node.Target{Name: m.Addr()} }
func (m *master) Closed() bool        { return false }
func (m *master) Close()              {}
func (m *master) Connect() node.Conn  { return &wire{m, m.boot} }

// wire is a connection to one start of the server.
type wire struct {
	*master
	to int
}

func (c *wire) Close(bool) {}

func (c *wire) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	c.travel()
	c.mu.Lock()
	loses, gone := c.loses, c.boot != c.to
	for i, words := range commands {
		if loses != lostRequest && !gone {
			results[i] = c.answer(words)
		}
	}
	c.mu.Unlock()
	if loses != delivered {
		clear(results)
		ends, _ := ctx.Deadline()
		time.Sleep(time.Until(ends))
		return os.ErrDeadlineExceeded
	}
	c.travel()
	if gone {
		return syscall.ECONNRESET
	}
	return nil
}

// answer is that of a server that knows all scripts, so that a request is one round trip.
func (m *master) answer(words []any) node.Result {
	c, ok := node.ParseCommand(words)
	if !ok {
		return m.Server.Do(words)
	}
	answers := make([]any, len(c.Requests))
	for i := range c.Requests {
		answers[i] = m.Answer(&c.Rules, &c.Requests[i])
	}
	if wireformat.TakesSeveralLocks(c.Op) {
		return node.Result{Value: answers}
	}
	return node.Result{Value: answers[0]}
}

func (m *master) publish(channel, text string) bool { // called by answer
	ear := m.ears[channel]
	if ear != nil {
		time.AfterFunc(time.Duration(m.number)*ms, func() { ear <- text })
	}
	return ear != nil
}

func (m *master) Subscribe(ctx context.Context, channel string, _ time.Duration, up func(), hear func(string)) error {
	ear := make(chan string, 100)
	m.travel()
	m.mu.Lock()
	m.ears[channel] = ear
	m.mu.Unlock()
	defer func() {
		defer m.locked()()
		delete(m.ears, channel)
	}()
	m.travel()
	up()
	for {
		select {
		case text := <-ear:
			hear(text)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
