package waiting

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// locker drives a Machine as a Locker of package redlock does.
type locker struct {
	w        *world
	name, id string
	machine  *Machine
	links    [nodes]*link
	// admission delays the start of polls, as admission control does.
	admission lane
	// tick is the pending call of Machine.Tick, or nil.
	tick *event
	// polls counts the polls that the Locker has started.
	polls int

	// highestToken is the basis of the proposed tokens. Unlike real proposals they do not follow the
	// clock, because that would hide a token that is too low.
	highestToken uint64
	// claims maps each value in use to the next waiter that each node has reported for the value's key.
	claims map[string]*[nodes]string
}

// locker returns the Locker with the given name, creating the Locker on first use.
func (w *world) locker(name string) *locker {
	for _, l := range w.lockers {
		if l.name == name {
			return l
		}
	}
	l := &locker{w: w, name: name, id: lockerID(name), claims: make(map[string]*[nodes]string)}
	l.machine = New(Config{
		Locker:      l.id,
		Nodes:       nodes,
		Heartbeat:   heartbeat,
		NodeTimeout: nodeTimeout,
		TTL:         ttl,
		Drift:       0.01,
		Backoff:     func(attempt int) time.Duration { return time.Duration(attempt) * 10 * time.Millisecond },
		NewSuffix:   func() string { return w.unique(protocol.SuffixLength) },
	}, w.now)
	for i := range l.links {
		l.links[i] = &link{w: w, locker: l, node: i, latency: time.Millisecond}
	}
	w.lockers = append(w.lockers, l)
	return l
}

func lockerID(name string) string {
	return name + strings.Repeat("_", protocol.LockerIDLength-len(name))
}

// applyEffects applies the effects of the last event of the Machine.
func (l *locker) applyEffects() {
	w := l.w
	l.auditClock()
	l.auditPollSchedule()
	effects := l.machine.TakeEffects()
	for _, wakeup := range effects.Wakeups {
		wakeup.Call.Owner.(*caller).deliver(wakeup)
	}
	for _, returned := range effects.Returns {
		if !returned.FollowsPoll {
			l.giveBack(returned)
		}
	}
	for _, topic := range effects.Polls {
		w.schedule(0, &event{
			lane:     &l.admission,
			kind:     workEvent,
			do:       func() { l.poll(topic) },
			describe: func() string { return "start of a poll of " + l.name },
		})
	}
	for _, returned := range effects.Returns {
		if returned.FollowsPoll {
			w.after(0, func() { l.giveBack(returned) })
		}
	}
	l.scheduleTick()
	w.logSets(l)
}

func (l *locker) giveBack(returned Return) {
	g := returned.Grant
	handed := protocol.Entry{Key: g.Key, Value: g.Value}
	repeatsRelease := l.w.checker.grantOutcomes[handed] == "given back" && !returned.HandOff
	if !repeatsRelease {
		l.w.checker.checkSettledOnce(handed, "given back")
	}
	req := protocol.Request{Op: protocol.OpRelease, Key: g.Key, Value: g.Value}
	if returned.HandOff {
		l.observeToken(slices.Max(tokensOf(g)))
		req = l.handOffTo(returned.Next, returned.Topic, req)
	}
	l.w.logEvent(alwaysShown, l.name, "takes no grant for %s, and %s", l.w.nameOf(g.Value), l.w.describeRelease(req))
	l.sendRelease(req)
}

// handOffTo turns a release into a handoff.
func (l *locker) handOffTo(waiter string, topic Topic, release protocol.Request) protocol.Request {
	release.Op = protocol.OpHandoff
	release.Next = waiter
	release.Slots = topic.Slots
	release.Suffix = l.w.unique(protocol.SuffixLength)
	release.Token = l.highestToken + 1
	return release
}

// close ends the calls that wait, as the Close of a Locker does.
func (l *locker) close() {
	l.machine.Close(l.w.now)
	l.applyEffects()
	for _, c := range l.w.callers {
		if c.locker == l && c.waits() {
			c.giveUp()
		}
	}
}

func (l *locker) scheduleTick() {
	at := l.machine.NextTick()
	if l.tick != nil && l.tick.at.Equal(at) {
		return
	}
	l.tick.cancel()
	l.tick = nil
	if at.IsZero() {
		return
	}
	l.tick = l.w.after(at.Sub(l.w.now), func() {
		l.tick = nil
		l.machine.Tick(l.w.now)
		l.applyEffects()
	})
}

func (l *locker) poll(topic Topic) {
	w := l.w
	poll := l.machine.StartPoll(w.now, topic)
	l.polls++
	w.checker.checkPoll(l, poll.Request)
	poll.agent.audit(w)
	w.logPoll(l, poll.Request)
	l.applyEffects()
	for i, conn := range l.links {
		conn.send(poll.Request, func(reply protocol.Reply) {
			l.observeToken(reply.Token)
			if l.machine.agents[topic] != poll.agent {
				w.fail("%s has dropped an agent that awaits a reply", l.name)
			}
			l.machine.HandlePollReply(w.now, poll, i, reply)
			l.applyEffects()
		})
	}
}

func (l *locker) observeToken(token uint64) { l.highestToken = max(l.highestToken, token) }

// handleMessage passes a message of node i to the Machine or to a claim. If neither has a use for the
// message, handleMessage undoes what the message announces.
func (l *locker) handleMessage(i int, msg protocol.Message) {
	l.w.logMessage(l, i, msg)
	used := l.machine.HandleMessage(l.w.now, i, msg)
	l.applyEffects()
	next := l.claims[msg.Value]
	switch {
	case used:
	case msg.Kind == protocol.MessageFree:
		req := protocol.Request{Op: protocol.OpPoll, Key: keyspace.Family(msg.Key), Slots: protocol.SlotCount(msg.Value), Wake: true}
		req.QueueEntries = []protocol.QueueEntry{{Waiter: msg.Next}}
		l.links[i].send(req, nil)
	case next != nil:
		next[i] = msg.Next
	case msg.Kind == protocol.MessageGranted:
		l.w.logForNode(alwaysShown, l.name, i, "releases the stray "+shortKey(msg.Key)+" on")
		l.links[i].send(protocol.Request{Op: protocol.OpRelease, Key: msg.Key, Value: msg.Value}, nil)
	}
}

func (l *locker) release(e protocol.Entry) {
	l.sendRelease(protocol.Request{Op: protocol.OpRelease, Key: e.Key, Value: e.Value})
}

// sendRelease sends a release or a handoff to all nodes.
func (l *locker) sendRelease(req protocol.Request) {
	delete(l.claims, req.Value)
	for _, conn := range l.links {
		conn.send(req, nil)
	}
}

// broadcast sends a request to all nodes, and calls decided once with the tokens of the nodes that granted.
func (l *locker) broadcast(req protocol.Request, decided func(tokens []uint64)) {
	var tokens []uint64
	others := 0
	for _, conn := range l.links {
		conn.send(req, func(reply protocol.Reply) {
			l.observeToken(reply.Token)
			if len(tokens) == majority || others == majority {
				return
			}
			if reply.Vote == quorum.Granted {
				tokens = append(tokens, reply.Token)
			} else {
				others++
			}
			if len(tokens) == majority || others == majority {
				decided(tokens)
			}
		})
	}
}
