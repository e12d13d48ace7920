package sim

import (
	"hash/fnv"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/bootclock"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

func (n *network) connect(of *locker, opts []redlock.Option) (*redlock.Locker, func(), error) {
	var clients []node.Client
	n.mu.Lock()
	p, before := of.p, len(n.links)
	for _, m := range n.masters {
		l := &link{n: n, p: p, ledger: of.ledger, m: m, id: uint64(len(n.links)+1) % slots, first: uint64(before+1) % slots, boot: m.boot}
		l.weather = forecast(n.plan, p.number, l.id)
		n.links, clients = append(n.links, l), append(clients, l)
	}
	links, retry := n.links[before:], workload.Retry(mix(n.plan.Seed, uint64(len(n.links))))
	n.mu.Unlock()
	if n.plan.Work == "any" && p.number > 0 && len(n.plan.TTLs) == 0 { // who uses all of the library has a TTL of his own
		opts = append(opts, redlock.WithTTL(time.Duration((1+fraction(n.plan.Seed, 13, uint64(p.number)))/2*float64(n.plan.MaxTTL))))
	}
	if !n.plan.DefaultTimeout {
		opts = append(opts, redlock.WithNodeTimeout(n.timeout))
	}
	locker, err := redlock.NewClients(clients, append(opts, redlock.WithRetry(retry))...)
	return locker, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if !p.dead() && !of.strays && links[0].locker != "" {
			links[0].at(n.now()+int64(2*n.timeout), 0, func() { n.gone(links) })
		}
	}, err
}

// gone records what a Locker has left that was closed. Who leaves in order leaves nothing: not on a
// node that has answered it all the time, at least, and for longer than a release is under way (C3).
func (n *network) gone(links []*link) {
	for _, l := range links {
		if l.ill || l.boot != l.m.boot || l.m.downs > 0 || l.astray() {
			continue
		}
		for _, key := range l.m.held(links[0].locker) {
			n.record(history.Record{
				Kind: history.Leftover, Client: l.p.number, Nodes: []int{l.m.number}, Name: key, Text: "when its client had left",
			})
		}
	}
}

// turns is a node as its Locker has it. Goroutines that run at the same moment are in no
// certain order, so what they send to one node would be in one batch or in two. Here each
// request comes at a nanosecond of its own, in the order of what the requests are.
type turns struct {
	*node.Redis
	l    *link
	skew time.Duration // of the wall clock of its process

	sentAt   int64
	sent     map[uint64]uint64 // how many of each sort, at sentAt
	acquires map[string]uint64 // the ordering key of the acquire of each value, at sentAt
	backAt   int64             // when the last reply came
	back     uint64            // how many came before it at that moment
}

// NewNode makes the node of a Locker: see redlock.NewClients. No two begin at the same
// moment, so that no two look at their idle servers at the same moment.
func (l *link) NewNode(o node.Options) (*node.Redis, node.Node) {
	if l.n.plan.Guard { // without which nobody asks for it
		o.Lag = stage.Beside(l.n.plan)
	}
	o.Timeout -= 8 * slots // who waits as long as for a node must always be the last to give up
	time.Sleep(time.Duration(l.slot(l.n.now()+1) - l.n.now()))
	r := node.NewClient(l, o)
	return r, &turns{Redis: r, l: l, skew: skew(l.n.plan, l.p.number), sent: make(map[uint64]uint64), acquires: make(map[string]uint64)}
}

// skew is by how much the wall clock of a process is off: proposals of tokens come from it.
// Clients' clocks need not agree, and are off by hours. Only where those of nodes jump, and
// one that forgot may not be told the tokens of enough others, tokens rest on all of them.
func skew(p fault.Plan, process int) time.Duration {
	f := fraction(p.Seed, 7, uint64(process)) - 0.5
	switch {
	case process == 0:
		return 0
	case !told(p) && fault.Has(p, fault.Jump):
		return time.Duration(f * float64(p.TTL))
	}
	return time.Duration(f * f * f * float64(20*time.Hour))
}

func (t *turns) Send(req node.Request, done func(node.Reply)) {
	n := t.l.n
	n.mu.Lock()
	defer n.mu.Unlock()
	now, op := n.now(), req.Op
	if value := ownValue(req); len(value) > protocol.LockerIDLength {
		t.l.locker = value[:protocol.LockerIDLength]
	}
	// A proposal is that of a wall clock that is off, and set forward after a suspension, unless
	// it comes from a token that the client has seen.
	proposes := op == node.Acquire || op == node.AcquireAll || op == node.Resume || op == node.Pass
	if proposes && req.Token == uint64(time.Now().UnixMicro()) {
		req.Token += uint64((t.skew + n.slept).Microseconds())
	}
	if op == node.Pass {
		op = node.Release // The two stay in order if they are about one value.
	}
	if now != t.sentAt {
		t.sentAt = now
		clear(t.sent)
		clear(t.acquires)
	}
	what := t.keepBehindAcquire(req, mix(n.identify(req), uint64(op))<<8)
	if pass := n.outside(func() { t.Redis.Send(req, func(r node.Reply) { t.tell(r, done) }) }); !t.l.held(pass) {
		t.l.at(now+1, what+t.sent[what], pass) // not at a moment at which something else happens to the node
	}
	t.sent[what]++ // two of a kind about the same value stay in order
}

// ownValue returns a value in a request that surely belongs to the Locker that sends it, or "". A catch-up also asks
// about the values of other Lockers, and releases them.
func ownValue(req node.Request) string {
	switch req.Op {
	case node.Acquire, node.Resume, node.Poll, node.Pass:
		return req.Value
	case node.AcquireAll:
		return req.All[0].Value
	}
	return ""
}

// keepBehindAcquire returns the key by which a request is ordered among those of the same moment. A release gets
// that of its acquire, which it must not overtake (see node.Node). Any other request keeps its own.
func (t *turns) keepBehindAcquire(req node.Request, own uint64) uint64 {
	switch req.Op {
	case node.Acquire:
		t.acquires[req.Value] = own
	case node.AcquireAll:
		for _, entry := range req.All {
			t.acquires[entry.Value] = own
		}
	case node.Release:
		if ofAcquire, found := t.acquires[req.Value]; found {
			return ofAcquire
		}
	}
	return own
}

// identify gives a lock's value a number that is the same in every run: a hash of its key
// and of when its first request was made, for no two attempts are made at the same time.
func (n *network) identify(req node.Request) uint64 {
	value, key := req.Value, req.Key
	if len(req.All) > 0 {
		value, key = req.All[0].Value, req.All[0].Key
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(key))
	if req.Op == node.Poll {
		return mix(h.Sum64(), uint64(req.Slots)) // Its Value is the Locker's name, which all its looks share.
	}
	if value == "" {
		return h.Sum64()
	}
	if _, known := n.ids[value]; !known {
		n.ids[value] = mix(h.Sum64(), uint64(n.now()))
	}
	return n.ids[value]
}

// tell is how the Locker hears of a reply: one after the other, where a batch has several,
// and not while its process is stopped.
func (t *turns) tell(reply node.Reply, done func(node.Reply)) {
	n := t.l.n
	n.mu.Lock()
	defer n.mu.Unlock()
	t.back++
	if n.now() != t.backAt {
		t.backAt, t.back = n.now(), 0
	}
	switch hear := n.outside(func() { done(reply) }); {
	case t.l.held(hear):
	case t.back > 0:
		t.l.at(t.backAt+1, t.back, hear)
	default:
		hear()
	}
}

// Suspended implements bootclock.Sleeper.
func (t *turns) Suspended() bootclock.Asleep {
	t.l.n.mu.Lock()
	defer t.l.n.mu.Unlock()
	return bootclock.Asleep(t.l.n.slept)
}
