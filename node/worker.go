package node

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"strings"
	"time"
)

// worker sends batches, one after the other, until the queue is empty. Then it rests
// until there is more work. (A new goroutine for every burst would have to grow its stack
// each time.) Only one worker sends at a time, so that order is kept. If a batch is
// overdue, its worker is given up: another one takes over on a new connection, and late
// replies to the old one are ignored.
type worker struct {
	wake   chan struct{}   // signalled when there is work; closed at the end
	ctx    context.Context // ends when the worker is given up
	cancel context.CancelFunc
	conn   *link
	since  time.Time             // when conn was made
	bound  time.Time             // since when the node has the server of the last batch
	stale  bool                  // conn was idle for long, or its node has changed
	unfit  bool                  // conn leads to the wrong server
	knows  [len(operations)]bool // scripts that the server has run on conn

	// Reused for every batch.
	rules           Rules // see updateRules
	batch, acquires []*call
	taking          map[string]struct{} // values of the acquires in the batch, see arrange
	commands        [][]any
	answers         []Result // to the commands
	runs            []int    // how many requests each command has
	results         []Result // one for each request
	ready           []answer
}

// work starts a worker if there are requests and no worker is busy.
func (r *Redis) work() {
	if r.worker != nil || len(r.queue)+len(r.renewals) == 0 || r.stuck > maxStuck {
		return
	}
	w := r.resting
	r.resting = nil
	if w == nil {
		w = &worker{wake: make(chan struct{}, 1), taking: make(map[string]struct{})}
		w.ctx, w.cancel = context.WithCancel(r.ctx)
		r.workers.Add(1)
		go w.run(r)
	}
	w.conn, w.stale, w.unfit = r.spare, r.place.outdated || time.Since(r.idleSince) > maxIdle, r.place.outdated
	r.spare, r.place.outdated = nil, false
	r.worker, r.writing.yes = w, true
	w.wake <- struct{}{} // never blocks, since the worker rests
}

func (w *worker) run(r *Redis) {
	defer r.workers.Done()
	for range w.wake {
		if !w.sendAll(r) {
			w.closeConn()
			return
		}
	}
}

// sendAll sends batches until the queue is empty. It returns false if the worker was given
// up.
func (w *worker) sendAll(r *Redis) bool {
	for yielded := false; ; {
		r.mu.Lock()
		if r.worker != w { // the worker was given up, or the node was closed
			r.stuck--
			r.work()
			r.mu.Unlock()
			return false
		}
		if !yielded {
			// A caller that was answered just now often sends its next request, the
			// unlock, at once. Let it do so first: its request then joins this batch, and
			// need not wake a worker. With eight clients that lock and unlock, this makes
			// a sixth more locks per second.
			yielded = true
			r.mu.Unlock()
			runtime.Gosched()
			continue
		}
		if len(r.queue)+len(r.renewals) == 0 {
			if w.stale {
				w.closeConn()
			}
			r.keep(w.conn)
			r.worker, r.resting, w.conn = nil, w, nil
			r.endWriting()
			r.mu.Unlock()
			return true
		}
		yielded = false
		batch := w.take(r)
		r.mu.Unlock()

		var results []Result
		var err error
		if len(batch) > 0 {
			if results, err = w.exchange(r, batch); err != nil {
				w.closeConn()
			}
		}

		r.mu.Lock()
		if r.worker == w && len(batch) > 0 {
			r.finishBatch(results, err)
		}
		ready := r.ready
		r.ready = w.ready[:0]
		r.mu.Unlock()
		hand(ready)
		clear(ready)
		w.ready = ready
	}
}

// take removes the next batch from the queues.
func (w *worker) take(r *Redis) []*call {
	w.batch, r.newest = w.batch[:0], time.Time{}
	w.fill(r, &r.renewals, maxBatch-min(len(r.queue), maxBatch/4))
	w.fill(r, &r.queue, maxBatch)
	if r.flight = w.batch; len(w.batch) > 0 {
		if r.health.misses == 0 {
			r.heard = time.Now() // nothing was asked since its last answer, so the node was not silent
		}
		r.writing.yes = true
		r.writing.next.Store(false) // the last batch may have failed before its write
		w.arrange()
	}
	return w.batch
}

// fill makes the batch up to size. If the program has closed the client, requests that take or
// extend a lock are refused. Releases are still sent over the present connection.
func (w *worker) fill(r *Redis, from *queue, size int) {
	takes := func(c *call) bool { return c.creates() || c.req.Op == Extend }
	n, closed := 0, from.next(takes) && r.client.Closed()
	for ; n < len(*from) && len(w.batch) < size; n++ {
		switch c := (*from)[n]; {
		case c.withdrawn:
			c.free()
		case c.req.Op == Force && c.moot(): // the lock may be another holder's by now
			r.giveUp(c, ErrWithdrawn, false, time.Now())
		case closed && takes(c):
			r.forget(c)
			r.refuse(c, errClientClosed, true)
		default:
			c.sent = true // from now on it may reach the node
			if w.batch = append(w.batch, c); c.queued.After(r.newest) {
				r.newest = c.queued
			}
		}
	}
	from.pop(n)
}

// arrange puts the releases of a batch before its acquires, so that each kind needs only
// one command. Requests for different values may be executed in any order, and an acquire
// has better chances after the release of its key. But a release must not overtake the
// acquire of its own value. If it would, or if the batch has other requests too, the
// order stays.
func (w *worker) arrange() {
	clear(w.taking)
	for _, c := range w.batch {
		switch c.req.Op {
		case Acquire:
			w.taking[c.req.Value] = struct{}{}
		case Release:
			if _, own := w.taking[c.req.Value]; own {
				return
			}
		default:
			return
		}
	}
	releases, acquires := w.batch[:0], w.acquires[:0]
	for _, c := range w.batch {
		if c.req.Op == Release {
			releases = append(releases, c)
		} else {
			acquires = append(acquires, c)
		}
	}
	copy(w.batch[len(releases):], acquires)
	w.acquires = acquires
}

// keep stores a connection for the next worker.
func (r *Redis) keep(c *link) {
	if r.spare != nil || r.closed {
		if c != nil {
			c.Close(true)
		}
		return
	}
	r.spare, r.idleSince = c, time.Now()
}

func (w *worker) closeConn() {
	if w.conn != nil {
		w.conn.Close(!w.unfit)
		w.conn, w.unfit, w.knows = nil, false, [len(operations)]bool{}
	}
}

// exchange sends a batch and reads the replies. It returns the error of the connection.
// If it returns no results, the batch was not sent.
func (w *worker) exchange(r *Redis, batch []*call) ([]Result, error) {
	if w.stale {
		w.closeConn() // the pool checks it before it is used again
		w.stale = false
	}
	if w.conn == nil {
		connecting, cancel := r.connecting(w.ctx)
		defer cancel()
		var err error
		if w.conn, err = r.connect(connecting, w); err != nil {
			return nil, err
		}
		if !r.hear(w) {
			return nil, ErrTimeout
		}
		w.since = time.Now()
	}

	w.bound = w.conn.bound
	w.results = append(w.results[:0], make([]Result, len(batch))...)
	err := w.transmit(r, batch, w.results, false)
	if i := unknownScript(w.results); err == nil && i >= 0 && r.hear(w) {
		// The node does not know the script, since it has restarted. Send everything from
		// the first failure on again, with the source of the scripts. The order must
		// stay: a release that was executed would otherwise come before an acquire that
		// was not.
		again := make([]Result, len(batch)-i)
		err = w.transmit(r, batch[i:], again, true)
		for j, res := range again {
			if doneOnce(batch[i+j].req.Op, w.results[i+j]) && res.replied() {
				continue // keep the first answer: the second time it was already done
			}
			w.results[i+j] = res
		}
	}
	return w.results, err
}

// deadline is a context that has a deadline, but no timer to end it. The connection sets
// the deadline on its socket, and overdue ends the requests.
type deadline struct {
	context.Context
	at time.Time
}

func (d deadline) Deadline() (time.Time, bool) { return d.at, true }

// transmit sends the batch as one pipeline and fills results. It returns the error of the
// connection. Errors of Redis are in the results.
func (w *worker) transmit(r *Redis, batch []*call, results []Result, bySource bool) error {
	r.updateRules(&w.rules)
	w.commands, w.answers, w.runs = w.commands[:0], w.answers[:0], w.runs[:0]
	for rest := batch; len(rest) > 0; {
		n := r.run(rest)
		op := rest[0].req.Op
		// A release is not sent again after a program has exited. So the first one on a
		// connection brings its script; and so does a Resume, which would find nothing if it
		// were sent again after the release of its old value. The script of an echo is as
		// short as its hash.
		w.commands = append(w.commands, w.rules.command(rest[:n], bySource || op == Echo || (op.releases() || op == Resume) && !w.knows[op]))
		w.answers, w.runs = append(w.answers, Result{}), append(w.runs, n)
		rest = rest[n:]
	}
	r.writing.next.Store(true)
	err := w.conn.Do(deadline{r.ctx, time.Now().Add(r.timeout)}, w.commands, w.answers)
	rest := results
	for i, answer := range w.answers {
		op := batch[len(batch)-len(rest)].req.Op
		w.knows[op] = w.knows[op] || answer.Err == nil && answer.Value != nil
		spread(answer, op, rest[:w.runs[i]])
		rest = rest[w.runs[i]:]
	}
	clear(w.commands)
	clear(w.answers)
	for _, res := range results {
		if !res.replied() {
			return cmp.Or(res.Err, err, errNoReply)
		}
	}
	return nil
}

// run returns how many requests at the start of a batch make one command. It is one for a
// Cluster, where the keys are on different servers.
func (r *Redis) run(batch []*call) int {
	n, first := 1, &batch[0].req
	if !first.Op.batched() || r.target.Cluster {
		return 1
	}
	for n < len(batch) && batch[n].req.Op == first.Op && (first.Op == Release || batch[n].req.TTL == first.TTL && batch[n].req.Standing == first.Standing) {
		n++
	}
	return n
}

// spread gives each request of a command its part of the answer.
func spread(answer Result, op Op, results []Result) {
	list, ok := answer.Value.([]any)
	for i := range results {
		switch {
		case answer.Err != nil, answer.Value == nil, !op.batched():
			results[i] = answer
		case !ok || len(list) != len(results):
			results[i] = Result{Value: fmt.Sprint(answer.Value)} // not a valid answer to any request
		default:
			results[i].Value = list[i]
			results[i].Err, _ = list[i].(error)
		}
	}
}

// replied reports whether the server has answered, even with an error. Otherwise the
// command may or may not have been executed.
func (res *Result) replied() bool {
	return answered(res.Err) && (res.Err != nil || res.Value != nil)
}

func unknownScript(results []Result) int {
	for i, res := range results {
		if res.Err != nil && strings.HasPrefix(res.Err.Error(), "NOSCRIPT") {
			return i
		}
	}
	return -1
}
