package redlock

import (
	"crypto/rand"
	"encoding/base64"
	"sync"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// claim is one value, from its first request to its release. It can last longer than its
// lock, since a node may answer late. Which node may have the value is known to seats alone.
type claim struct {
	l        *Locker
	req      node.Request   // the first request
	undone   chan struct{}  // closed when every node has answered the release, and a reservation is settled
	dispatch sync.WaitGroup // from end until every node has been given the release

	// mu guards the fields below, the questions and notices of the claim, and its holding. The
	// claims of a set share one, and so do the two of a Downgrade. A node may answer from
	// within Send, so nothing is sent while it is held.
	mu       *sync.Mutex
	seats    quorum.Claim
	token    uint64
	held     bool          // it became a lock
	handed   bool          // a majority has handed it the key
	sending  int           // requests that a release must not overtake, see sent
	longest  time.Duration // that an ExtendFor has asked for: a release is repeated for that long
	notices  *notices      // nil if no messages about the value are expected
	replaces *claim        // while a Downgrade asks for this value: the old one
	release  *question     // nil until end
	released bool          // every node has been given it
	again    []int         // nodes that get it a second time then

	reservation *reservation // set before end, if the release is to leave the name taken
}

func (l *Locker) newClaim(req node.Request, mu *sync.Mutex) *claim {
	c := &claim{l: l, req: req, undone: make(chan struct{}), mu: mu, seats: quorum.NewClaim(len(l.nodes))}
	c.req.Prepare()
	return c
}

// remember keeps claims until they are released, so that Close can wait for that. It returns
// false if the Locker is closed: nothing may be sent for them then.
func (l *Locker) remember(claims ...*claim) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	for _, c := range claims {
		l.open[c] = struct{}{}
	}
	return true
}

func (l *Locker) forget(c *claim) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.open, c)
}

// request is another request about the value.
func (c *claim) request(op node.Op, token uint64) node.Request {
	req := c.req
	req.Op, req.Token, req.Other = op, token, ""
	return req
}

// end gives the value up, and releases it wherever it may be. If next is set, that waiter gets
// the key. Only the first call counts.
func (c *claim) end(next *successor) {
	req := c.request(node.Release, 0)
	if next != nil {
		req = c.l.passTo(*next, req)
	}
	c.mu.Lock()
	if c.release != nil {
		c.mu.Unlock()
		return
	}
	if !c.held && node.Reader(req.Value) == node.Reader(c.req.Other) {
		req.Other = c.req.Other // a Resume that failed puts the old value back; a Downgrade does not
	}
	if c.reservation != nil {
		req.Op = node.Expire
		req.Live = c.reservation.length
		req.Next = c.placeholder()
	}
	req.TTL = max(req.TTL, c.longest)
	c.release = c.l.newQuestion(req, c.l.clock.now(), c.mu)
	if c.reservation == nil {
		c.release.releases, c.release.complete = c, c.undone
	} else {
		c.release.complete = make(chan struct{}) // the reservation finishes the claim, see settle
	}
	c.dispatch.Add(1)
	c.sending++ // Messages must not go to the claim any more when the release leaves: a late grant would stay.
	followed := c.notices != nil
	c.mu.Unlock()
	if followed {
		c.l.subscriptions.unfollow(c.req.Value)
	}
	c.sent()
}

// sent is called when all nodes have been given a request that was counted in sending. After
// the last one, the release goes out if it is due.
func (c *claim) sent() {
	c.mu.Lock()
	if c.sending--; c.sending > 0 || c.release == nil {
		c.mu.Unlock()
		return
	}
	c.seats.End()
	known := make([]quorum.Vote, len(c.l.nodes))
	for i := range known {
		if !c.seats.May(i) {
			known[i] = quorum.Refused
		}
	}
	c.mu.Unlock()
	c.release.ask(known)
	c.mu.Lock()
	c.released = true
	again := c.again
	c.mu.Unlock()
	for _, i := range again {
		c.releaseAgain(i)
	}
	c.dispatch.Done()
}

// releaseAgain repeats the release, if there is one, on a node that may have set the value after
// it. It never goes out before the first, whose answer tells whether the node had the lock.
func (c *claim) releaseAgain(i int) {
	c.mu.Lock()
	now := c.released
	if c.release != nil && !now {
		c.again = append(c.again, i)
	}
	withdrawn := c.reservation != nil && c.reservation.withdrawn
	c.mu.Unlock()
	if !now {
		return
	}
	req := c.release.req
	if withdrawn {
		req.Op = node.Release
	}
	c.l.nodes[i].Send(req, func(node.Reply) {})
}

// newValue makes a value that no other claim has. It consists of the Locker's name, the
// mark of a reader if it is one, 160 random bits (R1), and the Meta text if there is one.
func (l *Locker) newValue(shared bool, meta string) string {
	var random [20]byte
	_, _ = rand.Read(random[:]) // never fails
	value := append(make([]byte, 0, 64), l.subscriptions.id...)
	if shared {
		value = append(value, node.ReaderMark...)
	}
	value = base64.RawURLEncoding.AppendEncode(value, random[:])
	if meta != "" {
		return string(value) + metaMark + meta
	}
	return string(value)
}

const metaMark = ":"
