package sim

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// This file contains the episodes in which nodes restart or lose their data.

// restartKind returns a random fault kind after which a node may have lost data.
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

// randomMajority returns a random subset that contains at least a majority of the nodes.
func (d *draft) randomMajority() []int { return d.Order(d.Nodes)[:d.Nodes/2+1+d.IntN((d.Nodes+1)/2)] }

// missFirstGrants drops the first requests to a minority of the nodes, so that some locks are on a bare majority.
func (d *draft) missFirstGrants() (ends time.Duration) {
	return d.addNodeFault(fault.CutIn, 0, d.TTL, d.Order(d.Nodes)[:d.minority()]...)
}

// rollingRestart restarts one node after the other, as an upgrade does.
func (d *draft) rollingRestart(at time.Duration) (ends time.Duration) {
	if d.OneIn(5) {
		return d.rollingRestore(at)
	}
	return d.rollingFault(d.restartKind(), at, d.randomRestartGap())
}

// rollingDataLoss erases the data of one node at a time, each after the previous node votes again. A long lock survives
// only if each catch-up copies it.
func (d *draft) rollingDataLoss(at time.Duration) (ends time.Duration) {
	d.LongTTL = max(d.LongTTL, 12*d.TTL)
	return d.rollingFault(fault.Pick(d.Dice, fault.KillEmpty, fault.Flush), at, catchUpTime(d.Plan)+d.TTL/4)
}

// randomRestartGap chooses the time between two restarts. Some operators wait until each node votes again, and some do
// not.
func (d *draft) randomRestartGap() time.Duration {
	short := d.Between(d.TTL/10, d.TTL/2)
	medium := d.Between(d.TTL/2, d.TTL*3/4)
	afterCatchUp := catchUpTime(d.Plan) + d.Between(d.TTL/4, d.TTL)
	return fault.Pick(d.Dice, short, medium, medium, medium, afterCatchUp)
}

// rollingFault applies a fault to one node after the other, with a pause after each.
func (d *draft) rollingFault(kind fault.Kind, at, pause time.Duration) (ends time.Duration) {
	for _, n := range d.Order(d.Nodes) {
		ends = d.addNodeFault(kind, at, d.TTL/8, n)
		at = ends + pause
	}
	return ends
}

// rollingRestore backs up all nodes, and later restarts one after another from its backup. That brings back locks that
// were released in the meantime.
func (d *draft) rollingRestore(at time.Duration) (ends time.Duration) {
	d.addNodeFault(fault.Backup, at, 0, d.Order(d.Nodes)...)
	return d.rollingFault(fault.Restore, at+d.TTL/2, d.randomRestartGap())
}

// catchUpTime returns how long a node needs after losing data to finish its quarantine and copy the long locks.
func catchUpTime(p fault.Plan) time.Duration { return 3 * p.Longest() / 2 }

// restartMajority restarts at least a majority of the nodes together. Locks must be available again after the
// quarantine.
func (d *draft) restartMajority(at time.Duration) (ends time.Duration) {
	majority := d.randomMajority()
	// The other nodes keep the long locks, so that the first node has to copy them.
	others := fault.KillKeep
	if d.LongTTL == 0 {
		others = fault.Pick(d.Dice, fault.Flush, fault.KillEmpty, fault.KillKeep)
	}
	d.addNodeFault(others, at, d.TTL/4, majority[1:]...)
	return d.addNodeFault(d.restartKind(), at+d.Upto(d.TTL/4), d.TTL/4, majority[0]) + 2*d.MaxTTL + time.Second
}

// loseDataWithHoldersPartitioned restarts all nodes without data while most clients with long locks are partitioned.
// Those clients reconnect only after the quarantine, and must still learn that their locks are lost.
func (d *draft) loseDataWithHoldersPartitioned(at time.Duration) (ends time.Duration) {
	return d.withHoldersPartitioned(fault.KillEmpty, at)
}

// evictWithHoldersPartitioned fills the memory of all nodes while most clients with long locks are partitioned. The
// nodes have to preserve these locks without help from the holders.
func (d *draft) evictWithHoldersPartitioned(at time.Duration) (ends time.Duration) {
	return d.withHoldersPartitioned(fault.Evict, at)
}

// withHoldersPartitioned applies a fault to all nodes, and partitions all contenders but one until the nodes vote
// again.
func (d *draft) withHoldersPartitioned(kind fault.Kind, at time.Duration) (ends time.Duration) {
	// A shorter lock would expire before the nodes vote again.
	d.LongTTL = max(d.LongTTL, 8*d.TTL)
	d.Share = 1
	// On a lossy network, the checkers would tolerate a holder that does not learn of its loss.
	d.Calm = true
	recoveredAt := d.addNodeFault(kind, at+d.TTL/8, d.TTL/8, d.Order(d.Nodes)...) + catchUpTime(d.Plan)
	for i, client := range d.contenders()[1:] {
		from := at + stagger(i)
		d.addFaults(fault.Fault{At: from, For: recoveredAt - at, Kind: fault.Part, Client: client, Nodes: fault.Sorted(d.Order(d.Nodes))})
	}
	return recoveredAt + 3*d.TTL
}

// evictMajority fills the memory of a majority simultaneously, as a large write to all nodes does.
func (d *draft) evictMajority(at time.Duration) (ends time.Duration) {
	return d.addNodeFault(fault.Evict, at, 0, d.randomMajority()...) + catchUpTime(d.Plan)
}

// restartDuringOutage restarts one node while so many others are unresponsive that its catch-up cannot copy the long
// locks.
func (d *draft) restartDuringOutage(at time.Duration) (ends time.Duration) {
	nodes := d.Order(d.Nodes)
	length := d.Between(2*d.TTL, 6*d.TTL)
	d.addFaults(d.outageFault(at, length, nodes[1:1+d.Nodes/2]))
	d.addNodeFault(d.restartKind(), at+d.Upto(d.TTL/2), d.TTL/4, nodes[0])
	return at + length
}

// outageFault returns a random fault that makes the given nodes unresponsive.
func (d *draft) outageFault(at, length time.Duration, nodes []int) fault.Fault {
	return fault.Fault{At: at, For: length, Kind: fault.Pick(d.Dice, fault.Cut, fault.CutIn, fault.Pause), Nodes: fault.Sorted(nodes)}
}

// loseDataBetweenOutages makes a minority unresponsive, and then makes one of the other nodes lose its data. After that
// node's catch-up, a different minority becomes unresponsive. The majorities before and after may then overlap only in
// the node that lost its data, so only that node's token floor keeps the tokens increasing.
func (d *draft) loseDataBetweenOutages(at time.Duration) (ends time.Duration) {
	if d.Work != fault.CronWork {
		// With many locks, each is rarely acquired, so some nodes miss its latest token.
		d.Names = 4 + d.IntN(8)
	}
	nodes := d.Order(d.Nodes)
	minority := d.minority()
	before := d.outageFault(at, d.Between(d.TTL*3/5, d.TTL*5/4), nodes[:minority])
	recoveredAt := d.addNodeFault(d.restartKind(), at+before.For, d.TTL/2, nodes[minority])
	after := d.outageFault(recoveredAt+d.MaxTTL+d.TTL/2, d.Between(d.TTL/2, d.TTL*3/2), nodes[minority+1:2*minority+1])
	d.addFaults(before, after)
	return after.At + after.For
}

// failOverUnderHolder partitions a long-holding client from a minority, and then fails over one of the nodes on which
// the client depends. Other clients may still use the former master (R9).
func (d *draft) failOverUnderHolder(at time.Duration) (ends time.Duration) {
	nodes := d.Order(d.Nodes)
	minority := d.minority()
	// The second and the fourth client hold their locks for several TTLs.
	d.Clients = max(d.Clients, 4)
	d.addFaults(
		fault.Fault{At: at, For: 4 * d.TTL, Kind: fault.Part, Client: 2, Nodes: fault.Sorted(nodes[:minority])},
		fault.Fault{At: at + d.Between(d.TTL/2, d.TTL*3/2), For: d.Between(d.TTL, 2*d.TTL), Kind: fault.Failover, Nodes: []int{nodes[minority]}})
	return at + 4*d.TTL
}
