package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// This file defines the non-blocking calls that the tie tests use, and fixtures in which they split the votes.

// tryFunc is a non-blocking acquisition. Its lock names start with job, so that a test can vary the tie-breaking node.
type tryFunc func(c *client, job string) (handle, error)

func tryWithMethod(
	method func(*redlock.Locker, context.Context, string, ...redlock.LockOption) (*redlock.Lock, error), name string,
	opts ...redlock.LockOption,
) tryFunc {
	return func(c *client, job string) (handle, error) { return method(c.Locker, background, job+name, opts...) }
}

func newMultiLock(c *client, job string, names []string) *multilock.Set {
	var whole []string
	for _, name := range names {
		whole = append(whole, job+name)
	}
	return multilock.New(c.Locker, whole...)
}

func tryMultiLock(names ...string) tryFunc {
	return func(c *client, job string) (handle, error) { return newMultiLock(c, job, names).TryLock(background) }
}

func multiLockWithoutWait(c *client, job string) (handle, error) {
	return newMultiLock(c, job, []string{"a", "b"}).Lock(background, redlock.Wait(0))
}

// tryJoin acquires one name through c, and another through a Locker that only this call uses, on the same links.
func tryJoin(own string) tryFunc {
	return func(c *client, job string) (handle, error) {
		other := c.onSameRoutes()
		locker, err := other.open(plainLink, nil)
		if err != nil {
			return nil, err
		}
		c.mu.Lock() // Both competitors add a Locker to the fleet.
		other.adopt(locker)
		c.mu.Unlock()
		return multilock.Join(multilock.On(c.Locker, job+"b"), multilock.On(other.Locker, job+own)).TryLock(background)
	}
}

func tryPermit(c *client, job string) (handle, error) {
	return c.Semaphore(job, 1).TryAcquire(background)
}

func permitWithoutWait(c *client, job string) (handle, error) {
	return c.Semaphore(job, 1).Acquire(background, redlock.Wait(0))
}

func tryPermits(count, size int) tryFunc {
	return func(c *client, job string) (handle, error) {
		return multilock.Permits(c.Semaphore(job, size), count).TryLock(background)
	}
}

// competingCalls is a pair of non-blocking calls of which only one can succeed.
type competingCalls struct {
	first, second tryFunc

	// uncontendedRounds is the number of rounds that the second call wins before it reaches the contended lock.
	uncontendedRounds int
}

var (
	trySingleLock      = tryWithMethod((*redlock.Locker).TryLock, "b")
	competingCallPairs = map[string]competingCalls{
		"TryLock":  {first: trySingleLock, second: trySingleLock},
		"TryRLock": {first: tryWithMethod((*redlock.Locker).TryRLock, "b"), second: trySingleLock},
		"TryLock with a Wait": {
			first:  tryWithMethod((*redlock.Locker).TryLock, "b", redlock.Wait(1)),
			second: tryWithMethod((*redlock.Locker).TryLock, "b", redlock.Wait(1)),
		},
		"Lock with Wait(0)": {
			first:  tryWithMethod((*redlock.Locker).Lock, "b", redlock.Wait(0)),
			second: tryWithMethod((*redlock.Locker).Lock, "b", redlock.Wait(0), redlock.Fair()),
		},
		"RLock with Wait(0)": {
			first:  tryWithMethod((*redlock.Locker).RLock, "b", redlock.Wait(0)),
			second: trySingleLock,
		},
		"multi-locks of one name":        {first: tryMultiLock("b"), second: tryMultiLock("b")},
		"equal multi-locks":              {first: tryMultiLock("a", "b"), second: tryMultiLock("a", "b")},
		"multi-locks with Wait(0)":       {first: multiLockWithoutWait, second: multiLockWithoutWait},
		"multi-locks in another order":   {first: tryMultiLock("a", "b"), second: tryMultiLock("b", "a")},
		"overlapping multi-locks":        {first: tryMultiLock("a", "c", "b"), second: tryMultiLock("b", "c", "d")},
		"a multi-lock and a single lock": {first: tryMultiLock("a", "b"), second: trySingleLock},
		"first parts of a Join":          {first: tryJoin("c"), second: tryJoin("d")},
		"second parts of a Join":         {first: tryJoin("a1"), second: tryJoin("a2"), uncontendedRounds: 1},
		"TryAcquire":                     {first: tryPermit, second: tryPermit},
		"Acquire with Wait(0)":           {first: permitWithoutWait, second: permitWithoutWait},
		"multi-locks of one permit":      {first: tryPermits(1, 1), second: tryPermits(1, 1)},
		"multi-locks of permits":         {first: tryPermits(2, 3), second: tryPermits(2, 3)},
	}
)

// newTiedCompetitor returns a client that is closest to node 1, whereas a is closest to node 0. It applies fault to
// both links to node 2. Unless that node grants, every round that both clients start together is a tie.
func newTiedCompetitor(a *client, fault linkFault, opts ...redlock.Option) *client {
	b := a.newClient(opts...)
	b.setLinks(latency(2*ms, 2*ms), node0)
	b.setLinks(latency(ms, ms), node1)
	a.setLinks(fault, node2)
	b.setLinks(fault, node2)
	return b
}

// assertOneWins makes both calls concurrently, and checks that one succeeds and the other returns ErrHeld.
func (r competingCalls) assertOneWins(a, b *client, job string) {
	a.Helper()
	first := startCall(func(context.Context) error { return errOf(r.first(a, job)) })
	secondErr := errOf(r.second(b, job))
	firstErr := first()
	oneWins := firstErr == nil && errors.Is(secondErr, redlock.ErrHeld) ||
		secondErr == nil && errors.Is(firstErr, redlock.ErrHeld)
	a.assertTrue(oneWins, "%s: errors %v and %v", job, firstErr, secondErr)
}

// alwaysContested is a node at which a competitor with a new value has always just taken the key.
type alwaysContested struct {
	fakenode.Sender
	competitors *atomic.Int64
}

func (n alwaysContested) Send(req protocol.Request, done func(protocol.Reply)) {
	isRound := req.Op == protocol.OpAcquire || req.Op == protocol.OpAcquireAll
	if !isRound || keyspace.IsProbeName(req.Key) {
		n.Sender.Send(req, done)
		return
	}
	refusal := protocol.Reply{Vote: quorum.Refused, Sent: true, Holder: fmt.Sprint("rival", n.competitors.Add(1)), Left: defaultTTL}
	if req.Op == protocol.OpAcquireAll {
		refusal.Key = req.All[0].Key
	}
	runAfter(ms, func() { done(refusal) })
}

// newClientInEndlessTie returns a client that gets the vote of node 1, while competitors get that of node 0, and node 2
// is dead.
func newClientInEndlessTie(direct *client) *client {
	direct.setLinks(refuseConnections, node2)
	return direct.withWrappedLinks(func(i int, n *link) fakenode.Sender {
		if i == 0 {
			return alwaysContested{Sender: n, competitors: new(atomic.Int64)}
		}
		return n
	}, retryEvery(100*ms))
}
