package redlock_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/test/scenario"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// This file reads the actions of a scene that are not calls of the API. Each read function reads all words of its
// action, and returns a function that performs the action. So a mistake stops the scene before anything is done.

// callerName matches the name of a caller: the letter of a client, and a digit for its further callers.
var callerName = regexp.MustCompile(`^[a-z][2-9]?$`)

// readAction reads any action.
func (s *stage) readAction(step *scenario.Step) func() {
	verb := step.Word()
	if callerName.MatchString(verb) {
		return s.readClientAction(step, verb)
	}
	switch verb {
	case "sleep":
		return s.readSleep(step)
	case "after":
		delay := step.Duration()
		run := s.readAction(step)
		return func() { time.AfterFunc(delay, run) }
	case "reset-stopwatch":
		return s.resetStopwatch
	case "show":
		topics := []string{readTopic(step)}
		for step.More() {
			topics = append(topics, readTopic(step))
		}
		return func() { s.show(topics) }
	case "hide":
		return s.hide
	case "list-keys":
		detail := step.OneOf("expiry", "tokens")
		if detail == "tokens" && s.masters == nil {
			step.Fatalf("only models show their tokens")
		}
		return func() { s.log(logEntry{rank: rankResult, text: "keys: " + s.describeKeys(detail)}) }
	case "check-nothing-left":
		return s.clean
	}
	nodes := s.readNodes(step)
	change := s.readNodeChange(step, verb)
	return func() {
		for _, i := range nodes {
			change(i)
		}
	}
}

// readSleep reads "sleep 1s" or "sleep until 1s".
func (s *stage) readSleep(step *scenario.Step) func() {
	until := step.Flag("until")
	d := step.Duration()
	if until {
		d -= s.elapsed()
	}
	if d < 0 {
		step.Fatalf("that time has passed: the stopwatch shows %v", s.elapsed())
	}
	return func() { time.Sleep(d) }
}

// readNodes reads "nodes=1,3", and returns the indexes of these nodes. A line without that word means all nodes.
func (s *stage) readNodes(step *scenario.Step) []int {
	if list, ok := step.Option("nodes"); ok {
		return s.parseNodes(step, list)
	}
	var all []int
	for i := range s.servers {
		all = append(all, i)
	}
	return all
}

// parseNodes converts a list of node numbers, which count from 1, to indexes.
func (s *stage) parseNodes(step *scenario.Step, list string) []int {
	var indexes []int
	for word := range strings.SplitSeq(list, ",") {
		number := step.ParseInt(word)
		if number < 1 || number > len(s.servers) {
			step.Fatalf("there is no node %d", number)
		}
		indexes = append(indexes, number-1)
	}
	return indexes
}

// readNodeChange reads an action on nodes, and returns what the action does to the node with a given index.
func (s *stage) readNodeChange(step *scenario.Step, verb string) func(int) {
	switch verb {
	case "occupy":
		value := step.StringOption("value", stranger)
		lifetime := step.DurationOption("ttl", 0)
		return func(i int) { s.servers[i].put("x", value, lifetime) }
	case "delete":
		key := step.StringOption("key", "x")
		return func(i int) { s.servers[i].del(key) }
	}
	if s.embedded == nil {
		return s.readModelChange(step, verb)
	}
	switch verb {
	case "set-latency":
		d := step.Duration()
		return func(i int) { s.embedded.Node(i).Delay(d) }
	case "cut":
		return func(i int) { s.embedded.Node(i).Cut() }
	case "mend":
		return func(i int) { s.embedded.Node(i).Mend() }
	case "kill":
		return func(i int) { s.embedded.Node(i).Kill() }
	case "restart":
		return func(i int) { s.ok(s.embedded.Node(i).Restart()) }
	}
	step.Fatalf("%q is not an action on servers", verb)
	return nil
}

// readModelChange reads an action that only modelled nodes have.
func (s *stage) readModelChange(step *scenario.Step, verb string) func(int) {
	switch verb {
	case "raise-counter":
		ahead := step.Duration()
		return func(i int) { s.masters[i].outrun(ahead) }
	case "wipe":
		quarantine := step.ParseDuration(step.StringOption("quarantine", ""))
		return func(i int) { s.masters[i].wipe(quarantine, true) }
	}
	step.Fatalf("%q is not an action on models", verb)
	return nil
}

// readClientAction reads an action that begins with the name of a caller.
func (s *stage) readClientAction(step *scenario.Step, caller string) func() {
	c := s.lockerOf(caller)
	verb := step.Word()
	if change := readLinkChange(step, verb); change != nil {
		nodes := s.readNodes(step)
		return func() { c.set(change, nodes...) }
	}
	switch verb {
	case "opens":
		return func() {} // lockerOf has created the Locker.
	case "proposes-tokens-ahead":
		ahead := step.Duration()
		return func() { c.Saw(uint64(time.Now().Add(ahead).UnixMicro())) }
	case "stops-timers":
		k := s.handleOf(step, caller)
		return func() { redlock.StopTimer(k) }
	case "exits":
		if s.embedded == nil {
			step.Fatalf("only servers have connections")
		}
		return func() {
			c.set(hung)
			for _, n := range c.links {
				n.redis.Close()
			}
		}
	case "resends-last-poll":
		return s.readResend(step, c)
	case "holds":
		return s.readHolds(step, caller)
	}
	return s.readCall(step, caller, verb)
}

// linkFaults has the changes of a client's links that take no argument.
var linkFaults = map[string]strike{
	"recovers":               well,
	"cannot-connect":         dead,
	"loses-requests":         hung,
	"loses-replies":          mute,
	"loses-fence-requests":   loses(node.Fence, lostRequest),
	"loses-messages":         deaf,
	"loses-grant-messages":   ignores(node.Granted),
	"loses-free-messages":    ignores(node.Free),
	"loses-waiter-messages":  ignores(node.Waits),
	"gets-LOADING":           faulty(errors.New("LOADING")),
	"gets-WRONGPASS":         broken(errors.New("WRONGPASS")),
	"delivers-after-timeout": overdue,
	"delivers-release-first": overtaken,
}

// timedLinkFaults has the changes of a client's links that take one duration.
var timedLinkFaults = map[string]func(*weather, time.Duration){
	"times-out-after":         func(w *weather, d time.Duration) { w.timeout = d },
	"blocks-in-send":          func(w *weather, d time.Duration) { w.stall = d },
	"blocks-in-release":       func(w *weather, d time.Duration) { w.halt = d },
	"withdraws-acquires":      func(w *weather, d time.Duration) { w.unsent = d },
	"delays-subscription-end": func(w *weather, d time.Duration) { w.lag = d },
	"is-suspended":            func(w *weather, d time.Duration) { w.slept += d },
	"sees-clocks-shifted":     func(w *weather, d time.Duration) { w.ahead = d },
	"delays-messages": func(w *weather, d time.Duration) {
		w.post = func(_ node.Message, deliver func()) { time.AfterFunc(d, deliver) }
	},
}

// readLinkChange reads a change of a client's links. It returns nil if the verb is not such a change.
func readLinkChange(step *scenario.Step, verb string) strike {
	if verb == "has-latency" {
		there := step.Duration()
		back := step.Duration()
		return takes(there, back)
	}
	if change := timedLinkFaults[verb]; change != nil {
		d := step.Duration()
		return func(w *weather) { change(w, d) }
	}
	return linkFaults[verb]
}

// readResend reads the action that delivers a client's last poll that kept a queue entry once more.
func (s *stage) readResend(step *scenario.Step, c *client) func() {
	nodes := s.readNodes(step)
	polls := c.requests(func(r sent) bool {
		return r.Op == node.Poll && slices.ContainsFunc(r.QueueEntries, func(e node.QueueEntry) bool { return e.Live > 0 })
	}, 0)
	if len(polls) == 0 {
		step.Fatalf("no poll has kept a queue entry")
	}
	return func() {
		for _, n := range pick(c.links, nodes) {
			n.to.Send(*polls[len(polls)-1].Request, func(node.Reply) {})
		}
	}
}

// readHolds reads "a holds", which takes the name, gives the slower nodes time to grant too, and resets the
// stopwatch. The recorded line says when the lock was acquired, since its TTL and MinHold count from before 0.
func (s *stage) readHolds(step *scenario.Step, caller string) func() {
	const settleTime = 20 * ms
	acquire := s.readAcquisition(step, caller, "TryLock")
	return func() {
		if r := acquire(s.ctx); r.err != nil {
			step.Fatalf("%v", r.err)
		}
		time.Sleep(settleTime)
		s.resetStopwatch()
		text := fmt.Sprintf("holds since -%v, until %v", settleTime, s.stopwatchAt(s.handleOf(step, caller).Until()))
		s.log(logEntry{rank: rankResult, who: caller, text: text})
	}
}
