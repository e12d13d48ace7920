package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// Held is a lock that was acquired. *redlock.Lock is one.
type Held interface {
	Context() context.Context
	Until() time.Time
	Err() error
	Token() uint64
	Unlock(context.Context) error
}

// Downgrader is a Held that can become a shared one.
type Downgrader interface{ Downgrade(context.Context) error }

// extender is a Held that can be asked for more time.
type extender interface {
	Extend(context.Context) error
	ExtendFor(context.Context, time.Duration) error
}

// explainer is a Held that can say why it has ended.
type explainer interface{ Reason() error }

// How says what a client wants of a lock.
type How struct {
	Lease   time.Duration // fixed, without renewal; 0 for one that renews itself
	TTL     time.Duration // of a lock that renews itself; 0 for that of the Locker
	Mode    history.Mode
	Permits int      // of the semaphore, in that mode
	With    []string // other names that are taken at the same time, in the exclusive one
	Try     bool     // one round, without waiting
	Fair    bool
	MaxHold time.Duration // 0 for none
	MinHold time.Duration // 0 for none
	Wait    time.Duration // 0 for none
	// Patience replaces that of the client, if it is set.
	Patience time.Duration
	Way      Way
	Pause    time.Duration // in the middle of that, as programs have it

	extends bool       // Its holder will ask for more time.
	granted *time.Time // If it is set, a move notes there when it had the lock.
	retries *int       // If it is set, a move counts there how often it has repeated its Resume.
}

// Locker takes locks for a client. Refused says whether an error of Lock means
// that somebody else has it, as against no answer.
type Locker interface {
	Lock(ctx context.Context, name string, how How) (Held, error)
	Refused(err error) bool
}

// Acquire takes a lock and begins its record, for Free. If there is none it
// records that and returns nil. For a lock with a Lease or a MaxHold, the field Until of that record is the
// earliest time at which the lock may end by itself. Free tells an early loss by it, and then overwrites it.
func (c *Client) Acquire(ctx context.Context, name string, how How) (Held, history.Record) {
	r := history.Record{Client: c.Number, Name: name, Mode: how.Mode, Permits: how.Permits, Once: how.Try}
	if len(how.With) > 0 {
		r.Names = append([]string{name}, how.With...)
		r.Set = len(r.Names)
	}
	r.Features = how.features()
	how.granted = new(time.Time)
	how.retries = &r.Retries
	patience, stop := c.withPatience(ctx, cmp.Or(how.Patience, c.Patience))
	defer stop()
	r.Call = c.Log.Now()
	k, err := c.Locker.Lock(patience, name, how)
	r.Return = c.Log.Now() // before anything else: belief begins here
	if !how.granted.IsZero() {
		r.Granted = c.Log.At(*how.granted)
	}
	if err != nil {
		r.Kind = history.Try
		r.Outcome = history.Unknown
		r.Text = err.Error()
		if c.Locker.Refused(err) {
			r.Outcome = history.Fail
		}
		c.Log.Add(r)
		return nil, r
	}
	r.Kind = history.Hold
	r.Outcome = history.OK
	r.Token = k.Token()
	r.MinHold = how.MinHold
	hasKnownValidity := how.MaxHold == 0 && how.Way == Plain && c.Kind != Any
	if how.MinHold > 0 && c.Punctual && hasKnownValidity {
		// The validity counts from before the acquisition. A client that may have been stopped
		// cannot use that: its lock may have been renewed since.
		r.Acquired = c.Log.At(k.Until()) - cmp.Or(how.Lease, how.TTL, c.TTL)
	}
	if how.Lease > 0 || how.MaxHold > 0 {
		r.Until = c.Log.At(k.Until())
	}
	tell(c.Began, k, r)
	return k, r
}

// Free releases the lock and records the hold.
func (c *Client) Free(k Held, r history.Record) {
	r.End, r.How = c.Log.Now(), history.Released // before Err: what says now that it is held was held then
	if k.Err() != nil {
		r.How = history.Lost
		r.Early = r.Until == 0 || r.End < r.Until
		if explained, ok := unwrap(k).(explainer); ok && r.Early {
			r.Text = cmp.Or(r.Text, explained.Reason().Error())
		}
	}
	r.Until = c.until(k)
	tell(c.Frees, k, r)
	bound, stop := c.bound()
	defer stop()
	if err := k.Unlock(bound); err != nil {
		r.Text = cmp.Or(r.Text, fmt.Sprintf("unlock: %v", err))
	}
	r.Freed = c.Log.Now()
	tell(func(_ Held, r history.Record) { c.Log.Add(r) }, k, r)
}

// downgrade makes a reader of a writer, whose record it ends: r is that of the reader then.
// If it fails, nothing is held any more.
func (c *Client) downgrade(k Held, d Downgrader, r *history.Record) (ok bool) {
	writer := *r
	writer.Until = c.until(k)
	writer.MinHold = 0       // Only the release of the reader begins it.
	writer.End = c.Log.Now() // Nobody believes in writing from now on.
	writer.How = history.Released
	tell(c.Frees, k, writer)
	bound, stop := c.bound()
	defer stop()
	err := d.Downgrade(bound)
	if err != nil {
		writer.How, writer.Text = history.Lost, fmt.Sprintf("downgrade: %v", err)
		_ = k.Unlock(bound)
	}
	writer.Freed = c.Log.Now()
	c.Log.Add(writer)
	if err != nil {
		return false
	}
	r.Mode = history.Shared
	// The shared hold begins as the exclusive one ends, since no writer comes in between.
	if r.MinHold > 0 { // It still counts from the acquisition of the writer.
		r.Acquired = max(r.Call, r.Acquired)
	}
	r.Call = writer.End
	r.Return = writer.End
	r.Token = k.Token()
	r.Granted = 0
	r.Retries = 0 // The record of the writer has them, and each raises the allowed cost.
	tell(c.Began, k, *r)
	return true
}

// tell gives the records of a hold, one for each name, to whom there is.
func tell(whom func(Held, history.Record), k Held, r history.Record) {
	names := []string{r.Name}
	if s, ok := unwrap(k).(set); ok {
		names = s.names
	}
	for _, r.Name = range names {
		if whom != nil {
			whom(k, r)
		}
	}
}

// until is when the client stops to believe in a lock.
func (c *Client) until(k Held) time.Duration {
	if c.Punctual {
		return max(c.Log.At(k.Until()), c.heard)
	}
	return c.Log.At(k.Until())
}

// Read reads the store's number and records it.
func (c *Client) Read(ctx context.Context, name string, token uint64) history.Record {
	return c.access(ctx, history.Record{Kind: history.Read, Name: name, Token: token})
}

// Write adds one to what was read, under the same token, and records it.
func (c *Client) Write(ctx context.Context, read history.Record) {
	c.access(ctx, history.Record{Kind: history.Write, Name: read.Name, Token: read.Token, Saw: read.Value, Value: read.Value + 1})
}

func (c *Client) access(ctx context.Context, r history.Record) history.Record {
	r.Client = c.Number
	r.Outcome = history.OK
	r.Call = c.Log.Now()
	err := c.Store.Access(ctx, &r)
	r.Return = c.Log.Now()
	if errors.Is(err, ErrStale) {
		r.Outcome = history.Fail
	} else if err != nil {
		r.Outcome, r.Text = history.Unknown, err.Error()
	}
	c.Log.Add(r)
	return r
}
