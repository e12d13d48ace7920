// Package sim plays plans on a simulation: masters in memory, the networks
// between them and each client, their clocks, and client processes that are
// stopped and killed. All runs in a synctest bubble.
//
// The nodes of the clients are the real ones, on connections that are simulated, and the
// masters are those of package model.
//
// A plan always gives the same history, which needs care, since goroutines that wake at
// the same time run in no certain order. So nothing here is drawn from a sequence: what
// befalls a batch is a hash of the seed, the link and the time. All events of the network
// happen one after the other in one loop, each at a nanosecond that no other link has. What
// a client sends at one moment is put in order (see turns). And the random values of locks,
// which differ from run to run, go into nothing.
package sim

import (
	"hash/fnv"
	"math"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/internal/model"
	"github.com/quorumlock/redlock/node"
)

// world is all that is simulated.
type world struct {
	plan    fault.Plan
	timeout time.Duration // of a node
	lag     time.Duration // for so long a master may take writes beside its replica; 0 without replicas
	start   time.Time
	log     *history.Log // nil before the run

	mu        sync.Mutex
	masters   []*master
	links     []*link
	processes []*process
	points    []*ambush
	ids       map[string]uint64 // of values: see identify
	stats     Stats
	slept     time.Duration // for how long the clients' machine has been suspended: see sleep

	queue   events
	timer   *time.Timer
	rings   int64 // when the timer goes off; 0 if it does not
	running bool  // the loop is at work, at current
	current int64
	last    int64 // when the last event ran
	calls   []func()
	over    bool // the loop is to end
	ended   chan struct{}
}

// Stats counts what a run went through that its history does not show.
type Stats struct {
	model.Seen     // by all masters
	Late       int // batches that were executed after their client had given up on them
	Duplicates int // … executed once more
	Lost       int // … that never arrived, or whose answers did not
	Refused    int // … that came to a server that was gone
}

// slots is how many links can have nanoseconds of their own: whatever happens
// on a link happens at a time that is its number modulo slots.
const slots = 1024

// never is a time that does not come.
const never = math.MaxInt64 / 4

func newWorld(p fault.Plan) *world {
	w := &world{
		plan: p, start: time.Now(), ids: make(map[string]uint64), ended: make(chan struct{}),
		timeout: nodeTimeout(p.TTL), lag: lagOf(p),
	}
	for i := range p.Nodes {
		w.masters = append(w.masters, newMaster(w, i))
	}
	w.timer = time.NewTimer(never)
	go w.loop()
	return w
}

// nodeTimeout is the default of redlock.WithNodeTimeout.
func nodeTimeout(ttl time.Duration) time.Duration {
	return max(10*time.Millisecond, min(ttl/20, 250*time.Millisecond))
}

// now is the time since the world began, in ns. (With w.mu held.)
func (w *world) now() int64 {
	if w.running {
		return w.current // time stands still while anything runs
	}
	return int64(time.Since(w.start))
}

// event is something that happens at a time. It runs with the world locked.
type event struct {
	at      int64
	planned int64  // when: of two at the same time, what was planned first comes first
	tie     uint64 // … and then this decides
	run     func()
	void    *bool // set if it need not run any more; may be nil
}

// at plans an event. (With w.mu held.)
func (w *world) at(at int64, tie uint64, run func()) { w.plans(event{at: at, tie: tie, run: run}) }

// until is at, for what need not happen if void is set by then.
func (w *world) until(at int64, tie uint64, void *bool, run func()) {
	w.plans(event{at: at, tie: tie, run: run, void: void})
}

func (w *world) plans(e event) {
	e.planned = w.now()
	w.queue.push(e)
	if !w.running {
		w.wind()
	}
}

// call plans a call of foreign code, to be made without the lock.
func (w *world) call(f func()) { w.calls = append(w.calls, f) }

// wind sets the timer for the next event.
func (w *world) wind() {
	for len(w.queue) > 0 && w.queue[0].void != nil && *w.queue[0].void {
		w.queue.pop()
	}
	if len(w.queue) == 0 || (w.rings != 0 && w.queue[0].at >= w.rings) {
		return
	}
	w.rings = w.queue[0].at
	w.timer.Reset(time.Duration(w.rings - w.now()))
}

// loop runs the events until the world ends.
func (w *world) loop() {
	defer close(w.ended)
	for range w.timer.C {
		if !w.ring() {
			return
		}
	}
}

// ring runs all events that are due, one after the other. It is false when the
// world has ended.
func (w *world) ring() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.over {
		return false
	}
	w.rings = 0
	w.current = w.now()
	w.running = true
	for len(w.queue) > 0 && w.queue[0].at <= w.current {
		e := w.queue.pop()
		if e.at <= w.last { // on the same link: no two goroutines shall wake at one moment
			e.at = w.last + slots
			w.queue.push(e)
			continue
		}
		w.last = e.at
		e.run()
		calls := w.calls
		w.calls = w.calls[:0]
		if len(calls) == 0 {
			continue
		}
		w.mu.Unlock()
		for _, f := range calls {
			f()
		}
		w.mu.Lock()
	}
	w.running = false
	w.wind()
	return true
}

// end ends the loop, and waits for it: a bubble has no time left for timers
// when its test has returned.
func (w *world) end() {
	w.mu.Lock()
	w.over = true
	w.timer.Reset(0)
	w.mu.Unlock()
	<-w.ended
}

// note records a change of a master's state.
func (w *world) note(m *master, state string) {
	if w.log != nil {
		w.log.Add(history.Record{Kind: history.Node, Nodes: []int{m.number}, Call: w.log.Now(), Text: state})
	}
}

// identify gives a lock's value a number that is the same in every run: a hash
// of its key and of when its first request was made, for no two attempts are
// made at the same time.
func (w *world) identify(req node.Request, now int64) uint64 {
	value, key := req.Value, req.Key
	if len(req.All) > 0 {
		value, key = req.All[0].Value, req.All[0].Key
	}
	if value == "" {
		return hashOf(key)
	}
	id, known := w.ids[value]
	if !known {
		id = mix(hashOf(key), uint64(now))
		w.ids[value] = id
	}
	return id
}

func hashOf(text string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(text))
	return h.Sum64()
}

// mix makes one number of several, each bit of which depends on all of theirs.
func mix(words ...uint64) uint64 {
	h := uint64(0x9e3779b97f4a7c15)
	for _, w := range words {
		h ^= w
		h *= 0xbf58476d1ce4e5b9
		h ^= h >> 30
		h *= 0x94d049bb133111eb
		h ^= h >> 31
	}
	return h
}

// fraction is a number in [0, 1) for a hash.
func fraction(h uint64) float64 { return float64(h>>11) / (1 << 53) }

// events is a heap by time.
type events []event

func (e *event) before(o *event) bool {
	return e.at < o.at || e.at == o.at && (e.planned < o.planned || e.planned == o.planned && e.tie < o.tie)
}

func (q *events) push(e event) {
	h := append(*q, e)
	i := len(h) - 1
	for i > 0 {
		parent := (i - 1) / 2
		if !e.before(&h[parent]) {
			break
		}
		h[i] = h[parent]
		i = parent
	}
	h[i] = e
	*q = h
}

func (q *events) pop() event {
	h := *q
	first, last := h[0], h[len(h)-1]
	h[len(h)-1] = event{}
	h = h[:len(h)-1]
	for i := 0; len(h) > 0; {
		child := 2*i + 1
		if child+1 < len(h) && h[child+1].before(&h[child]) {
			child++
		}
		if child >= len(h) || !h[child].before(&last) {
			h[i] = last
			break
		}
		h[i] = h[child]
		i = child
	}
	*q = h
	return first
}
