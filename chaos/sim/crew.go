package sim

import (
	"cmp"
	"context"
	"maps"
	"runtime"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
)

// process is what clients have in common that live and die together: a Locker, or one for each lock.
//
// When it is killed nothing leaves it and nothing reaches it any more. While it is stopped
// the timers of its Locker go on, as they would not. But whatever they start leaves when
// it continues, and nothing that reaches it has an effect before: that is how a process
// looks that was stopped between a look at the clock and the sending.
type process struct {
	w       *world
	number  int             // from 1; 0 is the suite's own, which nothing befalls
	life    context.Context // ends when it is killed
	die     context.CancelFunc
	gate    chan struct{}    // nil unless it is stopped; closed when it continues
	later   []func(turn int) // what comes in or goes out then
	cuts    []cuts           // by node, from 1
	clients []*client
	lockers []*locker

	// closedAt is when a fault began to close its Lockers, as records have it; 0 before that.
	closedAt time.Duration
	// serving ends when its clients are to stop, which they do in order, unlike those of a killed process.
	serving     context.Context
	stopServing context.CancelFunc
}

func (w *world) newProcess(number int) *process {
	p := &process{w: w, number: number, cuts: make([]cuts, w.plan.Nodes+1)}
	p.life, p.die = context.WithCancel(context.Background())
	p.serving, p.stopServing = context.WithCancel(p.life)
	return p
}

func (p *process) dead() bool { return p.life.Err() != nil }

// isClosing reports whether a fault has begun to close its Lockers. (With w.mu held.)
func (p *process) isClosing() bool { return p.closedAt > 0 }

// cuts is how many faults make requests vanish on their way in to a node, and replies on theirs out.
type cuts struct{ in, out int }

// count takes a fault in (by 1) or out (by -1). One that began with the process before was never in.
func (c *cuts) count(kind fault.Kind, by int) {
	if kind != fault.CutOut && kind != fault.PartOut {
		c.in = max(0, c.in+by)
	}
	if kind != fault.CutIn && kind != fault.PartIn {
		c.out = max(0, c.out+by)
	}
}

// apart keeps things from happening at the same moment: neither among themselves nor at a whole millisecond.
func apart(i int) time.Duration { return time.Duration(1009 * i) }

// processOf is the number of a client's process.
func (w *world) processOf(client int) int { return 1 + (client-1)/w.share }

// work runs all clients until ctx ends, and returns when they hold nothing.
func (w *world) work(ctx context.Context) {
	w.ctx = ctx
	for number := 1; number <= w.processOf(w.plan.Clients); number++ {
		time.Sleep(apart(number))
		w.launch(number)
	}
	<-ctx.Done()
	w.wg.Wait()
}

// launch starts a process with its clients, unless the run is over.
func (w *world) launch(number int) {
	p := w.newProcess(number)
	var locks workload.Locker = workload.Brief{Open: p.visitor}
	var err error
	if !stage.IsBrief(w.plan, number) {
		locks, err = p.open()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.ctx.Err() != nil:
	case err != nil && stage.RefusedForNow(w.plan, err): // it is started again and again, until the nodes accept it
		w.wg.Go(func() {
			time.Sleep(w.plan.TTL + apart(number))
			w.launch(number)
		})
	case err != nil:
		w.errs = append(w.errs, err)
	default:
		w.crew[number] = p
		for n := (number-1)*w.share + 1; n <= min(number*w.share, w.plan.Clients); n++ {
			p.employ(n, locks)
		}
	}
}

// befall begins (by 1) or ends (by -1) a fault of a client.
func (w *world) befall(f fault.Fault, by int) {
	w.mu.Lock()
	p := w.crew[w.processOf(f.Client)]
	then := func() {}
	switch {
	case p == nil || p.dead(): // with another client of it, and the next is still starting
	case f.Kind == fault.KillClient:
		for _, l := range p.lockers {
			l.ledger.noteKill()
		}
		p.die()
		then = p.replace
	case p.isClosing() && f.Nodes == nil: // It is neither closed again nor stopped on its way out.
	case f.Kind == fault.CloseClient:
		p.closedAt = max(1, w.log.Now())
		then = p.closeAndReplace
	case f.Kind != fault.StopClient:
		for _, n := range f.Nodes {
			p.cuts[n].count(f.Kind, by)
		}
	case by < 0:
		then = p.proceed
	case p.gate == nil:
		p.gate = make(chan struct{})
	}
	w.mu.Unlock()
	then()
}

// replace records what the clients of a process held that was killed, and starts the next.
func (p *process) replace() {
	for _, c := range p.clients {
		p.w.mu.Lock()
		holds := maps.Clone(c.holds)
		p.w.mu.Unlock()
		for _, h := range holds {
			r := h.record
			r.How = history.Crashed
			r.Until = c.At(h.lock.Until())
			r.End = cmp.Or(r.End, c.Log.Now())
			c.Log.Add(r)
		}
	}
	p.proceed()
	p.w.launch(p.number)
}

// closeAndReplace closes the Lockers of a process under the calls of its clients, and then starts the next process.
func (p *process) closeAndReplace() {
	p.proceed()
	if p.w.plan.Work == fault.LeaderWork {
		p.stopServing() // A candidacy that Close ends would count as given up.
	}
	p.w.mu.Lock()
	lockers := slices.Clone(p.lockers)
	p.w.mu.Unlock()
	for _, l := range lockers {
		_ = l.Close() // The ledger has the error.
	}
	p.stopServing()
	if !p.dead() { // A kill starts the next process by itself.
		p.w.launch(p.number)
	}
}

// proceed continues a process, if it is stopped.
func (p *process) proceed() {
	p.w.mu.Lock()
	gate, later := p.gate, p.later
	p.gate, p.later = nil, nil
	p.w.mu.Unlock()
	for turn, run := range later {
		run(turn)
	}
	if gate != nil {
		close(gate)
	}
}

// client is a worker in a process, and its workload.Sink.
type client struct {
	*history.Log
	p      *process
	number int
	holds  map[string]openHold // by name
}

// openHold is a hold whose end is not recorded.
type openHold struct {
	lock   workload.Held
	record history.Record
}

// employ starts client n. (With w.mu held.)
func (p *process) employ(n int, locks workload.Locker) {
	w := p.w
	w.born++
	c := &client{Log: w.log, p: p, number: n, holds: make(map[string]openHold)}
	p.clients = append(p.clients, c)
	worker, ttl := stage.Worker(w.plan, n, locks, w.store, c), w.plan.TTLOf(p.number)
	worker.TTL = ttl
	worker.Patience = cmp.Or(w.plan.Patience, 2*ttl)
	worker.Began = c.has
	worker.Frees = c.has
	worker.Dice = fault.NewDice(w.plan.Seed, uint64(100*w.born+n))
	ctx, end := context.WithCancel(p.serving)
	context.AfterFunc(w.ctx, func() {
		time.Sleep(apart(n+1) + 500) // nor when a lock that it holds is renewed
		end()
	})
	w.wg.Go(func() {
		time.Sleep(worker.Dice.Upto(w.plan.TTL / 20))
		worker.Run(ctx)
	})
}

// Now waits while the process is stopped. Who was killed does not return from it, and so does nothing any more.
func (c *client) Now() time.Duration {
	for !c.p.dead() {
		c.p.w.mu.Lock()
		gate := c.p.gate
		c.p.w.mu.Unlock()
		if gate == nil {
			return c.Log.Now()
		}
		<-gate
		time.Sleep(apart(c.number + 1))
	}
	runtime.Goexit()
	return 0
}

func (c *client) has(k workload.Held, r history.Record) {
	c.p.w.mu.Lock()
	defer c.p.w.mu.Unlock()
	c.holds[r.Name] = openHold{k, r}
	c.noteInLedger(r)
}

// noteInLedger notes a hold of the client in a plan with Leases, where each process has one Locker. (With w.mu held.)
func (c *client) noteInLedger(hold history.Record) {
	if c.p.w.plan.Leases {
		c.p.lockers[0].ledger.noteHold(c.holds[hold.Name].lock, hold)
	}
}

func (c *client) Add(r history.Record) {
	c.p.w.mu.Lock()
	defer c.p.w.mu.Unlock()
	if r.Kind == history.Hold {
		c.noteInLedger(r)
		delete(c.holds, r.Name)
		if c.p.isClosing() && r.How == history.Lost {
			r.Until = min(r.Until, c.p.closedAt) // A program that closes its Locker no longer believes in its locks.
			r.Early = false
		}
	}
	c.Log.Add(r)
}
