package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/quorum"
)

const (
	maxBatch   = 128   // requests per pipeline; more would delay the replies
	maxPending = 16384 // releases to be repeated; beyond that keys are left to expire
	maxStuck   = 3     // calls that the client library has not returned from, although their time is up
	maxStalls  = 2     // times in a row that requests get their time anew, since this process stood still
	tripAt     = 3     // batches in a row without an answer before a node is left out

	// maxIdle is how long a connection may be idle before the pool has to check it.
	// Servers and firewalls close idle connections. If that were noticed only at the next
	// use, it could cost the votes of all nodes at the same time.
	maxIdle = 5 * time.Second
)

// Options of one node.
type Options struct {
	// Timeout is how long the node may be silent while a request waits.
	Timeout time.Duration
	Rules
	// Peers, if set, is shared by the nodes of a fleet, to find duplicates.
	Peers *Peers
	// Notify, if set, is called when the state of the node changes. err says why the node
	// is left out; it matches ErrQuarantine if the node says that it is in quarantine;
	// and it is nil if the node votes again. Notify must not block.
	Notify func(addr string, err error)
	// Behind, if set, is called when the node needs a Settle: its quarantine is over, or
	// it is in quarantine and its MaxTTL differs from the others'. It must not block.
	Behind func()
	// MayEvict, if set, is called when the server is found to have an eviction policy. err
	// names the policy and says what to do. MayEvict must not block.
	MayEvict func(addr string, err error)
	// Name is the name of the node in errors. The default is the address that the client
	// has.
	Name string
	// Number, if set, is part of the default name if the client knows no address. That is
	// so for a client that follows a Sentinel, and for a wrapper around a client.
	Number int
}

// Redis is one master behind a Client.
//
// Requests queue in the order in which they were sent. One worker takes a batch of
// them, sends it as one pipeline on one connection, and waits for the replies.
// Requests that come meanwhile make the next batch. So order is kept without a lock per
// key, and a slow node gets larger batches instead of more connections. Requests whose
// time is up are ended by a timer, not by the worker.
type Redis struct {
	addr     string
	client   Client
	target   Target
	met      atomic.Bool // the node has answered at least once
	timeout  time.Duration
	rules    Rules
	peers    *Peers
	notify   func(string, error)
	ctx      context.Context // ends at Close
	cancel   context.CancelFunc
	workers  sync.WaitGroup
	wanted   atomic.Bool  // a client has asked for a lock here, so the node may start its quarantine
	lag      atomic.Int64 // see Rules.Lag
	fleet    *heard       // shared by the Peers
	behind   func()
	mayEvict func(string, error)
	eviction atomic.Value // an evictionState

	mu         sync.Mutex
	closed     bool
	queue      queue                      // requests to be sent
	renewals   queue                      // those that go first, see enqueue
	ready      []answer                   // answers to be delivered after mu is released
	flight     []*call                    // the batch that the present worker has sent
	writing    writing                    // whether that has been written
	newest     time.Time                  // when the last of its requests was queued
	heard      time.Time                  // when the node last answered a worker
	stalls     int                        // since then, see maxStalls
	worker     *worker                    // the worker that sends; nil while there is nothing to do
	resting    *worker                    // a worker that waits for work; nil if there is none
	spare      *link                      // the connection for the next worker
	idleSince  time.Time                  // when spare was last used
	stuck      int                        // workers that were given up, and have not returned
	clock      *time.Timer                // ends requests, see overdue
	armed      bool                       // clock is running
	acquires   map[string]*call           // by value: requests that may set it and are queued, in flight, or were not answered
	pending    map[string]*pendingRelease // releases to be repeated, by value; see release.go
	repeated   int                        // how many there were in all
	repeat     *time.Timer                // the timer for that
	repeatAt   time.Time                  // when it goes off; zero if it is not set
	health     health
	place      place
	quarantine bool        // the node answers, but does not vote; see note
	watcher    *time.Timer // checks the node, see watch.go
	policy     string      // the server's eviction policy as last read; empty if it has none
}

// call is a request and its state.
type call struct {
	req       Request
	done      func(Reply) // nil once called
	queued    time.Time
	sent      bool
	withdrawn bool // it is answered, and only still in the queue since that may be long
	// These two are for requests that may set the key. lost is when the request was given
	// up without an answer. repeated says that another request with the same value was
	// sent. Finding and deleting the value then does not prove that both have been
	// executed.
	lost     time.Time
	repeated bool
}

// spareCalls are reused. A lock on five nodes needs ten calls, which were a large part of
// a busy client's garbage. A call that was given up is not reused, since a worker may
// still refer to it.
var spareCalls = sync.Pool{New: func() any { return new(call) }}

func newCall(req Request, done func(Reply)) *call {
	c := spareCalls.Get().(*call)
	c.req, c.done = req, done
	return c
}

// free returns a call for reuse. The call must have been answered, and must not be
// queued, in flight or tracked.
func (c *call) free() {
	*c = call{}
	spareCalls.Put(c)
}

// New makes a node from a go-redis client. It does not connect yet. From a *redis.Client
// it takes the options and hooks, and makes its own connections.
func New(client redis.UniversalClient, opts Options) *Redis {
	return NewClient(newGoRedis(client, opts.Timeout, opts.Number), opts)
}

// NewClient makes a node from a Client of any library. Close closes the Client.
func NewClient(client Client, opts Options) *Redis {
	r := &Redis{
		addr:     cmp.Or(opts.Name, client.Target().Name),
		client:   client,
		target:   client.Target(),
		timeout:  opts.Timeout,
		rules:    opts.Rules,
		peers:    opts.Peers,
		notify:   opts.Notify,
		behind:   opts.Behind,
		fleet:    newHeard(),
		mayEvict: opts.MayEvict,
		acquires: make(map[string]*call),
		pending:  make(map[string]*pendingRelease),
	}
	r.lag.Store(int64(opts.Lag))
	r.eviction.Store(noEviction)
	if r.target.Cluster {
		r.eviction.Store(mayEvict) // Each master has a policy of its own, so the scripts always look.
	}
	if r.peers != nil {
		r.fleet = r.peers.fleet
	}
	if c, ok := client.(Teller); ok {
		c.Tell(r.wrote)
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.place.stay, r.place.move = context.WithCancel(r.ctx)
	if r.rules.Guard || !r.target.Cluster {
		r.mu.Lock()
		r.watcher = time.AfterFunc(r.watchEvery(), r.watch)
		r.mu.Unlock()
	}
	return r
}

// DB is the number of the database that the client selects, as far as that is known. The
// same key in two databases is two locks.
func (r *Redis) DB() int {
	return r.target.DB
}

// Server identifies the server and database behind the node, whatever their names. It is
// empty if that is not known: before the first answer, and without Peers.
func (r *Redis) Server() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.peers == nil || r.place.server == "" {
		return ""
	}
	return fmt.Sprintf("%s/%d", r.place.server, r.DB())
}

// Addr is the name of the node in errors.
func (r *Redis) Addr() string { return r.addr }

// Target is the server that the Client leads to.
func (r *Redis) Target() Target { return r.target }

// Check connects if necessary, and returns what is wrong with the node. nil means that
// the node can be reached, is a master that is fit for locks, and is listed once.
func (r *Redis) Check(ctx context.Context) error {
	ctx, cancel := r.connecting(ctx)
	defer cancel()
	checked := make(chan error, 1)
	go func() { checked <- r.check(ctx) }()
	select {
	case err := <-checked:
		return err
	case <-ctx.Done(): // even if the client library ignores ctx
		err, _ := r.explain(ErrTimeout)
		return err
	}
}

func (r *Redis) check(ctx context.Context) error {
	if r.client.Closed() {
		return errClientClosed
	}
	c, err := r.connect(ctx, nil)
	if err != nil {
		err, _ = r.explain(err)
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keep(c)
	return nil
}

// Send implements Node.
func (r *Redis) Send(req Request, done func(Reply)) {
	c := newCall(req, done)
	r.mu.Lock()
	r.accept(c)
	r.deliver()
}

// accept queues a call, or answers it at once. r.mu is held.
func (r *Redis) accept(c *call) {
	switch {
	case r.closed:
		r.refuse(c, ErrClosed, false)
		return
	case c.req.Op.releases() && c.req.Op != Expire && r.waiting(c.req.Value):
		// The acquire that this release should undo was not sent. Drop both. That does not
		// do for an Expire, whose grant says that the node keeps the key.
		r.withdraw(c.req.Value)
		r.answer(c, Reply{Vote: quorum.Granted})
		c.free()
		return
	case c.req.Op == Scan && r.target.Cluster:
		r.refuse(c, errors.New("the keys of a Redis Cluster cannot be listed: they are on several servers"), true)
		return
	case r.health.down:
		r.refuse(c, r.health.why, r.health.permanent)
		return
	}
	if len(r.queue) > 8*maxBatch {
		c.req.Repair = false // as a plain renewal it goes first; the next one can repair
	}
	c.repeated = c.req.Op == Extend // if it repairs, the key may hold the value already
	for value := range c.sets {
		if first := r.acquires[value]; first != nil {
			first.repeated, c.repeated = true, true
		} else {
			r.acquires[value] = c
		}
	}
	if c.creates() || c.req.Op == Poll {
		r.wanted.Store(true)
	}
	c.req.prepared() // computed here, since the worker and overdue may read it at the same time
	r.enqueue(c)
	r.arm(c.queued.Add(r.timeout))
	r.work()
}

// creates reports whether the request may set the key. Its release must then be certain
// of what the request did.
func (c *call) creates() bool {
	return c.req.Op == Acquire || c.req.Op == AcquireAll || c.req.Op == Resume || c.req.Repair
}

// sets yields the values that the request may set. Each is released by itself.
func (c *call) sets(yield func(value string) bool) {
	switch {
	case c.req.Op == AcquireAll:
		for _, e := range c.req.All {
			if !yield(e.Value) {
				return
			}
		}
	case c.creates():
		yield(c.req.Value)
	}
}

// waiting reports whether the acquire of value is still in the queue. That is not asked for a
// repair, since the key may hold the value already, nor for a Resume: the release of the old
// value may be in the queue too, and has to be waited for.
func (r *Redis) waiting(value string) bool {
	a := r.acquires[value]
	return a != nil && a.req.Op != Extend && a.req.Op != Resume && !a.sent
}

// withdraw answers the acquire of value, and its repetitions, which are then not sent.
func (r *Redis) withdraw(value string) {
	calls := []*call{r.acquires[value]}
	if calls[0].repeated {
		calls = r.queue
	}
	for _, c := range calls {
		for own := range c.sets {
			if own == value && !c.withdrawn {
				c.withdrawn = true
				r.forget(c)
				r.answer(c, Reply{Vote: quorum.Unknown, Err: ErrWithdrawn})
			}
		}
	}
	delete(r.acquires, value)
}

// forget stops tracking a request that can no longer set its value. Another request with
// the same value is still tracked.
func (r *Redis) forget(c *call) {
	for value := range c.sets {
		if r.acquires[value] == c {
			delete(r.acquires, value)
		}
	}
}

// refuse answers a call without sending it. A release is still repeated later.
func (r *Redis) refuse(c *call, why error, permanent bool) {
	if c.req.Op.releases() && !r.closed {
		r.releaseLater(c.req, false)
	}
	r.answer(c, Reply{Vote: quorum.Unknown, Err: why, Permanent: permanent})
}

// Close stops the goroutines and timers of the node. It waits for at most one node
// timeout, also if the client library hangs. Requests without an answer are answered Unknown. Releases that were to be
// repeated are given up, so their keys expire with the TTL. Close also closes the Client,
// but not a go-redis client that was given to New.
func (r *Redis) Close() {
	r.mu.Lock()
	r.closed = true
	r.cancel()
	r.drop(ErrClosed, false) // before the timers are stopped, since drop may set one
	for _, t := range []*time.Timer{r.clock, r.repeat, r.health.probe, r.watcher} {
		if t != nil {
			t.Stop()
		}
	}
	spare := r.spare
	r.spare = nil
	if r.resting != nil {
		close(r.resting.wake)
		r.resting = nil
	}
	r.deliver()
	if spare != nil {
		spare.Close(true)
	}

	bound, cancel := context.WithTimeout(context.Background(), r.timeout)
	defer cancel()
	for _, end := range []func(){r.workers.Wait, r.client.Close} {
		ended := make(chan struct{})
		go func() { end(); close(ended) }()
		select {
		case <-ended:
		case <-bound.Done():
		}
	}
}
