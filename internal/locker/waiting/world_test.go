package waiting

import (
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/model"
)

const (
	nodes       = 3
	majority    = 2
	ttl         = 10 * time.Second
	heartbeat   = time.Second
	nodeTimeout = 100 * time.Millisecond
)

var (
	epoch = time.Unix(1_800_000_000, 0)
	rules = protocol.Rules{Fencing: true, MaxTTL: time.Hour, N: nodes}
)

// world simulates Lockers, their calls, three nodes and the network between them. It has no goroutine
// and no real clock: everything that will happen is an event in one list. So the same script and the
// same choice of deviations always give the same run.
type world struct {
	now time.Time
	// events holds the future events, the earliest first.
	events  []*event
	servers [nodes]*model.Server
	// skews holds how far the clock of each node is ahead of now.
	skews   [nodes]time.Duration
	lockers []*locker
	callers []*caller
	// byStem finds the call that a lock value belongs to.
	byStem map[string]*caller
	// serial is a counter that makes lock values unique.
	serial int

	// choose picks a deviation for each event that can deviate, or returns nil to let the event happen.
	choose  func([]*deviation) *deviation
	checker checker
	// log is nil unless a test reads the log.
	log *log
}

// event is something that happens at a certain time.
type event struct {
	at        time.Time
	do        func()
	cancelled bool

	// lane keeps the event in order with others. It is nil for a timer, which is never late.
	lane *lane
	// link is the connection that the event travels on, or nil.
	link *link
	kind eventKind
	// lose is called instead of do if the event is lost.
	lose func()
	// describe describes the event for the log.
	describe func() string
}

// lane is a connection or a goroutine. The events of one lane keep their order.
type lane struct{ last time.Time }

func newWorld() *world {
	w := &world{now: epoch, byStem: make(map[string]*caller)}
	w.checker = newChecker(w)
	for i := range w.servers {
		w.servers[i] = &model.Server{
			Clock:   func() int64 { return w.now.Add(w.skews[i]).UnixNano() },
			Publish: func(channel, text string) bool { return w.publish(i, channel, text) },
			Data:    model.NewData(),
		}
	}
	return w
}

// violation is the panic value for a violated property.
type violation string

func (w *world) fail(format string, args ...any) {
	panic(violation(fmt.Sprintf("at %v: ", w.now.Sub(epoch)) + fmt.Sprintf(format, args...)))
}

// after sets a timer.
func (w *world) after(d time.Duration, do func()) *event { return w.schedule(d, &event{do: do}) }

// schedule adds an event that happens after d, or later if its lane is delayed.
func (w *world) schedule(d time.Duration, e *event) *event {
	e.at = w.now.Add(max(d, 0))
	if e.lane != nil {
		if e.at.Before(e.lane.last) {
			e.at = e.lane.last
		}
		e.lane.last = e.at
	}
	i := sort.Search(len(w.events), func(i int) bool { return w.events[i].at.After(e.at) })
	w.events = slices.Insert(w.events, i, e)
	return e
}

func (e *event) cancel() {
	if e != nil {
		e.cancelled = true
	}
}

// postpone delays an event that is due, and all later events of its lane.
func (w *world) postpone(e *event, d time.Duration) {
	var behind []*event
	w.events = slices.DeleteFunc(w.events, func(other *event) bool {
		if other.lane == e.lane {
			behind = append(behind, other)
		}
		return other.lane == e.lane
	})
	e.lane.last = w.now
	w.schedule(d, e)
	for _, other := range behind {
		w.schedule(other.at.Sub(w.now), other)
	}
}

// advance moves the clock forward by d, and runs the events that become due.
func (w *world) advance(d time.Duration) {
	end := w.now.Add(d)
	for len(w.events) > 0 && !w.events[0].at.After(end) {
		w.step()
	}
	w.now = end
}

func (w *world) step() {
	e := w.events[0]
	w.events = w.events[1:]
	if e.cancelled {
		return
	}
	w.now = e.at
	w.checker.checkProgress()
	if w.choose != nil && e.kind != exactEvent {
		if d := w.choose(deviationsOf[e.kind]); d != nil {
			if w.log != nil {
				w.logEvent(alwaysShown, "!", "%s: %s", e.describe(), d.name)
			}
			e.kind = exactEvent
			w.checker.recordDisturbance(d.severity)
			d.apply(w, e)
			return
		}
	}
	e.do()
}

// finish heals all links, makes all holders unlock, runs the remaining events, and checks the final state.
func (w *world) finish() {
	for _, l := range w.lockers {
		for _, conn := range l.links {
			conn.heal()
		}
	}
	for _, c := range w.callers {
		if c.hold == 0 {
			c.hold = time.Millisecond
			c.unlock(handOffWithNewSuffix)
		}
	}
	for len(w.events) > 0 {
		w.step()
	}
	w.checker.checkFinalState()
}

// answer lets node i execute a request.
func (w *world) answer(i int, req protocol.Request) protocol.Reply {
	return wire.ParseReply(&req, wire.Result{Value: w.servers[i].Answer(&rules, &req)}, &rules)
}

// peek polls a topic on node i, and suppresses the messages that the poll causes.
func (w *world) peek(i int, topic Topic) protocol.Reply {
	s := w.servers[i]
	publish := s.Publish
	defer func() { s.Publish = publish }()
	s.Publish = func(string, string) bool { return true }
	return w.answer(i, protocol.Request{Op: protocol.OpPoll, Key: topic.Key, Slots: topic.Slots})
}

// allFreeSlots returns what all pages of node i would list.
func (w *world) allFreeSlots(i int, topic Topic) (free []int) {
	for slot, key := range keysOf(topic) {
		if value, _ := w.servers[i].Get(key); value == "" {
			free = append(free, slot)
		}
	}
	return free
}

// publish delivers a message from node i. External clients count as subscribed, but ignore their messages.
func (w *world) publish(i int, channel, text string) bool {
	for _, l := range w.lockers {
		if strings.HasSuffix(channel, l.id) {
			msg, ok := protocol.ParseMessage(text)
			if !ok {
				w.fail("a node has published %q", text)
			}
			l.links[i].publish(msg)
		}
	}
	return true
}

// unique returns a string of n digits that differs from all earlier results.
func (w *world) unique(n int) string {
	w.serial++
	return fmt.Sprintf("%0*d", n, w.serial)
}
