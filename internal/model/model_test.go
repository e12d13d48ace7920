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

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"

	_ "github.com/quorumlock/redlock/internal/racecrash" // bubbles, and -race
)

// step is what all pauses are multiples of, and no TTL is: in the moment in which a key
// ends the embedded node and Redis differ.
const step = 30 * time.Millisecond

// lockers are two who may wait; only the first listens.
var lockers = []string{"AAAAAAAAAAA", "BBBBBBBBBBB"}

// permits is what the slots of a semaphore have in common.
var permits, _ = node.SlotsOf("", "k{s}")

// twins is a node.Client whose commands go to a server with the real scripts, and to a
// model of it. It compares what they say.
type twins struct {
	t      *testing.T
	server *redis.Client
	model  *Server

	mu    sync.Mutex // the node asks by itself now and then
	told  []string   // messages of the model that the server has not published yet
	log   []string
	asked map[string]int // commands that were compared, by what they are
}

func (tw *twins) Target() node.Target { return node.Target{Name: "twins"} }
func (tw *twins) Closed() bool        { return false }
func (tw *twins) Close()              {}
func (tw *twins) Connect() node.Conn  { return twinConn{tw, tw.server.Conn()} }
func (tw *twins) Subscribe(ctx context.Context, _ string, _ time.Duration, _ func(), _ func(string)) error {
	<-ctx.Done()
	return ctx.Err()
}

type twinConn struct {
	*twins
	conn *redis.Conn
}

func (c twinConn) Close(bool) { _ = c.conn.Close() }

func (c twinConn) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, words := range commands {
		c.introduce(ctx)
		cmd := redis.NewCmd(ctx, words...)
		_ = c.conn.Process(ctx, cmd)
		results[i].Value, results[i].Err = cmd.Result()
		if _, answered := results[i].Err.(node.ServerError); results[i].Err != nil && !answered {
			return results[i].Err
		}
		if words[0] != "info" {
			c.compare(words, results[i])
		}
	}
	return nil
}

// introduce tells the model who the server is.
func (c twinConn) introduce(ctx context.Context) {
	info := c.conn.Info(ctx, "server", "replication").Val()
	field := func(name string) string {
		_, rest, _ := strings.Cut(info, name+":")
		value, _, _ := strings.Cut(rest, "\r\n")
		return value
	}
	if run := field("run_id"); run != "" && run != c.model.Run {
		c.model.Start(run)
	}
	c.model.Identity = field("master_replid")
}

func (tw *twins) compare(words []any, server node.Result) {
	model := tw.model.Do(words)
	brief := slices.Clone(words)
	brief[1] = ""
	what := "eval"
	if c, ok := node.ParseCommand(words); ok {
		what = c.Op.String()
	}
	tw.asked[what]++
	said := func(r node.Result) string {
		if r.Err != nil {
			word, _, _ := strings.Cut(r.Err.Error(), " ")
			return word
		}
		return fmt.Sprintf("%#v", r.Value)
	}
	tw.log = append(tw.log, fmt.Sprintf("%v %s %v -> %s", time.Now().Format("05.000"), what, brief, said(server)))
	if said(server) != said(model) {
		tw.t.Fatalf("%s\nthe model says %s", strings.Join(tw.log[max(0, len(tw.log)-30):], "\n"), said(model))
	}
}

// both does something to the server and to the model, while the node asks nothing.
func (tw *twins) both(change func()) {
	tw.mu.Lock()
	defer tw.mu.Unlock()
	change()
}

// listen subscribes as the first locker does.
func (tw *twins) listen() *redis.PubSub {
	sub := tw.server.Subscribe(tw.t.Context(), "redlock:"+lockers[0])
	sub.Channel()
	time.Sleep(step)
	return sub
}

// hear takes what the server has published, which the model must have said as well.
func (tw *twins) hear(sub *redis.PubSub) {
	synctest.Wait()
	tw.mu.Lock()
	defer tw.mu.Unlock()
	var heard []string
	for len(sub.Channel()) > 0 {
		heard = append(heard, (<-sub.Channel()).Payload)
	}
	if !slices.Equal(heard, tw.told) {
		tw.t.Fatalf("%s\npublished %q\nmodel     %q", strings.Join(tw.log[max(0, len(tw.log)-30):], "\n"), heard, tw.told)
	}
	tw.told = nil
}

// TestModel asks a server with the real scripts and the model the same, at the same times,
// and flushes, copies and restarts both.
func TestModel(t *testing.T) {
	asked := make(map[string]int)
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) { ask(t, seed, asked) })
	}
	for _, op := range []node.Op{node.Acquire, node.AcquireAll, node.Extend, node.Release, node.Resume, node.Fence, node.Inspect, node.Force, node.Mark, node.Settle,
		node.Survey, node.Vouch, node.SetMaxTTL, node.Enter, node.Leave, node.Pass, node.Slots, node.LeaveSlots} {
		if asked[op.String()] < 5 {
			t.Errorf("%s was compared %d times", op, asked[op.String()])
		}
	}
	t.Log(asked)
}

func ask(t *testing.T, seed uint64, asked map[string]int) {
	r := rand.New(rand.NewPCG(seed, 0))
	rules := node.Rules{Guard: seed%5 > 0, Fencing: seed%7 > 0, MaxTTL: 4995 * time.Millisecond, MinQuarantine: 2995 * time.Millisecond, N: 1}
	if seed%4 == 1 { // as if it had replicas
		rules.Lag = 2 * time.Second
	}
	persist := []redlocktest.Persistence{redlocktest.None, redlocktest.Always}[seed%2]
	n := redlocktest.New(t, 1, redlocktest.Piped(), redlocktest.Persist(persist)).Node(0)
	tw := &twins{t: t, server: n.Client().(*redis.Client), asked: asked, model: &Server{Data: NewData(), Clock: func() int64 { return time.Now().UnixNano() }}}
	tw.model.Publish = func(channel, message string) bool {
		listens := channel == "redlock:"+lockers[0]
		if listens {
			tw.told = append(tw.told, message)
		}
		return listens
	}
	real := node.NewClient(tw, node.Options{Timeout: time.Second, Rules: rules})
	defer real.Close()
	sub := tw.listen()
	defer func() { _ = sub.Close() }()
	if seed%3 == 0 {
		vouch(real)
	}
	for range 600 {
		switch r.IntN(100) {
		case 0:
			tw.both(func() { _ = tw.server.FlushAll(t.Context()).Err(); tw.model.Data = NewData() })
		case 1:
			tw.both(func() { _ = tw.server.ScriptFlush(t.Context()).Err(); tw.model.FlushScripts() })
		case 2: // a backup begins: the data gets another identity, but nothing is forgotten
			o := tw.server.Options()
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
		case 4, 5, 6: // two Resumes of one value, which may be released or resumed meanwhile
			mark := []string{"v", node.ReaderMark}[r.IntN(2)]
			old, first, second, third := lockers[0]+mark+"old", lockers[0]+mark+"first", lockers[0]+mark+"second", lockers[0]+mark+"third"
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
		few := 1 + r.IntN(6)/4*r.IntN(8) // those of one moment are often one command
		for range few {
			req := random(r, rules.Guard)
			if req.Op == node.Acquire && few > 1 { // writers of one batch that share a counter may get their tokens in another order
				req.Key, req.Value = "k1", lockers[0]+node.ReaderMark+fmt.Sprint(r.IntN(5))
			}
			real.Send(req, func(node.Reply) {})
		}
		time.Sleep(time.Duration(1+r.IntN(10)) * step)
		tw.hear(sub)
	}
}

// vouch is Bootstrap.
func vouch(real *node.Redis) {
	said := make(chan node.Reply, 1)
	real.Send(node.SurveyFor("*"), func(r node.Reply) { said <- r })
	now := uint64(time.Now().UnixMicro())
	real.Send(node.VouchFor((<-said).Identity, now, now+1e6), func(r node.Reply) { said <- r })
	<-said
}

// random is a request about one of two keys and few values, so that all cases come up, or
// about a semaphore.
func random(r *rand.Rand, guard bool) node.Request {
	now := uint64(time.Now().UnixMicro())
	req := node.Request{
		Key: fmt.Sprint("k", r.IntN(2)), Value: value(r),
		TTL:   []time.Duration{95 * time.Millisecond, 1995 * time.Millisecond, 4995 * time.Millisecond, 5995 * time.Millisecond}[r.IntN(8)/2],
		Token: now + uint64(r.IntN(4)-2)*70_000_000,
	}
	if r.IntN(2) == 0 {
		req.Key = node.SlotKey(permits, r.IntN(3))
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
	switch ttl := req.TTL; r.IntN(26) {
	case 0, 1, 2, 3:
		req.Op = node.Acquire
	case 4, 5, 6:
		req.Op, req.Repair = node.Extend, r.IntN(2) == 0 && guard
	case 7, 8:
		req.Op = node.Release
		if r.IntN(4) == 0 {
			req.Other = alike(req.Value, r)
		}
	case 9:
		req.Op, req.Other = node.Resume, value(r)
		if !node.Reader(req.Value) {
			req.Other = alike(req.Value, r)
		}
	case 10:
		req.Op = node.Fence
	case 11:
		req.Op = node.Inspect
	case 12:
		req = node.Request{Op: node.Force, Key: req.Key}
	case 13:
		req = node.Request{Op: node.Mark}
	case 14:
		req = node.SettleAbove(req.Token, now-uint64(r.IntN(2))*5_000_000)
		if r.IntN(2) == 0 {
			req.TTL, req.Quarantine, req.Live = ttl, time.Duration(r.IntN(6))*995*time.Millisecond, time.Duration(r.IntN(2))*495*time.Millisecond
			req.Next = []string{"", "4995"}[r.IntN(2)]
		}
	case 15:
		req = node.SurveyFor("k*")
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
		req.Op, req.All = node.AcquireAll, []node.Entry{{Key: "k0", Value: sole(r)}, {Key: node.SlotKey(permits, r.IntN(3)), Value: sole(r)}}
	default:
		req.Op, req.Value, req.Next = node.Pass, sole(r), node.Waiter(sole(r), req.TTL)
	}
	return req
}

// value is, half of the time, that of a reader.
func value(r *rand.Rand) string {
	return lockers[r.IntN(6)/5] + []string{"v", node.ReaderMark}[r.IntN(2)] + fmt.Sprint(r.IntN(3))
}

// alike is another value, which is a reader's if the other one is.
func alike(other string, r *rand.Rand) string {
	for {
		if v := value(r); v != other && node.Reader(v) == node.Reader(other) {
			return v
		}
	}
}

// sole is a value that is not a reader's: these are never given a key.
func sole(r *rand.Rand) string { return fmt.Sprint(lockers[r.IntN(6)/5], "v", r.IntN(3)) }
