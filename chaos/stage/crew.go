package stage

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
)

// Process is what clients that live and die together have in common, where
// processes are simulated inside of this one.
type Process interface {
	workload.Closer
	// Kill cuts it off from the nodes, both ways and for good.
	Kill()
	// Stop holds back what it sends and what it is sent, until Continue.
	Stop()
	Continue()
	// Part cuts it off from the nodes of a fault, and Join ends that.
	Part(fault.Fault)
	Join(fault.Fault)
}

// Crew runs the clients of a plan in this process as if they were in processes
// of their own, which can be killed and stopped.
type Crew struct {
	Plan  fault.Plan
	Store workload.Store
	Log   *history.Log
	// Start makes a process: for the clients of that number, and again when it
	// was killed.
	Start func(number int) (Process, error)
	Share int // clients per process; 0 is 1

	mu    sync.Mutex
	ctx   context.Context
	lives []*life // by number of the process, from 0
	born  int     // lives in all
	errs  []error
	wg    sync.WaitGroup
}

// Work runs all clients until ctx ends, and returns when they hold nothing.
func (c *Crew) Work(ctx context.Context) {
	c.mu.Lock()
	c.ctx = ctx
	c.lives = make([]*life, c.of(c.Plan.Clients)+1)
	c.mu.Unlock()
	for i := range c.lives {
		time.Sleep(apart(i)) // no two at the same moment
		c.launch(i)
	}
	c.wg.Wait()
}

// Err joins what went wrong with starting processes.
func (c *Crew) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return errors.Join(c.errs...)
}

// apart keeps things from happening at the same moment, as the simulation needs
// it: neither among themselves nor at a whole millisecond.
func apart(i int) time.Duration { return time.Duration(1009 * (i + 1)) }

// of is the process of a client (from 1).
func (c *Crew) of(client int) int { return (client - 1) / max(1, c.Share) }

// launch starts process number i, unless the run is over.
func (c *Crew) launch(i int) {
	p, err := c.begin(i + 1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil && TooLong(c.Plan, err.Error()) { // it is started again and again, until MaxTTL is raised
		if c.ctx.Err() == nil {
			c.wg.Go(func() {
				time.Sleep(c.Plan.TTL + apart(i))
				c.launch(i)
			})
		}
		return
	}
	if err != nil || c.ctx.Err() != nil {
		c.errs = append(c.errs, err)
		return
	}
	l := &life{process: p, log: c.Log, store: c.Store, holds: make(map[int]*grip)}
	c.lives[i] = l
	for n := i*max(1, c.Share) + 1; n <= c.Plan.Clients && c.of(n) == i; n++ {
		c.born++
		m := mortal{l, n}
		w := Worker(c.Plan, n, lifeLocker{m}, lifeStore{m}, lifeSink{m})
		w.TTL, w.Patience = c.Plan.TTLOf(i+1), 2*c.Plan.TTLOf(i+1)
		w.Rand = rand.New(rand.NewPCG(c.Plan.Seed, uint64(100*c.born+n)))
		first := time.Duration(w.Rand.Int64N(int64(c.Plan.TTL / 20)))
		ctx, end := context.WithCancel(context.WithoutCancel(c.ctx))
		context.AfterFunc(c.ctx, func() {
			time.Sleep(apart(n) + 500) // nor when a lock that it holds is renewed
			end()
		})
		l.ends = append(l.ends, end)
		c.wg.Go(func() {
			time.Sleep(first)
			w.Run(ctx)
		})
	}
}

// begin starts the process of a number, or has it be started for each lock.
func (c *Crew) begin(number int) (Process, error) {
	start := func() (Process, error) { return c.Start(number) }
	if IsBrief(c.Plan, number) {
		return newBrief(start), nil
	}
	return start()
}

// life is one process of a crew, from its start to its end.
type life struct {
	process Process
	log     *history.Log
	store   workload.Store
	ends    []context.CancelFunc

	mu    sync.Mutex
	dead  bool
	gate  chan struct{} // nil while it runs; closed when it continues
	holds map[int]*grip // by client
}

func (c *Crew) life(client int) *life {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lives[c.of(client)]
}

// Kill ends the process of a client, and another takes its place. What was held
// is recorded as Crashed.
func (c *Crew) Kill(client int) {
	l := c.life(client)
	if l == nil {
		return
	}
	now := c.Log.Now()
	l.mu.Lock()
	if l.dead { // with another client of it, and the next is still starting
		l.mu.Unlock()
		return
	}
	l.dead = true
	for _, g := range l.holds {
		r := g.record
		if g.freeing == 0 {
			g.freeing = now
		}
		r.End, r.Until, r.How = g.freeing, c.Log.At(g.Until()), history.Crashed
		for _, r.Name = range g.left {
			c.Log.Add(r)
		}
	}
	l.open()
	l.mu.Unlock()
	l.process.Kill()
	for _, end := range l.ends {
		end()
	}
	c.launch(c.of(client))
}

// Stop stops the process of a client, and Continue continues it.
func (c *Crew) Stop(client int) {
	if l := c.life(client); l != nil {
		l.mu.Lock()
		if l.gate == nil && !l.dead {
			l.gate = make(chan struct{})
		}
		l.mu.Unlock()
		l.process.Stop()
	}
}

// Continue ends Stop.
func (c *Crew) Continue(client int) {
	if l := c.life(client); l != nil {
		l.process.Continue()
		l.mu.Lock()
		l.open()
		l.mu.Unlock()
	}
}

// Do begins a fault of a client, and Undo ends it.
func (c *Crew) Do(f fault.Fault) {
	switch f.Kind {
	case fault.KillClient:
		c.Kill(f.Client)
	case fault.StopClient:
		c.Stop(f.Client)
	default:
		if l := c.life(f.Client); l != nil {
			l.process.Part(f)
		}
	}
}

// Undo ends it. Of a client that was killed meanwhile, the next is not cut off.
func (c *Crew) Undo(f fault.Fault) {
	switch f.Kind {
	case fault.KillClient:
	case fault.StopClient:
		c.Continue(f.Client)
	default:
		if l := c.life(f.Client); l != nil {
			l.process.Join(f)
		}
	}
}

func (l *life) open() {
	if l.gate != nil {
		close(l.gate)
		l.gate = nil
	}
}

// mortal is one client of a life.
type mortal struct {
	*life
	client int
}

// await waits while the process is stopped. It is false when it was killed:
// whoever asks is not there any more, and must do nothing.
func (m mortal) await() bool {
	for {
		m.mu.Lock()
		gate, dead := m.gate, m.dead
		m.mu.Unlock()
		if gate == nil || dead {
			return !dead
		}
		<-gate
		time.Sleep(apart(m.client))
	}
}

var errKilled = errors.New("the process was killed")

// lifeLocker is the Locker of a mortal client.
type lifeLocker struct{ mortal }

func (l lifeLocker) Lock(ctx context.Context, name string, how workload.How) (workload.Held, error) {
	if !l.await() {
		return nil, errKilled
	}
	r := history.Record{Kind: history.Hold, Client: l.client, Name: name, Call: l.log.Now(), Outcome: history.OK,
		Mode: how.Mode, Permits: how.Permits}
	names := append([]string{name}, how.With...)
	if len(names) > 1 {
		r.Set = len(names)
	}
	k, err := l.process.Lock(ctx, name, how)
	if !l.await() {
		return nil, errKilled
	}
	if err != nil {
		return nil, err
	}
	r.Return, r.Token = l.log.Now(), k.Token()
	g := &grip{Held: k, mortal: l.mortal, record: r, names: names, left: names}
	l.mu.Lock()
	l.holds[l.client] = g
	l.mu.Unlock()
	return g, nil
}

func (l lifeLocker) Refused(err error) bool { return l.process.Refused(err) }

// grip is a lock that a client of a life holds.
type grip struct {
	workload.Held
	mortal
	record  history.Record
	freeing time.Duration // when Unlock or Downgrade was called
	names   []string
	left    []string // whose end has not been recorded
}

// Names implements workload.Several.
func (g *grip) Names() []string { return g.names }

// Downgrade implements workload.Downgrader, where the lock does.
func (g *grip) Downgrade(ctx context.Context) error {
	d, ok := g.Held.(workload.Downgrader)
	if !g.await() || !ok {
		return errKilled
	}
	g.mu.Lock()
	g.freeing = g.log.Now()
	g.mu.Unlock()
	err := d.Downgrade(ctx)
	if !g.await() {
		return errKilled
	}
	if err == nil {
		g.mu.Lock()
		g.record.Mode, g.record.Call, g.record.Return, g.record.Token = history.Shared, g.freeing, g.freeing, g.Held.Token()
		g.freeing = 0
		g.mu.Unlock()
	}
	return err
}

// Extend implements workload.Extender, where the lock does.
func (g *grip) Extend(ctx context.Context) error { return g.ExtendFor(ctx, 0) }

// ExtendFor implements workload.Extender.
func (g *grip) ExtendFor(ctx context.Context, d time.Duration) error {
	if !g.await() {
		return errKilled
	}
	err := workload.Extend(ctx, g.Held, d)
	g.await()
	return err
}

func (g *grip) Err() error {
	if !g.await() {
		return errKilled
	}
	return g.Held.Err()
}

func (g *grip) Unlock(ctx context.Context) error {
	if !g.await() {
		return errKilled
	}
	g.mu.Lock()
	g.freeing = g.log.Now()
	g.mu.Unlock()
	err := g.Held.Unlock(ctx)
	g.await()
	return err
}

// lifeStore and lifeSink are the store and the log of a mortal client: they do
// nothing for the dead.
type lifeStore struct{ mortal }

func (s lifeStore) Read(ctx context.Context, name string, token uint64) (value, order int64, err error) {
	if !s.await() {
		return 0, 0, errKilled
	}
	return s.store.Read(ctx, name, token)
}

func (s lifeStore) Write(ctx context.Context, name string, token uint64, value int64) (order int64, err error) {
	if !s.await() {
		return 0, errKilled
	}
	return s.store.Write(ctx, name, token, value)
}

func (s lifeStore) Final(ctx context.Context, name string) (int64, error) {
	return s.store.Final(ctx, name)
}

type lifeSink struct{ mortal }

func (s lifeSink) At(t time.Time) time.Duration { return s.log.At(t) }

func (s lifeSink) Now() time.Duration {
	s.await()
	return s.log.Now()
}

func (s lifeSink) Add(r history.Record) {
	if !s.await() {
		return
	}
	if r.Kind == history.Hold {
		s.mu.Lock()
		if g := s.holds[r.Client]; g != nil && g.record.Mode == r.Mode { // else it was downgraded, and is still held
			if g.left = slices.DeleteFunc(slices.Clone(g.left), func(n string) bool { return n == r.Name }); len(g.left) == 0 {
				delete(s.holds, r.Client)
			}
		}
		s.mu.Unlock()
	}
	s.log.Add(r)
}
