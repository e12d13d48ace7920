package redlock_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/scenario"
	"github.com/quorumlock/redlock/redlock"
)

// This file parses the scenario actions that are not API calls. Each read function consumes all words of its action and
// returns a function that performs it, so a typo stops the scenario before the action has any effect.

// callerName matches the name of a caller: the letter of a client, and a digit for its further callers.
var callerName = regexp.MustCompile(`^[a-z][2-9]?$`)

// readAction reads any action.
func (s *scenarioRunner) readAction(step *scenario.Step) func() {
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
		return s.resetScenarioTime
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
		if detail == "tokens" && s.models == nil {
			step.Fatalf("only models show their tokens")
		}
		return func() { s.log(logEntry{rank: rankResult, text: "keys: " + s.describeKeys(detail)}) }
	case "check-nothing-left":
		return s.healAndAssertClean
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
func (s *scenarioRunner) readSleep(step *scenario.Step) func() {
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
func (s *scenarioRunner) readNodes(step *scenario.Step) []int {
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
func (s *scenarioRunner) parseNodes(step *scenario.Step, list string) []int {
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
func (s *scenarioRunner) readNodeChange(step *scenario.Step, verb string) func(int) {
	switch verb {
	case "occupy":
		value := step.StringOption("value", foreignValue)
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
		return func(i int) { s.assertNoError(s.embedded.Node(i).Restart()) }
	}
	step.Fatalf("%q is not an action on servers", verb)
	return nil
}

// readModelChange reads an action that only model nodes have.
func (s *scenarioRunner) readModelChange(step *scenario.Step, verb string) func(int) {
	switch verb {
	case "raise-counter":
		ahead := step.Duration()
		return func(i int) { s.models[i].advanceTokenCounter(ahead) }
	case "wipe":
		quarantine := step.ParseDuration(step.StringOption("quarantine", ""))
		return func(i int) { s.models[i].wipeAndQuarantine(quarantine, dropCounters) }
	}
	step.Fatalf("%q is not an action on models", verb)
	return nil
}

// readClientAction reads an action that begins with the name of a caller.
func (s *scenarioRunner) readClientAction(step *scenario.Step, caller string) func() {
	c := s.lockerOf(caller)
	verb := step.Word()
	if change := readLinkChange(step, verb); change != nil {
		nodes := s.readNodes(step)
		return func() { c.setLinks(change, nodes...) }
	}
	switch verb {
	case "opens":
		return func() {} // lockerOf has created the Locker.
	case "proposes-tokens-ahead":
		ahead := step.Duration()
		return func() { c.ObserveToken(uint64(time.Now().Add(ahead).UnixMicro())) }
	case "stops-on-close":
		return func() { s.unlockWhenCancelled() }
	case "stops-timers":
		lock := s.handleOf(step, caller)
		return func() { redlock.StopTimer(lock) }
	case "exits":
		if s.embedded == nil {
			step.Fatalf("only servers have connections")
		}
		return func() {
			c.setLinks(dropRequests)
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
var linkFaults = map[string]linkFault{
	"recovers":               healthy,
	"cannot-connect":         refuseConnections,
	"loses-requests":         dropRequests,
	"loses-replies":          dropReplies,
	"loses-fence-requests":   dropOp(protocol.OpFence, lostRequest),
	"loses-messages":         dropMessages,
	"loses-grant-messages":   dropMessagesOfKind(protocol.MessageGranted),
	"loses-free-messages":    dropMessagesOfKind(protocol.MessageFree),
	"loses-waiter-messages":  dropMessagesOfKind(protocol.MessageWaits),
	"gets-LOADING":           temporaryError(errors.New("LOADING")),
	"gets-WRONGPASS":         permanentError(errors.New("WRONGPASS")),
	"delivers-after-timeout": deliverAfterTimeout,
	"delivers-release-first": deliverReleaseFirst,
}

// timedLinkFaults has the changes of a client's links that take one duration.
var timedLinkFaults = map[string]func(*linkState, time.Duration){
	"times-out-after":         func(state *linkState, d time.Duration) { state.timeout = d },
	"blocks-in-send":          func(state *linkState, d time.Duration) { state.sendBlocksFor = d },
	"blocks-in-release":       func(state *linkState, d time.Duration) { state.releaseBlocksFor = d },
	"withdraws-acquires":      func(state *linkState, d time.Duration) { state.withdrawAcquireAfter = d },
	"delays-subscription-end": func(state *linkState, d time.Duration) { state.unsubscribeDelay = d },
	"is-suspended":            func(state *linkState, d time.Duration) { state.suspended += d },
	"sees-clocks-shifted":     func(state *linkState, d time.Duration) { state.clockOffset = d },
	"delays-messages": func(state *linkState, d time.Duration) {
		state.onMessage = func(_ protocol.Message, deliver func()) { time.AfterFunc(d, deliver) }
	},
}

// readLinkChange reads a change of a client's links. It returns nil if the verb is not such a change.
func readLinkChange(step *scenario.Step, verb string) linkFault {
	if verb == "has-latency" {
		requestDelay := step.Duration()
		replyDelay := step.Duration()
		return latency(requestDelay, replyDelay)
	}
	if change := timedLinkFaults[verb]; change != nil {
		d := step.Duration()
		return func(state *linkState) { change(state, d) }
	}
	return linkFaults[verb]
}

// readResend reads the action that delivers a client's last poll that kept a queue entry once more.
func (s *scenarioRunner) readResend(step *scenario.Step, c *client) func() {
	nodes := s.readNodes(step)
	polls := c.requestsMatching(func(r sentRequest) bool {
		return r.Op == protocol.OpPoll && slices.ContainsFunc(r.QueueEntries, func(e protocol.QueueEntry) bool { return e.Live > 0 })
	}, 0)
	if len(polls) == 0 {
		step.Fatalf("no poll has kept a queue entry")
	}
	return func() {
		for _, n := range selectByIndex(c.links, nodes) {
			n.backend.Send(*polls[len(polls)-1].Request, func(protocol.Reply) {})
		}
	}
}

// readHolds reads "a holds", which acquires the lock, gives the slower nodes time to grant it too, and resets the
// stopwatch. The recorded line says when the lock was acquired, since its TTL and MinHold count from before 0.
func (s *scenarioRunner) readHolds(step *scenario.Step, caller string) func() {
	const settleTime = 20 * ms
	acquire := s.readAcquisition(step, caller, "TryLock")
	return func() {
		if r := acquire(s.ctx); r.err != nil {
			step.Fatalf("%v", r.err)
		}
		time.Sleep(settleTime)
		s.resetScenarioTime()
		text := fmt.Sprintf("holds since -%v, until %v", settleTime, s.stopwatchAt(s.handleOf(step, caller).Until()))
		s.log(logEntry{rank: rankResult, who: caller, text: text})
	}
}
