package sim

import (
	"cmp"
	"context"
	"maps"
	"runtime"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
)

// process simulates an operating-system process, whose clients are stopped and killed together. The clients share one
// Locker, or open a new Locker for each lock.
//
// A killed process neither sends nor receives. A stopped process differs from a real one in that the timers of its
// Locker keep running. But everything that it sends or receives is held back until it resumes. To the nodes it
// therefore looks like a process that was stopped between reading the clock and sending a request.
type process struct {
	world *world
	// number counts from 1. Process 0 belongs to the suite itself, and no fault hits it.
	number int
	// alive is cancelled when the process is killed.
	alive context.Context
	kill  context.CancelFunc
	// resumed is nil unless the process is stopped. It is closed when the process resumes.
	resumed chan struct{}
	// onResume holds the sends and receives that are held back. Each function is called with its index in the list.
	onResume []func(turn int)
	// cuts holds the partitions between the process and each node. Its index is the node number, from 1.
	cuts    []cuts
	clients []*client
	lockers []*locker

	// closedAt is the time in the history at which a fault began to close the Lockers. It is 0 until then.
	closedAt time.Duration
	// closeFault is the fault that closes the Lockers.
	closeFault fault.Fault
	// serving is cancelled when the clients must stop. They shut down gracefully unless the process was killed.
	serving     context.Context
	stopServing context.CancelFunc
}

func (w *world) newProcess(number int) *process {
	p := &process{world: w, number: number, cuts: make([]cuts, w.plan.Nodes+1)}
	p.alive, p.kill = context.WithCancel(context.Background())
	p.serving, p.stopServing = context.WithCancel(p.alive)
	return p
}

func (p *process) dead() bool { return p.alive.Err() != nil }

// isClosing reports whether a fault has begun to close the Lockers of the process. The caller must hold world.mu.
func (p *process) isClosing() bool { return p.closedAt > 0 }

// cuts counts the active faults that drop requests to a node (in), and those that drop its replies (out).
type cuts struct{ in, out int }

// count adds a fault if by is 1, and removes it if by is -1. The counts stop at zero, because a replacement process may
// see the end of a fault that began under its predecessor.
func (c *cuts) count(kind fault.Kind, by int) {
	if kind != fault.CutOut && kind != fault.PartOut {
		c.in = max(0, c.in+by)
	}
	if kind != fault.CutIn && kind != fault.PartIn {
		c.out = max(0, c.out+by)
	}
}

// stagger returns a small delay that differs for each i. It keeps events from coinciding with each other or with a
// whole millisecond.
func stagger(i int) time.Duration { return time.Duration(1009 * i) }

// processOf is the number of a client's process.
func (w *world) processOf(client int) int { return 1 + (client-1)/w.clientsPerProcess }

// runClients runs all clients until ctx is cancelled, and returns once they no longer hold any locks.
func (w *world) runClients(ctx context.Context) {
	w.ctx = ctx
	for number := 1; number <= w.processOf(w.plan.Clients); number++ {
		time.Sleep(stagger(number))
		w.launch(number)
	}
	<-ctx.Done()
	w.wg.Wait()
}

// launch starts a process with its clients, unless the run is over.
func (w *world) launch(number int) {
	p := w.newProcess(number)
	var locks workload.Locker = workload.Brief{Open: p.openCloser}
	var err error
	if !stage.IsBrief(w.plan, number) {
		locks, err = p.open()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.ctx.Err() != nil:
	case err != nil && stage.RefusedForNow(w.plan, err):
		// The nodes are temporarily rejecting the process, so it is restarted until they accept it.
		w.wg.Go(func() {
			time.Sleep(w.plan.TTL + stagger(number))
			w.launch(number)
		})
	case err != nil:
		w.errs = append(w.errs, err)
	default:
		w.processes[number] = p
		for n := (number-1)*w.clientsPerProcess + 1; n <= min(number*w.clientsPerProcess, w.plan.Clients); n++ {
			p.startClient(n, locks)
		}
	}
}

// replace records the locks that the clients of a killed process held, and starts a replacement process.
func (p *process) replace() {
	for _, c := range p.clients {
		p.world.mu.Lock()
		holds := maps.Clone(c.holds)
		p.world.mu.Unlock()
		for _, h := range holds {
			r := h.record
			r.How = history.Crashed
			r.Until = c.At(h.lock.Until())
			r.End = cmp.Or(r.End, c.Log.Now())
			c.Log.Add(r)
		}
	}
	p.resume()
	p.world.launch(p.number)
}

// resume lets a stopped process continue, and delivers what was held back. It does nothing to a running process.
func (p *process) resume() {
	p.world.mu.Lock()
	resumed, onResume := p.resumed, p.onResume
	p.resumed, p.onResume = nil, nil
	p.world.mu.Unlock()
	for turn, run := range onResume {
		run(turn)
	}
	if resumed != nil {
		close(resumed)
	}
}

// client is the workload.Sink of one worker in a process. It blocks the worker while the process is stopped, and tracks
// the worker's locks so that they can be recorded if the process is killed.
type client struct {
	*history.Log
	process *process
	number  int
	// holds contains the current holds of the worker, by lock name.
	holds map[string]openHold
	// leftBehind contains the current holds for which Close has stopped waiting, by lock name.
	leftBehind map[string]leftState
}

// openHold is a hold whose end is not recorded.
type openHold struct {
	lock   workload.Held
	record history.Record
}

// startClient starts client n. The caller must hold world.mu.
func (p *process) startClient(n int, locks workload.Locker) {
	w := p.world
	w.clientsStarted++
	c := &client{Log: w.log, process: p, number: n, holds: make(map[string]openHold), leftBehind: make(map[string]leftState)}
	p.clients = append(p.clients, c)
	worker := stage.Worker(w.plan, n, locks, w.store, c)
	ttl := w.plan.TTLOf(p.number)
	worker.TTL = ttl
	worker.Patience = cmp.Or(w.plan.Patience, 2*ttl)
	worker.Began = c.trackHold
	worker.Frees = c.trackHold
	worker.FinishWork = c.finishWork
	worker.Dice = fault.NewDice(w.plan.Seed, uint64(100*w.clientsStarted+n))
	ctx, end := context.WithCancel(p.serving)
	context.AfterFunc(w.ctx, func() {
		// The client must not stop at the same moment as another client, or as a renewal of its lock.
		time.Sleep(stagger(n+1) + 500)
		end()
	})
	w.wg.Go(func() {
		time.Sleep(worker.Dice.Upto(w.plan.TTL / 20))
		worker.Run(ctx)
	})
}

// Now returns the time in the history. It blocks while the process is stopped. If the process was killed, Now ends the
// calling goroutine, so that the worker does nothing more.
func (c *client) Now() time.Duration {
	for !c.process.dead() {
		c.process.world.mu.Lock()
		resumed := c.process.resumed
		c.process.world.mu.Unlock()
		if resumed == nil {
			return c.Log.Now()
		}
		<-resumed
		time.Sleep(stagger(c.number + 1))
	}
	runtime.Goexit()
	return 0
}

func (c *client) trackHold(lock workload.Held, r history.Record) {
	c.process.world.mu.Lock()
	c.holds[r.Name] = openHold{lock, r}
	c.process.world.mu.Unlock()
	c.recordInLedger(r)
}

// recordInLedger records a hold of the client in a plan with Leases, where each process has one Locker. The caller must
// not hold world.mu, because the ledger reads the lock's values.
func (c *client) recordInLedger(hold history.Record) {
	w := c.process.world
	if !w.plan.Leases {
		return
	}
	w.mu.Lock()
	ledger := c.process.lockers[0].ledger
	lock := c.holds[hold.Name].lock
	w.mu.Unlock()
	ledger.recordHold(lock, hold)
}

func (c *client) Add(r history.Record) {
	if r.Kind == history.Hold {
		r = c.markIfAbandoned(r)
		c.recordInLedger(r)
	}
	c.process.world.mu.Lock()
	defer c.process.world.mu.Unlock()
	if r.Kind == history.Hold {
		delete(c.holds, r.Name)
	}
	c.Log.Add(r)
}
