package redlock_test

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/scenario"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// This file logs what happens in a scenario, and turns the log into the lines that the scenario records.

// logRank orders the entries of one instant. Different goroutines make these entries, so their real order is up to
// the scheduler. Entries of different instants are always in the order of time.
type logRank int

const (
	// rankTraffic is for requests, replies and messages, which are sorted by client and text.
	rankTraffic logRank = iota
	// rankEvent is for events, which are sorted by lock. Those of one lock keep the order of their emission.
	rankEvent
	// rankBackground is for losses and for the results of calls in the background, which are sorted by caller.
	rankBackground
	// rankResult is for the result of the action itself.
	rankResult
)

// logEntry is one thing that has happened. The same traffic on several nodes at one instant is one entry.
type logEntry struct {
	// instant is the exact time, and at the time on the stopwatch.
	instant time.Time
	at      time.Duration
	rank    logRank
	// topic is the word with which a scenario asks to see the entry. An entry without a topic is always recorded.
	topic string
	// who is a client or a caller.
	who string
	// nodes has the indexes of the nodes, if the entry is traffic.
	nodes []int
	text  string
	// event is set if the entry is an event.
	event redlock.Event
}

// requestTopics has the names of the requests that a scenario can show and count.
var requestTopics = []string{"acquire", "extend", "repair", "release", "fence", "poll", "vacancies", "handoff"}

// readTopic reads one topic of a "show" action.
func readTopic(step *scenario.Step) string {
	return step.OneOf(slices.Concat(requestTopics, []string{"messages", "traffic", "events", "tokens"})...)
}

// show chooses the topics that are recorded from now on, and begins the period that want lines look at.
func (s *scenarioRunner) show(topics []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shownTopics = topics
	s.sinceShow = nil
}

// hide stops the recording of all topics.
func (s *scenarioRunner) hide() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shownTopics = nil
}

// isShown reports whether the scenario records a topic now. The caller must hold s.mu.
func (s *scenarioRunner) isShown(topic string) bool { return slices.Contains(s.shownTopics, topic) }

// log adds an entry at the present time.
func (s *scenarioRunner) log(entry logEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entry.instant = time.Now()
	entry.at = s.stopwatchAt(entry.instant)
	s.sinceShow = appendOrMerge(s.sinceShow, entry)
	if entry.topic == "" || s.isShown(entry.topic) || entry.rank == rankTraffic && s.isShown("traffic") {
		s.unrecorded = appendOrMerge(s.unrecorded, entry)
	}
}

// appendOrMerge adds an entry to a log. Traffic joins an equal entry of the same instant that lacks its node.
func appendOrMerge(log []*logEntry, entry logEntry) []*logEntry {
	first := len(log)
	for first > 0 && log[first-1].instant.Equal(entry.instant) {
		first--
	}
	for _, e := range log[first:] {
		if entry.nodes != nil && e.who == entry.who && e.text == entry.text && !slices.Contains(e.nodes, entry.nodes[0]) {
			e.nodes = slices.Sorted(slices.Values(slices.Concat(e.nodes, entry.nodes)))
			return log
		}
	}
	return append(log, &entry)
}

// takeUnrecorded returns the lines for the entries since the last action.
func (s *scenarioRunner) takeUnrecorded() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	slices.SortStableFunc(s.unrecorded, compareEntries)
	var lines []string
	for _, e := range s.unrecorded {
		var numbers string
		for _, i := range e.nodes {
			numbers += fmt.Sprint(i + 1)
		}
		lines = append(lines, fmt.Sprintf("%8v  %-2s %-5s %s", e.at, e.who, numbers, shorten(e.text)))
	}
	s.unrecorded = nil
	return lines
}

// compareEntries orders entries by time, and those of one instant as logRank describes.
func compareEntries(a, b *logEntry) int {
	order := cmp.Or(a.instant.Compare(b.instant), cmp.Compare(a.rank, b.rank), cmp.Compare(a.who, b.who))
	if a.rank != rankEvent {
		return cmp.Or(order, cmp.Compare(a.text, b.text))
	}
	// Events of nodes have no ID, and come after those of locks.
	return cmp.Or(order, cmp.Compare(cmp.Or(a.event.ID, math.MaxUint64), cmp.Or(b.event.ID, math.MaxUint64)))
}

// shorten drops the parts of error texts that are the same in every line.
var shorten = strings.NewReplacer("redlock: ", "", ":6379", "", "node node", "node ").Replace

// stopwatchAt returns a time as the stopwatch shows it, without the nanoseconds by which links keep requests apart.
func (s *scenarioRunner) stopwatchAt(t time.Time) time.Duration {
	return t.Sub(s.stopwatchStart).Round(time.Microsecond)
}

// tokenTime returns a token as a time on the stopwatch. That is possible because tokens follow the clock (R10).
func (s *scenarioRunner) tokenTime(token uint64) time.Duration {
	return time.UnixMicro(int64(token)).Sub(s.stopwatchStart)
}

// describeToken returns a token as a scenario records it.
func (s *scenarioRunner) describeToken(token uint64) string {
	if token == 0 {
		return "none"
	}
	return s.tokenTime(token).String()
}

// errorKinds returns the names of the errors of the library and of contexts that err matches.
func errorKinds(err error) []string {
	var names []string
	for _, kind := range sentinelsOf(err) {
		names = append(names, sentinelNames[kind])
	}
	return names
}

// describeError returns the kinds of an error, followed by its text unless the error is one of the kinds itself.
func describeError(err error) string {
	if slices.Contains(sentinelsOf(err), err) {
		return sentinelNames[err]
	}
	return fmt.Sprintf("%s (%s)", strings.Join(errorKinds(err), ", "), strings.ReplaceAll(err.Error(), "\n", "; "))
}

// logEvent logs an Event with each field that is set.
func (s *scenarioRunner) logEvent(ctx context.Context, client string, e redlock.Event) {
	s.auditEvent(e)
	s.mu.Lock()
	s.firstEventID = cmp.Or(s.firstEventID, e.ID)
	text := "event: " + string(e.Kind)
	add := func(isSet bool, format string, value any) {
		if isSet {
			text += fmt.Sprintf(format, value)
		}
	}
	add(e.ID != 0, " #%d", e.ID-s.firstEventID+1)
	add(e.Name+e.Node != "", " %s", e.Name+e.Node)
	add(ctx.Value(methodKey{}) != nil, ", ctx of %v", ctx.Value(methodKey{}))
	add(e.Token != 0, ", token %s", s.describeToken(e.Token))
	add(e.Rounds != 0, ", rounds %d", e.Rounds)
	add(e.Handed, ", handed %t", e.Handed)
	add(e.Duration != 0, ", took %v", e.Duration.Round(time.Microsecond))
	add(e.Held != 0, ", held %v", e.Held.Round(time.Microsecond))
	s.mu.Unlock()
	if e.Err != nil {
		text += ", " + describeError(e.Err)
	}
	s.log(logEntry{rank: rankEvent, topic: "events", who: client, text: text, event: e})
}

// keyOwners returns the owner of "x" on each node: a caller, "stranger", "readers", "other" for a value that no handle
// has, or "-" if the key does not exist.
func (s *scenarioRunner) keyOwners() []string {
	ownerOf := map[string]string{"": "-", foreignValue: "stranger", protocol.ReadersMarker: "readers"}
	s.mu.Lock()
	for caller, lock := range s.handles {
		// Nested handles share a value, which then goes by the first of their names.
		ownerOf[lock.Value()] = min(cmp.Or(ownerOf[lock.Value()], caller), caller)
	}
	s.mu.Unlock()
	var owners []string
	for _, server := range s.servers {
		value, _ := server.get("x")
		owners = append(owners, cmp.Or(ownerOf[value], "other"))
	}
	return owners
}

// describeKeys returns the owner of x on each node, with the key's "expiry" or with the node's "tokens".
func (s *scenarioRunner) describeKeys(detail string) string {
	owners := s.keyOwners()
	for i, owner := range owners {
		if detail == "tokens" {
			counter, floor := s.models[i].tokenState()
			owners[i] += fmt.Sprintf(" (counter %s, floor %s)", s.describeToken(counter), s.describeToken(floor))
		} else if owner != "-" {
			owners[i] += fmt.Sprint(" until ", s.keyExpiry(i))
		}
	}
	return strings.Join(owners, ", ")
}

// describeState returns the text of a State, in which a value is replaced by the caller that has the value.
func (s *scenarioRunner) describeState(state redlock.State) string {
	text := fmt.Sprintf("%+v", state)
	s.mu.Lock()
	defer s.mu.Unlock()
	for caller, lock := range s.handles {
		if lock != nil {
			text = strings.ReplaceAll(text, lock.Value(), caller)
		}
	}
	return strings.NewReplacer(" Err:<nil>", "", "Node:", "", " Value: ", " ").Replace(text)
}

// loggingLink logs the requests, replies and messages that pass over a link.
type loggingLink struct {
	*link
	runner *scenarioRunner
	// client is the letter of the client, and index the index of the node.
	client string
	index  int
}

// logTraffic logs one request, reply or message.
func (n *loggingLink) logTraffic(topic, text string) {
	n.runner.log(logEntry{rank: rankTraffic, topic: topic, who: n.client, nodes: []int{n.index}, text: text})
}

// Send logs the request and its reply.
func (n *loggingLink) Send(req protocol.Request, done func(protocol.Reply)) {
	name := requestName(req)
	text := "→ " + name
	for _, entry := range req.QueueEntries {
		if entry.Live > 0 {
			text += ", keep a queue entry"
		} else {
			text += ", remove a queue entry"
		}
	}
	n.logTraffic(name, text)
	n.link.Send(req, func(r protocol.Reply) {
		outcome := r.Vote.String()
		if req.Op == protocol.OpPoll && r.Vote == quorum.Granted {
			outcome = fmt.Sprintf("%d free, %d other waiting", len(r.Free), len(r.QueueEntries))
		}
		n.logTraffic("replies", "← "+name+": "+outcome)
		done(r)
	})
}

// requestName returns the name under which scenarios know a request.
func requestName(req protocol.Request) string {
	switch {
	case req.Repair:
		return "repair"
	case req.Op == protocol.OpSlots:
		return "vacancies"
	case req.Op == protocol.OpHandoff:
		return "handoff"
	}
	return req.Op.String()
}

// Listen logs each message before the Locker gets it.
func (n *loggingLink) Listen(id string, onMessage func(protocol.Message), onUp func(bool)) (func(), bool) {
	return n.link.Listen(id, func(m protocol.Message) {
		news := map[protocol.MessageKind]string{
			protocol.MessageFree: "is free", protocol.MessageGranted: "is granted", protocol.MessageWaits: "has a waiter", protocol.MessageForced: "was taken by force",
		}[m.Kind]
		if m.Kind == protocol.MessageWaits && m.Next == "" {
			news = "has no waiter"
		}
		n.logTraffic("messages", fmt.Sprintf("⇐ %s %s", m.Key, news))
		onMessage(m)
	}, onUp)
}
