package redlock

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// SetMinHold changes the MinHold of a lock that is held; d still counts from the acquisition. With 0,
// Unlock frees the name at once: for work that has failed, say, and that another host should try.
// The handles of a Reentrant lock have one MinHold together.
func (k *Lock) SetMinHold(d time.Duration) {
	if k.Err() == nil {
		k.h.mu.Lock()
		defer k.h.mu.Unlock()
		k.h.minHold = min(d, century)
	}
}

// reservation is what is left of a MinHold when its lock is given up. Instead of deleting the
// value, the release replaces it by a placeholder, which nobody holds and which expires when the
// time is over. (R11)
//
// Only a node that has the value takes the placeholder, and only the answers show whether the lock
// was still held. If it was lost, the placeholders are withdrawn. On a minority they would keep nobody
// out, but they would cost the name its tolerance of a failed node, for a time that no TTL limits.
//
// The undone channels of the claims are closed only after that decision and any withdrawal, so
// that Close waits for those too.
type reservation struct {
	length    time.Duration
	claims    []*claim       // that of the lock, and that of a Downgrade that was under way
	withdrawn bool           // guarded by the mutex of the claims
	settled   chan struct{}  // closed when outcome is set, and the withdrawal of a lost lock has ended
	outcome   quorum.Outcome // of the release
}

// reserve gives the claims of a lock that is over their reservation. There is none if the MinHold
// is over, or the lock was not held to the end. h.mu is held.
func (h *holding) reserve() {
	if h.minHold <= 0 || h.state == lost || h.state == detached {
		return
	}
	// Close does not read the clock before it ends a lock, so the lock may have run out long ago.
	// Unlock has just found it held, and its result must tell of the MinHold: there the nodes decide.
	if h.state == closed && h.late() {
		return
	}
	length := h.minHold - h.l.clock.now().Sub(h.acquired)
	if length <= 0 {
		return
	}
	r := &reservation{length: length, claims: []*claim{h.claim}, settled: make(chan struct{})}
	if h.heir != nil {
		r.claims = append(r.claims, h.heir)
	}
	for _, c := range r.claims {
		c.reservation = r
	}
}

// placeholder makes the value that takes the place of the claim's. It has the same Meta text, so
// that an operator sees who has left it.
func (c *claim) placeholder() string {
	_, meta, _ := strings.Cut(c.req.Value, metaMark)
	return c.l.newValue(node.Reader(c.req.Value), strings.TrimPrefix(meta+", ended", ", "))
}

// newest is the claim whose release was sent last.
func (r *reservation) newest() *claim { return r.claims[len(r.claims)-1] }

// settle waits for the releases of the claims, which have begun, and withdraws the reservation if
// they find the lock lost.
func (r *reservation) settle() {
	for _, c := range r.claims {
		c.dispatch.Wait()
	}
	<-r.newest().release.decided
	r.outcome = r.newest().releaseOutcome()
	if r.outcome == quorum.Held {
		r.withdraw()
	}
	close(r.settled)
	for _, c := range r.claims {
		<-c.release.complete
		c.l.forget(c)
		close(c.undone)
	}
}

// withdraw deletes the placeholders, and waits until all nodes have answered or failed. It releases
// the lock's own value first, so that a node that gets the first release late finds nothing to replace.
func (r *reservation) withdraw() {
	var releases []*question
	for _, c := range r.claims {
		c.mu.Lock()
		r.withdrawn = true
		c.mu.Unlock()
		first := c.release.req
		releases = append(releases,
			c.l.newPoll(node.Request{Op: node.Release, Key: first.Key, Value: first.Value, TTL: first.TTL}),
			c.l.newPoll(node.Request{Op: node.Release, Key: first.Key, Value: first.Next, TTL: max(first.TTL, r.length)}))
	}
	for _, q := range releases {
		q.ask(nil)
	}
	for _, q := range releases {
		<-q.complete
	}
}

// await returns the result of Unlock. A release may count as confirmed by nodes that never had the
// lock. Those keep nobody out, so here a majority must have taken a placeholder.
func (r *reservation) await(ctx context.Context) error {
	<-r.settled
	c := r.newest()
	if r.outcome != quorum.Won {
		return c.releaseError(ctx, r.outcome)
	}
	nodes, placed := len(c.l.nodes), r.placed()
	if placed < quorum.Majority(nodes) {
		return c.notConfirmed(ctx, fmt.Errorf("the lock is released, but its MinHold has reached only %d of %d nodes", placed, nodes))
	}
	return nil
}

// placed counts the nodes that have taken a placeholder.
func (r *reservation) placed() (n int) {
	for i := range r.newest().l.nodes {
		granted := func(c *claim) bool {
			vote, _ := c.releasedOn(i)
			return vote == quorum.Granted
		}
		if slices.ContainsFunc(r.claims, granted) {
			n++
		}
	}
	return n
}
