package waiting

import (
	"math/rand/v2"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// Config is what a Machine knows of its Locker.
type Config struct {
	// Locker is the name with which all values of the Locker begin.
	Locker string
	Nodes  int
	// Heartbeat is the longest time between two polls of an agent.
	Heartbeat   time.Duration
	NodeTimeout time.Duration
	// TTL is the Locker's. No reservation of a set lasts longer.
	TTL time.Duration
	// Drift is the share by which the rates of two clocks may differ.
	Drift float64
	// NewSuffix returns node.SuffixLength random characters.
	NewSuffix func() string
}

// Topic is what calls wait for. Calls with different numbers of permits have different topics, so
// that none waits behind a call that cannot use its slot.
type Topic struct {
	Key   string // of a lock, or the family of a semaphore
	Slots int    // 0 for a lock
}

// slotOf returns the slot that a key is to this topic, and false if it is none.
func (t Topic) slotOf(key string) (int, bool) {
	if t.Slots == 0 {
		return 0, key == t.Key
	}
	family, slot, ok := node.ParseSlot(key)
	return slot, ok && family == t.Key && 0 <= slot && slot < t.Slots
}

// Effects is what the owner of a Machine has to do after an event.
type Effects struct {
	// Polls are the topics for which to call StartPoll, as soon as the nodes have room.
	Polls []Topic
	// Wakeups go to their calls. A call gets at most one Blocked, and one other until it reports.
	Wakeups []Wakeup
	// Returns are grants that no call takes.
	Returns []Return
}

// Return is a grant that must be released on all nodes.
type Return struct {
	Topic Topic
	Grant *Grant
	// PassOn says that a majority has the value, so it can be handed to the waiter Next, or
	// without one to the first in the queue.
	PassOn bool
	Next   string
}

// Machine is the state of all waiting calls of one Locker. It is not safe for concurrent use.
// After each event, take its Effects and set a timer for its NextTick.
type Machine struct {
	cfg      Config
	now      time.Time // of the event that is being handled
	closed   bool
	arrivals int
	agents   map[Topic]*agent
	places   map[string]*place // by the stem of their value, also for a while after their call has departed
	clocks   clocks
	timers   timers
	random   *rand.Rand // seeded with the time of New, so that a simulation replays
	effects  Effects
}

// New makes a Machine without calls.
func New(cfg Config, now time.Time) *Machine {
	return &Machine{
		cfg:    cfg,
		agents: make(map[Topic]*agent),
		places: make(map[string]*place),
		clocks: newClocks(cfg, now),
		random: rand.New(rand.NewPCG(uint64(now.UnixNano()), 0)),
	}
}

// Effects returns what has to be done since it was last called.
func (m *Machine) Effects() Effects {
	effects := m.effects
	m.effects = Effects{}
	return effects
}

// NextTick is when to call Tick. It is zero if nothing is planned.
func (m *Machine) NextTick() time.Time { return m.timers.next() }

// Tick does what is due.
func (m *Machine) Tick(now time.Time) {
	m.now = now
	m.timers.fireDue(now)
}

// Arrive lets a call wait, until Depart.
func (m *Machine) Arrive(now time.Time, c *Call) {
	m.now = now
	m.arrivals++
	c.arrival = m.arrivals
	c.reservation = m.cfg.Heartbeat / 2
	c.timer.fire = func() { m.reservationOrPauseOver(c) }
	for i, topic := range c.Topics {
		a := m.agents[topic]
		if a == nil {
			a = newAgent(m, topic)
			m.agents[topic] = a
		}
		c.places = append(c.places, a.add(c, c.Values[i]))
	}
}

// Lost says that the attempt of a call has failed. The call waits on in its places.
func (m *Machine) Lost(now time.Time, c *Call) {
	m.now = now
	if c.timer.isSet() {
		c.become(reserving)
	} else {
		c.become(queued)
	}
	for _, p := range c.places {
		p.agent.lost(p)
	}
}

// Depart ends the wait of a call, whether it has the lock or not.
func (m *Machine) Depart(now time.Time, c *Call) {
	m.now = now
	m.timers.stop(&c.timer)
	attempted := c.state == attempting
	c.become(departed)
	for _, p := range c.places {
		p.agent.remove(p, attempted)
	}
}

// Message takes a message of node i. It returns false if no agent has a use for it. Unless its
// value is that of a lock, the caller must then undo what the message says.
func (m *Machine) Message(now time.Time, i int, msg node.Message) bool {
	m.now = now
	p := m.places[node.Stem(msg.Value)]
	if p == nil {
		if msg.Kind == node.Granted {
			m.strayGrant(msg.Key)
		}
		return false
	}
	switch msg.Kind {
	case node.Free:
		p.agent.offered(i, p, msg)
		return true
	case node.Granted:
		return p.agent.granted(i, p, msg)
	case node.Waits:
		return p.noteSuccessor(i, msg)
	}
	return false
}

// Waits reports whether any call waits for a topic.
func (m *Machine) Waits(topic Topic) bool {
	a := m.agents[topic]
	return a != nil && a.calls > 0
}

// Leaves reports whether the next poll at a topic removes places from the queues.
func (m *Machine) Leaves(topic Topic) bool {
	a := m.agents[topic]
	return a != nil && len(a.leaving) > 0
}

// Close makes agents leave the queues as soon as their calls have departed.
func (m *Machine) Close(now time.Time) {
	m.now = now
	m.closed = true
	for _, a := range m.agents {
		if a.calls == 0 {
			a.windDown(now)
		}
	}
}

// Idle reports whether nothing waits, and nothing is left in the queues of the nodes.
func (m *Machine) Idle() bool { return len(m.agents) == 0 }

func (m *Machine) majority() int { return quorum.Majority(m.cfg.Nodes) }

// placeLifetime is how long nodes keep a place after a poll, so that two polls may be lost.
func (m *Machine) placeLifetime() time.Duration { return 3 * m.cfg.Heartbeat }

func (m *Machine) wake(w Wakeup) { m.effects.Wakeups = append(m.effects.Wakeups, w) }
