package workload

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlock"
)

// elector is a Locker that supports leader election.
type elector interface {
	Election(office, identity string) *leader.Election
}

// Election creates a candidate with the given identity for an election. The office argument is the election's name.
func (r Redlock) Election(office, identity string) *leader.Election {
	return leader.New(r.Locker, office, identity)
}

// campaign calls RunGracefully until ctx is cancelled or the client's idle period begins. Each term is recorded as a
// Hold, and the wait after the last term as a Try.
//
// By design, a campaign fails if its Locker has never reached the nodes. So a new client locks its private name first.
func (c *Client) campaign(ctx context.Context) {
	if !c.connected {
		c.lockPrivateName(ctx)
		return
	}
	office := c.Names[0]
	candidacy := history.Record{Kind: history.Candidacy, Client: c.Number, Name: office, Call: c.Log.Now(), Outcome: history.OK}
	if candidacy.Call < c.RestFrom && c.RestFrom < c.RestTo {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.RestFrom-candidacy.Call)
		defer cancel()
	}
	// RunGracefully may return while its callback is running. The mutex guards waitingSince, and is never held across a
	// wait.
	var mu sync.Mutex
	waitingSince := candidacy.Call
	election := c.Locker.(elector).Election(office, fmt.Sprintf("client %d", c.Number))
	err := election.RunGracefully(ctx, leader.Callbacks{
		OnStartedLeading: func(ctx context.Context, t *leader.Term) {
			mu.Lock()
			called := waitingSince
			mu.Unlock()
			c.lead(&term{Term: t, ctx: ctx}, history.Record{Client: c.Number, Name: office, Call: called})
			now := c.Log.Now()
			mu.Lock()
			defer mu.Unlock()
			waitingSince = now
		},
		OnNewLeader: func(string) {}, // This callback makes the election watch for leader changes.
	})
	if ctx.Err() == nil {
		candidacy.Outcome = history.Fail
	}
	if err != nil {
		candidacy.Text = err.Error()
	}
	candidacy.Return = c.Log.Now()
	c.Log.Add(candidacy)

	mu.Lock()
	lastWait := candidacy
	lastWait.Kind = history.Try
	lastWait.Outcome = history.Unknown
	lastWait.Call = min(waitingSince, candidacy.Return)
	mu.Unlock()
	c.Log.Add(lastWait)
	Idle(ctx, c.TTL) // This simulates the delay before an application is restarted.
}

// lead updates the store repeatedly for the length of a term, and then resigns. It checks the term's context before
// each access.
func (c *Client) lead(t *term, r history.Record) {
	r.Kind = history.Hold
	r.Outcome = history.OK
	r.Token = t.Token()
	r.Return = c.Log.Now()
	t.confirm()
	reportHold(c.Began, t, r)
	end := r.Return + c.Dice.Between(c.TTL/2, c.TTL*5/2)
	for c.Log.Now() < end && t.confirm() {
		read := c.Read(t.ctx, r.Name, r.Token)
		c.holdFor(t.ctx, t, c.Dice.Between(c.TTL/8, c.TTL/4))
		if read.Outcome == history.OK && t.confirm() {
			c.Write(t.ctx, read)
		}
	}
	c.Free(t, r)
}

// term adapts a leader's term to the interface Held.
type term struct {
	*leader.Term
	// ctx is the context of OnStartedLeading. Its cancellation is the leader's only signal that the term has ended.
	ctx context.Context

	mu sync.Mutex
	// confirmedAt is the latest time at which ctx is known not to have been cancelled.
	confirmedAt time.Time
}

// confirm reports whether the leader may continue. It reads the clock first, because the process may be suspended at
// any time.
func (t *term) confirm() bool {
	now := time.Now()
	if t.ctx.Err() != nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.confirmedAt = now
	return true
}

func (t *term) Until() time.Time {
	if errors.Is(t.Err(), redlock.ErrClosed) {
		// Close has cancelled the contexts, but the leader may finish its work for as long as the lock is valid.
		return opaque.Value(t.Term).Until()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.confirmedAt
}

func (t *term) Value() string                    { return opaque.Value(t.Term).Value() }
func (t *term) Context() context.Context         { return t.ctx }
func (t *term) Unlock(ctx context.Context) error { return t.Resign(ctx) }

// Err returns an error if the term itself has ended. It returns nil if only the callback was cancelled by the end of
// the run.
func (t *term) Err() error {
	if t.ctx.Err() == nil {
		return nil
	}
	if ctx := t.Term.Context(); ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return nil
}

// privatePrefix is the prefix of the names that only one client uses.
const privatePrefix = "chaos/private/"

// IsPrivate reports whether a lock name is used by only one client, which means that the lock is never contended.
func IsPrivate(name string) bool { return strings.HasPrefix(name, privatePrefix) }

// lockPrivateName acquires an uncontended lock and holds it briefly. It uses Lock until the first success, because the
// client has yet to connect, and TryLock afterwards.
func (c *Client) lockPrivateName(ctx context.Context) {
	lock, r := c.Acquire(ctx, fmt.Sprint(privatePrefix, c.Number), How{Try: c.connected})
	if lock == nil {
		return
	}
	c.connected = true
	c.holdFor(ctx, lock, c.Dice.Between(c.TTL/500, c.TTL/100))
	c.Free(lock, r)
}
