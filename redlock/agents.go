package redlock

import (
	"crypto/rand"
	"encoding/base64"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/waiting"
	"github.com/quorumlock/redlock/node"
)

// agents runs the waiting.Machine of a Locker. It passes on events with the time, and does the I/O
// that follows from them. It has no goroutine of its own: whoever brings an event does that work.
type agents struct {
	l *Locker

	mu         sync.Mutex
	machine    *waiting.Machine
	subscribed bool // whether it retains the subscriptions, which it does unless the machine is idle
	tick       *time.Timer
	tickAt     time.Time
	atGate     map[waiting.Topic]chan struct{} // the looks that wait there; closing the channel lets one go
	handedOver map[waiting.Topic]time.Time     // when this Locker last handed a name to a waiter
}

// wakeup is a waiting.Wakeup, with the claim for its Grant if it has one.
type wakeup struct {
	waiting.Wakeup
	claim *claim
}

// maxRemembered is for how many names or semaphores a Locker keeps hints.
const maxRemembered = 1024

func newAgents(l *Locker) *agents {
	cfg := waiting.Config{
		Locker:      l.subscriptions.id,
		Nodes:       len(l.nodes),
		Heartbeat:   l.heartbeat(),
		NodeTimeout: l.cfg.nodeTimeout,
		TTL:         l.cfg.ttl,
		Drift:       l.cfg.drift,
		NewSuffix:   newSuffix,
	}
	return &agents{
		l:          l,
		machine:    waiting.New(cfg, l.clock.now()),
		atGate:     make(map[waiting.Topic]chan struct{}),
		handedOver: make(map[waiting.Topic]time.Time),
	}
}

// newSuffix makes the end of a value that is handed over: see node.Request.Suffix.
func newSuffix() string {
	var random [node.SuffixLength * 3 / 4]byte
	_, _ = rand.Read(random[:]) // never fails
	return base64.RawURLEncoding.EncodeToString(random[:])
}

// handle gives the machine an event, and carries out the effects.
func (a *agents) handle(event func(now time.Time)) {
	a.mu.Lock()
	now := a.l.clock.now()
	event(now)
	effects := a.machine.Effects()
	for _, w := range effects.Wakeups {
		a.deliver(w)
	}
	for range effects.Returns {
		a.l.subscriptions.retain() // until the nodes have answered, so that Close waits for that
	}
	a.planTick(now)
	a.holdSubscriptions(!a.machine.Idle())
	a.mu.Unlock()

	// A node may answer from within Send, so nothing is sent while the mutex is held.
	// A grant is passed on before a look, which would delay it. It is released after one, which puts
	// back the place that the hand-over has removed: else a newcomer would find the name unwanted.
	for _, returned := range effects.Returns {
		if returned.PassOn {
			a.release(a.requestFor(returned))
		}
	}
	for _, topic := range effects.Polls {
		a.lookThroughGate(topic)
	}
	for _, returned := range effects.Returns {
		if !returned.PassOn {
			a.release(a.requestFor(returned))
		}
	}
}

// deliver wakes a call. The claim for a grant is made here, under the mutex: a later message about
// the value must find it, or would be taken for a stray one and cause its release.
func (a *agents) deliver(w waiting.Wakeup) {
	woken := wakeup{Wakeup: w}
	if w.Grant != nil {
		woken.claim = a.l.claimOfGrant(w.Grant, w.Call.TTL)
	}
	w.Call.Owner.(chan wakeup) <- woken
}

func (a *agents) planTick(now time.Time) {
	at := a.machine.NextTick()
	switch {
	case at.Equal(a.tickAt):
	case at.IsZero():
		a.tick.Stop()
	case a.tick == nil:
		a.tick = time.AfterFunc(at.Sub(now), a.ticked)
	default:
		a.tick.Reset(at.Sub(now))
	}
	a.tickAt = at
}

func (a *agents) ticked() {
	a.handle(func(now time.Time) {
		a.tickAt = time.Time{}
		a.machine.Tick(now)
	})
}

func (a *agents) holdSubscriptions(needed bool) {
	if needed && !a.subscribed {
		a.l.subscriptions.retain()
	} else if !needed && a.subscribed {
		a.l.subscriptions.release()
	}
	a.subscribed = needed
}

// arrive lets a call wait until depart, and returns the channel on which it is woken.
func (a *agents) arrive(c *waiting.Call) <-chan wakeup {
	wakeups := make(chan wakeup, 2) // enough for all that the machine sends before the call reports
	c.Owner = wakeups
	a.handle(func(now time.Time) { a.machine.Arrive(now, c) })
	return wakeups
}

func (a *agents) lost(c *waiting.Call) {
	a.handle(func(now time.Time) { a.machine.Lost(now, c) })
}

// depart ends a wait. It gives back a grant that the call has not seen.
func (a *agents) depart(c *waiting.Call) {
	a.handle(func(now time.Time) {
		a.machine.Depart(now, c)
		for _, topic := range c.Topics {
			a.hurryLeaving(topic)
		}
	})
	wakeups := c.Owner.(chan wakeup)
	for len(wakeups) > 0 {
		if woken := <-wakeups; woken.claim != nil {
			a.giveBack(woken.claim)
		}
	}
}

func (a *agents) obstacle(c *waiting.Call) (waiting.Obstacle, []node.Reply) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return c.Obstacle()
}

func (a *agents) hearsSoon(c *waiting.Call) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return c.HearsSoon()
}

// hear takes a message of node i, and reports whether an agent had a use for it.
func (a *agents) hear(i int, m node.Message) (used bool) {
	a.handle(func(now time.Time) { used = a.machine.Message(now, i, m) })
	return used
}

func (a *agents) close() { a.handle(a.machine.Close) }

// lookThroughGate makes a look as soon as the nodes have room for it. A look that removes places does
// not wait, like a release: behind a crowd, those places would hold up other Lockers.
func (a *agents) lookThroughGate(topic waiting.Topic) {
	a.mu.Lock()
	if a.machine.Leaves(topic) {
		a.mu.Unlock()
		a.look(topic, nil)
		return
	}
	t := a.l.gate.join(patient, 0)
	if t == admitted {
		a.mu.Unlock()
		a.look(topic, a.l.leave)
		return
	}
	hurry := make(chan struct{})
	a.atGate[topic] = hurry
	a.mu.Unlock()
	go func() {
		select {
		case <-t.in:
			a.look(topic, a.l.leave)
		case <-hurry:
			a.l.gate.quit(t)
			a.look(topic, nil)
		}
	}()
}

// hurryLeaving takes a look out of the gate if it has to remove places by now. a.mu is held.
func (a *agents) hurryLeaving(topic waiting.Topic) {
	if hurry := a.atGate[topic]; hurry != nil && a.machine.Leaves(topic) {
		closeOnce(hurry)
	}
}

// look sends a look. decided, which may be nil, is called at its decision.
func (a *agents) look(topic waiting.Topic, decided func(*question)) {
	l := a.l
	var look *waiting.Poll
	a.handle(func(now time.Time) {
		delete(a.atGate, topic)
		look = a.machine.StartPoll(now, topic)
	})
	req := look.Request
	req.TTL = l.cfg.ttl // the validity of the question, which only tells the gate when it is decided
	req.Prepare()
	q := l.newQuestion(req, l.clock.now(), new(sync.Mutex))
	q.then = decided
	for i, n := range l.nodes {
		n.Send(q.req, func(reply node.Reply) {
			q.hear(i, reply)
			l.sees(reply.Token)
			if reply.Behind {
				l.catchUp(i) // No acquire may reach that node while holders hand the lock on.
			}
			a.handle(func(now time.Time) { a.machine.PollAnswered(now, look, i, reply) })
		})
	}
}

// giveBack releases the value of a grant that does not become a lock.
func (a *agents) giveBack(c *claim) {
	a.l.subscriptions.unfollow(c.req.Value)
	a.l.subscriptions.retain()
	a.release(c.request(node.Release, 0))
}

// requestFor makes the request that gives a grant back.
func (a *agents) requestFor(returned waiting.Return) node.Request {
	g := returned.Grant
	req := node.Request{Op: node.Release, Key: g.Key, Value: g.Value, TTL: a.l.MaxTTL()}
	if !returned.PassOn {
		return req
	}
	for _, n := range g.Nodes {
		a.l.sees(n.Token) // The next token must be above that of the last holder.
	}
	return a.l.passTo(successor{waiter: returned.Next, slots: returned.Topic.Slots}, req)
}

// release gives a grant back on all nodes. It ends one retain of the subscriptions when all have answered.
func (a *agents) release(req node.Request) {
	q := a.l.newPoll(req)
	q.heard = func(int, node.Reply) {
		if q.missing == 0 {
			a.l.subscriptions.release()
		}
	}
	q.ask(nil)
}

// contended reports whether a first round for a topic would be in vain: other calls of this Locker
// wait for it, or it was handed to a waiter a moment ago.
func (a *agents) contended(topic waiting.Topic) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	at, handed := a.handedOver[topic]
	return a.machine.Waits(topic) || handed && time.Since(at) < a.l.cfg.nodeTimeout
}

func (a *agents) noteHandOver(topic waiting.Topic) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.handedOver) >= maxRemembered {
		clear(a.handedOver)
	}
	a.handedOver[topic] = time.Now()
}

// successorForPermit returns the waiter that is to get a slot, or "" for the first on each node. It
// also reports whether any call of this Locker waits for a permit.
func (a *agents) successorForPermit(topic waiting.Topic, slot int) (waiter string, callsWait bool) {
	a.handle(func(now time.Time) {
		waiter = a.machine.Successor(now, topic, slot)
		callsWait = a.machine.Waits(topic)
	})
	return waiter, callsWait
}
