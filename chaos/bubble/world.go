package bubble

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// world is the nodes, and all processes that ever used them.
type world struct {
	plan  fault.Plan
	began time.Time
	nodes procs.Nodes
	sent  []atomic.Int64              // scripts, by node
	log   atomic.Pointer[history.Log] // nil before the run

	mu        sync.Mutex
	processes []*process
	backups   [][]any // by node: see save
}

func newWorld(p fault.Plan) (*world, error) {
	fleet, err := redlocktest.Start(p.Nodes, options(p)...)
	if err != nil {
		return nil, err
	}
	w := &world{plan: p, began: time.Now(), nodes: procs.Nodes{Fleet: fleet}, sent: make([]atomic.Int64, p.Nodes), backups: make([][]any, p.Nodes)}
	for i := range fleet.Len() {
		fleet.Node(i).Delay(w.distance(i))
	}
	return w, nil
}

// distance is how long a packet takes to a node when nothing is wrong: no two
// nodes answer at the same time.
func (w *world) distance(i int) time.Duration {
	return time.Duration(i+1)*(w.plan.TTL/1500) + time.Duration(1+i*7)*time.Microsecond
}

func (w *world) close() {
	w.mu.Lock()
	processes := w.processes
	w.mu.Unlock()
	for _, p := range processes {
		_ = p.Close()
	}
	w.nodes.Fleet.Close()
}

// scripts is how many clients have sent to each node.
func (w *world) scripts() (list []int64) {
	for i := range w.sent {
		list = append(list, w.sent[i].Load())
	}
	return list
}

// process is a client's process: a Locker with connections of its own.
type process struct {
	workload.Redlock
	w       *world
	clients []redis.UniversalClient
	net     *network
}

// start makes the process of that number; 0 is one that is no client's.
func (w *world) start(number int) (*process, error) {
	p := &process{w: w, net: &network{sent: w.sent}}
	for i := range w.nodes.Fleet.Len() {
		o := w.nodes.Fleet.Node(i).Options()
		o.Dialer = p.net.dialer(i, o.Dialer)
		o.PoolSize = 4
		o.ReadBufferSize, o.WriteBufferSize = 4096, 4096 // a run makes hundreds of connections
		o.MaxRetries = -1
		o.ContextTimeoutEnabled = true
		o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
		p.clients = append(p.clients, redis.NewClient(o))
	}
	w.mu.Lock()
	w.processes = append(w.processes, p)
	retry := workload.Retry(w.plan.Seed*1000 + uint64(len(w.processes)))
	w.mu.Unlock()
	opts := append(stage.Options(w.plan, number), redlock.WithRetry(retry),
		redlock.WithObserver(func(_ context.Context, e redlock.Event) { w.observe(p, e) }))
	locker, err := redlock.New(p.clients, opts...)
	p.Redlock = workload.Redlock{Locker: locker}
	return p, err
}

// observe records what a Locker tells, but for the addresses of nodes.
func (w *world) observe(p *process, e redlock.Event) {
	log := w.log.Load()
	if log == nil || p.net.killed() || !workload.Notable(e) {
		return
	}
	r := history.Record{Kind: history.Event, Name: e.Name, Token: e.Token, Call: log.Now(), Text: string(e.Kind)}
	for i, n := range w.nodes.Fleet.Nodes() {
		if n.Addr() == e.Node {
			r.Nodes = []int{i + 1}
		}
	}
	log.Add(r)
}

// Kill implements stage.Process.
func (p *process) Kill() {
	p.net.kill()
	go func() { _ = p.Close() }()
}

// Stop implements stage.Process. Timers of the Locker go on, as they do not in
// a process that is stopped; but nothing that they start leaves before
// Continue, and nothing arrives.
func (p *process) Stop()     { p.net.stop() }
func (p *process) Continue() { p.net.proceed() }

// Part and Join implement stage.Process.
func (p *process) Part(f fault.Fault) { p.net.turn(func(r *stage.Reach) { r.Part(f) }) }
func (p *process) Join(f fault.Fault) { p.net.turn(func(r *stage.Reach) { r.Join(f) }) }

// Close implements stage.Process.
func (p *process) Close() (err error) {
	if p.Locker != nil {
		err = p.Locker.Close()
	}
	for _, c := range p.clients {
		_ = c.Close()
	}
	return err
}

// target does the faults of a plan.
type target struct {
	*procs.Nodes
	w        *world
	crew     *stage.Crew
	operator *redlock.Locker
}

// Can implements nemesis.Target.
func (t target) Can(kind fault.Kind, atPoint bool) bool {
	return ((kind.OfClient() || kind == fault.Restore) && !atPoint) || t.Nodes.Can(kind, atPoint)
}

// Begin implements nemesis.Target.
func (t target) Begin(ctx context.Context, f fault.Fault, node int) error {
	switch {
	case f.Kind == fault.SetMaxTTL:
		return stage.SetMaxTTL(ctx, t.operator, f.By)
	case f.Kind.OfClient():
		t.crew.Do(f)
		return nil
	case f.Kind == fault.Slow:
		f.By += t.w.distance(node - 1)
	case f.Kind == fault.Restore:
		f.Kind = fault.KillEmpty
	case f.Kind == fault.Backup:
		if err := t.w.save(ctx, node-1); err != nil {
			return err
		}
	}
	return t.Nodes.Begin(ctx, f, node)
}

// End implements nemesis.Target.
func (t target) End(ctx context.Context, f fault.Fault, node int) error {
	if f.Kind.OfClient() {
		t.crew.Undo(f)
		return nil
	}
	switch f.Kind {
	case fault.Slow:
		t.Fleet.Node(node - 1).Delay(t.w.distance(node - 1))
	case fault.Restore:
		return t.w.restore(ctx, node-1)
	default:
		return t.Nodes.End(ctx, f, node)
	}
	return nil
}
