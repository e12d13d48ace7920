package redlock

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"sync"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// subscriptions receives the messages that nodes send to a Locker (R13). It listens to
// one channel on each node, from the first retain until a while after the last release.
type subscriptions struct {
	l  *Locker
	id string // the name of the Locker: its channel, and the start of all its values

	mu          sync.Mutex
	closed      bool
	unsupported bool // some nodes cannot send messages
	stops       []func()
	up          []bool
	changed     chan struct{}       // closed and replaced when a subscription is up
	failed      time.Time           // when a wait for a majority of subscriptions last failed
	notices     map[string]*notices // by value
	users       int                 // that have called retain, and not yet release
	unused      chan struct{}       // closed when the Locker is closed, and there are no users
	idle        *time.Timer
}

// idleTime is how long subscriptions listens after its last user has left.
const idleTime = 3 * time.Second

func newSubscriptions(l *Locker) *subscriptions {
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails
	return &subscriptions{
		l:       l,
		id:      base64.RawURLEncoding.EncodeToString(random[:]),
		changed: make(chan struct{}),
		unused:  make(chan struct{}),
		notices: make(map[string]*notices),
	}
}

// retain subscribes, if need be, and keeps the subscriptions until release.
func (s *subscriptions) retain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users++
	if s.idle != nil {
		s.idle.Stop()
	}
	if s.stops == nil && !s.closed && !s.unsupported {
		s.listen()
	}
}

func (s *subscriptions) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users--
	s.checkUnused()
	if s.users > 0 || s.closed || s.stops == nil {
		return
	}
	if s.idle == nil {
		s.idle = time.AfterFunc(idleTime, s.stopIdle)
	} else {
		s.idle.Reset(idleTime)
	}
}

// listen subscribes on all nodes that can send messages. s.mu is held.
func (s *subscriptions) listen() {
	up := make([]bool, len(s.l.nodes)) // a slice of its own: the end of an old subscription may be reported late
	s.up = up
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
}

// stopIdle ends the subscriptions, unless they have a user again.
func (s *subscriptions) stopIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users == 0 {
		s.stopAll()
	}
}

// close ends the subscriptions for good, when their users have left or ctx ends. Until then a node
// may still hand a key over, and its message is needed to give that back.
func (s *subscriptions) close(ctx context.Context) {
	s.mu.Lock()
	s.closed = true
	if s.idle != nil {
		s.idle.Stop()
	}
	s.checkUnused()
	s.mu.Unlock()
	select {
	case <-s.unused:
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopAll()
}

// checkUnused closes unused if the time has come. s.mu is held.
func (s *subscriptions) checkUnused() {
	if s.closed && s.users == 0 {
		closeOnce(s.unused)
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

// ready reports whether the subscriptions of a majority are up.
func (s *subscriptions) ready() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stops != nil && majority(s.up, isUp)
}

// waitReady waits until the subscriptions of a majority are up, for at most d and a node timeout.
// If it returns false, waiters have to poll. After a whole node timeout in vain it does not wait
// again for a while, since the user may lack the permission to subscribe.
func (s *subscriptions) waitReady(ctx context.Context, d time.Duration) bool {
	var late <-chan time.Time
	for {
		s.mu.Lock()
		vain := !s.failed.IsZero() && time.Since(s.failed) < idleTime
		listens := s.stops != nil
		up := majority(s.up, isUp)
		risen := s.changed
		s.mu.Unlock()
		switch {
		case !listens:
			return false
		case up:
			return true
		case vain:
			return false
		case late == nil:
			late = time.After(min(d, s.l.cfg.nodeTimeout))
		}
		switch err := awaitUntil(ctx, s.l, risen, late); {
		case err == errWaited && d >= s.l.cfg.nodeTimeout:
			s.mu.Lock()
			s.failed = time.Now()
			s.mu.Unlock()
			return false
		case err != nil:
			return false
		}
	}
}

// follow has the messages about the value of a claim go to its notices, which it makes if need
// be. It returns false if there are no subscriptions.
func (s *subscriptions) follow(c *claim) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stops == nil && c.notices == nil {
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

// hear takes a message of node i. The agents get it first: a value goes from them to a claim and
// never back, so in this order a message cannot miss both.
func (s *subscriptions) hear(i int, m node.Message) {
	if s.l.agents.hear(i, m) {
		return
	}
	s.mu.Lock()
	to := s.notices[m.Value]
	s.mu.Unlock()
	if to == nil || !to.hear(i, m) {
		s.undo(i, m)
	}
}

// undo answers a message that came too late, or is about another key.
func (s *subscriptions) undo(i int, m node.Message) {
	var req node.Request
	switch m.Kind {
	case node.Granted:
		req = node.Request{Op: node.Release, Key: m.Key, Value: m.Value, TTL: s.l.MaxTTL()}
	case node.Free: // The place is removed, and the next waiter is told.
		req = node.Request{Op: node.Poll, Key: m.Key, Slots: node.Room(m.Value), QueueEntries: []node.QueueEntry{{Waiter: m.Next}}, Wake: true}
		if req.Slots > 0 {
			req.Key = node.Family(m.Key)
		}
	default:
		return
	}
	s.l.nodes[i].Send(req, func(node.Reply) {})
}
