package sim

import (
	"time"

	"github.com/quorumlock/redlock/internal/machine"
	"github.com/quorumlock/redlock/node"
)

// turns is a node as its Locker has it. Goroutines that run at the same moment are in no
// certain order, so what they send to one node would be in one batch or in two. Here each
// request comes at a nanosecond of its own, in the order of what the requests are.
type turns struct {
	*node.Redis
	l *link

	sentAt int64
	sent   []uint64 // at sentAt
	backAt int64    // when the last reply came
	back   uint64   // how many came before it at that moment
}

// NewNode makes the node of a Locker: see redlock.NewClients. No two begin at the same
// moment, so that no two look at their idle servers at the same moment.
func (l *link) NewNode(o node.Options) (*node.Redis, node.Node) {
	o.Lag = l.w.lag
	o.Timeout -= 8 * slots // who waits as long as for a node must always be the last to give up
	now := int64(time.Since(l.w.start))
	time.Sleep(time.Duration(l.slot(now+1) - now))
	r := node.NewClient(l, o)
	l.turns = turns{Redis: r, l: l}
	return r, &l.turns
}

// Send implements node.Node.
func (t *turns) Send(req node.Request, done func(node.Reply)) {
	w, p := t.l.w, t.l.p
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	if len(req.Value) > node.LockerID {
		p.id = req.Value[:node.LockerID]
	}
	if now != t.sentAt {
		t.sentAt, t.sent = now, t.sent[:0]
	}
	op := req.Op
	if op == node.Leave || op == node.Pass {
		op = node.Release // a holder leaves the queue first, or it could be handed the key after its release
	}
	what := mix(w.identify(req, now), uint64(op)) << 8 // two of a kind about the same value stay in order
	for _, other := range t.sent {
		if other>>8 == what>>8 {
			what++
		}
	}
	t.sent = append(t.sent, what)
	p.skewed(&req, now)
	pass := func() { w.call(func() { t.Redis.Send(req, t.told(done)) }) }
	if p.stopped {
		p.later = append(p.later, held{t.l, pass})
		return
	}
	t.l.at(now+1, what, pass) // not at a moment at which something else happens to the node
}

// told is how the Locker hears of a reply: one after the other, where a batch has several,
// and not while its process is stopped.
func (t *turns) told(done func(node.Reply)) func(node.Reply) {
	return func(reply node.Reply) {
		w, p := t.l.w, t.l.p
		w.mu.Lock()
		now := w.now()
		later := func() { w.call(func() { done(reply) }) }
		t.back++
		if now != t.backAt {
			t.backAt, t.back = now, 0
		}
		switch {
		case p.stopped:
			p.later = append(p.later, held{t.l, later})
		case t.back > 0:
			t.l.at(now+1, t.back, later)
		default:
			defer done(reply)
		}
		w.mu.Unlock()
	}
}

// Suspended implements machine.Sleeper.
func (t *turns) Suspended() machine.Asleep {
	t.l.w.mu.Lock()
	defer t.l.w.mu.Unlock()
	return machine.Asleep(t.l.w.slept)
}

// skewed makes a proposal that of a client whose wall clock is off, unless it comes from a
// token that the client has seen. A wall clock is set forward after a suspension.
func (p *process) skewed(req *node.Request, now int64) {
	sets := req.Op == node.Acquire || req.Op == node.AcquireAll || req.Op == node.Resume || req.Op == node.Pass
	if own := uint64((p.w.start.UnixNano() + now) / 1000); sets && req.Token == own {
		req.Token = uint64(int64(req.Token) + (p.skew + p.w.slept).Microseconds())
	}
}
