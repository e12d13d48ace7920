package waiting

import (
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/scenario"
)

// runActions runs comma-separated actions for a test that is written in Go, and returns the first violated property.
// testdata/README.md lists the actions.
func (w *world) runActions(actions string) error {
	return catchViolation(func() {
		for action := range strings.SplitSeq(actions, ",") {
			s := scenario.NewStep(violationReporter{}, "script", action)
			w.act(s)
			s.Done()
		}
	})
}

// violationReporter is a scenario.Reporter that panics with a violation, which catchViolation turns into an error.
type violationReporter struct{}

func (violationReporter) Helper() {}

func (r violationReporter) Errorf(format string, args ...any) { r.Fatalf(format, args...) }

func (violationReporter) Fatalf(format string, args ...any) {
	panic(violation(fmt.Sprintf(format, args...)))
}

// catchViolation turns a violation or another panic into an error.
func catchViolation(do func()) (err error) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case violation:
			err = fmt.Errorf("%s", cause)
		default:
			err = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
		}
	}()
	do()
	return nil
}

// act runs one action.
func (w *world) act(s *scenario.Step) {
	first := s.Word()
	switch {
	case first == "show" || first == "hide":
		for more := true; more; more = s.More() {
			w.log.shown[s.OneOf("calls", "obstacles", "polls", "tickets", "messages")] = first == "show"
		}
	case first == "nodes":
		w.logNodes(parseTopic(s, s.Word()))
	case first == "clock":
		indexes := readNodes(s)
		step := s.Duration()
		for _, i := range indexes {
			w.skews[i] += step
		}
	case !s.More():
		w.advance(s.ParseDuration(first))
	default:
		rest := s.Rest()
		for _, name := range expand(s, first) {
			own := scenario.NewStep(violationReporter{}, name, rest)
			w.actAs(name, own)
			own.Done()
		}
	}
}

// expand turns "b1-3" into b1, b2 and b3, and returns "b" or "b1" as it is.
func expand(s *scenario.Step, word string) (names []string) {
	if word == "" || word[0] < 'a' || word[0] > 'z' {
		s.Fatalf("%q is not the name of a call", word)
	}
	if len(word) == 1 {
		return []string{word}
	}
	first, last := parseRange(s, word[1:], "-")
	for n := first; n <= last; n++ {
		names = append(names, fmt.Sprint(word[:1], n))
	}
	return names
}

// parseRange parses a number, or two ascending numbers with the separator between them.
func parseRange(s *scenario.Step, text, separator string) (first, last int) {
	from, to, isRange := strings.Cut(text, separator)
	if !isRange {
		to = from
	}
	first = s.ParseInt(from)
	last = s.ParseInt(to)
	if first < 0 || first > last {
		s.Fatalf("%q is not a range", text)
	}
	return first, last
}

// actAs runs an action of the call, Locker or external client with the given name.
func (w *world) actAs(name string, s *scenario.Step) {
	switch verb := s.Word(); verb {
	case "holds":
		w.newCaller(name, s).holdImmediately()
	case "waits", "pushes":
		w.newCaller(name, s).begin(verb == "pushes")
	case "unlocks":
		w.caller(name).unlock(handOffWithNewSuffix)
	case "unlocks-without-suffix":
		w.caller(name).unlock(handOffWithoutSuffix)
	case "releases":
		w.caller(name).unlock(releaseWithoutHandoff)
	case "quits":
		if c := w.caller(name); c.waits() {
			c.giveUp()
		}
	case "closes":
		w.locker(name).close()
	case "stalls":
		w.caller(name).goroutine.last = w.now.Add(s.Duration())
		w.checker.recordDisturbance(severityDelay)
	case "busy":
		w.locker(name).admission.last = w.now.Add(s.Duration())
		w.checker.recordDisturbance(severityDelay)
	case "deletes":
		key := s.Word()
		for i := range nodes {
			w.servers[i].Del(key)
		}
	case "seizes", "sets", "stands":
		w.actAsExternalClient(name, verb, s)
	default:
		w.changeLinks(w.locker(name), verb, s)
	}
}

// actAsExternalClient creates a key or a queue entry for a client that is not one of the simulated Lockers. The client
// does nothing further.
func (w *world) actAsExternalClient(name, verb string, s *scenario.Step) {
	topic := parseTopic(s, s.Word())
	lifetime := s.Duration()
	indexes := readNodes(s)
	w.checker.recordExternalState(lifetime)
	value := lockerID(name) + w.unique(protocol.StemLength+protocol.SuffixLength-protocol.LockerIDLength)
	if verb == "sets" {
		value = lockerID(name)
	}
	if verb == "stands" {
		entry := protocol.QueueEntry{Waiter: protocol.WaiterName(value, ttl), Ticket: uint64(w.now.UnixMicro()), Live: lifetime}
		req := protocol.Poll{Key: topic.Key, SlotCount: topic.Slots, LockerID: lockerID(name), Entries: []protocol.QueueEntry{entry}}.Request()
		for _, i := range indexes {
			w.answer(i, req)
		}
		return
	}
	for _, key := range readSlotKeys(s, topic) {
		for _, i := range indexes {
			w.servers[i].Put(key, value, lifetime)
		}
	}
}

// changeLinks applies a fault to the links between a Locker and some nodes, or ends the faults.
func (w *world) changeLinks(l *locker, verb string, s *scenario.Step) {
	var d time.Duration
	if slices.Contains([]string{"takes", "lags", "jams", "quarantined"}, verb) {
		d = s.Duration()
	}
	for _, i := range readNodes(s) {
		switch conn := l.links[i]; verb {
		case "takes":
			conn.latency = d
			w.checker.recordDisturbance(severityDelay)
		case "lags":
			conn.lag = d
			w.checker.recordDisturbance(severityLoss)
		case "deaf":
			conn.dropsMessages = true
			w.checker.recordDisturbance(severityLoss)
		case "cut":
			conn.partitioned = true
			w.checker.recordDisturbance(severityPartition)
		case "broken":
			conn.rejectsPolls = true
		case "behind":
			conn.behind = true
			w.checker.recordDisturbance(severityLoss)
		case "refuses":
			conn.refuses = true
		case "jams":
			conn.replies.last = w.now.Add(d)
		case "quarantined":
			conn.votesFrom = w.now.Add(d)
			w.checker.recordDisturbance(severityLoss)
		case "well":
			conn.heal()
		default:
			s.Fatalf("unknown verb %q", verb)
		}
	}
}

// caller returns the call with the given name, which must exist.
func (w *world) caller(name string) *caller {
	i := slices.IndexFunc(w.callers, func(c *caller) bool { return c.name == name })
	if i < 0 {
		w.fail("there is no call %q", name)
	}
	return w.callers[i]
}

// existingLocker returns the Locker with the given name, which must exist.
func (w *world) existingLocker(name string) *locker {
	if !slices.ContainsFunc(w.lockers, func(l *locker) bool { return l.name == name }) {
		w.fail("there is no Locker %q", name)
	}
	return w.locker(name)
}

// newCaller creates a call from its topics, such as "x", "x+y" or "p/3", and its options.
func (w *world) newCaller(name string, s *scenario.Step) *caller {
	c := &caller{w: w, name: name, locker: w.locker(name[:1])}
	for topic := range strings.SplitSeq(s.Word(), "+") {
		c.Topics = append(c.Topics, parseTopic(s, topic))
	}
	c.Fair = s.Flag("Fair")
	c.Size = s.IntOption("size", 1)
	c.TTL = s.DurationOption("TTL", ttl)
	c.MaxTTL = rules.MaxTTL
	c.StartedAt = w.now.Add(-s.DurationOption("ago", 0))
	c.hold = s.DurationOption("hold", 0)
	if text, found := s.Option("text"); found {
		c.text = ":" + text
	}
	if wait, found := s.Option("wait"); found {
		c.Deadline = w.now.Add(s.ParseDuration(wait))
	}
	if limit, found := s.Option("deadline"); found {
		c.Deadline = w.now.Add(s.ParseDuration(limit))
		c.DeadlineCoversWork = true
	}
	if len(c.Topics) > 1 || c.Size > 1 {
		c.Kind = Set
	} else if s.Flag("shared") {
		c.Kind = Reader
	}
	w.callers = append(w.callers, c)
	return c
}

// holdImmediately gives a call its lock or the lowest free slot on all nodes, for an hour.
func (c *caller) holdImmediately() {
	w := c.w
	topic := c.Topics[0]
	key := topic.Key
	if topic.Slots > 0 {
		key = c.lowestSlots(topic)[0]
	}
	e := protocol.Entry{Key: key, Value: c.newValue()}
	for i := range nodes {
		c.token = w.answer(i, protocol.Request{Op: protocol.OpAcquire, Key: e.Key, Value: e.Value, TTL: time.Hour}).Token
	}
	c.entries = []protocol.Entry{e}
	c.until = w.now.Add(time.Hour)
	c.locker.observeToken(c.token)
	c.locker.claims[e.Value] = new([nodes]string)
	w.checker.checkAcquisition(c)
	c.phase = holding
}

// parseTopic parses the name of a lock, such as "x", or a semaphore with its size, such as "p/3".
func parseTopic(s *scenario.Step, word string) Topic {
	name, slots, isSemaphore := strings.Cut(word, "/")
	if len(name) != 1 {
		s.Fatalf("%q is not a topic", word)
	}
	if !isSemaphore {
		return Topic{Key: name}
	}
	family, _ := keyspace.Space{}.SemaphoreFamily(name)
	return Topic{Key: family, Slots: s.ParseInt(slots)}
}

// readNodes reads a list of nodes, such as "13", and returns their indexes. At the end of the step,
// readNodes returns all nodes.
func readNodes(s *scenario.Step) (indexes []int) {
	digits := "123"
	if s.More() {
		digits = s.OneOf("1", "2", "3", "12", "13", "23", "123")
	}
	for _, digit := range digits {
		indexes = append(indexes, int(digit-'1'))
	}
	return indexes
}

// readSlotKeys reads a range of slots, such as "0-149", and returns their keys. At the end of the step,
// readSlotKeys returns the topic's first key.
func readSlotKeys(s *scenario.Step, topic Topic) []string {
	keys := keysOf(topic)
	if !s.More() {
		return keys[:1]
	}
	first, last := parseRange(s, s.Word(), "-")
	if last >= len(keys) {
		s.Fatalf("there is no slot %d", last)
	}
	return keys[first : last+1]
}
