package sim

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

func isLeaseSeed(seed uint64) bool { return seed%10 == 6 }

// LeasePlan makes a plan for the tier sim or stack in which clients contend for leases of an hour, while their
// Lockers are closed. Then their processes die or fall silent, or the nodes restart from backups. No key of such
// a lease expires before the plan ends.
func LeasePlan(tier string, seed uint64) fault.Plan {
	d := newDraft(tier, seed, 31, 4*time.Second, []int{3, 3, 3, 5, 1}, 4, "none", "always", "always")
	d.Clients += fault.ShortClients + 1
	d.Share = 1
	d.Calm = true
	d.LongTTL = time.Hour
	d.Leases = true
	d.Plan = d.WithWork(fault.Pick(d.Dice, "", "", "shared", "permits", "permits", "sets"))
	if tier == "stack" {
		d.Nodes = min(d.Nodes, 3) // Embedded nodes are slow.
	}

	// Deaths come last, since a holder that dies rightly blocks its name for the rest of the plan.
	ends := d.closeLockers(d.TTL / 4)
	if d.Nodes == 3 && d.IntN(3) == 0 {
		ends = d.restoreInTurn(d.TTL / 4)
	} else {
		ends = d.loseClients(ends)
	}
	d.Duration = ends + d.TTL/4
	return d.Plan
}

// leaseClients returns the clients that take leases, in any order.
func (d *draft) leaseClients() []int {
	clients := d.Order(d.Clients - fault.ShortClients)
	for i := range clients {
		clients[i] += fault.ShortClients
	}
	return clients
}

// restoreInTurn restarts each node from a backup, which has leases that were released since.
func (d *draft) restoreInTurn(at time.Duration) (ends time.Duration) {
	d.add(fault.Backup, at, 0, d.Order(d.Nodes)...)
	at += d.TTL / 2
	for _, n := range d.Order(d.Nodes) {
		ends = d.add(fault.Restore, at, d.TTL/8, n)
		at = ends + catchUpTime(d.Plan)
	}
	return ends
}

// catchUpTime is how long after a loss of data a node has ended its quarantine, and has copied the leases.
func catchUpTime(p fault.Plan) time.Duration { return 3 * p.Longest() / 2 }

// closeLockers closes the Lockers of some clients one by one. Then it closes all within a few round trips, as at the
// end of a deployment, so that holders hand their leases over to waiters that are closing.
func (d *draft) closeLockers(at time.Duration) (ends time.Duration) {
	for _, client := range d.leaseClients()[:2] {
		at += d.Upto(d.TTL / 4)
		d.Plan = fault.With(d.Plan, fault.Fault{At: at, Kind: fault.CloseClient, Client: client})
	}
	at += d.TTL / 4
	for _, client := range d.leaseClients() {
		at += 1 + d.Upto(d.TTL/1000)
		d.Plan = fault.With(d.Plan, fault.Fault{At: at, Kind: fault.CloseClient, Client: client})
	}
	return at + d.TTL/4
}

// loseClients kills one client. It cuts two others off from all nodes, whose connections stay open. One of these dies
// before the network is mended, and the other is closed meanwhile or lives on.
func (d *draft) loseClients(at time.Duration) (ends time.Duration) {
	clients := d.leaseClients()
	all := fault.Sorted(d.Order(d.Nodes))
	dying := fault.Fault{At: at, For: d.TTL, Kind: fault.Part, Client: clients[0], Nodes: all}
	// The other faults come when the first client has had its turn. If they hit the holder, nobody has a turn.
	leaving := fault.Fault{At: at + d.Between(d.TTL/3, d.TTL/2), For: 3 * d.TTL / 4, Kind: fault.Part, Client: clients[1], Nodes: all}
	d.Plan = fault.With(d.Plan, dying, leaving,
		fault.Fault{At: dying.At + dying.For*9/10, Kind: fault.KillClient, Client: dying.Client},
		fault.Fault{At: at + d.Between(d.TTL/2, d.TTL), Kind: fault.KillClient, Client: clients[2]})
	if d.IntN(2) == 0 {
		d.Plan = fault.With(d.Plan, fault.Fault{At: leaving.At + d.Upto(leaving.For), Kind: fault.CloseClient, Client: leaving.Client})
	}
	return at + 5*d.TTL/4
}
