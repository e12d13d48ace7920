package redlock_test

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// client is a Locker, its links to the nodes, and its events.
type client struct {
	*redlock.Locker
	*fleet
	links []*link

	observed sync.Mutex
	log      []redlock.Event
}

// key is that of a value in a context.
type key struct{}

func as(caller string) context.Context { return context.WithValue(background, key{}, caller) }

// unobserved is for a Locker whose Events nobody reads.
var unobserved = redlock.WithObserver(nil)

func every(d time.Duration) redlock.Option {
	return redlock.WithRetry(func(int) time.Duration { return d })
}

// client makes another Locker on these nodes.
func (f *fleet) client(opts ...redlock.Option) *client {
	c := &client{fleet: f}
	for i, m := range f.masters {
		c.links = append(c.links, newLink(m, time.Duration(i+1)*ms))
	}
	if f.embedded != nil {
		for _, own := range f.embedded.Clients() {
			r := node.New(own, node.Options{Timeout: nodeTimeout, Rules: node.Rules{Guard: true, MaxTTL: ttl, N: len(f.servers), Fencing: true}})
			f.Cleanup(r.Close)
			c.links = append(c.links, newLink(r, 0))
		}
	}
	return c.open(redlock.NewNodes(c.nodes(), c.observing(opts)...))
}

// plain makes a Locker as programs do. It has no links.
func (f *fleet) plain(opts ...redlock.Option) *client {
	c := &client{fleet: f}
	return c.open(redlock.New(f.embedded.Clients(), c.observing(opts)...))
}

// through makes a Locker that puts something before the links of c.
func (c *client) through(wrap func(i int, n *link) node.Node, opts ...redlock.Option) *client {
	nodes := c.nodes()
	for i, n := range c.links {
		nodes[i] = wrap(i, n)
	}
	other := &client{fleet: c.fleet, links: c.links}
	return other.open(redlock.NewNodes(nodes, opts...))
}

func (c *client) nodes() (nodes []node.Node) {
	for _, n := range c.links {
		nodes = append(nodes, n)
	}
	return nodes
}

func (c *client) open(l *redlock.Locker, err error) *client {
	if err != nil {
		c.Fatal(err)
	}
	c.Locker, c.clients = l, append(c.clients, c)
	c.Cleanup(func() { _ = l.Close() })
	return c
}

func (c *client) observing(opts []redlock.Option) []redlock.Option {
	return append([]redlock.Option{redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		c.auditEvent(e)
		c.observed.Lock()
		defer c.observed.Unlock()
		c.log = append(c.log, e)
	})}, opts...)
}

// events returns those of these kinds, or all.
func (c *client) events(kinds ...redlock.EventKind) []redlock.Event {
	c.observed.Lock()
	defer c.observed.Unlock()
	return slices.DeleteFunc(slices.Clone(c.log), func(e redlock.Event) bool { return kinds != nil && !slices.Contains(kinds, e.Kind) })
}

// last returns the latest event of these kinds, or the zero Event.
func (c *client) last(kinds ...redlock.EventKind) redlock.Event {
	events := c.events(kinds...)
	if len(events) == 0 {
		return redlock.Event{}
	}
	return events[len(events)-1]
}

// way is a call that takes a lock.
type way func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error)

// on makes a way of a method like Lock.
func on(name string, method func(*redlock.Locker, context.Context, string, ...redlock.LockOption) (*redlock.Lock, error)) way {
	return func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
		return method(c.Locker, ctx, name, opts...)
	}
}

var (
	locking, trying     = on("x", (*redlock.Locker).Lock), on("x", (*redlock.Locker).TryLock)
	reading, tryReading = on("x", (*redlock.Locker).RLock), on("x", (*redlock.Locker).TryRLock)
	fairly              = locking.with(redlock.Fair())
	lockOrTry           = map[string]way{"Lock": locking, "TryLock": trying}
)

// acquiring and tryAcquiring take one of n permits.
func acquiring(n int) way {
	return func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
		return c.Semaphore("x", n).Acquire(ctx, opts...)
	}
}

func tryAcquiring(n int) way {
	return func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
		return c.Semaphore("x", n).TryAcquire(ctx, opts...)
	}
}

func (w way) with(own ...redlock.LockOption) way {
	return func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
		return w(c, ctx, slices.Concat(own, opts)...)
	}
}

// get makes a call that must give a lock, and err one that need not.
func (c *client) get(w way, opts ...redlock.LockOption) *redlock.Lock {
	c.Helper()
	return c.must(w(c, background, opts...))
}

func (c *client) err(w way, opts ...redlock.LockOption) error {
	return errOf(w(c, background, opts...))
}

// hold takes x, waits until all nodes have it, and starts the stopwatch.
func (c *client) hold(opts ...redlock.LockOption) *redlock.Lock {
	c.Helper()
	defer c.start()
	defer time.Sleep(20 * ms)
	return c.get(trying, opts...)
}

// waiter is a call in the background.
type waiter struct {
	*fleet
	cancel   context.CancelFunc
	returned chan struct{}
	k        *redlock.Lock
	failure  error
}

// ask starts a call. queue also gives it the time to enter the queues.
func (c *client) ask(take way, opts ...redlock.LockOption) *waiter {
	ctx, cancel := context.WithCancel(background)
	w := &waiter{fleet: c.fleet, cancel: cancel, returned: make(chan struct{})}
	go func() {
		defer close(w.returned)
		w.k, w.failure = take(c, ctx, opts...)
	}()
	return w
}

func (c *client) queue(take way, opts ...redlock.LockOption) *waiter {
	defer time.Sleep(100 * ms)
	return c.ask(take, opts...)
}

// err and lock wait for the call.
func (w *waiter) err() error {
	<-w.returned
	return w.failure
}

func (w *waiter) lock() *redlock.Lock {
	w.Helper()
	<-w.returned
	return w.must(w.k, w.failure)
}

// still fails if the call has returned.
func (w *waiter) still() {
	w.Helper()
	select {
	case <-w.returned:
		w.Fatalf("the call has returned %v, %v", w.k, w.failure)
	default:
	}
}

// after starts the stopwatch, unlocks k, and returns the lock of the waiter.
func (w *waiter) after(k *redlock.Lock) *redlock.Lock {
	w.Helper()
	w.still()
	w.start()
	w.unlock(k)
	return w.lock()
}

// behind makes c wait behind a holder that hands over: that one has waited itself, so it listens.
func (c *client) behind(opts ...redlock.LockOption) (holder *client, held *redlock.Lock, waits *waiter) {
	c.Helper()
	first, holder := c.get(locking), c.client()
	held = holder.queue(locking).after(first)
	return holder, held, c.queue(locking, opts...)
}

// begin starts a call like Extend. The function that it returns waits for the result.
func begin(call func(context.Context) error) func() error { return beginAfter(0, call) }

func beginAfter(d time.Duration, call func(context.Context) error) func() error {
	result := make(chan error, 1)
	time.AfterFunc(d, func() { result <- call(background) })
	return func() error { return <-result }
}

// set changes the weather on these links. setAfter does that later.
func (c *client) set(change strike, which ...int) {
	for _, n := range pick(c.links, which) {
		n.mu.Lock()
		change(&n.weather)
		n.mu.Unlock()
	}
}

func (c *client) setAfter(d time.Duration, change strike, which ...int) {
	time.AfterFunc(d, func() { c.set(change, which...) })
}

// suspend suspends the machine of c for d: that time passes for others alone.
func (c *client) suspend(d time.Duration) { c.set(func(w *weather) { w.slept += d }) }

// requests returns those that were sent on these links, and that fit.
func (c *client) requests(fits func(sent) bool, which ...int) (found []sent) {
	for _, n := range pick(c.links, which) {
		n.mu.Lock()
		for _, s := range n.log {
			if fits(s) {
				found = append(found, s)
			}
		}
		n.mu.Unlock()
	}
	return found
}

func (c *client) sent(op node.Op, which ...int) []sent {
	return c.requests(func(s sent) bool { return s.Op == op }, which...)
}

// count counts requests on these links, asked on the first one, and total those of all kinds.
func (c *client) count(op node.Op, which ...int) int { return len(c.sent(op, which...)) }
func (c *client) asked(op node.Op) int               { return c.count(op, 0) }
func (c *client) total() int                         { return len(c.requests(func(sent) bool { return true })) }

// times returns when requests were sent, on the stopwatch.
func (c *client) times(requests []sent) (at []time.Duration) {
	for _, s := range requests {
		at = append(at, s.at.Sub(c.began))
	}
	return at
}

func (c *client) rounds() []time.Duration   { return c.times(c.sent(node.Acquire, 0)) }
func (c *client) renewals() []time.Duration { return c.times(c.sent(node.Extend, 0)) }
func (c *client) repairs(which ...int) []time.Duration {
	return c.times(c.requests(func(s sent) bool { return s.Repair }, which...))
}

// silent fails if c sends anything within d.
func (c *client) silent(d time.Duration) {
	c.Helper()
	before := c.total()
	time.Sleep(d)
	c.same("requests", c.total(), before)
}

// listens fails unless c has so many subscriptions on each node.
func (c *client) listens(n int) {
	c.Helper()
	c.set(func(w *weather) { c.same("subscriptions", w.listening, n) })
}

// idle fails if the Locker still keeps a lock, a claim or a timer.
func (c *client) idle() {
	c.Helper()
	c.same("locks, claims and timers in the Locker", []int{c.Held(), c.Open(), c.Planned()}, "[0 0 0]")
}
