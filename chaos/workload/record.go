package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/redlock"
)

// Held is an acquired lock. It is implemented by *redlock.Lock.
type Held interface {
	Context() context.Context
	Until() time.Time
	Err() error
	Token() uint64
	Unlock(context.Context) error
}

// Downgrader is implemented by an exclusive [Held] lock that can be converted to a shared lock.
type Downgrader interface{ Downgrade(context.Context) error }

// extender is a Held whose validity can be extended.
type extender interface {
	Extend(context.Context) error
	ExtendFor(context.Context, time.Duration) error
}

// explainer is a Held that reports why the lock is no longer held.
type explainer interface{ Reason() error }

// How holds the options for a single lock acquisition.
type How struct {
	// Lease is the duration of a lock that is not renewed. If it is zero, the lock is renewed automatically.
	Lease time.Duration
	// TTL is the TTL of an automatically renewed lock. If it is zero, the Locker's TTL is used.
	TTL  time.Duration
	Mode history.Mode
	// Permits is the size of the semaphore if Mode is history.Permit.
	Permits int
	// With lists additional lock names to acquire together with the first, as an exclusive multi-lock.
	With []string
	// Joined acquires the multi-lock through two Lockers.
	Joined bool
	// Try makes a single attempt without waiting.
	Try  bool
	Fair bool
	// FailOnNoQuorum sets the lock option of the same name.
	FailOnNoQuorum bool
	// MaxHold, MinHold and Wait set the lock options of the same names, unless they are zero.
	MaxHold time.Duration
	MinHold time.Duration
	Wait    time.Duration
	// Patience, if set, overrides Client.Patience.
	Patience time.Duration
	Way      Way
	// Pause simulates the time that an application spends between the steps of Way, such as Detach and Resume.
	Pause time.Duration

	// extends is true if the holder will extend the lock.
	extends bool
	// granted, if set, receives the time at which a Moved lock was first acquired.
	granted *time.Time
	// opened, if set, receives the time at which the Locker for a call through Brief was ready.
	opened *time.Time
	// failed, if set, receives the time at which a call through Brief failed, before its Locker is closed.
	failed *time.Time
	// retries, if set, counts how often Resume was repeated for a Moved lock.
	retries *int
}

// Locker acquires locks for a client. Its Refused method reports whether an error from Lock means that another client
// holds the lock, as opposed to the nodes failing to respond.
type Locker interface {
	Lock(ctx context.Context, name string, how How) (Held, error)
	Refused(err error) bool
}

// Acquire acquires a lock and returns it with an incomplete record that the caller must pass to Free. On failure, it
// records the attempt and returns a nil lock.
//
// If the lock has a Lease or a MaxHold, the record's Until field is the earliest time at which the lock may expire.
// Free uses this time to detect a lock that was lost early, and then overwrites it.
func (c *Client) Acquire(ctx context.Context, name string, how How) (Held, history.Record) {
	r := history.Record{Client: c.Number, Name: name, Mode: how.Mode, Permits: how.Permits, Once: how.Try}
	if len(how.With) > 0 {
		r.Names = append([]string{name}, how.With...)
		r.Set = len(r.Names)
	}
	r.Features = how.features()
	how.granted = new(time.Time)
	how.opened = new(time.Time)
	how.failed = new(time.Time)
	how.retries = &r.Retries
	waitCtx, stop := c.withWaitTimeout(ctx, cmp.Or(how.Patience, c.Patience))
	defer stop()
	r.Timeout = how.contextTimeout(waitCtx)
	r.Call = c.Log.Now()
	lock, err := c.Locker.Lock(waitCtx, name, how)
	// The time is read first, because the client relies on the lock from this moment.
	r.Return = c.Log.Now()
	if !how.granted.IsZero() {
		r.Granted = c.Log.At(*how.granted)
	}
	if !how.opened.IsZero() {
		r.Opened = c.Log.At(*how.opened)
	}
	if !how.failed.IsZero() {
		r.Failed = c.Log.At(*how.failed)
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
	r.Token = lock.Token()
	r.MinHold = how.MinHold
	hasKnownValidity := how.MaxHold == 0 && how.Way == Plain && !how.Joined && c.Kind != Any
	if how.MinHold > 0 && c.Punctual && hasKnownValidity {
		// The validity counts from just before the acquisition, so Until reveals that time. This does not work for a
		// client that may have been stopped, whose lock may have been renewed since.
		r.Acquired = c.Log.At(lock.Until()) - cmp.Or(how.Lease, how.TTL, c.TTL)
	}
	if how.Lease > 0 || how.MaxHold > 0 {
		r.Until = c.Log.At(lock.Until())
	}
	reportHold(c.Began, lock, r)
	return lock, r
}

// Free releases the lock and records the period for which it was held.
func (c *Client) Free(lock Held, r history.Record) {
	unlocks := c.FinishWork == nil || c.FinishWork(r.Name)
	// The time is read before Err is called. If Err then returns nil, the lock was still held at that time.
	r.End = c.Log.Now()
	r.How = history.Released
	if hasEnded(lock) {
		r.How = history.Lost
		r.Early = r.Until == 0 || r.End < r.Until
		if explained, ok := unwrap(lock).(explainer); ok && r.Early {
			r.Text = cmp.Or(r.Text, explained.Reason().Error())
		}
	}
	r.Until = c.reliedUntil(lock)
	if unlocks {
		reportHold(c.Frees, lock, r)
		callCtx, stop := c.boundedContext()
		defer stop()
		if err := lock.Unlock(callCtx); err != nil {
			r.Text = cmp.Or(r.Text, fmt.Sprintf("unlock: %v", err))
		}
		r.Freed = c.Log.Now()
	}
	reportHold(func(_ Held, r history.Record) { c.Log.Add(r) }, lock, r)
}

// hasEnded reports whether a holder may no longer rely on its lock. Close only asks the holder to stop, so the lock
// then lasts until it expires.
func hasEnded(lock Held) bool {
	err := lock.Err()
	if errors.Is(err, redlock.ErrClosed) {
		return !time.Now().Before(lock.Until())
	}
	return err != nil
}

// downgrade turns an exclusive lock into a shared lock. It records the exclusive hold, and changes r into the record of
// the shared hold. If the downgrade fails, it releases the lock and returns false.
func (c *Client) downgrade(lock Held, d Downgrader, r *history.Record) (ok bool) {
	writer := *r
	writer.Until = c.reliedUntil(lock)
	// The MinHold takes effect only when the shared lock is released.
	writer.MinHold = 0
	// The client no longer relies on exclusive access from this moment.
	writer.End = c.Log.Now()
	writer.How = history.Released
	reportHold(c.Frees, lock, writer)
	callCtx, stop := c.boundedContext()
	defer stop()
	err := d.Downgrade(callCtx)
	if err != nil {
		writer.How = history.Lost
		writer.Text = fmt.Sprintf("downgrade: %v", err)
		_ = lock.Unlock(callCtx)
	}
	writer.Freed = c.Log.Now()
	c.Log.Add(writer)
	if err != nil {
		return false
	}
	r.Mode = history.Shared
	// The shared hold begins as the exclusive one ends, since no writer comes in between.
	if r.MinHold > 0 {
		// The MinHold still counts from the acquisition of the exclusive lock.
		r.Acquired = max(r.Call, r.Acquired)
	}
	r.Call = writer.End
	r.Return = writer.End
	r.Token = lock.Token()
	r.Granted = 0
	r.Timeout = 0
	r.Opened = 0
	// The exclusive hold has recorded the retries. Counting them twice would raise the allowed cost.
	r.Retries = 0
	reportHold(c.Began, lock, *r)
	return true
}

// reportHold calls report with one record for each name of a hold. It does nothing if report is nil.
func reportHold(report func(Held, history.Record), lock Held, r history.Record) {
	if report == nil {
		return
	}
	s, isSet := unwrap(lock).(multiLock)
	if !isSet {
		report(lock, r)
		return
	}
	for i, member := range s.Locks() {
		r.Name = s.names[i]
		r.Token = member.Token() // A joined set has one token for each Locker.
		report(lock, r)
	}
}

// reliedUntil returns the time until which the client relies on a lock.
func (c *Client) reliedUntil(lock Held) time.Duration {
	if c.Punctual {
		return max(c.Log.At(lock.Until()), c.contextWatchedUntil)
	}
	return c.Log.At(lock.Until())
}

// Read reads the counter for name from the store and records the access.
func (c *Client) Read(ctx context.Context, name string, token uint64) history.Record {
	return c.access(ctx, history.Record{Kind: history.Read, Name: name, Token: token})
}

// Write stores the value from read plus one, using the same fencing token, and records the access.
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
		r.Outcome = history.Unknown
		r.Text = err.Error()
	}
	c.Log.Add(r)
	return r
}
