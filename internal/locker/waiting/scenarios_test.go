package waiting

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/scenario"
)

// TestScenarios runs the scenarios in testdata. The README there lists their verbs.
func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata/*.txt", scenario.Options{}, func(t *testing.T, script *scenario.Script) {
		w := newWorld()
		w.log = newLog()
		act := func(s *scenario.Step) {
			w.log.lines = nil
			err := catchViolation(func() { w.act(s) })
			s.Record(w.log.lines...)
			if err != nil {
				s.Fatalf("%v", err)
			}
		}
		check := func(s *scenario.Step) {
			if err := catchViolation(func() { w.assertWantLine(s) }); err != nil {
				s.Fatalf("%v", err)
			}
		}
		script.Run(t, act, check)
		if err := catchViolation(w.finish); err != nil {
			t.Errorf("after the last line: %v", err)
		}
	})
}

// assertWantLine checks one want line of a scenario.
func (w *world) assertWantLine(s *scenario.Step) {
	switch subject := s.Word(); subject {
	case "acquired":
		if got, want := w.log.acquired, w.callNames(s); !slices.Equal(got, want) {
			s.Errorf("the calls that have acquired are %v", got)
		}
	case "order":
		want := w.callNames(s)
		isUnlisted := func(name string) bool { return !slices.Contains(want, name) }
		got := slices.DeleteFunc(slices.Clone(w.log.acquired), isUnlisted)
		if !slices.Equal(got, want) {
			s.Errorf("the calls have acquired in the order %v", w.log.acquired)
		}
	case "first":
		w.assertFirstInQueues(s)
	case "no":
		w.assertNoEvent(s)
	default:
		w.assertSubject(subject, s)
	}
}

// callNames reads a list of calls and ranges of calls, or the word "nobody".
func (w *world) callNames(s *scenario.Step) (names []string) {
	if s.Flag("nobody") {
		return nil
	}
	for _, word := range append([]string{s.Word()}, s.Words()...) {
		for _, name := range expand(s, word) {
			names = append(names, w.caller(name).name)
		}
	}
	return names
}

// assertFirstInQueues checks which waiter is first in the queue of a topic on some or all nodes.
func (w *world) assertFirstInQueues(s *scenario.Step) {
	topic := parseTopic(s, s.Word())
	want := s.Word()
	for _, i := range readNodes(s) {
		if got := w.firstInQueue(i, topic); got != want {
			s.Errorf("%s is first on node %d", got, i+1)
		}
	}
}

// firstInQueue returns the name of the first waiter for a topic on node i, or "nobody".
func (w *world) firstInQueue(i int, topic Topic) string {
	first := append(w.peek(i, topic).QueueEntries, protocol.QueueEntry{})[0]
	return w.nameOfWaiter(first.Waiter)
}

// assertSubject checks a want line about one call or Locker.
func (w *world) assertSubject(name string, s *scenario.Step) {
	var got string
	switch {
	case s.Flag("obstacle"):
		got = describeObstacle(w.caller(name))
	case s.Flag("FirstPollInFlight"):
		got = yesOrNo(w.caller(name).FirstPollInFlight())
	case s.Flag("Idle"):
		got = yesOrNo(w.existingLocker(name).machine.Idle())
	case s.Flag("ticket"):
		assertTimeInInterval(s, w.log.tickets[w.caller(name).name])
		return
	case s.Flag("validity"):
		assertTimeInInterval(s, w.log.validFrom[w.caller(name).name])
		return
	default:
		w.assertEvent(name, s)
		return
	}
	if s.Rest() != got {
		s.Errorf("got %q", got)
	}
}

func yesOrNo(condition bool) string {
	if condition {
		return "yes"
	}
	return "no"
}

// interval is a span of time since the start of a scenario. Both ends belong to the interval.
type interval struct{ from, by time.Duration }

// readInterval reads the options from= and by=, both of which are optional.
func readInterval(s *scenario.Step) interval {
	return interval{from: s.DurationOption("from", 0), by: s.DurationOption("by", 24*time.Hour)}
}

func (i interval) contains(t time.Time) bool { return i.from <= t.Sub(epoch) && t.Sub(epoch) <= i.by }

// assertTimeInInterval checks that a time lies in the interval that the step gives.
func assertTimeInInterval(s *scenario.Step, got time.Time) {
	if within := readInterval(s); got.IsZero() {
		s.Errorf("there is none")
	} else if !within.contains(got) {
		s.Errorf("got %v", got.Sub(epoch))
	}
}

// eventPhrases lists the words with which the events in the log begin.
var eventPhrases = []string{
	"polls", "learns that", "is blocked:", "has its turn", "is handed", "is dismissed", "acquires", "loses its round",
	"gives up", "releases", "hands off", "takes no grant", "reserves", "gives way", "rejoins", "watches",
	"pauses",
}

// assertEvent checks how often a call or Locker has had an event whose text matches the rest of the step.
func (w *world) assertEvent(who string, s *scenario.Step) {
	within := readInterval(s)
	least, most := 1, len(w.log.events)
	if times, found := s.Option("times"); found {
		least, most = parseRange(s, times, "..")
	}
	if least < 1 {
		s.Fatalf(`an event that must not happen is written "want no …"`)
	}
	if got := w.log.countEvents(who, s.Rest(), within); got < least || got > most {
		s.Errorf("this has happened %d times", got)
	}
}

// assertNoEvent checks that a call or Locker has had no event of some kind. A misspelt line would
// always pass, so the name must exist and the kind must be one of the eventPhrases.
func (w *world) assertNoEvent(s *scenario.Step) {
	within := readInterval(s)
	who := s.Word()
	phrase := s.Rest()
	if !slices.Contains(eventPhrases, phrase) {
		s.Fatalf("%q is not one of %q", phrase, eventPhrases)
	}
	if len(who) == 1 {
		w.existingLocker(who)
	} else {
		w.caller(who)
	}
	if got := w.log.countEvents(who, phrase, within); got > 0 {
		s.Errorf("this has happened %d times", got)
	}
}

// countEvents counts the events of a call or Locker in an interval whose text begins with the words
// of the pattern. In the pattern, "*" stands for any text.
func (l *log) countEvents(who, pattern string, within interval) (count int) {
	matcher := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*") + "($|[ ,])")
	for _, e := range l.events {
		if e.who == who && within.contains(e.at) && matcher.MatchString(e.text) {
			count++
		}
	}
	return count
}
