// Package workload has the clients of a chaos run. They take locks, rely on each lock for as long as its contract
// allows, access the store that the locks protect, and record what they did.
//
// The same workloads run on every lock implementation, including those of package ladder and the negative controls. So
// the workloads know nothing about nodes.
package workload

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// Kind is what a client does.
type Kind string

// These are the kinds of clients.
const (
	// Contend holds one of a few names briefly, and often updates the store meanwhile.
	Contend Kind = "contend"
	// Modify takes a lease, reads the store, works for up to about a TTL, and writes.
	Modify Kind = "modify"
	// Renew holds a lock for several TTLs.
	Renew Kind = "renew"
	// Share takes shared locks, and exclusive locks that it usually downgrades.
	Share Kind = "share"
	// Permit takes permits of semaphores.
	Permit Kind = "permit"
	// Set takes two names at once, in random order.
	Set Kind = "set"
	// Once usually makes a single attempt without waiting, as a short-lived client does.
	Once Kind = "once"
	// Any takes exclusive and shared locks in all the ways that the library offers.
	Any Kind = "any"
	// MinHold briefly holds exclusive or shared locks whose names stay taken after Unlock.
	MinHold Kind = "minhold"
	// Lead stands for election with leader.Run, and resigns after each term of a TTL or two.
	Lead Kind = "lead"
	// Seldom tries a private name now and then, over connections that have been idle.
	Seldom Kind = "seldom"
	// Keep holds one name until the run ends, and writes to the store meanwhile.
	Keep Kind = "keep"
	// Rival tries a private name, and then a name that a Keep client holds.
	Rival Kind = "rival"

	// Audit holds the first name for longer than other calls wait.
	Audit Kind = "audit"
	// Transfer briefly holds one, two or three names out of many.
	Transfer Kind = "transfer"
	// Nest holds the first name while it waits for the last.
	Nest Kind = "nest"
	// Whole briefly holds all names at once.
	Whole Kind = "whole"
	// Job tries all names at once, and holds them until its rivals have made their attempts.
	Job Kind = "job"
)

// Mix maps the Work of a plan to the kinds that its clients get in turn. The default has two Renew clients among four,
// so that they compete for their names. The mixes with shared locks and with sets include a client that takes plain
// locks.
var Mix = map[string][]Kind{
	"": {Contend, Renew, Modify, Renew}, "shared": {Share, Contend, Share}, "sets": {Set, Contend, Set},
	"permits": {Permit}, "once": {Once}, "any": {Any}, fault.MinHoldWork: {MinHold, Contend, MinHold, Share},
	fault.LeaderWork: {Lead, Lead, Lead, Seldom}, fault.MaintenanceWork: {Rival},
	fault.BankWork: {Transfer}, fault.NestedWork: {Nest, Whole, Whole, Whole, Whole, Whole}, fault.DeadlinesWork: {Whole},
	fault.LoopsWork: {Whole, Contend, Contend, Contend, Contend, Contend, Contend, Contend}, fault.CronWork: {Job},
}

// renewedSuffix is the suffix of the names that clients hold for several TTLs.
const renewedSuffix = "/long"

// Permits is the number of permits of a semaphore, unless the plan says otherwise.
const Permits = 2

// Semaphore returns the name of the semaphore that belongs to a lock name.
func Semaphore(name string) string { return name + "/permits" }

// Client is one worker, which plays rounds until the run ends. In each round it draws a call according to its Kind and
// Features, takes the lock, uses it and releases it. It records each step in its Log.
type Client struct {
	// Number identifies the client, and counts from 1.
	Number int
	Kind   Kind
	Names  []string
	TTL    time.Duration
	// LongTTL, if set, makes the client take long locks.
	LongTTL time.Duration
	// Leases makes every long lock a lease of the LongTTL that is held only briefly.
	Leases bool
	// Routine is true if the plan claims that no held lock is lost.
	Routine bool
	// Patience is how long a call waits for a lock.
	Patience time.Duration
	// Cancels gives each call a context without a deadline, which is cancelled after the Patience.
	Cancels bool
	// Permits is the size of each semaphore. Zero means the constant Permits.
	Permits int
	// Eager omits the pause after a release, and makes a Rival try several times in a row.
	Eager    bool
	Features Rarities
	Locker   Locker
	Store    Store
	Log      Sink
	// Dice must not be shared with another client. Durations are drawn to the nanosecond, so that no two clients of a
	// simulation wake at the same time.
	Dice fault.Dice
	// Punctual is true if no process or machine is ever stopped, so that the context of a lock must end on time. The
	// client then relies on a lock for as long as it has waited on the lock's context.
	Punctual bool
	// contextWatchedUntil is when the client last stopped waiting on the context of a lock.
	contextWatchedUntil time.Duration
	// connected is true once the client has locked its private name, which shows that it has reached a majority.
	connected bool
	// RestFrom and RestTo are the times in the history between which the client begins no round.
	RestFrom, RestTo time.Duration
	// If Period is set, the client calls only at Phase, and at multiples of Period after that.
	Period, Phase time.Duration
	// Began, if set, is called when a hold begins. Frees, if set, is called just before the release. They let the
	// caller record the holds of a client that is killed.
	Began, Frees func(k Held, r history.Record)
}

// Sink receives the records of a client. *history.Log implements it. A client calls Now before each action that others
// could observe, so a simulation can stop the client by blocking in Now.
type Sink interface {
	At(time.Time) time.Duration
	Now() time.Duration
	Add(history.Record)
}

// Run works until ctx ends, and returns when nothing is held any more.
func (c *Client) Run(ctx context.Context) {
	for ctx.Err() == nil {
		if now := c.Log.Now(); now >= c.RestFrom && now < c.RestTo {
			Idle(ctx, c.RestTo-now+c.Dice.Between(0, c.TTL/20))
			continue
		}
		if c.Period > 0 {
			c.roundOnSchedule(ctx)
			continue
		}
		if held := c.round(ctx); held && c.Eager {
			continue // A call that fails may take no time, so even an eager client pauses after it.
		}
		Idle(ctx, c.Dice.Between(c.TTL/200, c.TTL/20))
	}
}

// roundPlan describes one round of a client: which lock it takes, how, and what it does while holding the lock.
type roundPlan struct {
	How
	kind Kind
	name string
	hold time.Duration
	// modify is true if the client increments the number in the store.
	modify bool
	// grows is true if the lock is taken for a TTL, and then extended for the LongTTL.
	grows bool
}

// round acquires one name, uses it, and releases it. It reports whether an eager client may go on at once.
func (c *Client) round(ctx context.Context) (held bool) {
	switch c.Kind {
	case Lead:
		c.standForElection(ctx)
		return false
	case Seldom:
		c.takePrivateName(ctx)
		Idle(ctx, c.Dice.Between(c.TTL/8, c.TTL/2))
		return false
	case Keep:
		c.keep(ctx)
		return false
	case Rival:
		c.takePrivateName(ctx)
		c.tryKeptName(ctx)
		for c.Eager && ctx.Err() == nil && !c.oneIn(8) {
			c.tryKeptName(ctx)
		}
		return false
	case Nest:
		return c.nest(ctx)
	}
	return c.take(ctx, c.planRound())
}

// planRound draws the client's next round, with all its features and options.
func (c *Client) planRound() roundPlan {
	round := c.drawBasicRound()
	if c.Kind == Any {
		c.vary(&round)
	}
	c.mixKind(&round)
	if c.LongTTL > 0 {
		c.lengthen(&round)
	}
	c.mixOptions(&round)
	c.mixWay(&round)
	return round
}

// take plays a round, and reports whether it got the lock.
func (c *Client) take(ctx context.Context, round roundPlan) (held bool) {
	k, r := c.Acquire(ctx, round.name, round.How)
	if k == nil {
		return false
	}
	if round.modify && !round.extends {
		c.modify(ctx, k, round)
	} else {
		if round.Mode == history.Shared {
			c.Read(ctx, round.name, k.Token())
		}
		if round.grows {
			c.grow(ctx, k)
		}
		if round.extends || c.Kind == Any && c.oneIn(8) {
			c.extend(ctx, k, round.hold/2)
		}
		c.use(ctx, k, round.hold)
	}
	mayDowngrade := round.kind == Share && round.Mode == history.Exclusive
	if d, ok := unwrap(k).(Downgrader); ok && mayDowngrade && !c.oneIn(4) && c.holds(k) {
		if !c.downgrade(k, d, &r) {
			return true
		}
		c.use(ctx, k, round.hold)
	}
	c.Free(k, r)
	return true
}

// use holds the lock for d, or until the lock's context or ctx ends.
func (c *Client) use(ctx context.Context, k Held, d time.Duration) {
	held, stop := context.WithCancel(k.Context())
	defer stop()
	defer context.AfterFunc(ctx, stop)()
	Idle(held, d)
	c.contextWatchedUntil = c.Log.Now()
}

// holds reports whether the lock is still held. It first calls Now, which blocks while a simulated process is stopped.
func (c *Client) holds(k Held) bool {
	c.Log.Now()
	return k.Err() == nil
}

// modify reads the number in the store, works for a while, and writes the number plus one. Half of the time it ignores
// the lock meanwhile. Otherwise it checks the lock before writing, but the write may still come too late. Fencing
// tokens must protect the store in both cases.
func (c *Client) modify(ctx context.Context, k Held, round roundPlan) {
	bound, stop := c.boundedContext()
	defer stop()
	r := c.Read(bound, round.name, k.Token())
	if r.Outcome != history.OK {
		return
	}
	if !c.oneIn(2) {
		Idle(bound, round.hold)
	} else {
		// This holder watches its lock, and stops when that is lost.
		c.use(ctx, k, round.hold)
		if k.Err() != nil {
			return
		}
	}
	c.Write(bound, r)
}

// extend holds the lock for a while and then extends it. Errors are ignored, because k.Until and k.Err show the result.
func (c *Client) extend(ctx context.Context, k Held, after time.Duration) {
	c.use(ctx, k, after)
	bound, stop := context.WithTimeout(ctx, c.TTL)
	defer stop()
	if e, ok := unwrap(k).(extender); ok && c.oneIn(2) {
		_ = e.Extend(bound)
	} else if ok {
		_ = e.ExtendFor(bound, c.TTL)
	}
}

// boundedContext returns a context for a call that must outlast the end of the run. The timeout is for the locks of
// package ladder, which unlike the library have no node timeout.
func (c *Client) boundedContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), 4*c.TTL)
}

func (c *Client) oneIn(n int) bool { return c.Dice.OneIn(n) }

// Idle sleeps for d, or until ctx ends.
func Idle(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
