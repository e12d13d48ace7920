package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// episode adds faults that belong together, from a time on, and returns when they are over. Independent faults would
// hardly ever come in such an order.
type episode func(at time.Duration) (ends time.Duration)

// drawEpisodes draws up to two episodes, one after the other, and then faults that may fall into any of them.
func (d *draft) drawEpisodes() {
	at := d.Between(d.TTL/3, d.TTL)
	hasBackground := !d.OneIn(3)
	if d.Leases {
		hasBackground = d.OneIn(3) // Beside a loss of data, any other fault excuses a lease that comes back.
	}
	if hasBackground && d.OneIn(3) {
		at = d.missFirstGrants() + d.Upto(d.TTL)
	}
	for range fault.Pick(d.Dice, 0, 1, 1, 1, 1, 1, 2, 2) {
		at = fault.Pick(d.Dice, d.episodes()...)(at) + d.Between(d.TTL/10, 2*d.TTL)
	}
	d.Duration = max(3*d.TTL, at+d.TTL)
	if d.Work == "once" { // Quarantines have to end by the same clients.
		d.Duration += 2*d.MaxTTL + time.Second
	}
	if hasBackground {
		d.drawBackground()
	}
	if d.LongTTL == 0 {
		d.drawTTLs()
	} else if d.OneIn(6) {
		d.addFaults(fault.Fault{At: d.Upto(d.Duration), Kind: fault.SetMaxTTL, By: d.Between(d.TTL, 3*d.TTL/2).Truncate(time.Millisecond)})
	}
}

// episodes returns those that the plan can have. An episode that is listed twice is twice as likely.
func (d *draft) episodes() []episode {
	all := []episode{
		d.random, d.random, d.burst, d.burst, d.burst, d.ambush, d.ambush,
		d.restartInTurn, d.restartMost, d.restartBesideSilence, d.longPartition, d.closeLockers, d.loseClients,
	}
	switch {
	case d.Leases:
		all = append(all, d.closeLockers, d.loseClients, d.loseClients, d.restoreInTurn, d.restoreInTurn, d.restoreInTurn, d.restoreInTurn)
	case d.LongTTL > 0:
		all = append(all, d.restartMost, d.forgetBehindHolders, d.forgetBehindHolders, d.forgetBehindHolders)
		all = append(all, d.emptyInTurn, d.emptyInTurn, d.emptyInTurn, d.emptyInTurn)
	default:
		all = append(all, d.random, d.random, d.random, d.random, d.randomOnMinority, d.randomOnMinority, d.forgetBetweenSilences, d.forgetBetweenSilences)
	}
	if d.Tier == "sim" {
		all = append(all, d.failOverUnderHolder)
	}
	if d.Eviction != "" {
		all = append(all, d.evictMost, d.evictMost)
	}
	if d.Tier == "stack" && d.LongTTL > 0 && !d.Leases {
		all = append(all, slices.Repeat([]episode{d.evictBehindHolders}, 8)...) // Few plans of this tier can be played.
	}
	return all
}

// drawBackground adds some of what needs no time of its own: faults of the network and of clients, suspensions of
// the clients' machine, and clocks of different speeds.
func (d *draft) drawBackground() {
	if d.OneIn(3) {
		kinds := slices.DeleteFunc(d.someKinds(), func(k fault.Kind) bool { return !k.OfNetwork() && !k.OfClient() })
		d.addFaults(fault.Generate(d.Plan, kinds, false).Faults...)
	}
	if d.OneIn(2) && !orderly(d.Plan) { // In an orderly plan tokens depend on who can be asked.
		d.Plan = d.WithParts()
	}
	if d.Tier != "sim" {
		return
	}
	if d.OneIn(8) {
		for range 1 + d.IntN(4) {
			d.addFaults(d.Nap(d.Between(d.Duration/10, d.Duration*9/10), d.TTL))
		}
	}
	if d.OneIn(2) {
		d.Plan = d.WithRates()
	}
}

// drawTTLs varies the times of a plan that has no long locks.
func (d *draft) drawTTLs() {
	switch d.IntN(8) {
	case 0: // With TTLs as they are in use, pauses that are not a part of them are short.
		d.Plan = d.Slower(5 + d.IntN(40))
	case 1:
		d.MaxTTL += d.Upto(d.TTL).Truncate(time.Millisecond)
	case 2: // Nobody uses the fleet for a while.
		d.Rest = d.Between(d.TTL, 4*d.TTL)
		d.Duration += d.Rest
	case 3:
		d.forgetAtRest()
	}
	d.Plan = d.WithTTLs()
}

// forgetAtRest replaces the faults: most nodes forget while nobody wants anything. That lasts until they must vote
// again, so that the next who wants a name must have it at once.
func (d *draft) forgetAtRest() {
	if d.Work == "once" || !d.OneIn(3) { // Clients that live for one lock are not there to notice.
		return
	}
	d.Faults = nil
	d.Rest = 3*d.TTL + stage.Settling + stage.Voting(d.Plan)
	d.Duration = (d.Rest + 2*d.TTL) * 3 / 2 // A third of it goes before the rest.
	d.add(fault.Pick(d.Dice, fault.Flush, fault.KillEmpty, fault.KillKeep), d.Duration/3+d.TTL, d.TTL/2, d.most()...)
}

// independentKinds returns the faults that may come at any time. A new MaxTTL has to suit the TTLs of the plan.
func (d *draft) independentKinds() []fault.Kind {
	return slices.DeleteFunc(Kinds(d.Tier), func(k fault.Kind) bool { return k == fault.SetMaxTTL })
}

// someKinds draws two kinds of faults or more.
func (d *draft) someKinds() []fault.Kind {
	kinds := d.independentKinds()
	if d.OneIn(2) { // A jump voids C1.
		kinds = slices.DeleteFunc(kinds, func(k fault.Kind) bool { return !k.Inside() })
	}
	if d.OneIn(4) { // Where no node forgets, clocks may be far apart.
		kinds = slices.DeleteFunc(kinds, fault.Kind.Forgets)
	}
	d.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	return kinds[:2+d.IntN(len(kinds)-1)]
}

// randomFaults draws independent faults of some kinds, for some time.
func (d *draft) randomFaults(at, length time.Duration, kinds []fault.Kind) (faults []fault.Fault, ends time.Duration) {
	stretch := d.Plan
	stretch.Seed = d.Uint64()
	stretch.Duration = length
	faults = fault.Generate(stretch, kinds, true).Faults
	ends = at
	for i := range faults {
		f := &faults[i]
		f.At += at - stretch.Duration/10 // The beginning of a generated plan is calm.
		ends = max(ends, f.At+f.For+d.TTL/2)
	}
	return faults, ends
}

// burst has a few faults of one kind, so that each kind often meets calls that no other fault has hindered.
func (d *draft) burst(at time.Duration) (ends time.Duration) {
	faults, ends := d.randomFaults(at, 3*d.TTL, []fault.Kind{fault.Pick(d.Dice, d.independentKinds()...)})
	d.addFaults(faults...)
	return ends
}

// ambush has three faults, one after the other, each of which hits a node in the middle of a request.
func (d *draft) ambush(at time.Duration) (ends time.Duration) {
	for range 3 {
		op := fault.Pick(d.Dice, fault.Acquire, fault.Acquire, fault.Extend, fault.Release)
		f := fault.Fault{
			At: at, For: d.Between(d.TTL/20, d.TTL/2),
			Kind: fault.Pick(d.Dice, fault.KillEmpty, fault.KillKeep, fault.Pause, fault.Cut, fault.CutIn, fault.CutOut),
			On:   &fault.Point{Op: op, After: d.OneIn(2), Vote: 1 + d.IntN(d.Nodes)},
		}
		d.addFaults(f)
		at += d.TTL/2 + f.For // It mostly happens soon after it is armed.
	}
	return at
}

// random has faults of several kinds.
func (d *draft) random(at time.Duration) (ends time.Duration) {
	faults, ends := d.randomFaults(at, 6*d.TTL, d.someKinds())
	d.addFaults(faults...)
	return ends
}

// randomOnMinority has all random faults hit the same minority of the nodes, so that names must be had all the time.
func (d *draft) randomOnMinority(at time.Duration) (ends time.Duration) {
	spared := d.Order(d.Nodes)[d.minority():]
	faults, ends := d.randomFaults(at, 6*d.TTL, d.someKinds())
	for _, f := range slices.DeleteFunc(faults, aimless) {
		f.Nodes = slices.DeleteFunc(f.Nodes, func(n int) bool { return slices.Contains(spared, n) })
		d.addFaults(f)
	}
	return ends
}
