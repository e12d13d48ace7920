package sim

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// This file has the episodes in which nodes restart or lose their data.

// restartKind draws a kind of fault after which a node may have lost data.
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

// drawMajority draws a majority of the nodes, or more.
func (d *draft) drawMajority() []int { return d.Order(d.Nodes)[:d.Nodes/2+1+d.IntN((d.Nodes+1)/2)] }

// missFirstGrants drops the first requests to a minority of the nodes, so that some locks are on a bare majority.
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

// emptyInTurn empties the nodes one at a time, each after the previous node votes again. A long lock survives that only
// if each catch-up copies it.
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

// inTurn applies a fault to one node after the other, with a pause after each.
func (d *draft) inTurn(kind fault.Kind, at, pause time.Duration) (ends time.Duration) {
	for _, n := range d.Order(d.Nodes) {
		ends = d.add(kind, at, d.TTL/8, n)
		at = ends + pause
	}
	return ends
}

// restoreInTurn backs up all nodes, and later restarts one after another from its backup. That brings back locks that
// were released in the meantime.
func (d *draft) restoreInTurn(at time.Duration) (ends time.Duration) {
	d.add(fault.Backup, at, 0, d.Order(d.Nodes)...)
	return d.inTurn(fault.Restore, at+d.TTL/2, d.drawPause())
}

// catchUpTime is how long after a loss of data a node has ended its quarantine, and has copied the long locks.
func catchUpTime(p fault.Plan) time.Duration { return 3 * p.Longest() / 2 }

// restartMost restarts at least a majority of the nodes at once. Locks must be available again after the quarantine.
func (d *draft) restartMost(at time.Duration) (ends time.Duration) {
	most := d.drawMajority()
	// The other nodes keep the long locks, so that the first node has to copy them.
	others := fault.KillKeep
	if d.LongTTL == 0 {
		others = fault.Pick(d.Dice, fault.Flush, fault.KillEmpty, fault.KillKeep)
	}
	d.add(others, at, d.TTL/4, most[1:]...)
	return d.add(d.restartKind(), at+d.Upto(d.TTL/4), d.TTL/4, most[0]) + 2*d.MaxTTL + time.Second
}

// forgetWithHoldersCutOff empties all nodes while most clients with long locks are cut off. Those clients reconnect
// only after the quarantine, and must still learn that their locks are lost.
func (d *draft) forgetWithHoldersCutOff(at time.Duration) (ends time.Duration) {
	return d.withHoldersCutOff(fault.KillEmpty, at)
}

// evictWithHoldersCutOff fills the memory of all nodes while most clients with long locks are cut off. So the nodes
// have to keep these locks without their holders' help.
func (d *draft) evictWithHoldersCutOff(at time.Duration) (ends time.Duration) {
	return d.withHoldersCutOff(fault.Evict, at)
}

// withHoldersCutOff applies a fault to all nodes, and cuts off all contenders but one until the nodes vote again.
func (d *draft) withHoldersCutOff(kind fault.Kind, at time.Duration) (ends time.Duration) {
	// A shorter lock would expire before the nodes vote again.
	d.LongTTL = max(d.LongTTL, 8*d.TTL)
	d.Share = 1
	// A lossy network would excuse a holder that does not learn of its loss.
	d.Calm = true
	back := d.add(kind, at+d.TTL/8, d.TTL/8, d.Order(d.Nodes)...) + catchUpTime(d.Plan)
	for i, client := range d.contenders()[1:] {
		from := at + stagger(i)
		d.addFaults(fault.Fault{At: from, For: back - at, Kind: fault.Part, Client: client, Nodes: fault.Sorted(d.Order(d.Nodes))})
	}
	return back + 3*d.TTL
}

// evictMost fills the memory of a majority at once, as a large write to all nodes does.
func (d *draft) evictMost(at time.Duration) (ends time.Duration) {
	return d.add(fault.Evict, at, 0, d.drawMajority()...) + catchUpTime(d.Plan)
}

// restartBesideSilence restarts one node while so many others are silent that its catch-up cannot copy the long locks.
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

// forgetBetweenSilences silences a minority, and then lets one of the other nodes lose its data. After that node's
// catch-up it silences a different minority. The majorities before and after may then overlap only in the node that
// lost its data, so only that node's token floor keeps the tokens rising.
func (d *draft) forgetBetweenSilences(at time.Duration) (ends time.Duration) {
	if d.Work != fault.CronWork {
		// With many names each is locked seldom, so some nodes miss its latest token.
		d.Names = 4 + d.IntN(8)
	}
	nodes := d.Order(d.Nodes)
	few := d.minority()
	before := d.silence(at, d.Between(d.TTL*3/5, d.TTL*5/4), nodes[:few])
	back := d.add(d.restartKind(), at+before.For, d.TTL/2, nodes[few])
	after := d.silence(back+d.MaxTTL+d.TTL/2, d.Between(d.TTL/2, d.TTL*3/2), nodes[few+1:2*few+1])
	d.addFaults(before, after)
	return after.At + after.For
}

// failOverUnderHolder cuts a long-holding client off from a minority, and then fails over one of the nodes on which the
// client depends. Other clients may still use the former master (R9).
func (d *draft) failOverUnderHolder(at time.Duration) (ends time.Duration) {
	nodes := d.Order(d.Nodes)
	few := d.minority()
	// The second and the fourth client hold their locks for several TTLs.
	d.Clients = max(d.Clients, 4)
	d.addFaults(
		fault.Fault{At: at, For: 4 * d.TTL, Kind: fault.Part, Client: 2, Nodes: fault.Sorted(nodes[:few])},
		fault.Fault{At: at + d.Between(d.TTL/2, d.TTL*3/2), For: d.Between(d.TTL, 2*d.TTL), Kind: fault.Failover, Nodes: []int{nodes[few]}})
	return at + 4*d.TTL
}
