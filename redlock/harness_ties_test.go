package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// This file has the kinds of tries, and the set-ups in which they split the votes.

// tryKind is a call that does not wait. All its names begin with job, so that a test can vary the tie-breaking node.
type tryKind func(c *client, job string) (handle, error)

func tryOn(method func(*redlock.Locker, context.Context, string, ...redlock.LockOption) (*redlock.Lock, error), name string, opts ...redlock.LockOption) tryKind {
	return func(c *client, job string) (handle, error) { return method(c.Locker, background, job+name, opts...) }
}

func setOf(c *client, job string, names []string) *multilock.Set {
	var whole []string
	for _, name := range names {
		whole = append(whole, job+name)
	}
	return multilock.New(c.Locker, whole...)
}

func trySet(names ...string) tryKind {
	return func(c *client, job string) (handle, error) { return setOf(c, job, names).TryLock(background) }
}

func setWithoutWait(c *client, job string) (handle, error) {
	return setOf(c, job, []string{"a", "b"}).Lock(background, redlock.Wait(0))
}

// tryJoin takes one name through c, and another through a Locker that only this call uses, on the same links.
func tryJoin(own string) tryKind {
	return func(c *client, job string) (handle, error) {
		c.mu.Lock() // Both rivals add a Locker to the fleet.
		other := c.through(func(_ int, n *link) node.Node { return n })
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

func tryPermits(count, size int) tryKind {
	return func(c *client, job string) (handle, error) {
		return multilock.Permits(c.Semaphore(job, size), count).TryLock(background)
	}
}

// rivals are two tries that exclude each other.
type rivals struct {
	first, second tryKind

	// freeParts is how many rounds the second try wins before it gets to the contested name.
	freeParts int
}

var (
	tryName   = tryOn((*redlock.Locker).TryLock, "b")
	allRivals = map[string]rivals{
		"TryLock":                {first: tryName, second: tryName},
		"TryRLock":               {first: tryOn((*redlock.Locker).TryRLock, "b"), second: tryName},
		"TryLock with a Wait":    {first: tryOn((*redlock.Locker).TryLock, "b", redlock.Wait(1)), second: tryOn((*redlock.Locker).TryLock, "b", redlock.Wait(1))},
		"Lock with Wait(0)":      {first: tryOn((*redlock.Locker).Lock, "b", redlock.Wait(0)), second: tryOn((*redlock.Locker).Lock, "b", redlock.Wait(0), redlock.Fair())},
		"RLock with Wait(0)":     {first: tryOn((*redlock.Locker).RLock, "b", redlock.Wait(0)), second: tryName},
		"sets of one name":       {first: trySet("b"), second: trySet("b")},
		"equal sets":             {first: trySet("a", "b"), second: trySet("a", "b")},
		"sets with Wait(0)":      {first: setWithoutWait, second: setWithoutWait},
		"sets in another order":  {first: trySet("a", "b"), second: trySet("b", "a")},
		"overlapping sets":       {first: trySet("a", "c", "b"), second: trySet("b", "c", "d")},
		"a set and a name":       {first: trySet("a", "b"), second: tryName},
		"first parts of a Join":  {first: tryJoin("c"), second: tryJoin("d")},
		"second parts of a Join": {first: tryJoin("a1"), second: tryJoin("a2"), freeParts: 1},
		"TryAcquire":             {first: tryPermit, second: tryPermit},
		"Acquire with Wait(0)":   {first: permitWithoutWait, second: permitWithoutWait},
		"sets of one permit":     {first: tryPermits(1, 1), second: tryPermits(1, 1)},
		"sets of permits":        {first: tryPermits(2, 3), second: tryPermits(2, 3)},
	}
)

// nearToOtherNodes returns a rival for a. Each of the two is near to another node, and the third node is away, so
// every round that both begin together is a tie.
func nearToOtherNodes(a *client, away strike, opts ...redlock.Option) *client {
	b := a.client(opts...)
	b.set(takes(2*ms, 2*ms), 0)
	b.set(takes(ms, ms), 1)
	a.set(away, 2)
	b.set(away, 2)
	return b
}

// race makes both tries at once, and fails unless one wins and the other is told that the lock is held.
func (r rivals) race(a, b *client, job string) {
	a.Helper()
	first := begin(func(context.Context) error { return errOf(r.first(a, job)) })
	secondErr := errOf(r.second(b, job))
	firstErr := first()
	oneWins := firstErr == nil && errors.Is(secondErr, redlock.ErrHeld) || secondErr == nil && errors.Is(firstErr, redlock.ErrHeld)
	a.that(oneWins, "%s: errors %v and %v", job, firstErr, secondErr)
}

// alwaysContested is a node at which a rival with a new value has always just taken the key.
type alwaysContested struct {
	node.Node
	rivals *atomic.Int64
}

func (n alwaysContested) Send(req node.Request, done func(node.Reply)) {
	isRound := req.Op == node.Acquire || req.Op == node.AcquireAll
	if !isRound || keyspace.IsProbeName(req.Key) {
		n.Node.Send(req, done)
		return
	}
	refusal := node.Reply{Vote: quorum.Refused, Sent: true, Holder: fmt.Sprint("rival", n.rivals.Add(1)), Left: ttl}
	if req.Op == node.AcquireAll {
		refusal.Key = req.All[0].Key
	}
	later(ms, func() { done(refusal) })
}

// inEndlessTie returns a client that gets the vote of node 1, while rivals get that of node 0, and node 2 is dead.
func inEndlessTie(direct *client) *client {
	direct.set(dead, 2)
	return direct.through(func(i int, n *link) node.Node {
		if i == 0 {
			return alwaysContested{Node: n, rivals: new(atomic.Int64)}
		}
		return n
	}, every(100*ms))
}
