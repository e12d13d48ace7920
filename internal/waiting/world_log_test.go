package waiting

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/redlock/node"
)

// log is what has happened, in words.
type log struct {
	lines  []string
	shown  map[string]bool // see "show" in testdata/README.md
	states map[*caller]callState
}

func newLog(shown ...string) *log {
	l := &log{shown: map[string]bool{"calls": true}, states: make(map[*caller]callState)}
	for _, what := range shown {
		l.shown[what] = true
	}
	return l
}

func (w *world) shows(what string) bool { return w.log != nil && w.log.shown[what] }

func (w *world) line(who, text string) string {
	return fmt.Sprintf("%10v  %-4s %s", w.now.Sub(epoch), who, text)
}

// tell says what a call does.
func (c *caller) tell(format string, args ...any) {
	if c.w.shows("calls") {
		c.w.say(c.name, format, args...)
	}
}

func (w *world) say(who, format string, args ...any) {
	if w.log != nil {
		w.log.lines = append(w.log.lines, w.line(who, fmt.Sprintf(format, args...)))
	}
}

// sayOfNode puts the number of node i after a text. Nodes that do the same at the same time share a line.
func (w *world) sayOfNode(who string, i int, text string) {
	if w.log == nil {
		return
	}
	start := w.line(who, text+" ")
	for n, line := range w.log.lines {
		if strings.HasPrefix(line, start) {
			w.log.lines[n] += strconv.Itoa(i + 1)
			return
		}
	}
	w.log.lines = append(w.log.lines, start+strconv.Itoa(i+1))
}

// nameOf returns the name of the call that a value belongs to, or of the stranger.
func (w *world) nameOf(value string) string {
	if c := w.byStem[node.Stem(value)]; c != nil {
		return c.name
	}
	name, _, _ := strings.Cut(value, "_")
	return name
}

func (w *world) nameOfWaiter(waiter string) string {
	if waiter == "" {
		return "nobody"
	}
	return w.nameOf(node.QueueEntry{Waiter: waiter}.Value())
}

// shortKey is "x" for a name, "p" for a semaphore, and "p:0" for its first slot.
func shortKey(key string) string {
	return strings.Replace(strings.TrimPrefix(key, "{"), "}:permit", "", 1)
}

func shortKeys(entries []node.Entry) string {
	var keys []string
	for _, e := range entries {
		keys = append(keys, shortKey(e.Key))
	}
	return abridge(keys)
}

// abridge leaves out the middle of a long list.
func abridge(words []string) string {
	if n := len(words); n > 5 {
		return fmt.Sprintf("%s … %s (%d)", words[0], words[n-1], n)
	}
	return strings.Join(words, " ")
}

func (w *world) notePoll(l *locker, req node.Request) {
	if !w.shows("polls") {
		return
	}
	var kept, removed []string
	for _, p := range req.QueueEntries {
		name := w.nameOfWaiter(p.Waiter)
		switch {
		case p.Live == 0:
			removed = append(removed, name)
		case w.shows("tickets"):
			kept = append(kept, fmt.Sprintf("%s@%v", name, time.UnixMicro(int64(p.Ticket)).Sub(epoch)))
		default:
			kept = append(kept, name)
		}
	}
	text := "polls at " + shortKey(req.Key)
	if req.FirstSlot > 0 {
		text += fmt.Sprint(" from slot ", req.FirstSlot)
	}
	if kept != nil {
		text += ", keeps " + abridge(kept)
	}
	if removed != nil {
		text += ", removes " + abridge(removed)
	}
	if req.Wake {
		text += ", wakes others"
	}
	w.say(l.name, "%s", text)
}

func (w *world) noteMessage(l *locker, i int, msg node.Message) {
	if !w.shows("messages") {
		return
	}
	text := fmt.Sprintf("%s is %s for %s", shortKey(msg.Key), msg.Kind, w.nameOf(msg.Value))
	if msg.Kind == node.Waits {
		text = fmt.Sprintf("%s waits for %s", w.nameOfWaiter(msg.Next), shortKey(msg.Key))
	}
	w.sayOfNode(l.name, i, "hears that "+text+", from")
}

func (w *world) noteWakeup(c *caller, wakeup Wakeup) {
	if w.log == nil {
		return
	}
	switch g := wakeup.Grant; {
	case wakeup.Reason == Blocked:
		if w.shows("obstacles") {
			w.noteObstacle(c)
		}
	case wakeup.Reason == Unsupported || wakeup.Reason == Unanswered:
		c.tell("is sent away to poll")
	case wakeup.Reason == Turn && c.Kind == Single && c.Topics[0].Slots > 0:
		c.tell("has its turn at slot %d", wakeup.Slot)
	case wakeup.Reason == Turn:
		c.tell("has its turn")
	case g.Fits && !g.Since.IsZero():
		c.tell("is handed %s, meant for %s, valid from %v", shortKey(g.Key), w.nameOf(g.Value), g.Since.Sub(epoch))
	default:
		c.tell("is handed %s, meant for %s, to be replaced", shortKey(g.Key), w.nameOf(g.Value))
	}
}

func (w *world) noteObstacle(c *caller) {
	obstacle, _ := c.Obstacle()
	c.tell("is blocked: %s", [...]string{"not known why", "taken", "others come first", "no quorum"}[obstacle])
}

func (w *world) describeRelease(req node.Request) string {
	switch {
	case req.Op == node.Release:
		return "releases " + shortKey(req.Key)
	case req.Next == "":
		return "passes " + shortKey(req.Key) + " to the first in each queue"
	}
	return "passes " + shortKey(req.Key) + " to " + w.nameOfWaiter(req.Next)
}

// noteSets tells when a set of a Locker reserves, yields and returns.
func (w *world) noteSets(l *locker) {
	if w.log == nil {
		return
	}
	for _, c := range w.callers {
		before := w.log.states[c]
		if c.locker != l || c.state == before {
			continue
		}
		w.log.states[c] = c.state
		switch {
		case c.state == callReserving:
			c.tell("reserves until %v", c.reservationTimer.Deadline().Sub(epoch))
		case c.state == callYielding:
			c.tell("yields")
		case c.state == callQueued && before == callYielding:
			c.tell("rejoins")
		}
	}
}

// noteNodes tells who has the keys of a topic on each node, and who is the first in its queue.
func (w *world) noteNodes(topic Topic) {
	for i, s := range w.servers {
		var holders []string
		for _, key := range keysOf(topic) {
			switch value, _ := s.Get(key); value {
			case "":
				holders = append(holders, "nobody")
			case node.ReadersHold:
				holders = append(holders, "readers")
			default:
				holders = append(holders, w.nameOf(value))
			}
		}
		first := append(w.peek(i, topic).QueueEntries, node.QueueEntry{})[0]
		w.sayOfNode(shortKey(topic.Key), i, fmt.Sprintf("is held by %s, and %s is first, on", abridge(holders), w.nameOfWaiter(first.Waiter)))
	}
}

func keysOf(topic Topic) (keys []string) {
	if topic.Slots == 0 {
		return []string{topic.Key}
	}
	for slot := range topic.Slots {
		keys = append(keys, node.SlotKey(topic.Key, slot))
	}
	return keys
}
