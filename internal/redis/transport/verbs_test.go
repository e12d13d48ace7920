package transport

import (
	"cmp"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// What a line does: see testdata/README.md.

// do plays a line. In a bubble it returns when all else waits.
func (s *subject) do(line string) {
	s.t.Helper()
	first, rest, _ := strings.Cut(line, " ")
	times, err := strconv.Atoi(strings.TrimSuffix(first, "x"))
	if err != nil {
		times, rest = 1, line
	}
	rest, s.until = strings.CutPrefix(rest, "until ")
	for s.i = 0; s.i < times; s.i++ {
		var got outcome
		var expected string
		eventually(func() bool {
			got, expected = s.try(rest)
			return !s.until || s.matches(got, expected)
		})
		s.expect(line, got, expected)
	}
	s.awaitWorker()
}

// awaitWorker waits until the worker is idle or has a request to serve. The worker delivers its replies before it gives
// back its connection, so the next line would otherwise race with it.
func (s *subject) awaitWorker() {
	s.t.Helper()
	if s.simulated {
		synctest.Wait()
		return
	}
	deadline := time.Now().Add(patience)
	for s.workerIsFinishing() {
		if time.Now().After(deadline) {
			s.t.Fatalf("%sthe worker has nothing to do, but does not become idle", s.at)
		}
		runtime.Gosched()
	}
}

func (s *subject) workerIsFinishing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waitsForWorkerLocked() && s.queues.isEmpty()
}

// reportsPerLook returns how many reports of the node one action consumes. A line with "until" takes them one by one,
// because on real servers it is chance which reports arrive between two looks.
func (s *subject) reportsPerLook() int {
	if s.until {
		return 1
	}
	return math.MaxInt
}

// try does what is before the arrow. It returns what came of it, and what should have.
func (s *subject) try(line string) (outcome, string) {
	s.t.Helper()
	var got outcome
	asked, expected, _ := strings.Cut(s.expand(line), "->")
	words, at, began := split(asked), s.at, time.Now()
	switch verb := words[0]; {
	case verb == "&" || verb == "+":
		reply := s.prepare(s.request(words[1:]))
		s.open = append(s.open, func() { s.expect(at+line, reply(), expected) })
		if verb == "&" {
			s.sendBatch()
		}
		return got, ""
	case slices.Contains(opNames, verb):
		reply, several := s.prepare(s.request(words)), len(s.batch) > 1
		s.sendBatch()
		if several {
			s.await()
		}
		return reply(), expected
	case verb == strings.ToUpper(verb):
		return listed(s.command(arguments(words)...)), expected
	case len(words)-1 != argumentCounts[verb] && !slices.Contains(anyCount, verb):
		s.t.Fatalf("%s%q is unknown, or does not take the arguments %q", s.at, verb, words[1:])
	case !s.act(verb, words[1:]):
		got = s.look(verb, words[1:])
	}
	if got.numbers == nil {
		got.numbers = numbers{"after": time.Since(began).Microseconds()}
	}
	return got, expected
}

// prepare adds a request to the next batch. reply waits for its reply.
func (s *subject) prepare(req protocol.Request) (reply func() outcome) {
	var got protocol.Reply
	var after time.Duration
	var once atomic.Bool
	began, done := time.Now(), make(chan struct{})
	protocol.EnsurePrepared(&req)
	s.batch = append(s.batch, &call{req: &req, handler: replyFunc(func(r protocol.Reply) {
		if once.Swap(true) {
			s.t.Errorf("%s %s: answered twice", req.Op, req.Value)
			return
		}
		got, after = r, time.Since(began)
		close(done)
	})})
	return func() outcome {
		select {
		case <-done:
		case <-time.After(patience):
			s.t.Fatalf("%s%s %s: never answered", s.at, req.Op, req.Value)
		}
		o := describe(req.Op, got)
		o.numbers["after"], o.numbers["rise"] = after.Microseconds(), int64(got.Token-s.token)
		s.token, s.cursor = cmp.Or(got.Token, s.token), got.Key
		return o
	}
}

// sendBatch queues the requests at one time. A release does not withdraw an acquire of its
// batch here, as one that is pending may not.
func (s *subject) sendBatch() {
	batch := s.batch
	s.batch = nil
	if len(batch) == 1 {
		send := s.Send
		if s.router != nil {
			send = s.router.Send
		}
		send(*batch[0].req, batch[0].handler.(replyFunc))
		return
	}
	s.locked(func() {
		for _, c := range batch {
			c.queuedAt = time.Now()
			if c.req.Op == protocol.OpRelease {
				s.enqueueLocked(c)
			} else {
				s.submitLocked(c)
			}
		}
		s.startWorkerLocked()
	})
}

func (s *subject) await() {
	for _, check := range s.open {
		check()
	}
	s.open = nil
}

// act does something to the server, the network or the node. It returns false for other verbs.
func (s *subject) act(verb string, args []string) bool {
	arg := strings.Join(args, " ")
	f := map[string]func(){
		"demote": s.demote, "pause": s.pause, "await": s.await, "close": s.Close,
		"cut":      func() { s.server.Cut() },
		"cutin":    func() { s.server.CutIn() },
		"cutout":   func() { s.server.CutOut() },
		"mend":     func() { s.server.Mend() },
		"reset":    func() { s.server.ResetConnections() },
		"kill":     func() { s.server.Kill() },
		"continue": func() { s.server.Resume() },
		"restart":  func() { require.Equal(s.t, "restart", s.server.Restart(), nil) },
		"delay":    func() { s.server.Delay(s.span(arg)) },
		"writes":   func() { s.wire.takes.Store(int64(s.span(arg))) },
		"sleep":    func() { time.Sleep(s.span(arg)) },
		"flush":    func() { s.Flush(s.t.Context()) },
		"written":  func() { s.AwaitReleaseWritten(arg) },
		"follow":   func() { s.follow(s.named[arg]) },
		"stuck":    func() { s.locked(func() { s.abandonedWindows = int(s.sum(arg)) }) },
		"tear":     func() { s.wire.tear.Store(new(fmt.Sprint("eval\r\n$", len(scriptOf(arg, s.hasGuard).source)))) },
		"unlisten": func() { s.unlisten() },
		"clock":    func() { s.setClock(s.span(arg)) },
		"age": func() {
			s.setClock(s.span(arg))
			s.command("ZINCRBY", keyspace.Counters, s.span(arg).Milliseconds(), "began")
		},
		"evict": func() { s.evict(args) },
		"fill": func() {
			s.command("EVAL", "for i = tonumber(ARGV[2]), ARGV[3] - 1 do redis.call('SET', ARGV[1] .. ':' .. i, 'other') end", 0, args[0], args[1], args[2])
		},
		"unlock": func() { // AwaitReleaseWritten is asked before the worker has had its turn
			s.try("& release " + arg)
			s.AwaitReleaseWritten(args[1])
		},
		"lead": func() {
			var to []*subject
			for _, name := range args {
				to = append(to, s.named[name])
			}
			s.lead(to...)
		},
		"load": func() {
			for _, name := range args {
				// The scene may go on with another node.
				s.command("SCRIPT", "LOAD", scriptOf(name, true).source)
				s.command("SCRIPT", "LOAD", scriptOf(name, false).source)
			}
		},
	}[verb]
	if f != nil {
		f()
	}
	return f != nil
}

// script is the Lua script of an operation.
type script struct{ source, hash string }

func scriptOf(opName string, hasGuard bool) script {
	source, hash := wire.ScriptWith(protocol.Op(slices.Index(opNames, opName)), &protocol.Rules{Guard: hasGuard})
	return script{source: source, hash: hash}
}

// number returns the value of an integer that the server has returned, or 0 for anything else.
func number(result any) int64 {
	n, _ := strconv.ParseInt(fmt.Sprint(result), 10, 64)
	return n
}

// argumentCounts has the number of arguments of each verb. Other verbs take none, except those in anyCount.
var argumentCounts = map[string]int{
	"delay": 1, "writes": 1, "sleep": 1, "written": 1, "follow": 1, "stuck": 1, "tear": 1, "clock": 1, "age": 1,
	"key": 1, "life": 1, "counter": 1, "queue": 1, "replication": 1, "speaks": 1, "wire": 1, "unlock": 2, "fill": 3,
}

// anyCount lists the verbs that take any number of arguments.
var anyCount = []string{"evict", "lead", "load", "calls"}

// pause returns when the server has stopped, since a signal takes some time.
func (s *subject) pause() {
	s.server.Pause()
	if !s.simulated {
		s.another("timeout=100ms").do("until inspect k -> unknown timeout unsent?")
	}
}

// setClock changes the epoch so that it looks as if the server's clock was set forward.
func (s *subject) setClock(by time.Duration) {
	epoch := strings.Split(fmt.Sprint(s.command("GET", keyspace.Epoch)), "|")
	epoch[3] = fmt.Sprint(number(epoch[3]) - by.Milliseconds())
	s.command("SET", keyspace.Epoch, strings.Join(epoch, "|"))
}

// look asks the server or the node.
func (s *subject) look(verb string, args []string) (o outcome) {
	arg := strings.Join(args, " ")
	switch verb {
	case "key":
		o = listed(s.command("GET", arg))
		o.numbers = s.look("life", args).numbers
	case "life":
		o.numbers = numbers{"left": 1000 * number(s.command("PTTL", arg))}
	case "counter":
		o.numbers = numbers{"token": int64(s.server.Client().ZScore(s.t.Context(), keyspace.Counters, keyspace.CounterMember(arg)).Val())}
	case "queue":
		o = listed(s.command("ZRANGEBYSCORE", keyspace.QueuePrefix+arg, 0, "+inf"))
		for i, waiter := range o.words {
			o.words[i] = strings.TrimPrefix(waiter, "60000|")
		}
	case "epoch":
		e, ok := protocol.ParseEpoch(fmt.Sprint(s.command("GET", keyspace.Epoch)))
		o.add(!ok, "nil")
		o.add(ok, e.Identity)
		o.add(e.CaughtUp, "caught-up")
		o.numbers = numbers{"maxttl": e.MaxTTL.Microseconds(), "n": int64(e.N), "admitted": e.Admitted.UnixMicro(),
			"quarantine": e.Quarantine.Microseconds(), "left": e.Left(time.Now()).Microseconds()}
	case "replication":
		o = listed(s.info(verb, arg))
	case "calls":
		o.numbers = numbers{"n": 0}
		for _, command := range args {
			calls, _, _ := strings.Cut(s.info("commandstats", "cmdstat_"+command), ",")
			o.numbers["n"] += number(strings.TrimPrefix(calls, "calls="))
		}
	default:
		return s.lookAtNode(verb, arg)
	}
	return o
}

func (s *subject) lookAtNode(verb, arg string) (o outcome) {
	switch verb {
	case "check":
		o.fail(s.Check(s.t.Context()))
	case "canguard":
		o.fail(s.CanGuard(s.t.Context()))
	case "state":
		s.locked(func() {
			o.add(!s.breaker.IsOpen(), "up")
			o.add(s.breaker.IsOpen(), "down")
			o.add(s.ledger.ReleaseCount()+s.ledger.AcquireCount() > 0, "owing")
			o.numbers = numbers{"releases": int64(s.ledger.ReleaseCount()), "acquires": int64(s.ledger.AcquireCount()), "queued": int64(len(s.queues.ordinary)),
				"stuck": int64(s.abandonedWindows), "maxttl": s.MaxTTL().Microseconds()}
		})
	case "speaks":
		o.add(s.Server() == s.named[arg].info("server", "run_id")+"/0", "yes")
	case "told":
		for _, err := range s.told.take(s.reportsPerLook()) {
			o.fail(err)
			o.add(err == nil, "votes")
		}
	case "warned":
		for _, err := range s.warned.take(s.reportsPerLook()) {
			o.fail(err)
		}
	case "abandoned":
		for _, err := range s.abandoned.take(s.reportsPerLook()) {
			o.fail(err)
		}
	case "wire":
		op := scriptOf(arg, s.hasGuard)
		var times []time.Time
		for _, w := range s.wire.writes.drain() {
			for range strings.Count(w.data, op.hash) + strings.Count(w.data, op.source) {
				times = append(times, w.at)
				o.add(true, w.at.Sub(times[0]))
			}
		}
	case "listen":
		stop, ok := s.Listen(lockerA, s.messages.add, s.ups.add)
		o.add(!ok, "deaf")
		s.unlisten = stop
	case "subscription":
		for _, up := range s.ups.take(s.reportsPerLook()) {
			o.add(up, "up")
			o.add(!up, "down")
		}
	case "hear":
		m := s.messages.next()
		o = listed(fmt.Sprint(m.Kind, " ", m.Key, " ", m.Value))
		o.add(m.Next != "", "next=", m.Next)
		o.add(m.Kind == protocol.MessageIdle, "free=", m.FreeSlots)
		o.numbers = numbers{"at": int64(m.At), "token": int64(m.Token), "rise": int64(m.Token - s.token), "rival": int64(m.Rival)}
	case "silence": // messages are sent before the reply, but on another connection; so one more follows them
		s.do("PUBLISH redlock:" + lockerA + " " + message("1", "last", "", "", "0", ""))
		s.do("hear -> last")
	default:
		s.t.Fatalf("%swhat is %q?", s.at, verb)
	}
	o.add(o.words == nil, "none")
	return o
}

// listed has the words of a server's answer.
func listed(v any) (o outcome) {
	o.words = strings.Fields(strings.NewReplacer("[", "", "]", "", "<nil>", "nil").Replace(fmt.Sprint(v)))
	o.add(len(o.words) == 0, "none")
	return o
}

func arguments(words []string) (command []any) {
	for _, word := range words {
		command = append(command, unquote(word))
	}
	return command
}
