package sim

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// This file has the episodes in which nodes lose their data, or may have.

// restartKind draws how a node loses its data, or does not.
func (d *draft) restartKind() fault.Kind {
	kinds := []fault.Kind{fault.KillEmpty, fault.KillEmpty, fault.Flush, fault.KillKeep}
	if d.Tier == "sim" {
		kinds = append(kinds, fault.PowerLoss, fault.Failover)
	}
	if d.Eviction != "" {
		kinds = append(kinds, fault.Evict, fault.Evict)
	}
	return fault.Pick(d.Dice, kinds...)
}

// most draws a majority of the nodes, or more.
func (d *draft) most() []int { return d.Order(d.Nodes)[:d.Nodes/2+1+d.IntN((d.Nodes+1)/2)] }

// missFirstGrants keeps the first requests from a minority, so that some locks are on a bare majority.
func (d *draft) missFirstGrants() (ends time.Duration) {
	return d.add(fault.CutIn, 0, d.TTL, d.Order(d.Nodes)[:d.minority()]...)
}

// restartInTurn restarts one node after the other, as an upgrade does.
func (d *draft) restartInTurn(at time.Duration) (ends time.Duration) {
	if d.OneIn(5) {
		return d.restoreInTurn(at)
	}
	return d.inTurn(d.restartKind(), at, d.drawPause())
}

// emptyInTurn empties each node when the one before votes again. Only their copies can keep a long lock through that.
func (d *draft) emptyInTurn(at time.Duration) (ends time.Duration) {
	d.LongTTL = max(d.LongTTL, 12*d.TTL)
	return d.inTurn(fault.Pick(d.Dice, fault.KillEmpty, fault.Flush), at, catchUpTime(d.Plan)+d.TTL/4)
}

// drawPause draws the time between two restarts. Some operators wait until each node votes again, and some do not.
func (d *draft) drawPause() time.Duration {
	hasty := d.Between(d.TTL/10, d.TTL/2)
	brisk := d.Between(d.TTL/2, d.TTL*3/4)
	patient := catchUpTime(d.Plan) + d.Between(d.TTL/4, d.TTL)
	return fault.Pick(d.Dice, hasty, brisk, brisk, brisk, patient)
}

// inTurn does a fault to one node after the other, with a pause after each.
func (d *draft) inTurn(kind fault.Kind, at, pause time.Duration) (ends time.Duration) {
	for _, n := range d.Order(d.Nodes) {
		ends = d.add(kind, at, d.TTL/8, n)
		at = ends + pause
	}
	return ends
}

// restoreInTurn restarts each node from a backup, which has locks that were released since.
func (d *draft) restoreInTurn(at time.Duration) (ends time.Duration) {
	d.add(fault.Backup, at, 0, d.Order(d.Nodes)...)
	return d.inTurn(fault.Restore, at+d.TTL/2, d.drawPause())
}

// catchUpTime is how long after a loss of data a node has ended its quarantine, and has copied the long locks.
func catchUpTime(p fault.Plan) time.Duration { return 3 * p.Longest() / 2 }

// restartMost restarts a majority at once, or all nodes. When their quarantine is over names must be had again.
func (d *draft) restartMost(at time.Duration) (ends time.Duration) {
	most := d.most()
	others := fault.KillKeep // They keep the long locks, so that the first has to get a copy.
	if d.LongTTL == 0 {
		others = fault.Pick(d.Dice, fault.Flush, fault.KillEmpty, fault.KillKeep)
	}
	d.add(others, at, d.TTL/4, most[1:]...)
	return d.add(d.restartKind(), at+d.Upto(d.TTL/4), d.TTL/4, most[0]) + 2*d.MaxTTL + time.Second
}

// forgetBehindHolders empties all nodes while most clients with long locks are cut off. These come back when the
// quarantine is over, and must learn of a loss all the same.
func (d *draft) forgetBehindHolders(at time.Duration) (ends time.Duration) {
	return d.behindHolders(fault.KillEmpty, at)
}

// evictBehindHolders fills the memory of all nodes while most clients with long locks are cut off. So the nodes have to
// keep these locks without their holders' help.
func (d *draft) evictBehindHolders(at time.Duration) (ends time.Duration) {
	return d.behindHolders(fault.Evict, at)
}

// behindHolders does a fault to all nodes, and cuts all contenders but one off until the nodes vote again.
func (d *draft) behindHolders(kind fault.Kind, at time.Duration) (ends time.Duration) {
	d.LongTTL = max(d.LongTTL, 8*d.TTL) // A shorter lock would be over by then.
	d.Share = 1
	d.Calm = true // A lossy network would excuse a holder that is not told.
	back := d.add(kind, at+d.TTL/8, d.TTL/8, d.Order(d.Nodes)...) + catchUpTime(d.Plan)
	for i, client := range d.contenders()[1:] {
		from := at + apart(i)
		d.addFaults(fault.Fault{At: from, For: back - at, Kind: fault.Part, Client: client, Nodes: fault.Sorted(d.Order(d.Nodes))})
	}
	return back + 3*d.TTL
}

// evictMost fills the memory of a majority at once, as a large write to all nodes does.
func (d *draft) evictMost(at time.Duration) (ends time.Duration) {
	return d.add(fault.Evict, at, 0, d.most()...) + catchUpTime(d.Plan)
}

// restartBesideSilence restarts one node while so many are silent that it cannot get a copy.
func (d *draft) restartBesideSilence(at time.Duration) (ends time.Duration) {
	nodes := d.Order(d.Nodes)
	length := d.Between(2*d.TTL, 6*d.TTL)
	d.addFaults(d.silence(at, length, nodes[1:1+d.Nodes/2]))
	d.add(d.restartKind(), at+d.Upto(d.TTL/2), d.TTL/4, nodes[0])
	return at + length
}

// silence draws a fault that keeps some nodes from answering.
func (d *draft) silence(at, length time.Duration, nodes []int) fault.Fault {
	return fault.Fault{At: at, For: length, Kind: fault.Pick(d.Dice, fault.Cut, fault.CutIn, fault.Pause), Nodes: fault.Sorted(nodes)}
}

// forgetBetweenSilences silences a minority, lets one of the others forget, and when that has caught up silences
// another minority. A lock that the first majority has granted is known to none of those that may grant the next,
// but to the one that forgot: only its floor keeps its tokens above.
func (d *draft) forgetBetweenSilences(at time.Duration) (ends time.Duration) {
	if d.Work != fault.CronWork {
		d.Names = 4 + d.IntN(8) // With few locks a name, not every node knows of the last.
	}
	nodes := d.Order(d.Nodes)
	few := d.minority()
	before := d.silence(at, d.Between(d.TTL*3/5, d.TTL*5/4), nodes[:few])
	back := d.add(d.restartKind(), at+before.For, d.TTL/2, nodes[few])
	after := d.silence(back+d.MaxTTL+d.TTL/2, d.Between(d.TTL/2, d.TTL*3/2), nodes[few+1:2*few+1])
	d.addFaults(before, after)
	return after.At + after.For
}

// failOverUnderHolder has a client that holds for long rely on a node whose replica is promoted, since it does not
// reach some others. The rest may still use the master before it (R9).
func (d *draft) failOverUnderHolder(at time.Duration) (ends time.Duration) {
	nodes := d.Order(d.Nodes)
	few := d.minority()
	d.Clients = max(d.Clients, 4) // The second and the fourth hold for long.
	d.addFaults(
		fault.Fault{At: at, For: 4 * d.TTL, Kind: fault.Part, Client: 2, Nodes: fault.Sorted(nodes[:few])},
		fault.Fault{At: at + d.Between(d.TTL/2, d.TTL*3/2), For: d.Between(d.TTL, 2*d.TTL), Kind: fault.Failover, Nodes: []int{nodes[few]}})
	return at + 4*d.TTL
}
