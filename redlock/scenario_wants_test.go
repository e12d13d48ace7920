package redlock_test

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/test/scenario"
)

// This file checks the want lines of a scenario.

// checkWantLine checks one want line.
func (s *scenarioRunner) checkWantLine(step *scenario.Step) {
	subject := step.Word()
	switch {
	case subject == "keys":
		if got := s.keyOwners(); !slices.Equal(got, step.Words()) {
			step.Errorf("the keys are %v", got)
		}
	case subject == "expiry", subject == "counter", subject == "floor":
		s.checkNodes(step, subject)
	case callerName.MatchString(subject) && s.lockers[subject[:1]] != nil:
		s.checkCaller(step, subject)
	default:
		step.Fatalf("%q is neither a caller of this scenario nor a property of nodes", subject)
	}
}

// checkNodes checks a line such as "want expiry 10s..11s nodes=1,2".
func (s *scenarioRunner) checkNodes(step *scenario.Step, property string) {
	nodes := s.readNodes(step)
	bounds := step.Word()
	if property != "expiry" && s.models == nil {
		step.Fatalf("only models show their tokens")
	}
	for _, i := range nodes {
		got := s.keyExpiry(i)
		if property != "expiry" {
			token, floor := s.models[i].tokenState()
			if property == "floor" {
				token = floor
			}
			got = s.tokenTime(token)
		}
		if !inBounds(step, got, bounds) {
			step.Errorf("node %d has %v", i+1, got)
		}
	}
}

// inBounds reports whether a duration is within bounds such as "1s", "1s..2s", "..2s" or "1s..", which are inclusive.
func inBounds(step *scenario.Step, got time.Duration, bounds string) bool {
	least, most, isRange := strings.Cut(bounds, "..")
	if !isRange {
		return got == step.ParseDuration(bounds)
	}
	if least == "" && most == "" {
		step.Fatalf("a range needs a bound")
	}
	low := step.ParseDuration(cmp.Or(least, time.Duration(math.MinInt64).String()))
	high := step.ParseDuration(cmp.Or(most, time.Duration(math.MaxInt64).String()))
	return low <= got && got <= high
}

// checkCaller checks a line that begins with the name of a caller.
func (s *scenarioRunner) checkCaller(step *scenario.Step, caller string) {
	switch verb := step.Word(); verb {
	case "sent":
		s.checkTraffic(step, caller, step.OneOf(requestTopics...))
	case "received":
		s.checkTraffic(step, caller, "messages")
	case "emitted":
		var kinds []string
		for _, e := range s.entriesSinceShow(caller, "events") {
			kinds = append(kinds, string(e.event.Kind))
		}
		if !step.Flag("nothing") && !step.More() {
			step.Fatalf(`name the events, or write "nothing"`)
		}
		if !slices.Equal(kinds, step.Words()) {
			step.Errorf("the events are %q", kinds)
		}
	case "event":
		s.checkEvent(step, caller, step.Word())
	case "value":
		checkText(step, s.handleOf(step, caller).Value())
	case "held":
		if err := s.handleOf(step, caller).Err(); err != nil {
			step.Errorf("the lock has ended: %v", err)
		}
	case "keys-outlive-validity":
		until := s.stopwatchAt(s.handleOf(step, caller).Until())
		nodes := s.nodesWithValue(s.handleOf(step, caller).Value())
		nodes = slices.DeleteFunc(nodes, func(i int) bool { return s.keyExpiry(i) < until })
		if len(nodes) < s.majority() {
			step.Errorf("only %d keys live until %v", len(nodes), until)
		}
	default:
		s.checkResult(step, caller, verb)
	}
}

// checkResult checks the result of the caller's last call of a method, or with the method "lost" the loss of its lock.
func (s *scenarioRunner) checkResult(step *scenario.Step, caller, method string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	result := s.results[caller+" "+method]
	if result == nil {
		step.Fatalf("%s has made no such call", caller)
	}
	outcome := "pending"
	if result.returned {
		outcome = strings.Join(errorKinds(result.err), "+")
	}
	if result.returned && result.err == nil {
		outcome = "ok"
	}
	wanted := "ErrLost"
	if method != "lost" {
		wanted = step.Word()
	}
	if outcome != wanted {
		step.Errorf("the outcome is %s", outcome)
	}
	if bounds, ok := step.Option("at"); ok && !inBounds(step, result.at, bounds) {
		step.Errorf("the time was %v", result.at)
	}
	for _, name := range []string{"until", "token", "left"} {
		got, isSet := result.numbers[name]
		if bounds, ok := step.Option(name); ok && !(inBounds(step, got, bounds) && isSet) {
			step.Errorf("the result has %v", result.numbers)
		}
	}
	if list, ok := step.Option("blames"); ok {
		var nodes []int
		if list != "none" {
			nodes = s.parseNodes(step, list)
		}
		if !slices.Equal(nodesInError(result.err), nodes) {
			step.Errorf("the error is %v", result.err)
		}
	}
	checkText(step, result.String())
}

// checkText checks each says="…" and omits="…" of a line against a text.
func checkText(step *scenario.Step, text string) {
	text = shorten(text)
	for key, wanted := range map[string]bool{"says": true, "omits": false} {
		for {
			phrase, ok := step.Option(key)
			if !ok {
				break
			}
			if strings.Contains(text, phrase) != wanted {
				step.Errorf("the text is %q", text)
			}
		}
	}
}

// entriesSinceShow returns a client's entries of one topic since the last "show" action.
func (s *scenarioRunner) entriesSinceShow(client, topic string) []*logEntry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.sinceShow), func(e *logEntry) bool {
		return e.who != client[:1] || e.topic != topic
	})
}

// checkEvent checks the text of a client's last event of one kind.
func (s *scenarioRunner) checkEvent(step *scenario.Step, client, kind string) {
	for _, e := range slices.Backward(s.entriesSinceShow(client, "events")) {
		if string(e.event.Kind) == kind {
			checkText(step, e.text)
			return
		}
	}
	step.Fatalf("there was no such event")
}

// checkTraffic checks the requests of one kind that a client has sent, or the messages that it has received.
func (s *scenarioRunner) checkTraffic(step *scenario.Step, client, topic string) {
	phrase := step.StringOption("with", "")
	var times []time.Duration
	var nodes []int
	for _, e := range s.entriesSinceShow(client, topic) {
		if strings.Contains(e.text, phrase) {
			times = append(times, e.at)
			nodes = append(nodes, e.nodes...)
		}
	}
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)
	ok := len(times) > 0
	if count, found := step.Option("count"); found {
		ok = len(times) == step.ParseInt(count)
	}
	if list, found := step.Option("nodes"); found {
		ok = slices.Equal(nodes, s.parseNodes(step, list)) && ok
	}
	if list, found := step.Option("at"); found {
		matches := func(at time.Duration, bounds string) bool { return inBounds(step, at, bounds) }
		ok = slices.EqualFunc(times, strings.Split(list, ","), matches) && ok
	}
	if bounds, found := step.Option("last"); found {
		ok = ok && len(times) > 0 && inBounds(step, times[len(times)-1], bounds)
	}
	if bounds, found := step.Option("every"); found {
		ok = ok && len(times) > 1
		for i := 1; i < len(times); i++ {
			ok = inBounds(step, times[i]-times[i-1], bounds) && ok
		}
	}
	if !ok {
		step.Errorf("the times are %v, and the indexes of the nodes %v", times, nodes)
	}
}
