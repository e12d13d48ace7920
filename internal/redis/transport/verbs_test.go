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

// This file implements the actions that testdata/README.md lists.

// run executes a line of the form "action" or "action -> expected result", and stops the test if the result differs. In
// simulated time it returns once all other goroutines are blocked.
func (f *nodeFixture) run(line string) {
	f.t.Helper()
	first, rest, _ := strings.Cut(line, " ")
	times, err := strconv.Atoi(strings.TrimSuffix(first, "x"))
	if err != nil {
		times, rest = 1, line
	}
	rest, f.isPolling = strings.CutPrefix(rest, "until ")
	for f.repetition = 0; f.repetition < times; f.repetition++ {
		var got outcome
		var expected string
		pollUntil(func() bool {
			got, expected = f.runUnchecked(rest)
			return !f.isPolling || f.matches(got, expected)
		})
		f.requireOutcome(line, got, expected)
	}
	f.waitForWorker()
}

// waitForWorker waits until the worker is idle or has a request to serve. The worker delivers its replies before it
// returns its connection, so the next line would otherwise race with it.
func (f *nodeFixture) waitForWorker() {
	f.t.Helper()
	if f.simulated {
		synctest.Wait()
		return
	}
	deadline := time.Now().Add(hangTimeout)
	for f.workerIsFinishing() {
		if time.Now().After(deadline) {
			f.t.Fatalf("%sthe worker has nothing to do, but does not become idle", f.failurePrefix)
		}
		runtime.Gosched()
	}
}

func (f *nodeFixture) workerIsFinishing() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.waitsForWorkerLocked() && f.queues.isEmpty()
}

// reportsPerAction returns how many recorded callbacks one action consumes. An "until" line consumes them one at a
// time, because on real servers any number of them may arrive between two polls.
func (f *nodeFixture) reportsPerAction() int {
	if f.isPolling {
		return 1
	}
	return math.MaxInt
}

// runUnchecked executes the action before the arrow. It returns the outcome and the expectation after the arrow,
// without comparing them.
func (f *nodeFixture) runUnchecked(line string) (outcome, string) {
	f.t.Helper()
	var got outcome
	action, expected, _ := strings.Cut(f.expand(line), "->")
	words := splitWords(action)
	prefix := f.failurePrefix
	began := time.Now()
	switch verb := words[0]; {
	case verb == "&" || verb == "+":
		reply := f.addToBatch(f.parseRequest(words[1:]))
		f.pendingChecks = append(f.pendingChecks, func() { f.requireOutcome(prefix+line, reply(), expected) })
		if verb == "&" {
			f.sendBatch()
		}
		return got, ""
	case slices.Contains(opNames, verb):
		reply := f.addToBatch(f.parseRequest(words))
		several := len(f.batch) > 1
		f.sendBatch()
		if several {
			f.waitForReplies()
		}
		return reply(), expected
	case verb == strings.ToUpper(verb):
		return outcomeOfValue(f.mustCommand(commandArgs(words)...)), expected
	case len(words)-1 != argumentCounts[verb] && !slices.Contains(variadicVerbs, verb):
		f.t.Fatalf("%s%q is unknown, or does not take the arguments %q", f.failurePrefix, verb, words[1:])
	case !f.runAction(verb, words[1:]):
		got = f.query(verb, words[1:])
	}
	if got.numbers == nil {
		got.numbers = numbers{"after": time.Since(began).Microseconds()}
	}
	return got, expected
}

// addToBatch adds a request to the next batch. The returned function waits for its reply.
func (f *nodeFixture) addToBatch(req protocol.Request) (reply func() outcome) {
	var got protocol.Reply
	var after time.Duration
	var once atomic.Bool
	began := time.Now()
	done := make(chan struct{})
	protocol.EnsurePrepared(&req)
	f.batch = append(f.batch, &call{req: &req, handler: replyFunc(func(r protocol.Reply) {
		if once.Swap(true) {
			f.t.Errorf("%s %s: answered twice", req.Op, req.Value)
			return
		}
		got = r
		after = time.Since(began)
		close(done)
	})})
	return func() outcome {
		select {
		case <-done:
		case <-time.After(hangTimeout):
			f.t.Fatalf("%s%s %s: never answered", f.failurePrefix, req.Op, req.Value)
		}
		o := outcomeOfReply(req.Op, got)
		o.numbers["after"] = after.Microseconds()
		o.numbers["rise"] = int64(got.Token - f.lastToken)
		f.lastToken = cmp.Or(got.Token, f.lastToken)
		f.cursor = got.Key
		return o
	}
}

// sendBatch queues the collected requests atomically. Releases are enqueued directly, so that they do not withdraw an
// acquire of the same batch.
func (f *nodeFixture) sendBatch() {
	batch := f.batch
	f.batch = nil
	if len(batch) == 1 {
		send := f.Send
		if f.router != nil {
			send = f.router.Send
		}
		send(*batch[0].req, batch[0].handler.(replyFunc))
		return
	}
	f.withLock(func() {
		for _, c := range batch {
			c.queuedAt = time.Now()
			if c.req.Op == protocol.OpRelease {
				f.enqueueLocked(c)
			} else {
				f.submitLocked(c)
			}
		}
		f.startWorkerLocked()
	})
}

// waitForReplies waits for the replies to all "&" and "+" lines so far, and checks them.
func (f *nodeFixture) waitForReplies() {
	for _, check := range f.pendingChecks {
		check()
	}
	f.pendingChecks = nil
}

// runAction executes a verb that changes the server, the network or the node. It returns false for any other verb.
func (f *nodeFixture) runAction(verb string, args []string) bool {
	arg := strings.Join(args, " ")
	action := map[string]func(){
		"demote": f.demote, "pause": f.pause, "await": f.waitForReplies, "close": f.Close,
		"cut":      func() { f.server.Cut() },
		"cutin":    func() { f.server.CutIn() },
		"cutout":   func() { f.server.CutOut() },
		"mend":     func() { f.server.Mend() },
		"reset":    func() { f.server.ResetConnections() },
		"kill":     func() { f.server.Kill() },
		"continue": func() { f.server.Resume() },
		"restart":  func() { require.NoError(f.t, f.server.Restart()) },
		"delay":    func() { f.server.Delay(f.evalDuration(arg)) },
		"writes":   func() { f.network.writeDelay.Store(int64(f.evalDuration(arg))) },
		"sleep":    func() { time.Sleep(f.evalDuration(arg)) },
		"flush":    func() { f.Flush(f.t.Context()) },
		"written":  func() { f.AwaitReleaseWritten(arg) },
		"follow":   func() { f.replicateFrom(f.named[arg]) },
		"stuck":    func() { f.withLock(func() { f.abandonedWindows = int(f.evalSum(arg)) }) },
		"tear": func() {
			f.network.breakBefore.Store(new(fmt.Sprint("eval\r\n$", len(scriptOf(arg, f.hasGuard).source))))
		},
		"unlisten": func() { f.unlisten() },
		"clock":    func() { f.shiftServerClock(f.evalDuration(arg)) },
		"age": func() {
			f.shiftServerClock(f.evalDuration(arg))
			f.mustCommand("ZINCRBY", keyspace.Counters, f.evalDuration(arg).Milliseconds(), "began")
		},
		"evict": func() { f.evict(args) },
		"fill": func() {
			f.mustCommand("EVAL", "for i = tonumber(ARGV[2]), ARGV[3] - 1 do redis.call('SET', ARGV[1] .. ':' .. i, 'other') end", 0, args[0], args[1], args[2])
		},
		"unlock": func() { // AwaitReleaseWritten is called without waiting for the worker to run.
			f.runUnchecked("& release " + arg)
			f.AwaitReleaseWritten(args[1])
		},
		"lead": func() {
			var to []*nodeFixture
			for _, name := range args {
				to = append(to, f.named[name])
			}
			f.routeTo(to...)
		},
		"load": func() {
			for _, name := range args {
				// Load both variants, because the scenario may continue with a node that has other settings.
				f.mustCommand("SCRIPT", "LOAD", scriptOf(name, true).source)
				f.mustCommand("SCRIPT", "LOAD", scriptOf(name, false).source)
			}
		},
	}[verb]
	if action != nil {
		action()
	}
	return action != nil
}

// script is the Lua script of an operation.
type script struct{ source, hash string }

func scriptOf(opName string, hasGuard bool) script {
	source, hash := wire.ScriptWith(protocol.Op(slices.Index(opNames, opName)), &protocol.Rules{Guard: hasGuard})
	return script{source: source, hash: hash}
}

// toInt64 returns the value of an integer that the server has returned, or 0 for anything else.
func toInt64(result any) int64 {
	n, _ := strconv.ParseInt(fmt.Sprint(result), 10, 64)
	return n
}

// argumentCounts has the number of arguments of each verb. Other verbs take none, except for variadicVerbs.
var argumentCounts = map[string]int{
	"delay": 1, "writes": 1, "sleep": 1, "written": 1, "follow": 1, "stuck": 1, "tear": 1, "clock": 1, "age": 1,
	"key": 1, "life": 1, "counter": 1, "queue": 1, "replication": 1, "speaks": 1, "wire": 1, "unlock": 2, "fill": 3,
}

// variadicVerbs lists the verbs that take any number of arguments.
var variadicVerbs = []string{"evict", "lead", "load", "calls"}

// pause suspends the server and waits until it is unresponsive, because a signal takes time to reach a process.
func (f *nodeFixture) pause() {
	f.server.Pause()
	if !f.simulated {
		f.newNode("timeout=100ms").run("until inspect k -> unknown timeout unsent?")
	}
}

// shiftServerClock changes the epoch so that it looks as if the server's clock was set forward.
func (f *nodeFixture) shiftServerClock(by time.Duration) {
	epoch := strings.Split(fmt.Sprint(f.mustCommand("GET", keyspace.Epoch)), "|")
	epoch[3] = fmt.Sprint(toInt64(epoch[3]) - by.Milliseconds())
	f.mustCommand("SET", keyspace.Epoch, strings.Join(epoch, "|"))
}

// query executes a verb that reads the state of the server or the node.
func (f *nodeFixture) query(verb string, args []string) (o outcome) {
	arg := strings.Join(args, " ")
	switch verb {
	case "key":
		o = outcomeOfValue(f.mustCommand("GET", arg))
		o.numbers = f.query("life", args).numbers
	case "life":
		o.numbers = numbers{"left": 1000 * toInt64(f.mustCommand("PTTL", arg))}
	case "counter":
		o.numbers = numbers{"token": int64(f.server.Client().ZScore(f.t.Context(), keyspace.Counters, keyspace.CounterMember(arg)).Val())}
	case "queue":
		o = outcomeOfValue(f.mustCommand("ZRANGEBYSCORE", keyspace.QueuePrefix+arg, 0, "+inf"))
		for i, waiter := range o.words {
			o.words[i] = strings.TrimPrefix(waiter, "60000|")
		}
	case "epoch":
		e, ok := protocol.ParseEpoch(fmt.Sprint(f.mustCommand("GET", keyspace.Epoch)))
		o.addIf(!ok, "nil")
		o.addIf(ok, e.Identity)
		o.addIf(e.CaughtUp, "caught-up")
		o.numbers = numbers{"maxttl": e.MaxTTL.Microseconds(), "n": int64(e.N), "admitted": e.Admitted.UnixMicro(),
			"quarantine": e.Quarantine.Microseconds(), "left": e.Left(time.Now()).Microseconds()}
	case "replication":
		o = outcomeOfValue(f.infoField(verb, arg))
	case "calls":
		o.numbers = numbers{"n": 0}
		for _, command := range args {
			calls, _, _ := strings.Cut(f.infoField("commandstats", "cmdstat_"+command), ",")
			o.numbers["n"] += toInt64(strings.TrimPrefix(calls, "calls="))
		}
	default:
		return f.queryNode(verb, arg)
	}
	return o
}

func (f *nodeFixture) queryNode(verb, arg string) (o outcome) {
	switch verb {
	case "check":
		o.addError(f.Check(f.t.Context()))
	case "canguard":
		o.addError(f.CanGuard(f.t.Context()))
	case "state":
		f.withLock(func() {
			o.addIf(!f.breaker.IsOpen(), "up")
			o.addIf(f.breaker.IsOpen(), "down")
			o.addIf(f.ledger.ReleaseCount()+f.ledger.AcquireCount() > 0, "owing")
			o.numbers = numbers{"releases": int64(f.ledger.ReleaseCount()), "acquires": int64(f.ledger.AcquireCount()), "queued": int64(len(f.queues.ordinary)),
				"stuck": int64(f.abandonedWindows), "maxttl": f.MaxTTL().Microseconds()}
		})
	case "speaks":
		o.addIf(f.Server() == f.named[arg].infoField("server", "run_id")+"/0", "yes")
	case "told":
		for _, err := range f.statusChanges.take(f.reportsPerAction()) {
			o.addError(err)
			o.addIf(err == nil, "votes")
		}
	case "warned":
		for _, err := range f.evictionWarnings.take(f.reportsPerAction()) {
			o.addError(err)
		}
	case "abandoned":
		for _, err := range f.abandonedReleases.take(f.reportsPerAction()) {
			o.addError(err)
		}
	case "wire":
		op := scriptOf(arg, f.hasGuard)
		var times []time.Time
		for _, w := range f.network.writes.drain() {
			for range strings.Count(w.data, op.hash) + strings.Count(w.data, op.source) {
				times = append(times, w.at)
				o.addIf(true, w.at.Sub(times[0]))
			}
		}
	case "listen":
		stop, ok := f.Listen(lockerA, f.messages.add, f.subscriptionStates.add)
		o.addIf(!ok, "deaf")
		f.unlisten = stop
	case "subscription":
		for _, up := range f.subscriptionStates.take(f.reportsPerAction()) {
			o.addIf(up, "up")
			o.addIf(!up, "down")
		}
	case "hear":
		m := f.messages.waitForNext()
		o = outcomeOfValue(fmt.Sprint(m.Kind, " ", m.Key, " ", m.Value))
		o.addIf(m.Next != "", "next=", m.Next)
		o.addIf(m.Kind == protocol.MessageIdle, "free=", m.FreeSlots)
		o.numbers = numbers{"at": int64(m.At), "token": int64(m.Token), "rise": int64(m.Token - f.lastToken), "rival": int64(m.Rival)}
	case "silence":
		// Messages are published before the reply, but arrive on another connection. A marker that is published now
		// must therefore be the next message.
		f.run("PUBLISH redlock:" + lockerA + " " + encodeMessage("1", "last", "", "", "0", ""))
		f.run("hear -> last")
	default:
		f.t.Fatalf("%sunknown verb %q", f.failurePrefix, verb)
	}
	o.addIf(o.words == nil, "none")
	return o
}

// outcomeOfValue converts a server's reply to an outcome, with one word per element.
func outcomeOfValue(v any) (o outcome) {
	o.words = strings.Fields(strings.NewReplacer("[", "", "]", "", "<nil>", "nil").Replace(fmt.Sprint(v)))
	o.addIf(len(o.words) == 0, "none")
	return o
}

func commandArgs(words []string) (command []any) {
	for _, word := range words {
		command = append(command, unquote(word))
	}
	return command
}
