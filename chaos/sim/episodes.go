package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// episode adds a sequence of related faults that starts at the given time, and returns when the sequence ends.
// Independent random faults would hardly ever form such a sequence.
type episode func(at time.Duration) (ends time.Duration)

// addEpisodes adds up to two consecutive episodes, and then background faults that may overlap them.
func (d *draft) addEpisodes() {
	at := d.Between(d.TTL/3, d.TTL)
	hasBackground := !d.OneIn(3)
	if d.Leases {
		// Background faults are rarer here. Combined with data loss, they make the audit accept a lease that reappears.
		hasBackground = d.OneIn(3)
	}
	if hasBackground && d.OneIn(3) {
		at = d.missFirstGrants() + d.Upto(d.TTL)
	}
	for range fault.Pick(d.Dice, 0, 1, 1, 1, 1, 1, 2, 2) {
		at = fault.Pick(d.Dice, d.episodes()...)(at) + d.Between(d.TTL/10, 2*d.TTL)
	}
	d.Duration = max(3*d.TTL, at+d.TTL)
	if d.Work == "once" {
		// The plan needs time to show that short-lived clients alone can end a quarantine.
		d.Duration += 2*d.MaxTTL + time.Second
	}
	if hasBackground {
		d.addBackgroundFaults()
	}
	if d.LongTTL == 0 {
		d.varyTiming()
	} else if d.OneIn(6) {
		d.addFaults(fault.Fault{At: d.Upto(d.Duration), Kind: fault.SetMaxTTL, By: d.Between(d.TTL, 3*d.TTL/2).Truncate(time.Millisecond)})
	}
}

// episodes returns the episodes that suit the plan. An episode that is listed twice is twice as likely.
func (d *draft) episodes() []episode {
	all := []episode{
		d.random, d.random, d.burst, d.burst, d.burst, d.interruptRequests, d.interruptRequests,
		d.rollingRestart, d.restartMajority, d.restartDuringOutage, d.longPartition, d.closeLockers, d.loseClients,
	}
	switch {
	case d.Leases:
		all = append(all, d.closeLockers, d.loseClients, d.loseClients, d.rollingRestore, d.rollingRestore, d.rollingRestore, d.rollingRestore)
	case d.LongTTL > 0:
		all = append(all, d.restartMajority, d.loseDataWithHoldersPartitioned, d.loseDataWithHoldersPartitioned, d.loseDataWithHoldersPartitioned)
		all = append(all, d.rollingDataLoss, d.rollingDataLoss, d.rollingDataLoss, d.rollingDataLoss)
	default:
		all = append(all, d.random, d.random, d.random, d.random, d.randomOnMinority, d.randomOnMinority)
		all = append(all, d.loseDataBetweenOutages, d.loseDataBetweenOutages)
	}
	if d.Tier == "sim" {
		all = append(all, d.failOverUnderHolder)
	}
	if d.Eviction != "" {
		all = append(all, d.evictMajority, d.evictMajority)
	}
	if d.Tier == "stack" && d.LongTTL > 0 && !d.Leases {
		// This tier is slow and runs few plans, so the episode gets a high weight.
		all = append(all, slices.Repeat([]episode{d.evictWithHoldersPartitioned}, 8)...)
	}
	return all
}

// addBackgroundFaults may add faults that run alongside the episodes: network faults, client faults, suspensions of the
// clients' machine, and clock drift.
func (d *draft) addBackgroundFaults() {
	if d.OneIn(3) {
		kinds := slices.DeleteFunc(d.randomKinds(), func(kind fault.Kind) bool { return !kind.OfNetwork() && !kind.OfClient() })
		d.addFaults(fault.Generate(d.Plan, kinds, false).Faults...)
	}
	// If nodes lose their data one at a time, tokens depend on reaching the other nodes, so no partitions are added.
	if d.OneIn(2) && !losesDataOneAtATime(d.Plan) {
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

// maybeAddMixUp may add a MixUp, usually on a majority of the nodes. It skips plans with no faults, only routine faults
// or an idle period. Those plans are checked against tight bounds, which a MixUp would relax.
func (d *draft) maybeAddMixUp() {
	if d.Tier != "sim" || len(d.Faults) == 0 || d.ClaimsRoutine() || d.Rest > 0 || !d.OneIn(4) {
		return
	}
	if d.Leases && fault.Has(d.Plan, fault.Restore) && !mayUndoReleases(d.Plan) {
		return // Few plans check that a restore revives no lease, and a missed release would disable that check.
	}
	f := fault.Fault{At: d.Upto(d.Duration / 2), Kind: fault.MixUp}
	if other := fault.Pick(d.Dice, d.Faults...); other.Kind.Forgets() {
		// A catch-up is so brief that a fault at a random time would rarely overlap it.
		f.At = min(other.At+other.For+d.MaxTTL*3/4, d.Duration*3/4)
	}
	f.For = min(d.Between(d.TTL/2, 2*d.TTL), d.Duration*9/10-f.At)
	count := fault.Pick(d.Dice, 1, d.Nodes/2+1, d.Nodes, d.Nodes)
	f.Nodes = fault.Sorted(d.Order(d.Nodes)[:count])
	d.addFaults(f)
}

// varyTiming varies the TTLs and the idle period of a plan that has no long locks.
func (d *draft) varyTiming() {
	switch d.IntN(8) {
	case 0:
		// This gives realistic TTLs, against which the pauses that do not scale with the TTL are short.
		d.Plan = d.Slower(5 + d.IntN(40))
	case 1:
		d.MaxTTL += d.Upto(d.TTL).Truncate(time.Millisecond)
	case 2: // All clients are idle for a while.
		d.Rest = d.Between(d.TTL, 4*d.TTL)
		d.Duration += d.Rest
	case 3:
		d.loseDataWhileIdle()
	}
	d.Plan = d.WithTTLs()
}

// loseDataWhileIdle sometimes replaces all faults with one that restarts or flushes a majority while the clients are
// idle. The idle period lasts until those nodes must vote again, so the first call after it must succeed immediately.
func (d *draft) loseDataWhileIdle() {
	// Idle short-lived clients have no open Locker that could notice the fault.
	if d.Work == "once" || !d.OneIn(3) {
		return
	}
	d.Faults = nil
	d.Rest = 3*d.TTL + stage.Settling + stage.Voting(d.Plan)
	// The idle period starts after a third of the duration.
	d.Duration = (d.Rest + 2*d.TTL) * 3 / 2
	d.addNodeFault(fault.Pick(d.Dice, fault.Flush, fault.KillEmpty, fault.KillKeep), d.Duration/3+d.TTL, d.TTL/2, d.randomMajority()...)
}

// independentKinds returns the fault kinds that may occur at any time. It omits SetMaxTTL, whose value has to suit the
// TTLs of the plan, and MixUp, which maybeAddMixUp schedules.
func (d *draft) independentKinds() []fault.Kind {
	return slices.DeleteFunc(Kinds(d.Tier), func(kind fault.Kind) bool { return kind == fault.SetMaxTTL || kind == fault.MixUp })
}

// randomKinds returns at least two random fault kinds.
func (d *draft) randomKinds() []fault.Kind {
	kinds := d.independentKinds()
	if d.OneIn(2) {
		// A clock jump waives mutual exclusion (C1), so such faults are omitted half of the time.
		kinds = slices.DeleteFunc(kinds, func(kind fault.Kind) bool { return !kind.Inside() })
	}
	if d.OneIn(4) { // Plans without data loss can have a large clock skew (see clockSkew).
		kinds = slices.DeleteFunc(kinds, fault.Kind.Forgets)
	}
	d.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	return kinds[:2+d.IntN(len(kinds)-1)]
}

// randomFaults generates independent faults of the given kinds for a period that starts at the given time.
func (d *draft) randomFaults(at, length time.Duration, kinds []fault.Kind) (faults []fault.Fault, ends time.Duration) {
	stretch := d.Plan
	stretch.Seed = d.Uint64()
	stretch.Duration = length
	faults = fault.Generate(stretch, kinds, true).Faults
	ends = at
	for i := range faults {
		f := &faults[i]
		f.At += at - stretch.Duration/10 // Generate leaves the first tenth of a plan free of faults.
		ends = max(ends, f.At+f.For+d.TTL/2)
	}
	return faults, ends
}

// burst adds a few faults of one kind, so that each kind often hits calls that no other fault has disturbed.
func (d *draft) burst(at time.Duration) (ends time.Duration) {
	faults, ends := d.randomFaults(at, 3*d.TTL, []fault.Kind{fault.Pick(d.Dice, d.independentKinds()...)})
	d.addFaults(faults...)
	return ends
}

// interruptRequests adds three consecutive faults, each of which hits a node in the middle of a request.
func (d *draft) interruptRequests(at time.Duration) (ends time.Duration) {
	for range 3 {
		op := fault.Pick(d.Dice, fault.Acquire, fault.Acquire, fault.Extend, fault.Release)
		f := fault.Fault{
			At: at, For: d.Between(d.TTL/20, d.TTL/2),
			Kind: fault.Pick(d.Dice, fault.KillEmpty, fault.KillKeep, fault.Pause, fault.Cut, fault.CutIn, fault.CutOut),
			On:   &fault.Point{Op: op, After: d.OneIn(2), Vote: 1 + d.IntN(d.Nodes)},
		}
		d.addFaults(f)
		// The fault is usually triggered soon after it is armed.
		at += d.TTL/2 + f.For
	}
	return at
}

// random adds independent faults of several kinds.
func (d *draft) random(at time.Duration) (ends time.Duration) {
	faults, ends := d.randomFaults(at, 6*d.TTL, d.randomKinds())
	d.addFaults(faults...)
	return ends
}

// randomOnMinority adds random faults that all hit the same minority of the nodes, so locks must stay available
// throughout.
func (d *draft) randomOnMinority(at time.Duration) (ends time.Duration) {
	spared := d.Order(d.Nodes)[d.minority():]
	faults, ends := d.randomFaults(at, 6*d.TTL, d.randomKinds())
	for _, f := range slices.DeleteFunc(faults, hitsUnevenly) {
		f.Nodes = slices.DeleteFunc(f.Nodes, func(n int) bool { return slices.Contains(spared, n) })
		d.addFaults(f)
	}
	return ends
}
