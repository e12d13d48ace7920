package sim

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// process is a client's process: one Locker, and links to all masters.
type process struct {
	workload.Redlock
	w       *world
	number  int
	skew    time.Duration // of its wall clock
	dead    bool          // killed: nothing leaves it, nothing reaches it
	stopped bool          // SIGSTOP
	later   []held        // what comes in or goes out when it continues
	reach   stage.Reach
	links   []*link
	id      string // with which the values of its Locker begin; "" before there is one
	closed  bool
	strays  bool            // a lock was detached, which may leave keys where nobody resumes it
	abroad  []workload.Held // that others have resumed for its clients
}

// held is what a stopped process has not sent or seen yet.
type held struct {
	l   *link
	run func()
}

// newProcess starts a process. Process 0 is that of the last phase, which no
// weather touches.
func (w *world) newProcess(number int) (*process, error) {
	p := &process{w: w, number: number, skew: w.skewOf(number)}
	clients := make([]node.Client, len(w.masters))
	w.mu.Lock()
	for i, m := range w.masters {
		l := &link{w: w, p: p, m: m, addr: m.addr, id: uint64(len(w.links)+1) % slots, boot: m.boot}
		l.weather = p.forecast(l.id)
		w.links = append(w.links, l)
		p.links = append(p.links, l)
		clients[i] = l
	}
	retry := workload.Retry(mix(w.plan.Seed, uint64(len(w.links))))
	w.mu.Unlock()

	opts := append(stage.Options(w.plan, number), redlock.WithTTL(w.ttlOf(number)),
		redlock.WithNodeTimeout(w.timeout), redlock.WithRetry(retry), redlock.WithObserver(p.observe))
	locker, err := redlock.NewClients(clients, opts...)
	if err != nil {
		return nil, err
	}
	p.Redlock = workload.Redlock{Locker: locker, Heir: p.heir}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.processes = append(w.processes, p)
	return p, nil
}

// heir is the Locker of another process that lives on, if there is one.
func (p *process) heir() *redlock.Locker {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	for _, other := range p.w.processes {
		if other.number != p.number && other.number > 0 && !other.dead && !other.closed && !stage.IsBrief(p.w.plan, other.number) {
			return other.Locker
		}
	}
	return p.Locker
}

// skewOf is by how much the wall clock of a process is off: proposals of tokens
// come from it. Clients' clocks need not agree, and are off by hours. Only where those
// of nodes jump, and one that forgot may not be told the tokens of enough others, tokens
// rest on all of them.
func (w *world) skewOf(number int) time.Duration {
	f := fraction(mix(w.plan.Seed, 7, uint64(number))) - 0.5
	switch {
	case number == 0:
		return 0
	case !told(&w.plan) && slices.ContainsFunc(w.plan.Faults, func(f fault.Fault) bool { return f.Kind == fault.Jump }):
		return time.Duration(f * float64(w.plan.TTL))
	}
	return time.Duration(f * f * f * float64(20*time.Hour))
}

// told says whether a node that forgot can always be told the tokens of enough others.
func told(p *fault.Plan) bool {
	return orderly(p) || !slices.ContainsFunc(p.Faults, func(f fault.Fault) bool { return f.Kind.Forgets() })
}

// ttlOf is the TTL of a process: where clients use all of the library, each has its own.
func (w *world) ttlOf(number int) time.Duration {
	if w.plan.Work != "any" || number == 0 || len(w.plan.TTLs) > 0 {
		return w.plan.TTLOf(number)
	}
	return time.Duration((1 + fraction(mix(w.plan.Seed, 13, uint64(number)))) / 2 * float64(w.plan.MaxTTL))
}

// observe records what the Locker tells.
func (p *process) observe(_ context.Context, e redlock.Event) {
	p.w.mu.Lock()
	silent := p.dead || p.w.log == nil
	p.w.mu.Unlock()
	if silent || !workload.Notable(e) {
		return
	}
	r := history.Record{Kind: history.Event, Name: e.Name, Token: e.Token, Call: p.w.log.Now(), Text: string(e.Kind)}
	p.w.mu.Lock()
	for _, m := range p.w.masters {
		if m.addr == e.Node {
			r.Nodes = []int{m.number}
		}
	}
	p.w.mu.Unlock()
	p.w.log.Add(r)
}

// Kill implements stage.Process. The Locker goes on by itself, unheard, until
// it is closed.
func (p *process) Kill() {
	p.w.mu.Lock()
	p.dead = true
	abroad := p.abroad
	p.w.mu.Unlock()
	for _, k := range abroad { // nobody else would
		go func() { _ = k.Unlock(context.Background()) }()
	}
	p.Continue()
	go func() { _ = p.Close() }()
}

// Stop implements stage.Process. The timers of the Locker go on, as they do
// not in a process that is stopped. But whatever they start leaves when the
// process continues, and nothing that reaches it has an effect before: that is
// how a process looks that was stopped between a look at the clock and the
// sending.
func (p *process) Stop() {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	p.stopped = true
	for _, l := range p.links { // what it sends when it continues has no order
		l.ill = true
	}
}

// Continue implements stage.Process.
func (p *process) Continue() {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	p.stopped = false
	now := p.w.now()
	for i, h := range p.later {
		h.l.at(now+int64(i+1)*slots, uint64(i), h.run)
	}
	p.later = nil
}

// Part implements stage.Process.
func (p *process) Part(f fault.Fault) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	p.reach.Part(f)
}

// Join implements stage.Process.
func (p *process) Join(f fault.Fault) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	p.reach.Join(f)
}

var _ stage.Process = (*process)(nil)
