package sim

import (
	"cmp"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// waitingPlan makes a plan in which callers have to wait and little else is wrong, so that
// progress is judged by its tightest bounds. Other plans seldom have such times.
func waitingPlan(seed uint64) fault.Plan {
	d := newDraft("sim", seed, 18, 400*time.Millisecond, []int{5, 5, 3}, 6, "none")
	d.Calm = true
	themes := []func(){d.eager, d.longPartition, d.eager, d.manyPermits, d.longPartition, d.bank, d.nested, d.deadlines}
	themes[seed/10%uint64(len(themes))]()
	d.Patience = cmp.Or(d.Patience, d.Duration) // A caller that gives up soon neither starves for long nor blocks others for long.
	return d.Plan
}

// eager has clients that never pause.
func (d *draft) eager() {
	d.Eager = true
	d.Names = 1
	d.Plan = d.WithWork(fault.Pick(d.Dice, "", "shared", "permits", "sets", "sets", "any"))
	if d.Work == "sets" && d.IntN(2) == 0 {
		d.withTTLInUse() // Many holds outlast a long reservation then.
	}
	d.Duration = 3 * d.TTL
}

// manyPermits has more clients than a semaphore of 100 permits can serve, in a few processes.
func (d *draft) manyPermits() {
	d.Work = "permits"
	d.Permits = 100
	d.Names = 1
	d.Nodes = 3
	d.Clients = 120 + d.IntN(60)
	d.Share = 20 + d.IntN(40)
	d.Eager = d.IntN(2) == 0
	d.Duration = 3 * d.TTL / 2
}

// longPartition lets the first client reach only a minority, for much longer than its keys live.
// Mostly a node is down too, so that the others need one of those that it reaches.
func (d *draft) longPartition() {
	d.Share = 1
	d.Names = 1
	d.Clients = max(d.Clients, 5) // The first has to be waiting when the partition begins.
	d.Duration = 7 * d.TTL
	d.Plan = d.WithWork(fault.Pick(d.Dice, "", "shared", "shared", "permits", "sets", "any"))
	unreached := d.Order(d.Nodes)[:d.Nodes/2+1]
	part := fault.Fault{At: d.Between(d.TTL/4, d.TTL/2), For: 6 * d.TTL, Kind: fault.Part, Client: 1, Nodes: fault.Sorted(unreached)}
	d.Plan = fault.With(d.Plan, part)
	if d.IntN(4) > 0 {
		down := fault.Fault{At: d.Between(d.TTL/8, d.TTL), For: 6 * d.TTL, Kind: fault.Pick(d.Dice, fault.Cut, fault.KillKeep), Nodes: unreached[:1]}
		d.Plan = fault.With(d.Plan, down)
	}
}

// withTTLInUse gives the plan a TTL of some seconds. Reservations do not grow with the TTL, and a short one would hide it if they did.
func (d *draft) withTTLInUse() {
	d.TTL *= time.Duration(14 + d.IntN(6))
	d.MaxTTL = d.TTL
}

// bank has transfers between ten accounts, one of which is held for long. Most clients soon wait for that one.
func (d *draft) bank() {
	d.withTTLInUse()
	d.Work = fault.BankWork
	d.Names = 11
	d.Nodes = 3
	d.Clients = 20 + d.IntN(10)
	d.Share = 1 + d.IntN(d.Clients)
	d.Patience = d.TTL / 3
	d.Duration = d.TTL
}

// nested has one client that takes two names one after the other, and five that take them as a set.
func (d *draft) nested() {
	d.withTTLInUse()
	d.Work = fault.NestedWork
	d.Names = 2
	d.Clients = 6
	d.Eager = true
	d.Duration = d.TTL
}

// deadlines has far more calls for a name or a set than can be served. They give up at intervals below a round trip,
// so the first in line is always about to leave.
func (d *draft) deadlines() {
	d.Work = fault.DeadlinesWork
	d.Nodes = 3
	d.Share = fault.Pick(d.Dice, 120, 60, 40)
	// The last client has a Locker of its own. That has never waited, so it does not hand the name over.
	d.Clients = 121
	d.Cancel = d.IntN(2) == 0
	d.Patience = 90 * time.Millisecond // That is 20 round trips, and too long for newcomers to get ahead.
	d.TTL = 500 * time.Millisecond
	d.MaxTTL = d.TTL
	d.Duration = 3 * d.TTL / 2
}
