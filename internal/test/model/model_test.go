package model

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/transport"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

// tick is the unit of the pauses between requests. No TTL is a multiple of it, because the embedded node and Redis
// behave differently at the exact moment when a key expires.
const tick = 30 * time.Millisecond

// lockerIDs identify the Lockers that may wait. The second Locker does not subscribe to its channel.
var lockerIDs = []string{"AAAAAAAAAAA", "BBBBBBBBBBB", "CCCCCCCCCCC"}

func init() { logging.Disable() } // go-redis would log a line for each connection, and bury a failure.

// semaphoreFamily is the part that the keys of the test semaphore's slots share.
var semaphoreFamily, _ = (keyspace.Space{}).SemaphoreFamily("k{s}")

// comparer is a go-redis hook. It repeats on the model every script call that the client sends to a server with the
// real Lua scripts, and fails the test if the results differ.
type comparer struct {
	t        *testing.T
	server   *redlocktest.Node
	model    *Server
	opCounts map[protocol.Op]int // the number of comparisons per operation

	mu            sync.Mutex // needed because the node also sends requests in the background
	modelMessages []string   // messages that the model has published since the last comparison
	log           []string
	largestBatch  [protocol.OpCount]int // the most requests that one command of each operation has had
}

// newComparer starts a server and a model. Requests to the returned node go to both.
func newComparer(t *testing.T, rules protocol.Rules, opCounts map[protocol.Op]int, options ...redlocktest.Option) (*comparer, *transport.Router) {
	server := redlocktest.New(t, 1, append(options, redlocktest.Piped())...).Node(0)
	comp := &comparer{t: t, server: server, opCounts: opCounts, model: &Server{Data: NewData(), Clock: func() int64 { return time.Now().UnixNano() }}}
	comp.model.Publish = func(channel, message string) bool {
		subscribes := channel == "redlock:"+lockerIDs[0] || channel == "redlock:"+lockerIDs[2]
		if subscribes {
			comp.modelMessages = append(comp.modelMessages, message)
		}
		return subscribes
	}
	client := redis.NewClient(server.Options())
	t.Cleanup(func() { _ = client.Close() })
	client.AddHook(comp)
	// The struct hides that the client has a hook, which the periodic check would otherwise avoid.
	adapter := struct{ node.Client }{goredis.New(client, time.Second, 0)}
	sender := transport.NewRouter(adapter, nodeapi.Options{Timeout: time.Second, Rules: rules})
	t.Cleanup(func() { sender.Close() })
	return comp, sender
}

// bootstrap lets a node vote without a quarantine.
func bootstrap(sender *transport.Router) {
	now := uint64(time.Now().UnixMicro())
	sender.Send(protocol.Survey{Pattern: "*"}.Request(), func(r protocol.Reply) {
		sender.Send(protocol.Vouch{Identity: r.Identity, Floor: now, Deadline: now + 1e6, MaxTTL: sender.MaxTTL()}.Request(), func(protocol.Reply) {})
	})
	synctest.Wait()
}

func (*comparer) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (*comparer) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (comp *comparer) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		comp.mu.Lock()
		defer comp.mu.Unlock()
		info := comp.server.Client().(*redis.Client).InfoMap(ctx, "server", "replication")
		if run := info.Item("Server", "run_id"); run != comp.model.RunID {
			comp.model.Start(run)
		}
		comp.model.Identity = info.Item("Replication", "master_replid")
		err := next(ctx, cmds)
		for _, cmd := range cmds {
			value, err := cmd.(*redis.Cmd).Result()
			if _, refused := err.(node.ServerError); strings.HasPrefix(cmd.Name(), "eval") && (value != nil || refused) {
				comp.compare(cmd.Args(), node.Result{Value: value, Err: err})
			}
		}
		return err
	}
}

func (comp *comparer) compare(words []any, server node.Result) {
	format := func(r node.Result) string {
		if r.Err != nil {
			return strings.Fields(r.Err.Error())[0]
		}
		return fmt.Sprintf("%#v", r.Value)
	}
	opName := "eval"
	c, ok := wire.ParseCommand(words)
	if ok {
		opName = c.Op.String()
		comp.opCounts[c.Op]++
		comp.largestBatch[c.Op] = max(comp.largestBatch[c.Op], len(c.Requests))
	}
	if c.Op == protocol.OpPoll && server.Err == nil {
		// The fast path of Poll returns a shorter result, so compare the parsed replies.
		format = func(r node.Result) string {
			return fmt.Sprintf("%+v", wire.ParseReply(&c.Requests[0], wire.ReceiptOf(words).Check(r), &c.Rules))
		}
	}
	comp.log = append(comp.log, fmt.Sprintf("%v %s %v -> %s", time.Now().Format("05.000"), opName, words[2:], format(server)))
	comp.assertSame(format(server), format(comp.model.Do(words)))
}

// assertSame reports only the first difference, because the others follow from it. It cannot stop the test, since the
// hook runs on a goroutine of the node.
func (comp *comparer) assertSame(server, model string) {
	if server != model && !comp.t.Failed() {
		comp.t.Errorf("%s\nserver: %s\nmodel:  %s", strings.Join(comp.log[max(0, len(comp.log)-30):], "\n"), server, model)
	}
}

// betweenRequests runs change while no request is in progress.
func (comp *comparer) betweenRequests(change func()) {
	comp.mu.Lock()
	defer comp.mu.Unlock()
	change()
}

// flush deletes all data from the server and the model.
func (comp *comparer) flush() {
	comp.betweenRequests(func() {
		_ = comp.server.Client().FlushAll(comp.t.Context()).Err()
		comp.model.Data = NewData()
	})
}

// subscribe subscribes to the channels of the first and the third Locker.
func (comp *comparer) subscribe() *redis.PubSub {
	sub := comp.server.Client().Subscribe(comp.t.Context(), "redlock:"+lockerIDs[0], "redlock:"+lockerIDs[2])
	sub.Channel()
	time.Sleep(tick)
	return sub
}

// requireSameMessages checks that the server and the model have published the same messages since the last call.
// It also stops the test if any earlier result has differed.
func (comp *comparer) requireSameMessages(sub *redis.PubSub) {
	synctest.Wait()
	var serverMessages []string
	for len(sub.Channel()) > 0 {
		serverMessages = append(serverMessages, (<-sub.Channel()).Payload)
	}
	comp.betweenRequests(func() {
		comp.assertSame(fmt.Sprintf("%q", serverMessages), fmt.Sprintf("%q", comp.modelMessages))
		comp.modelMessages = nil
	})
	if comp.t.Failed() {
		comp.t.FailNow()
	}
}

// TestModel sends the same random requests to the real Lua scripts and to the model, mixed with flushes, backups and
// restarts. Results and published messages must be identical, and each operation must occur at least five times unless
// another test covers it.
func TestModel(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	opCounts := make(map[protocol.Op]int)
	for seed := range uint64(16) {
		synctest.Test(t, func(t *testing.T) { compareRandomRequests(t, seed, opCounts) })
	}
	// The command of an ExtendMany is counted as an Extend.
	notCounted := []protocol.Op{protocol.OpEcho, protocol.OpScan, protocol.OpRelay, protocol.OpCheckWrite, protocol.OpExtendMany}
	for op := range protocol.Op(protocol.OpCount) {
		if opCounts[op] < 5 && !slices.Contains(notCounted, op) && !wire.IsInfo(op) {
			t.Errorf("%s was compared %d times", op, opCounts[op])
		}
	}
}

// Random requests rarely ask about the holder itself, and never store a value that is too long to be reported whole.
func TestModelOfCheckHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opCounts := make(map[protocol.Op]int)
		comp, sender := newComparer(t, protocol.Rules{N: 1}, opCounts)
		writer := lockerIDs[0] + "v"
		reader, expiringReader := lockerIDs[0]+protocol.ReaderMark+"0", lockerIDs[0]+protocol.ReaderMark+"1"
		longest := strings.Repeat("x", protocol.MaxWholeValue)
		tooLong := longest + "y"
		values := []string{writer, reader, expiringReader, longest, tooLong, protocol.CutValue(tooLong)}
		send := func(req protocol.Request) {
			sender.Send(req, func(protocol.Reply) {})
			synctest.Wait()
		}
		checks := 0
		checkEachValue := func() {
			for _, value := range values {
				send(protocol.CheckHolder{Key: "k", Value: value}.Request())
				checks++
			}
		}

		checkEachValue()
		send(protocol.Acquire{Key: "k", Value: reader, TTL: time.Minute}.Request())
		send(protocol.Acquire{Key: "k", Value: expiringReader, TTL: 95 * time.Millisecond}.Request())
		checkEachValue()
		time.Sleep(4 * tick)
		checkEachValue()
		for _, value := range []string{writer, longest, tooLong} { // The set of readers stays behind.
			comp.betweenRequests(func() {
				require.NoError(t, comp.server.Client().Set(t.Context(), "k", value, time.Minute).Err())
				comp.model.Put("k", value, time.Minute)
			})
			checkEachValue()
		}
		comp.betweenRequests(func() { require.Equal(t, "all were compared", opCounts[protocol.OpCheckHolder] >= checks, true) })
	})
}

func compareRandomRequests(t *testing.T, seed uint64, opCounts map[protocol.Op]int) {
	r := rand.New(rand.NewPCG(seed, 0))
	rules := protocol.Rules{Guard: seed%5 > 0, Fencing: seed%7 > 0, MaxTTL: 4995 * time.Millisecond, MinQuarantine: 2995 * time.Millisecond, N: 1}
	if seed >= 4 {
		rules.N = 3 // A single-node fleet accepts copies only of locks that it already lists.
	}
	if seed%4 == 1 { // Behave like a master with replicas.
		rules.Lag = 2 * time.Second
	}
	persist := []redlocktest.Persistence{redlocktest.None, redlocktest.Always}[seed%2]
	comp, sender := newComparer(t, rules, opCounts, redlocktest.Persist(persist))
	n := comp.server
	sub := comp.subscribe()
	defer func() { _ = sub.Close() }()
	if seed%3 == 0 {
		bootstrap(sender)
	}
	for range 600 {
		switch r.IntN(100) {
		case 0:
			comp.flush()
		case 1:
			comp.betweenRequests(func() {
				_ = n.Client().ScriptFlush(t.Context()).Err()
				comp.model.FlushScripts()
			})
		case 2: // A backup changes the replication ID, but loses no data.
			o := n.Options()
			if c, err := o.Dialer(t.Context(), o.Network, o.Addr); err == nil {
				_, _ = c.Write([]byte("*1\r\n$4\r\nSYNC\r\n"))
				synctest.Wait()
				_ = c.Close()
			}
		case 3:
			_ = sub.Close()
			time.Sleep(7 * time.Second) // Let keys expire, because the embedded node restores TTLs 1 ms too short.
			comp.betweenRequests(func() {
				if err := n.Restart(); err != nil {
					t.Error(err)
				}
				if persist == redlocktest.None {
					comp.model.Data = NewData()
				}
			})
			sub = comp.subscribe()
			time.Sleep(3 * time.Second) // The node reconnects at some point between two ticks.
			time.Sleep(tick - time.Duration(time.Now().UnixNano())%tick)
		case 4, 5, 6:
			resumeTwice(r, sender)
		case 7, 8:
			copyAfterRelease(r, sender)
		case 9, 10, 11:
			listAndCopyPlaceholder(r, sender)
		}
		batchSize := 1 + r.IntN(6)/4*r.IntN(8) // Simultaneous requests are often merged into one command.
		for range batchSize {
			req := randomRequest(r, rules.Guard)
			if req.Op == protocol.OpAcquire && batchSize > 1 { // Batched writers that share a counter may get tokens in any order.
				req.Key = "k1"
				req.Value = lockerIDs[0] + protocol.ReaderMark + fmt.Sprint(r.IntN(5))
			}
			sender.Send(req, func(protocol.Reply) {})
			if protocol.IsRelease(req.Op) {
				sender.Send(protocol.FindTombstone{Key: req.Key, Value: req.Value}.Request(), func(protocol.Reply) {})
			}
		}
		time.Sleep(time.Duration(1+r.IntN(10)) * tick)
		comp.requireSameMessages(sub)
	}
}

// copyAfterRelease copies a long lock, releases or force-unlocks it, and copies it again.
func copyAfterRelease(r *rand.Rand, sender *transport.Router) {
	lock := protocol.LongLock{Entry: protocol.Entry{Key: "k0", Value: randomValue(r)}, Left: 5995 * time.Millisecond}
	copyLock := protocol.CopyLongLocks{
		Copier:     lockerIDs[0],
		Turn:       95 * time.Millisecond,
		SurveyedAt: uint64(time.Now().UnixMicro()),
		Locks:      []protocol.LongLock{lock},
	}.Request()
	end := protocol.Release{Key: lock.Key, Value: lock.Value}.Request()
	if r.IntN(2) == 0 {
		end = protocol.Force{Key: lock.Key, Values: []string{lock.Value}}.Request()
	}
	for _, req := range []protocol.Request{copyLock, end, copyLock, protocol.ReadLongLocks{}.Request()} {
		sender.Send(req, func(protocol.Reply) {})
		time.Sleep(tick)
	}
}

// listAndCopyPlaceholder lists or copies a placeholder, and then copies it again after another request for its key.
func listAndCopyPlaceholder(r *rand.Rand, sender *transport.Router) {
	const left = 5995 * time.Millisecond
	placeholder := protocol.LongLock{Entry: protocol.Entry{Key: "k0", Value: randomValue(r)}, Left: left}
	copyPlaceholder := protocol.CopyPlaceholders{
		Copier:       lockerIDs[r.IntN(2)],
		Turn:         time.Duration(r.IntN(4)) * 95 * time.Millisecond,
		Placeholders: []protocol.LongLock{placeholder},
	}.Request()
	copyLock := protocol.CopyLongLocks{
		Copier:     lockerIDs[0],
		Turn:       95 * time.Millisecond,
		SurveyedAt: uint64(time.Now().UnixMicro()),
		Locks:      []protocol.LongLock{{Entry: protocol.Entry{Key: "k0", Value: randomValue(r)}, Left: left}},
	}.Request()
	list := protocol.Extend{Key: "k0", Value: placeholder.Value, TTL: left, Placeholder: true}.Request()
	force := forceCommonValues("k0")
	for _, req := range []protocol.Request{
		protocol.Acquire{Key: "k0", Value: placeholder.Value, TTL: 1995 * time.Millisecond}.Request(),
		[]protocol.Request{list, copyPlaceholder}[r.IntN(2)],
		[]protocol.Request{force, copyLock}[r.IntN(2)],
		copyPlaceholder,
		protocol.ReadLongLocks{Placeholders: true}.Request(),
		protocol.Inspect{Key: "k0", ListsAll: true}.Request(),
	} {
		sender.Send(req, func(protocol.Reply) {})
		time.Sleep(tick)
	}
}

// resumeTwice sends two Resumes for one value, randomly mixed with a release and a further Resume, and then rolls back.
func resumeTwice(r *rand.Rand, sender *transport.Router) {
	prefix := lockerIDs[0] + []string{"v", protocol.ReaderMark}[r.IntN(2)]
	old, first, second, third := prefix+"old", prefix+"first", prefix+"second", prefix+"third"
	for _, req := range []protocol.Request{
		forceCommonValues("k0"),
		{Op: protocol.OpAcquire, Value: old},
		{Op: protocol.OpResume, Value: first, OldValue: old},
		{Op: []protocol.Op{protocol.OpRelease, protocol.OpInspect}[r.IntN(2)], Value: old},
		{Op: protocol.OpResume, Value: second, OldValue: old},
		{Op: []protocol.Op{protocol.OpResume, protocol.OpInspect}[r.IntN(2)], Value: third, OldValue: first},
		{Op: protocol.OpRelease, Value: first, OldValue: old},
		{Op: protocol.OpRelease, Value: third, OldValue: first},
		{Op: protocol.OpInspect},
	} {
		req.Key = "k0"
		req.TTL = 1995 * time.Millisecond
		sender.Send(req, func(protocol.Reply) {})
		time.Sleep(tick) // Without a pause, a release would cancel an acquire that is still queued.
	}
}
