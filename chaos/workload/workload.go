// Package workload implements the clients of a chaos run. Each client acquires locks, relies on them for as long as
// their contract allows, accesses the store that they protect, and records its operations.
//
// Workloads are independent of the nodes, so the same workloads run against every lock implementation, including the
// implementations in package ladder and the negative controls.
package workload

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// Kind selects the behaviour of a client.
type Kind string

// Supported client kinds.
const (
	// Contend briefly holds one of a small number of locks and often updates the store while holding it.
	Contend Kind = "contend"
	// Modify acquires a lease, reads from the store, works for up to about one TTL, and then writes to the store.
	Modify Kind = "modify"
	// Renew holds a lock for several TTLs.
	Renew Kind = "renew"
	// Share acquires shared and exclusive locks, and usually downgrades the exclusive locks.
	Share Kind = "share"
	// Permit acquires semaphore permits.
	Permit Kind = "permit"
	// Set acquires two locks as a multi-lock, listed in random order.
	Set Kind = "set"
	// Once usually makes a single attempt without waiting, as a short-lived client does.
	Once Kind = "once"
	// Any acquires exclusive and shared locks using every method that the library offers.
	Any Kind = "any"
	// MinHold briefly holds exclusive or shared locks that remain unavailable after Unlock.
	MinHold Kind = "minhold"
	// Lead campaigns for leadership with RunGracefully and resigns after each term of one or two TTLs.
	Lead Kind = "lead"
	// Seldom occasionally tries to acquire an uncontended lock over connections that have been idle.
	Seldom Kind = "seldom"
	// Keep holds one lock for the rest of the run and writes to the store while holding it.
	Keep Kind = "keep"
	// Rival tries to acquire an uncontended lock, followed by a lock that a Keep client holds.
	Rival Kind = "rival"

	// Audit holds the first lock for longer than the wait timeout of other calls.
	Audit Kind = "audit"
	// Transfer briefly holds one, two or three locks chosen from a large pool.
	Transfer Kind = "transfer"
	// Nest holds the first lock while waiting for the last lock.
	Nest Kind = "nest"
	// Whole briefly holds all locks simultaneously.
	Whole Kind = "whole"
	// Job tries to acquire all locks together and holds them until the competing clients have made their attempts.
	Job Kind = "job"
	// Challenge competes with the holder of a directed plan. It holds the lock long enough to overlap with any further
	// grant that the holder's release makes possible.
	Challenge Kind = "challenge"
)

// Mix maps a plan's Work field to the kinds assigned to its clients in round-robin order. In the default mix, two of
// every four clients are Renew clients, so that their locks are contended. The mixes for shared locks and multi-locks
// include a client that acquires ordinary locks.
var Mix = map[string][]Kind{
	"": {Contend, Renew, Modify, Renew}, "shared": {Share, Contend, Share}, "sets": {Set, Contend, Set},
	"permits": {Permit}, "once": {Once}, "any": {Any}, fault.MinHoldWork: {MinHold, Contend, MinHold, Share},
	fault.LeaderWork: {Lead, Lead, Lead, Seldom}, fault.MaintenanceWork: {Rival},
	fault.BankWork: {Transfer}, fault.NestedWork: {Nest, Whole, Whole, Whole, Whole, Whole}, fault.DeadlinesWork: {Whole},
	fault.LoopsWork: {Whole, Contend, Contend, Contend, Contend, Contend, Contend, Contend}, fault.CronWork: {Job},
}

// renewedSuffix is the suffix of the names that clients hold for several TTLs.
const renewedSuffix = "/long"

// Permits is the default number of permits in a semaphore. A plan can override it.
const Permits = 2

// Semaphore returns the semaphore name derived from a lock name.
func Semaphore(name string) string { return name + "/permits" }

// Client is a worker that loops for the duration of a run. In each iteration, it generates a random call based on its
// Kind and Features, and then acquires, uses and releases the lock. It records each step in Log.
type Client struct {
	// Number identifies the client. Clients are numbered from 1.
	Number int
	Kind   Kind
	Names  []string
	TTL    time.Duration
	// LongTTL, if set, makes the client acquire long locks.
	LongTTL time.Duration
	// Leases makes the client acquire each long lock as a lease of duration LongTTL and hold it only briefly.
	Leases bool
	// Routine is true if the plan treats the loss of a held lock as a violation.
	Routine bool
	// Patience is the maximum time that a call waits for a lock.
	Patience time.Duration
	// Cancels makes each call use a context that has no deadline and is cancelled once Patience has elapsed.
	Cancels bool
	// Permits is the size of each semaphore. If it is zero, the Permits constant is used.
	Permits int
	// Eager skips the pause after a release and makes a Rival client perform several consecutive attempts.
	Eager    bool
	Features Rarities
	Locker   Locker
	Store    Store
	Log      Sink
	// Dice is the client's source of randomness and must not be shared with another client. Durations are generated
	// with nanosecond resolution so that no two clients in a simulation wake at the same time.
	Dice fault.Dice
	// Punctual is true if no process or machine is ever suspended, in which case a lock's context must be cancelled on
	// time. The history then counts any time spent waiting on the lock's context as time holding the lock.
	Punctual bool
	// contextWatchedUntil is when the client last stopped waiting on the context of a lock.
	contextWatchedUntil time.Duration
	// connected is true once the client has locked its private name, which shows that it has reached a majority.
	connected bool
	// RestFrom and RestTo define an interval, measured from the start of the run, during which the client starts no new
	// iterations.
	RestFrom, RestTo time.Duration
	// Period, if set, restricts the client to making calls at time Phase and at multiples of Period after it.
	Period, Phase time.Duration
	// Hold, if set, makes the client the holder of a directed plan. It makes a single call, at time Phase, and unlocks
	// after this time.
	Hold time.Duration
	// Began, if set, is called when the client starts holding a lock. Frees, if set, is called just before the lock is
	// released. These hooks allow the caller to record the locks held by a client that is killed.
	Began, Frees func(lock Held, r history.Record)
	// FinishWork, if set, is called before the client releases the named lock. The client relies on the lock until the
	// call returns. If the result is false, the client never unlocks it.
	FinishWork func(name string) (unlocks bool)
}

// Sink receives a client's records. It is implemented by *history.Log. A client calls Now before each externally
// visible action, so a simulation can suspend the client by blocking in Now.
type Sink interface {
	At(time.Time) time.Duration
	Now() time.Duration
	Add(history.Record)
}

// Run runs the workload until ctx is cancelled and returns once the client no longer holds any locks.
func (c *Client) Run(ctx context.Context) {
	if c.Hold > 0 {
		c.holdOnce(ctx)
		return
	}
	for ctx.Err() == nil {
		if now := c.Log.Now(); now >= c.RestFrom && now < c.RestTo {
			Idle(ctx, c.RestTo-now+c.Dice.Between(0, c.TTL/20))
			continue
		}
		if c.Period > 0 {
			c.runScheduledRound(ctx)
			continue
		}
		if held := c.runRound(ctx); held && c.Eager {
			continue // A call that fails may take no time, so even an eager client pauses after it.
		}
		Idle(ctx, c.Dice.Between(c.TTL/200, c.TTL/20))
	}
}

// roundPlan describes a round, which in this package is one iteration of a client's loop: which lock the client
// acquires, with which options, and what it does while holding the lock.
type roundPlan struct {
	How
	kind Kind
	name string
	hold time.Duration
	// modify is true if the client increments the counter in the store.
	modify bool
	// extendsToLongTTL is true if the lock is acquired for one TTL and then extended for LongTTL.
	extendsToLongTTL bool
}

// runRound acquires a lock, uses it, and releases it. It reports whether an eager client may continue immediately.
func (c *Client) runRound(ctx context.Context) (held bool) {
	switch c.Kind {
	case Lead:
		c.campaign(ctx)
		return false
	case Seldom:
		c.lockPrivateName(ctx)
		Idle(ctx, c.Dice.Between(c.TTL/8, c.TTL/2))
		return false
	case Keep:
		c.holdUntilCancelled(ctx)
		return false
	case Rival:
		c.lockPrivateName(ctx)
		c.tryHeldLock(ctx)
		for c.Eager && ctx.Err() == nil && !c.oneIn(8) {
			c.tryHeldLock(ctx)
		}
		return false
	case Nest:
		return c.lockNested(ctx)
	}
	return c.executeRound(ctx, c.planRound())
}

// planRound generates the client's next round, with all its features and options.
func (c *Client) planRound() roundPlan {
	round := c.generateBasicRound()
	if c.Kind == Any {
		c.randomizeCall(&round)
	}
	c.applyLockTypeFeatures(&round)
	if c.LongTTL > 0 {
		c.makeLongLock(&round)
	}
	c.applyOptionFeatures(&round)
	c.applyCallFeatures(&round)
	return round
}

// executeRound runs a generated round and reports whether the lock was acquired.
func (c *Client) executeRound(ctx context.Context, round roundPlan) (held bool) {
	lock, r := c.Acquire(ctx, round.name, round.How)
	if lock == nil {
		return false
	}
	if round.modify && !round.extends {
		c.modify(ctx, lock, round)
	} else {
		if round.Mode == history.Shared {
			c.Read(ctx, round.name, lock.Token())
		}
		if round.extendsToLongTTL {
			c.extendToLongTTL(ctx, lock)
		}
		if round.extends || c.Kind == Any && c.oneIn(8) {
			c.extend(ctx, lock, round.hold/2)
		}
		c.holdFor(ctx, lock, round.hold)
	}
	mayDowngrade := round.kind == Share && round.Mode == history.Exclusive
	if d, ok := unwrap(lock).(Downgrader); ok && mayDowngrade && !c.oneIn(4) && c.holds(lock) {
		if !c.downgrade(lock, d, &r) {
			return true
		}
		c.holdFor(ctx, lock, round.hold)
	}
	c.Free(lock, r)
	return true
}

// holdFor holds the lock for d, or until ctx or the lock's context is cancelled.
func (c *Client) holdFor(ctx context.Context, lock Held, d time.Duration) {
	held, stop := context.WithCancel(lock.Context())
	defer stop()
	defer context.AfterFunc(ctx, stop)()
	Idle(held, d)
	c.contextWatchedUntil = c.Log.Now()
}

// holds reports whether the lock is still held. It first calls Now, which blocks while a simulated process is stopped.
func (c *Client) holds(lock Held) bool {
	c.Log.Now()
	return lock.Err() == nil
}

// modify reads the counter in the store, works for a while, and writes the incremented value. Half of the time it
// ignores the lock meanwhile. Otherwise it checks the lock before writing, but the write may still arrive too late.
// Fencing tokens must protect the store in both cases.
func (c *Client) modify(ctx context.Context, lock Held, round roundPlan) {
	callCtx, stop := c.boundedContext()
	defer stop()
	r := c.Read(callCtx, round.name, lock.Token())
	if r.Outcome != history.OK {
		return
	}
	if !c.oneIn(2) {
		Idle(callCtx, round.hold)
	} else {
		// This holder watches its lock, and stops if the lock is lost.
		c.holdFor(ctx, lock, round.hold)
		if lock.Err() != nil {
			return
		}
	}
	c.Write(callCtx, r)
}

// extend holds the lock for a while and then extends it. Errors are ignored, because lock.Until and lock.Err show the
// result.
func (c *Client) extend(ctx context.Context, lock Held, after time.Duration) {
	c.holdFor(ctx, lock, after)
	callCtx, stop := context.WithTimeout(ctx, c.TTL)
	defer stop()
	if e, ok := unwrap(lock).(extender); ok && c.oneIn(2) {
		_ = e.Extend(callCtx)
	} else if ok {
		_ = e.ExtendFor(callCtx, c.TTL)
	}
}

// boundedContext returns a context for a call that must outlast the end of the run. The timeout is for the locks of
// package ladder, which unlike the library have no node timeout.
func (c *Client) boundedContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), 4*c.TTL)
}

func (c *Client) oneIn(n int) bool { return c.Dice.OneIn(n) }

// Idle sleeps for d or until ctx is cancelled.
func Idle(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
