package redlock

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// subscriptions receives the messages that nodes send to a Locker (R13). It listens to
// one channel on each node, from the first Lock that waits until a while after the last.
type subscriptions struct {
	l  *Locker
	id string // the name of the Locker: its channel, and the start of all its values

	mu          sync.Mutex
	closed      bool
	unsupported bool // some nodes cannot send messages
	stops       []func()
	up          []bool
	changed     chan struct{}        // closed and replaced when a subscription is up
	failed      time.Time            // when a wait for a majority of subscriptions last failed
	notices     map[string]*notices  // by value
	names       map[string]*crowd    // by name
	crowded     map[string]time.Time // when markBusy was called, by name
	waiting     int
	leaving     int           // requests to leave a queue that are not answered yet
	gone        chan struct{} // closed when the Locker is closed, and nothing waits or leaves
	idle        *time.Timer
	clocks      []nodeClock // by node
	start       time.Time
}

// idleTime is how long subscriptions listens after the last waiter has left.
const idleTime = 3 * time.Second

func newSubscriptions(l *Locker) *subscriptions {
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails
	return &subscriptions{
		l:       l,
		id:      base64.RawURLEncoding.EncodeToString(random[:]),
		changed: make(chan struct{}),
		gone:    make(chan struct{}),
		notices: make(map[string]*notices),
		names:   make(map[string]*crowd),
		crowded: make(map[string]time.Time),
		start:   l.clock.now(),
	}
}

// addWaiter counts one more waiter for name. dropWaiter counts one less.
func (s *subscriptions) addWaiter(name string) *crowd {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting++
	c := s.names[name]
	if c == nil {
		c = newCrowd()
		s.names[name] = c
	}
	c.size++
	if s.idle != nil {
		s.idle.Stop()
	}
	if s.stops == nil && !s.closed && !s.unsupported {
		s.listen()
	}
	return c
}

func (s *subscriptions) dropWaiter(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting--
	if s.names[name].size--; s.names[name].size == 0 {
		delete(s.names, name)
	}
	s.checkGone()
	if s.waiting > 0 || s.closed || s.stops == nil {
		return
	}
	if s.idle == nil {
		s.idle = time.AfterFunc(idleTime, s.stopIdle)
	} else {
		s.idle.Reset(idleTime)
	}
}

// markBusy notes that a name has just gone to a waiter, or that one has waited for a permit.
func (s *subscriptions) markBusy(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.crowded) >= maxCrowded {
		clear(s.crowded)
	}
	s.crowded[name] = time.Now()
}

const maxCrowded = 1024

// busy reports whether a first round for name would be in vain: other calls of this
// Locker wait for it, or it was marked a moment ago.
func (s *subscriptions) busy(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, crowded := s.crowded[name]
	return s.names[name] != nil || (crowded && time.Since(at) < s.l.cfg.nodeTimeout)
}

// listen subscribes on all nodes that can send messages. s.mu is held.
func (s *subscriptions) listen() {
	up := make([]bool, len(s.l.nodes)) // a slice of its own: the end of an old subscription may be reported late
	s.up, s.clocks = up, make([]nodeClock, len(s.l.nodes))
	for i, n := range s.l.nodes {
		listener, ok := n.(node.Listener)
		if !ok {
			continue
		}
		stop, ok := listener.Listen(s.id, func(m node.Message) { s.hear(i, m) }, func(is bool) { s.setUp(up, i, is) })
		if ok {
			s.stops = append(s.stops, stop)
		}
	}
	s.unsupported = len(s.stops) < len(s.l.nodes)
	if s.unsupported {
		s.stopAll()
	}
}

// stopAll ends all subscriptions. s.mu is held.
func (s *subscriptions) stopAll() {
	for _, stop := range s.stops {
		stop()
	}
	s.stops = nil
	clear(s.crowded)
}

// stopIdle ends the subscriptions, unless there is a waiter again.
func (s *subscriptions) stopIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting == 0 {
		s.stopAll()
	}
}

// close ends the subscriptions for good. Waiters leave by themselves.
func (s *subscriptions) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.stopAll()
	if s.idle != nil {
		s.idle.Stop()
	}
	s.checkGone()
}

// leaveQueues takes a value out of the queue of every node whose vote is not known.
func (s *subscriptions) leaveQueues(req node.Request, known []quorum.Vote) {
	if req.Op == node.Slots {
		req.Op = node.LeaveSlots
	} else {
		req.Op = node.Leave
	}
	s.mu.Lock()
	s.leaving++
	s.mu.Unlock()
	q := s.l.newPoll(req) // as a question, so that a slow node may drop it
	q.heard = func(int, node.Reply) {
		if q.missing == 0 {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.leaving--
			s.checkGone()
		}
	}
	q.ask(known)
}

// checkGone closes gone if the Locker is closed and nothing waits or leaves. s.mu is held.
func (s *subscriptions) checkGone() {
	if !s.closed || s.waiting > 0 || s.leaving > 0 {
		return
	}
	select {
	case <-s.gone:
	default:
		close(s.gone)
	}
}

func isUp(up *bool) bool { return *up }

func (s *subscriptions) setUp(up []bool, i int, is bool) {
	s.mu.Lock()
	up[i] = is
	if is {
		close(s.changed)
		s.changed = make(chan struct{})
	}
	missed := is && count(up, isUp) == quorum.Majority(len(up)) && s.l.cfg.revocation
	s.mu.Unlock()
	if missed { // perhaps: until now nobody could tell of a ForceUnlock
		s.l.renewAll()
	}
}

// waitReady waits until the subscriptions of a majority are up, for at most d. If it
// returns false, waiters have to poll. After a failure it does not wait again for a
// while, since the user may lack the permission to subscribe.
func (s *subscriptions) waitReady(ctx context.Context, d time.Duration) bool {
	late := time.NewTimer(d)
	defer late.Stop()
	for {
		s.mu.Lock()
		vain := !s.failed.IsZero() && time.Since(s.failed) < idleTime
		listens, up, risen := s.stops != nil, majority(s.up, isUp), s.changed
		s.mu.Unlock()
		switch {
		case !listens:
			return false
		case up:
			return true
		case vain:
			return false
		}
		select {
		case <-risen:
		case <-late.C:
			s.mu.Lock()
			s.failed = time.Now()
			s.mu.Unlock()
			return false
		case <-ctx.Done():
			return false
		case <-s.l.closing:
			return false
		}
	}
}

// follow has the messages about the value of a claim go to its notices, which it makes if need
// be. It returns false if there are no subscriptions.
func (s *subscriptions) follow(c *claim) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stops == nil {
		return false
	}
	if c.notices == nil {
		c.notices = newNotices(c)
	}
	s.notices[c.req.Value] = c.notices
	return true
}

func (s *subscriptions) unfollow(value string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.notices, value)
}

// hear takes a message of node i.
func (s *subscriptions) hear(i int, m node.Message) {
	s.mu.Lock()
	to := s.notices[m.Value]
	stale := m.Kind != node.Free && s.stale(m.Next)
	s.mu.Unlock()
	if stale { // its last request to stay in the queue arrived after the one to leave
		value, ttl, _ := node.ParseWaiter(m.Next)
		s.l.nodes[i].Send(node.Request{Op: node.Leave, Key: m.Key, Value: value, TTL: ttl}, func(node.Reply) {})
		m.Next = ""
	}
	if to != nil && to.hear(i, m) {
		return
	}
	// The message is too late, or about another key: undo what it says.
	req := node.Request{Key: m.Key, Value: m.Value, TTL: s.l.MaxTTL()}
	switch m.Kind {
	case node.Granted:
		req.Op = node.Release
	case node.Free:
		req.Op = node.Leave // the node then tells the next waiter
		_, req.TTL, _ = node.ParseWaiter(m.Next)
		if slots := node.Room(m.Value); slots > 0 { // it is in the queue of a semaphore
			req.Op, req.Key, req.Slots = node.LeaveSlots, node.Family(m.Key), slots
		}
	default:
		return
	}
	s.l.nodes[i].Send(req, func(node.Reply) {})
}

// stale reports whether a waiter in the queue of a node is one of this Locker that does not
// wait any more. s.mu is held.
func (s *subscriptions) stale(waiter string) bool {
	value, _, ok := node.ParseWaiter(waiter)
	return ok && strings.HasPrefix(value, s.id) && s.notices[value] == nil
}

// nodeClock is what is known about the clock of a node.
type nodeClock struct {
	ahead time.Duration // how far the clock is ahead of the time since start, at most: the reply took some time
	at    time.Time     // when this was measured; zero if it was not
}

// old reports whether the reading says nothing about this later time any more. The clock may
// have been set since.
func (s *subscriptions) old(c nodeClock, later time.Time) bool {
	return c.at.IsZero() || later.Sub(c.at) > s.l.heartbeat()
}

// readClocks takes the clocks of the nodes from a look that began at t0. It takes them all at
// once: else a later waiter would get a ticket while the one that looks waits for a slow node.
func (s *subscriptions) readClocks(t0 time.Time, replies []node.Reply) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, reply := range replies {
		ahead := time.Duration(reply.Now)*time.Microsecond - t0.Sub(s.start)
		if c := &s.clocks[i]; reply.Now > 0 && (ahead < c.ahead || s.old(*c, t0)) {
			*c = nodeClock{ahead, t0}
		}
	}
}

// ticket is the place in the queues of a waiter that came at this time. It is a time by
// the clocks of the nodes, so it does not depend on the clocks of the clients (R14). It
// is 0 while the clocks of too few nodes are known. A waiter keeps the ticket that it had,
// unless the clocks were set back: then all who come later would be before it.
func (s *subscriptions) ticket(came time.Time, had uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	var ahead []time.Duration
	for _, c := range s.clocks {
		if !s.old(c, came) {
			ahead = append(ahead, c.ahead)
		}
	}
	if len(ahead) < quorum.Majority(len(s.l.nodes)) {
		return had
	}
	slices.Sort(ahead)
	now := ahead[len(ahead)/2] + came.Sub(s.start)
	if had > 0 && now+s.l.heartbeat()+s.l.drift(s.l.clock.now().Sub(came)) > time.Duration(had)*time.Microsecond {
		return had
	}
	return uint64(now.Microseconds())
}
