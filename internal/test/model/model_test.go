package model

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // bubbles, and -race
)

// step is what all pauses are multiples of, and no TTL is: in the moment in which a key
// ends the embedded node and Redis differ.
const step = 30 * time.Millisecond

// lockers are those who may wait. The second does not listen.
var lockers = []string{"AAAAAAAAAAA", "BBBBBBBBBBB", "CCCCCCCCCCC"}

func init() { logging.Disable() } // go-redis would log a line for each connection, and bury a failure.

// permits is what the slots of a semaphore have in common.
var permits, _ = (keyspace.Space{}).SemaphoreFamily("k{s}")

// twins is a hook of a client. The scripts that it sends to a server with the real ones go to a
// model too, and it compares what the two say.
type twins struct {
	t      *testing.T
	server *redlocktest.Node
	model  *Server
	asked  map[node.Op]int // how often each was compared

	mu   sync.Mutex // the node asks by itself now and then
	told []string   // messages of the model that the server has not published yet
	log  []string
}

// newTwins starts a server and its model, and returns the node that asks both.
func newTwins(t *testing.T, rules node.Rules, asked map[node.Op]int, options ...redlocktest.Option) (*twins, *node.Redis) {
	server := redlocktest.New(t, 1, append(options, redlocktest.Piped())...).Node(0)
	tw := &twins{t: t, server: server, asked: asked, model: &Server{Data: NewData(), Clock: func() int64 { return time.Now().UnixNano() }}}
	tw.model.Publish = func(channel, message string) bool {
		listens := channel == "redlock:"+lockers[0] || channel == "redlock:"+lockers[2]
		if listens {
			tw.told = append(tw.told, message)
		}
		return listens
	}
	client := redis.NewClient(server.Options())
	t.Cleanup(func() { _ = client.Close() })
	client.AddHook(tw)
	// The struct hides that the client has a hook, which the periodic check would otherwise avoid.
	adapter := struct {
		node.Client
		driver.ReceiptCarrier
	}{Client: goredis.New(client, time.Second, 0)}
	real := node.NewClient(adapter, node.Options{Timeout: time.Second, Rules: rules})
	t.Cleanup(func() { real.Close() })
	return tw, real
}

// bootstrap lets a node vote without a quarantine.
func bootstrap(real *node.Redis) {
	now := uint64(time.Now().UnixMicro())
	real.Send(protocol.Survey{Pattern: "*"}.Request(), func(r node.Reply) {
		real.Send(protocol.Vouch{Identity: r.Identity, Floor: now, Deadline: now + 1e6}.Request(), func(node.Reply) {})
	})
	synctest.Wait()
}

func (*twins) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (*twins) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (tw *twins) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		tw.mu.Lock()
		defer tw.mu.Unlock()
		info := tw.server.Client().(*redis.Client).InfoMap(ctx, "server", "replication")
		if run := info.Item("Server", "run_id"); run != tw.model.Run {
			tw.model.Start(run)
		}
		tw.model.Identity = info.Item("Replication", "master_replid")
		err := next(ctx, cmds)
		for _, cmd := range cmds {
			value, err := cmd.(*redis.Cmd).Result()
			if _, refused := err.(node.ServerError); strings.HasPrefix(cmd.Name(), "eval") && (value != nil || refused) {
				tw.compare(cmd.Args(), node.Result{Value: value, Err: err})
			}
		}
		return err
	}
}

func (tw *twins) compare(words []any, server node.Result) {
	said := func(r node.Result) string {
		if r.Err != nil {
			return strings.Fields(r.Err.Error())[0]
		}
		return fmt.Sprintf("%#v", r.Value)
	}
	what := "eval"
	c, ok := node.ParseCommand(words)
	if ok {
		what = c.Op.String()
		tw.asked[c.Op]++
	}
	if c.Op == node.Poll && server.Err == nil {
		// The fast path of a poll has a shorter result, which must read the same.
		said = func(r node.Result) string { return fmt.Sprintf("%+v", node.ParseReply(c.Requests[0], r, c.Rules)) }
	}
	tw.log = append(tw.log, fmt.Sprintf("%v %s %v -> %s", time.Now().Format("05.000"), what, words[2:], said(server)))
	tw.same(said(server), said(tw.model.Do(words)))
}

func (tw *twins) same(server, model string) {
	if server != model {
		tw.t.Fatalf("%s\nthe server says %s\nthe model says  %s", strings.Join(tw.log[max(0, len(tw.log)-30):], "\n"), server, model)
	}
}

// both does something to the server and to the model, while the node asks nothing.
func (tw *twins) both(change func()) {
	tw.mu.Lock()
	defer tw.mu.Unlock()
	change()
}

// flush deletes the data of both.
func (tw *twins) flush() {
	tw.both(func() {
		_ = tw.server.Client().FlushAll(tw.t.Context()).Err()
		tw.model.Data = NewData()
	})
}

// listen subscribes as the lockers do.
func (tw *twins) listen() *redis.PubSub {
	sub := tw.server.Client().Subscribe(tw.t.Context(), "redlock:"+lockers[0], "redlock:"+lockers[2])
	sub.Channel()
	time.Sleep(step)
	return sub
}

// hear takes what the server has published, which the model must have said as well.
func (tw *twins) hear(sub *redis.PubSub) {
	synctest.Wait()
	var heard []string
	for len(sub.Channel()) > 0 {
		heard = append(heard, (<-sub.Channel()).Payload)
	}
	tw.both(func() {
		tw.same(fmt.Sprintf("%q", heard), fmt.Sprintf("%q", tw.told))
		tw.told = nil
	})
}

// TestModel asks a server with the real scripts and the model the same, at the same times,
// and flushes, copies and restarts both.
func TestModel(t *testing.T) {
	asked := make(map[node.Op]int)
	for seed := range uint64(16) {
		synctest.Test(t, func(t *testing.T) { ask(t, seed, asked) })
	}
	for op := range protocol.OpCopyLongLocks + 1 {
		hasOtherTest := op == node.Echo || op == node.Scan || op == node.Poll || wire.IsInfo(op)
		if asked[op] < 5 && !hasOtherTest {
			t.Errorf("%s was compared %d times", op, asked[op])
		}
	}
}

func ask(t *testing.T, seed uint64, asked map[node.Op]int) {
	r := rand.New(rand.NewPCG(seed, 0))
	rules := node.Rules{Guard: seed%5 > 0, Fencing: seed%7 > 0, MaxTTL: 4995 * time.Millisecond, MinQuarantine: 2995 * time.Millisecond, N: 1}
	if seed >= 4 {
		rules.N = 3 // The only node of a fleet takes no copy of what it does not list.
	}
	if seed%4 == 1 { // as if it had replicas
		rules.Lag = 2 * time.Second
	}
	persist := []redlocktest.Persistence{redlocktest.None, redlocktest.Always}[seed%2]
	tw, real := newTwins(t, rules, asked, redlocktest.Persist(persist))
	n := tw.server
	sub := tw.listen()
	defer func() { _ = sub.Close() }()
	if seed%3 == 0 {
		bootstrap(real)
	}
	for range 600 {
		switch r.IntN(100) {
		case 0:
			tw.flush()
		case 1:
			tw.both(func() { _ = n.Client().ScriptFlush(t.Context()).Err(); tw.model.FlushScripts() })
		case 2: // a backup begins: the data gets another identity, but nothing is forgotten
			o := n.Options()
			if c, err := o.Dialer(t.Context(), o.Network, o.Addr); err == nil {
				_, _ = c.Write([]byte("*1\r\n$4\r\nSYNC\r\n"))
				synctest.Wait()
				_ = c.Close()
			}
		case 3:
			_ = sub.Close()
			time.Sleep(7 * time.Second) // the embedded node restores the time that a key has less a ms
			tw.both(func() {
				if err := n.Restart(); err != nil {
					t.Error(err)
				}
				if persist == redlocktest.None {
					tw.model.Data = NewData()
				}
			})
			sub = tw.listen()
			time.Sleep(3 * time.Second) // the node is found back at some moment between two steps
			time.Sleep(step - time.Duration(time.Now().UnixNano())%step)
		case 4, 5, 6:
			resumes(r, real)
		case 7, 8:
			copyAfterEnd(r, real)
		}
		few := 1 + r.IntN(6)/4*r.IntN(8) // those of one moment are often one command
		for range few {
			req := random(r, rules.Guard)
			if req.Op == node.Acquire && few > 1 { // writers of one batch that share a counter may get their tokens in another order
				req.Key, req.Value = "k1", lockers[0]+protocol.ReaderMark+fmt.Sprint(r.IntN(5))
			}
			real.Send(req, func(node.Reply) {})
			if protocol.IsRelease(req.Op) {
				real.Send(protocol.FindTombstone{Key: req.Key, Value: req.Value}.Request(), func(node.Reply) {})
			}
		}
		time.Sleep(time.Duration(1+r.IntN(10)) * step)
		tw.hear(sub)
	}
}

// copyAfterEnd copies a long lock, ends it, and copies it again.
func copyAfterEnd(r *rand.Rand, real *node.Redis) {
	lock := protocol.LongLock{Entry: node.Entry{Key: "k0", Value: value(r)}, Left: 5995 * time.Millisecond}
	copyLock := protocol.CopyLongLocks{
		Copier:     lockers[0],
		Turn:       95 * time.Millisecond,
		SurveyedAt: uint64(time.Now().UnixMicro()),
		Locks:      []protocol.LongLock{lock},
	}.Request()
	end := protocol.Release{Key: lock.Key, Value: lock.Value}.Request()
	if r.IntN(2) == 0 {
		end = protocol.Force{Key: lock.Key}.Request()
	}
	for _, req := range []node.Request{copyLock, end, copyLock, protocol.ReadLongLocks{}.Request()} {
		real.Send(req, func(node.Reply) {})
		time.Sleep(step)
	}
}

// resumes makes two Resumes of one value, which may be released or resumed meanwhile.
func resumes(r *rand.Rand, real *node.Redis) {
	who := lockers[0] + []string{"v", protocol.ReaderMark}[r.IntN(2)]
	old, first, second, third := who+"old", who+"first", who+"second", who+"third"
	for _, req := range []node.Request{
		{Op: node.Force}, {Op: node.Acquire, Value: old}, {Op: node.Resume, Value: first, Other: old},
		{Op: []node.Op{node.Release, node.Inspect}[r.IntN(2)], Value: old}, {Op: node.Resume, Value: second, Other: old},
		{Op: []node.Op{node.Resume, node.Inspect}[r.IntN(2)], Value: third, Other: first},
		{Op: node.Release, Value: first, Other: old}, {Op: node.Release, Value: third, Other: first}, {Op: node.Inspect},
	} {
		req.Key, req.TTL = "k0", 1995*time.Millisecond
		real.Send(req, func(node.Reply) {})
		time.Sleep(step) // a release would withdraw an acquire that waits to be sent
	}
}

// random is a request about one of two keys and few values, so that all cases come up, or
// about a semaphore.
func random(r *rand.Rand, guard bool) node.Request {
	now := uint64(time.Now().UnixMicro())
	req := node.Request{
		Key: fmt.Sprint("k", r.IntN(2)), Value: value(r),
		TTL:   []time.Duration{95, 1995, 4995, 5995}[r.IntN(8)/2] * time.Millisecond,
		Token: now + uint64(r.IntN(4)-2)*70_000_000,
	}
	if r.IntN(2) == 0 {
		req.Key = keyspace.Slot(permits, r.IntN(3))
		if n := r.IntN(10); n < 5 {
			req.Op, req.Key, req.Slots, req.Live = node.Slots, permits, 3, time.Duration(1+r.IntN(4))*95*time.Millisecond
			switch n {
			case 0, 1:
				req.Op = node.LeaveSlots
			case 2:
				req.Token = 0
			}
			return req
		}
	}
	switch ttl := req.TTL; r.IntN(30) {
	case 0, 1, 2, 3:
		req.Op = node.Acquire
	case 4, 5, 6:
		req.Op, req.Repair, req.Held = node.Extend, r.IntN(2) == 0 && guard, req.Token > now
		if req.Token < now-100_000_000 {
			second := protocol.Extend{Key: "k2", Value: value(r), TTL: []time.Duration{ttl, 2995 * time.Millisecond}[ttl.Milliseconds()/1000%2], Token: now}.Request()
			req = protocol.ExtendMany{Extends: []*node.Request{&req, &second}, Repair: req.Repair}.Request()
		}
	case 7, 8:
		req.Op = node.Release
		if r.IntN(4) == 0 {
			req.Other = alike(req.Value, r)
		} else if req.Token < now {
			req.Op, req.Next, req.Live = node.Expire, req.Value+":ended", ttl
		}
	case 9:
		req.Op, req.Other = node.Resume, value(r)
		if !protocol.IsReader(req.Value) {
			req.Other = alike(req.Value, r)
		}
	case 10:
		req.Op = node.Fence
	case 11:
		req = protocol.Inspect{Key: req.Key, ListsAll: req.TTL > time.Second}.Request()
	case 12:
		force := protocol.Force{Key: req.Key}
		if req.TTL > time.Second {
			force.Values = []string{req.Value}
		}
		req = force.Request()
	case 13:
		req = node.Request{Op: node.Mark}
	case 14:
		req = protocol.Settle{
			Floor:            req.Token,
			SurveyedAt:       now - uint64(r.IntN(2))*5_000_000,
			ClientUnixMillis: uint64(time.Now().UnixMilli()),
			LongLockTTL:      time.Duration(r.IntN(3)) * 4995 * time.Millisecond,
			LongLockStep:     []protocol.LongLockStep{protocol.LongLocksDone, protocol.ProbeBeforeCopy, protocol.WaitOutLongLocks}[r.IntN(5)%3],
		}.Request()
		if r.IntN(2) == 0 {
			req.TTL, req.Quarantine, req.Live = ttl, time.Duration(r.IntN(6))*995*time.Millisecond, time.Duration(r.IntN(2))*495*time.Millisecond
			req.Next = []string{"", "4995"}[r.IntN(2)]
		}
	case 15:
		req = protocol.Survey{Pattern: "k*"}.Request()
		if r.IntN(3) == 0 {
			req = node.Request{Op: node.SetMaxTTL, TTL: max(ttl, 1995*time.Millisecond)}
		}
	case 16, 17, 18, 19:
		req.Op, req.Live = node.Enter, time.Duration(1+r.IntN(4))*95*time.Millisecond
		if r.IntN(6) == 0 {
			req.Token = 0
		}
	case 20:
		req.Op, req.Held = node.Leave, r.IntN(2) == 0
	case 21, 22:
		req.Op, req.All = node.AcquireAll, []node.Entry{{Key: "k0", Value: sole(r)}, {Key: keyspace.Slot(permits, r.IntN(3)), Value: sole(r)}}
	case 26:
		req = protocol.ReadLongLocks{}.Request()
	case 27, 28, 29:
		lock := protocol.LongLock{Entry: node.Entry{Key: req.Key, Value: req.Value}, Left: time.Duration(r.IntN(3)) * ttl}
		req = protocol.CopyLongLocks{
			Copier:     lockers[r.IntN(6)/5],
			Turn:       time.Duration(r.IntN(4)) * 95 * time.Millisecond,
			SurveyedAt: now - uint64(r.IntN(4)/3)*5_000_000,
			Locks:      []protocol.LongLock{lock},
		}.Request()
	default:
		req.Op, req.Value, req.Next = node.Pass, sole(r), protocol.WaiterName(sole(r), req.TTL)
	}
	return req
}

// value is, half of the time, that of a reader.
func value(r *rand.Rand) string {
	return lockers[r.IntN(6)/5] + []string{"v", protocol.ReaderMark}[r.IntN(2)] + fmt.Sprint(r.IntN(3))
}

// alike is another value, which is a reader's if the other one is.
func alike(other string, r *rand.Rand) string {
	for {
		if v := value(r); v != other && protocol.IsReader(v) == protocol.IsReader(other) {
			return v
		}
	}
}

// sole is a value that is not a reader's: these are never given a key.
func sole(r *rand.Rand) string { return fmt.Sprint(lockers[r.IntN(6)/5], "v", r.IntN(3)) }
