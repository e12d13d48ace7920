// Package workload has the clients of a chaos run: they take locks, believe in
// them as far as they may, use the store behind them, and record what they did.
//
// The same workloads run on every lock, those of the ladder and the negative
// controls included, so they know nothing of nodes.
package workload

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// Kind is what a client does.
type Kind string

// The workloads.
const (
	Contend Kind = "contend" // read, hold shortly, write: few names, one after the other
	Modify  Kind = "modify"  // read, hold about a TTL long on a Lease, write
	Renew   Kind = "renew"   // holds over many TTLs
	Share   Kind = "share"   // readers, and writers who mostly become readers
	Permit  Kind = "permit"  // permits of semaphores
	Set     Kind = "set"     // two names at a time, in any order
	Once    Kind = "once"    // one try, mostly: for clients that do not live for longer
	Any     Kind = "any"     // locks, shared or not, in all ways that the library has
	MinHold Kind = "minhold" // short holds, shared or not, whose name stays taken after Unlock
	Lead    Kind = "lead"    // stands for election with leader.Run, and resigns after each term of a TTL or two
	Seldom  Kind = "seldom"  // now and then a try of a name of its own, over connections that were idle
	Keep    Kind = "keep"    // holds its one name until the run ends, and writes to the store meanwhile
	Rival   Kind = "rival"   // tries a name of its own, and then one that others keep

	Audit    Kind = "audit"    // holds the first name for longer than calls wait
	Transfer Kind = "transfer" // short holds of one, two or three names out of many
	Nest     Kind = "nest"     // holds the first name while it waits for the last
	Whole    Kind = "whole"    // short holds of all names at once
	Job      Kind = "job"      // a try of all names at once, and a hold that outlasts the tries of its rivals
)

// Mix is the workloads of a plan's clients, one after the other, by its work. From four
// clients on two of them renew: one alone would have its long names for itself. Beside
// readers and sets there is always one who wants the plain lock.
var Mix = map[string][]Kind{
	"": {Contend, Renew, Modify, Renew}, "shared": {Share, Contend, Share}, "sets": {Set, Contend, Set},
	"permits": {Permit}, "once": {Once}, "any": {Any}, fault.MinHoldWork: {MinHold, Contend, MinHold, Share},
	fault.LeaderWork: {Lead, Lead, Lead, Seldom}, fault.MaintenanceWork: {Rival},
	fault.BankWork: {Transfer}, fault.NestedWork: {Nest, Whole, Whole, Whole, Whole, Whole}, fault.DeadlinesWork: {Whole},
	fault.LoopsWork: {Whole, Contend, Contend, Contend, Contend, Contend, Contend, Contend}, fault.CronWork: {Job},
}

// heldForLong ends the names that clients renew over many TTLs.
const heldForLong = "/long"

// Permits is how many a semaphore has, unless the plan says otherwise.
const Permits = 2

// Semaphore is the one beside a name.
func Semaphore(name string) string { return name + "/permits" }

// Client is one worker.
type Client struct {
	Number   int // from 1
	Kind     Kind
	Names    []string
	TTL      time.Duration
	LongTTL  time.Duration // If it is set, the client takes long locks.
	Leases   bool          // All its long locks are leases of the LongTTL, and are held only briefly.
	Routine  bool          // Its plan claims that no held lock is lost.
	Patience time.Duration // of a Lock
	Cancels  bool          // The context of a Lock has no deadline, and is cancelled after the Patience.
	Permits  int           // of each semaphore; 0 for the constant Permits
	Eager    bool          // It does not pause after it has released a lock.
	Features Rarities
	Locker   Locker
	Store    Store
	Log      Sink
	Dice     fault.Dice // its own; they draw to the nanosecond, so that no two clients of a simulation wake at the same time
	// Punctual: contexts of locks end in time here, since no process or machine stops. So
	// the client believes in a lock for as long as it has waited on its context.
	Punctual  bool
	heard     time.Duration // until when it last has
	connected bool          // It has had its private name once, so a majority of the nodes has worked for it.
	// From RestFrom to RestTo, as records have it, it wants nothing.
	RestFrom, RestTo time.Duration
	// If Period is set, the client calls only at Phase, and at multiples of Period after that.
	Period, Phase time.Duration
	// Began, if set, is told of each hold when it begins, and Frees when it is about to be
	// let go: for clients who may not live to record its end.
	Began, Frees func(k Held, r history.Record)
}

// Sink takes records. *history.Log is one. A client asks for Now before it does anything
// that others could see, so that is where a simulation can stop it.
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

// want is what a client is up to in one round.
type want struct {
	How
	kind   Kind
	name   string
	hold   time.Duration
	modify bool // the store's number
	grows  bool // The lock is taken for a TTL, and then extended for the LongTTL.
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
		return false
	case Nest:
		return c.nest(ctx)
	}
	return c.take(ctx, c.compose())
}

// compose draws all of the client's next round.
func (c *Client) compose() want {
	w := c.draw()
	if c.Kind == Any {
		c.vary(&w)
	}
	c.mixKind(&w)
	if c.LongTTL > 0 {
		c.lengthen(&w)
	}
	c.mixOptions(&w)
	c.mixWay(&w)
	return w
}

// take plays a round, and reports whether it got the lock.
func (c *Client) take(ctx context.Context, w want) (held bool) {
	k, r := c.Acquire(ctx, w.name, w.How)
	if k == nil {
		return false
	}
	if w.modify && !w.extends {
		c.modify(ctx, k, w)
	} else {
		if w.Mode == history.Shared {
			c.Read(ctx, w.name, k.Token())
		}
		if w.grows {
			c.grow(ctx, k)
		}
		if w.extends || c.Kind == Any && c.oneIn(8) {
			c.extend(ctx, k, w.hold/2)
		}
		c.use(ctx, k, w.hold)
	}
	mayDowngrade := w.kind == Share && w.Mode == history.Exclusive
	if d, ok := unwrap(k).(Downgrader); ok && mayDowngrade && !c.oneIn(4) && c.holds(k) {
		if !c.downgrade(k, d, &r) {
			return true
		}
		c.use(ctx, k, w.hold)
	}
	c.Free(k, r)
	return true
}

// use holds the lock for a while. The end of the run cuts it short.
func (c *Client) use(ctx context.Context, k Held, d time.Duration) {
	held, stop := context.WithCancel(k.Context())
	defer stop()
	defer context.AfterFunc(ctx, stop)()
	Idle(held, d)
	c.heard = c.Log.Now()
}

// holds says whether the lock is held, when the client gets to look.
func (c *Client) holds(k Held) bool {
	c.Log.Now()
	return k.Err() == nil
}

// modify adds one to the store's number, as a client without the lock's context
// would: it looks at the lock before it writes, and then may be late all the
// same. That is what tokens are for.
func (c *Client) modify(ctx context.Context, k Held, w want) {
	bound, stop := c.bound()
	defer stop()
	r := c.Read(bound, w.name, k.Token())
	if r.Outcome != history.OK {
		return
	}
	if !c.oneIn(2) {
		Idle(bound, w.hold)
	} else {
		// This holder watches its lock, and stops when that is lost.
		c.use(ctx, k, w.hold)
		if k.Err() != nil {
			return
		}
	}
	c.Write(bound, r)
}

// extend asks for more time, after a while. What comes of it, k tells.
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

// bound is for what the end of the run does not cut short. The library has a bound of its own,
// a node timeout; the locks of the ladder have none.
func (c *Client) bound() (context.Context, context.CancelFunc) {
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
