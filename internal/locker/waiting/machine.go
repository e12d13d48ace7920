package waiting

import (
	"math/rand/v2"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/waiting/nodeclock"
	"github.com/quorumlock/redlock/internal/locker/waiting/timerheap"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// Config holds the settings that a Machine takes from its Locker.
type Config struct {
	// Locker is the Locker's ID, with which all its lock values begin.
	Locker string
	// Namespace is the namespace of the Locker's keys.
	Namespace keyspace.Namespace
	// Nodes is the number of nodes in the fleet.
	Nodes int
	// Heartbeat is the longest time between two polls for one lock or semaphore.
	Heartbeat time.Duration
	// NodeTimeout is how long a node may stay silent before a request to the node fails.
	NodeTimeout time.Duration
	// TTL is the Locker's default TTL. It limits the reservation of a set that is not Fair.
	TTL time.Duration
	// Drift is the fraction by which the rates of two clocks may differ.
	Drift float64
	// Backoff is the function that was given to WithRetry.
	Backoff func(attempt int) time.Duration
	// NewSuffix returns protocol.SuffixLength random characters.
	NewSuffix func() string
}

// Topic identifies the lock or semaphore that calls wait for. Calls that disagree on a semaphore's
// number of permits have different topics, so that no call waits behind one that cannot use its slot.
type Topic struct {
	// Key is the key of a lock, or the common prefix of a semaphore's slot keys (their family).
	Key string
	// Slots is the number of permits of a semaphore, or 0 for a lock.
	Slots int
}

func (t Topic) isLock() bool { return t.Slots == 0 }

// hasSeveralSlots reports whether the topic is a semaphore with more than one permit. Its handoffs can overlap, and
// then do not keep the order of the queue.
func (t Topic) hasSeveralSlots() bool { return t.Slots > 1 }

// slotOf returns the slot number of a key. The result ok is false if the key does not belong to the topic.
func (t Topic) slotOf(key string) (slot int, ok bool) {
	if t.isLock() {
		return 0, key == t.Key
	}
	family, slot, isSlot := keyspace.ParseSlot(key)
	return slot, isSlot && family == t.Key && 0 <= slot && slot < t.Slots
}

// Effects lists the work that the owner of a Machine must carry out after an event.
type Effects struct {
	// Polls lists the locks and semaphores to poll. The owner calls StartPoll for each, as soon as the limit on
	// concurrent requests allows.
	Polls []Topic
	// Wakeups must be delivered to their calls. A call gets at most one Blocked wake-up in its life. After any
	// other wake-up, it gets no more until it has reported AttemptFailed.
	Wakeups []Wakeup
	// Returns lists the keys that were handed off to this Locker but that no call accepts.
	Returns []Return
}

// Return is a key that was handed off to this Locker but that no call accepts. It must be released on all nodes.
type Return struct {
	// Topic is the lock or semaphore that the granted key belongs to.
	Topic Topic
	// Grant holds the key and the value to release.
	Grant *Grant
	// HandOff is true if the key should go to another waiter instead of being deleted. That requires a majority of
	// the nodes to have the value.
	HandOff bool
	// FollowsPoll is true if the polls of the same Effects must be sent first, to restore the queue entry that the
	// handoff has removed. Otherwise a later call could take the lock from a call that still waits.
	FollowsPoll bool
	// Next is the waiter to hand the key to if HandOff is true, or "" for the first in each node's queue.
	Next string
	// hadEntriesByNode says for each node whether it has lately stored entries of this Locker, and so may have the key.
	hadEntriesByNode []bool
}

// MayBeOn reports whether node i may have handed the key off.
func (r Return) MayBeOn(i int) bool { return r.hadEntriesByNode[i] }

// Machine is the state of all waiting calls of one Locker. It is not safe for concurrent use. After
// each event, the owner must carry out the [Machine.Effects] and set a timer for [Machine.NextTick].
type Machine struct {
	cfg Config
	// now is the time of the event that is being handled.
	now time.Time
	// closed is true once Close has been called.
	closed bool
	// arrivalCount is the number of calls that have arrived so far.
	arrivalCount int
	// agents holds the queue state of each lock or semaphore that has waiting calls, or cleanup left to do.
	agents map[Topic]*agent
	// entriesByValuePrefix finds a queue entry by its stem: the start of its lock value, which a handoff leaves
	// unchanged. An entry stays in the map for a while after its call has left, because messages may arrive late.
	entriesByValuePrefix map[string]*queueEntry
	// nodeClocks estimates the clocks of the nodes. The estimates order the waiters, and tell how long a
	// handed-off key is valid.
	nodeClocks nodeclock.Estimator
	// lastAnsweredPollByNode has, for each node, the start of the last poll of any agent that it has answered.
	lastAnsweredPollByNode []time.Time
	// lastCompleteHold is the duration of the last hold that had a WorkDeadline and ended before it. It is not kept in an
	// agent, because an agent ends while the Locker's only caller holds the lock.
	lastCompleteHold time.Duration
	// timers holds the pending timers of all agents, grants and calls.
	timers timerheap.Heap
	// random is seeded with the time passed to New, so that a simulation is reproducible.
	random *rand.Rand
	// pendingEffects collects the effects until the owner fetches them.
	pendingEffects Effects
}

// New returns a Machine with no waiting calls.
func New(cfg Config, now time.Time) *Machine {
	return &Machine{
		cfg:                    cfg,
		agents:                 make(map[Topic]*agent),
		entriesByValuePrefix:   make(map[string]*queueEntry),
		nodeClocks:             nodeclock.NewEstimator(now, cfg.Nodes, cfg.Heartbeat, cfg.Drift),
		lastAnsweredPollByNode: make([]time.Time, cfg.Nodes),
		random:                 rand.New(rand.NewPCG(uint64(now.UnixNano()), 0)),
	}
}

// TakeEffects returns the work that has accumulated since the previous call of TakeEffects.
func (m *Machine) TakeEffects() Effects {
	effects := m.pendingEffects
	m.pendingEffects = Effects{}
	return effects
}

// NextTick returns the time at which the owner must call Tick, or zero if no timer is pending.
func (m *Machine) NextTick() time.Time { return m.timers.Next() }

// Tick fires the timers that are due.
func (m *Machine) Tick(now time.Time) {
	m.now = now
	m.timers.FireDue(now)
}

// Arrive queues a call for each lock or semaphore that it wants. The call waits until the owner calls Depart.
func (m *Machine) Arrive(now time.Time, c *Call) {
	m.now = now
	m.arrivalCount++
	c.arrivalNumber = m.arrivalCount
	c.growingReservation = m.firstGrowingReservation(c)
	c.reservationTimer.Fire = func() { m.onReservationTimer(c) }
	for i, topic := range c.Topics {
		c.entries = append(c.entries, m.agentFor(topic).addCall(c, c.Values[i]))
	}
}

// agentFor returns the agent for a topic, and creates it if necessary.
func (m *Machine) agentFor(topic Topic) *agent {
	a := m.agents[topic]
	if a == nil {
		a = newAgent(m, topic)
		m.agents[topic] = a
	}
	return a
}

// AttemptFailed tells the Machine that a call's attempt has failed. The call keeps its position in the queues.
func (m *Machine) AttemptFailed(now time.Time, c *Call) {
	m.now = now
	if c.reservationTimer.IsSet() {
		c.setState(callReserving)
		m.reserveUntilNextPoll(c)
	} else {
		c.setState(callQueued)
	}
	for _, entry := range c.entries {
		entry.agent.requeueAfterFailedAttempt(entry)
		entry.agent.settleGrantsAfterAttempt(entry)
	}
	if c.Kind == Set {
		m.pauseIfLosingRounds(c)
	}
}

// Depart ends the wait of a call, whether or not the call has acquired its lock.
func (m *Machine) Depart(now time.Time, c *Call) {
	m.now = now
	m.timers.Stop(&c.reservationTimer)
	wasAttempting := c.state == callAttempting
	c.setState(callDeparted)
	for _, entry := range c.entries {
		entry.agent.removeDeparted(entry, wasAttempting)
		if wasAttempting {
			entry.agent.settleGrantsAfterAttempt(entry)
		}
	}
}

// HandleMessage handles a message from node i, and reports whether the Machine used it. An unused message may be
// about a held lock. If it is not, the caller must clean up, for example by releasing a key that was handed off.
func (m *Machine) HandleMessage(now time.Time, i int, msg protocol.Message) bool {
	m.now = now
	entry := m.entriesByValuePrefix[protocol.Stem(msg.Value)]
	if entry == nil {
		if msg.Kind == protocol.MessageGranted {
			m.pollAfterStrayGrant(msg.Key)
		}
		return false
	}
	switch msg.Kind {
	case protocol.MessageFree:
		entry.agent.handleFreeSlotMessage(i, entry, msg)
		return true
	case protocol.MessageGranted:
		return entry.agent.handleGrantMessage(i, entry, msg)
	case protocol.MessageIdle, protocol.MessageLongIdle:
		entry.agent.handleIdleMessage(i, msg)
		return true
	case protocol.MessageOverload:
		entry.agent.handleOverloadMessage(msg)
		return true
	case protocol.MessageWaits:
		return entry.handleSuccessorMessage(i, msg)
	case protocol.MessageForced:
		entry.recordForceUnlock(msg.Value) // The message stays unused, because it may be about a held lock.
	}
	return false
}

// HasWaiters reports whether any call waits for the topic.
func (m *Machine) HasWaiters(topic Topic) bool {
	a := m.agents[topic]
	return a != nil && a.callCount > 0
}

// HasPendingRemovals reports whether the next poll for the topic will remove entries from the nodes' queues.
func (m *Machine) HasPendingRemovals(topic Topic) bool {
	a := m.agents[topic]
	return a != nil && len(a.waiterIDsToRemove) > 0
}

// Close makes the Machine remove a lock's queue entries from the nodes as soon as the last call for that lock has
// left, without the usual delay.
func (m *Machine) Close(now time.Time) {
	m.now = now
	m.closed = true
	for _, a := range m.agents {
		if a.callCount == 0 {
			a.shutDownBy(now)
		}
	}
}

// Idle reports whether no call waits and no entry remains to be removed from the nodes' queues.
func (m *Machine) Idle() bool { return len(m.agents) == 0 }

func (m *Machine) majority() int { return quorum.Majority(m.cfg.Nodes) }

// maxEntryLifetime returns how long a node keeps a queue entry after a poll. Three heartbeats let an
// entry survive two lost polls.
func (m *Machine) maxEntryLifetime() time.Duration { return 3 * m.cfg.Heartbeat }

// emitWakeup adds a wake-up to the pending effects.
func (m *Machine) emitWakeup(wakeup Wakeup) {
	m.pendingEffects.Wakeups = append(m.pendingEffects.Wakeups, wakeup)
}

// updateTicket sets a call's ticket, which is its arrival time by the nodes' clocks. An existing ticket is
// replaced only if newer clock readings show that it is too late. The ticket of a demoted call is its deadline, which
// needs no correction.
func (m *Machine) updateTicket(c *Call) {
	if c.isDemoted && c.ticket > 0 {
		return
	}
	c.ticket = m.nodeClocks.CorrectedTicket(m.now, c.ticket, c.StartedAt)
	if c.isDemoted && c.ticket > 0 {
		c.ticket += uint64(c.timeLimit().Microseconds())
	}
}
