package upstream

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// errorReply is an error sent by a server, as opposed to a network error.
type errorReply string

func (e errorReply) Error() string { return string(e) }
func (errorReply) RedisError()     {}

const (
	errWrongPassword errorReply = "WRONGPASS invalid username-password pair"
	errBusy          errorReply = "BUSY Redis is busy running a script"
)

// fakeRedis gives a fixed answer to each command. Tests modify it only while no command is running.
type fakeRedis struct {
	// answers maps the result of commandName to a value or an error.
	answers map[string]any
	// latency is the duration of each round trip.
	latency time.Duration
	// lacksScripts makes every EVALSHA fail.
	lacksScripts bool
}

// newMaster returns a healthy master without replicas.
func newMaster(runID string) *fakeRedis {
	return &fakeRedis{answers: map[string]any{
		"info server":      "run_id:" + runID,
		"info replication": "role:master\nmaster_replid:" + runID,
		"info memory":      "maxmemory:0",
		"info stats":       "evicted_keys:0",
		"missing commands": []any{},
		"admit":            votingStatus(initialFloor),
		"eval":             int64(0),
		"ping":             "PONG",
	}}
}

func newReplica(runID string) *fakeRedis {
	return newMaster(runID).withReply("info replication", "role:slave")
}

// withReply replaces the answer to a command, and returns r.
func (r *fakeRedis) withReply(command string, answer any) *fakeRedis {
	r.answers[command] = answer
	return r
}

// withoutScripts empties the script cache, and returns r.
func (r *fakeRedis) withoutScripts() *fakeRedis {
	r.lacksScripts = true
	return r
}

func commandName(words []any) string {
	if command, ok := wire.ParseCommand(words); ok && command.Op == protocol.OpAdmit {
		return "admit"
	}
	switch {
	case words[0] != "eval":
		return strings.TrimSpace(fmt.Sprintln(words...))
	case words[1] == wire.MissingCommandsProbe()[1]:
		return "missing commands"
	}
	return "eval"
}

func resultOf(answer any) wire.Result {
	if err, ok := answer.(error); ok {
		return wire.Result{Err: err}
	}
	return wire.Result{Value: answer}
}

const (
	// fleetMaxTTL is the MaxTTL that the fake servers report.
	fleetMaxTTL = time.Minute
	// initialFloor is the token floor of a new fake server. A different floor means a different epoch.
	initialFloor = "7"
)

// votingStatus is the result of Admit or Watch on a server that votes.
func votingStatus(floor string) []any {
	const votes, longLockTTL int64 = 1, 0
	return []any{fleetMaxTTL.Milliseconds(), votes, fleetMaxTTL.Milliseconds(), longLockTTL, floor}
}

// abstainingStatus is the result of Admit or Watch on a server that has an epoch, but does not vote.
func abstainingStatus(reason string) []any {
	const votes, longLockTTL int64 = 0, 0
	return []any{fleetMaxTTL.Milliseconds(), votes, fleetMaxTTL.Milliseconds(), longLockTTL, []any{reason}}
}

// fakeClient is a driver.Client whose address leads to fake servers.
type fakeClient struct {
	target driver.Target
	// cannotBeUsed keeps a fakeWrapper from bypassing its pool with this client.
	cannotBeUsed bool
	// published delivers messages to the current subscription.
	published     chan string
	dials         atomic.Int32
	openConns     atomic.Int32
	subscriptions atomic.Int32

	mu    sync.Mutex
	route []*fakeRedis
	// admitCommands has "eval" or "evalsha" for each Admit request so far.
	admitCommands []string
}

func (c *fakeClient) recordAdmit(command string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.admitCommands = append(c.admitCommands, command)
}

// routeTo sends the next connections to these servers in order. The last server gets all further connections.
func (c *fakeClient) routeTo(servers ...*fakeRedis) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.route = servers
}

func (c *fakeClient) Target() driver.Target { return c.target }
func (c *fakeClient) Closed() bool          { return false }
func (c *fakeClient) Close()                {}

func (c *fakeClient) Connect() driver.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dials.Add(1)
	c.openConns.Add(1)
	conn := &fakeConn{client: c, redis: c.route[0]}
	if len(c.route) > 1 {
		c.route = c.route[1:]
	}
	return conn
}

func (c *fakeClient) Subscribe(ctx context.Context, _ string, _ time.Duration, onSubscribed func(), onMessage func(string)) error {
	c.subscriptions.Add(1)
	defer c.subscriptions.Add(-1)
	onSubscribed()
	for {
		select {
		case text := <-c.published:
			onMessage(text)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// fakeSlotClient is the client of a node that is one hash slot of a cluster.
type fakeSlotClient struct {
	*fakeClient
	slot driver.HashSlot
}

func (c fakeSlotClient) HashSlot() driver.HashSlot { return c.slot }

// fakeConn is a driver.DuplexConn to one fake server.
type fakeConn struct {
	client *fakeClient
	redis  *fakeRedis
}

func (c *fakeConn) Do(ctx context.Context, commands [][]any, results []wire.Result) error {
	if c.redis.latency > 0 {
		select {
		case <-time.After(c.redis.latency):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	var firstErr error
	for i, command := range commands {
		answer, ok := c.redis.answers[commandName(command)]
		if !ok {
			answer = errorReply("ERR no answer for " + commandName(command))
		}
		if commandName(command) == "admit" {
			c.client.recordAdmit(command[0].(string))
		}
		if command[0] == "eval" && command[1] == wire.EmptyScript()[1] && answer == int64(0) {
			answer = int64(len(wire.KeysOf(command)))
		}
		if command[0] == "evalsha" && c.redis.lacksScripts {
			answer = errNoScript
		}
		results[i] = resultOf(answer)
		if commandName(command) == "admit" && results[i].Value != nil {
			results[i].Value = []any{int64(wire.ReceiptOf(command)), answer}
		}
		firstErr = cmp.Or(firstErr, results[i].Err)
	}
	return firstErr
}

func (c *fakeConn) Exchange(ctx context.Context, commands [][]any, results []wire.Result, onWritten func()) error {
	onWritten()
	return c.Do(ctx, commands, results)
}

func (c *fakeConn) Close(bool) { c.client.openConns.Add(-1) }
