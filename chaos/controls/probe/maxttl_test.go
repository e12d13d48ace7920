package probe

import (
	"strings"

	"github.com/quorumlock/redlock/chaos/workload"
)

// The schedules about clients with different TTLs. The MaxTTL of the fleet is ttl.

// short is the least quarantine in most of them, and the TTL of the client that comes second.
const short = ttl / 4

// newcomer has a client with a short TTL start, which knows nothing of the fleet, and wait
// for the lock for most of the lease of first.
func newcomer(w *world, r rules, first *hold) error {
	r.ttl = short
	c, err := w.client(2, r)
	if err != nil {
		return err
	}
	c.Patience = ttl * 3 / 4
	c.try(w, workload.How{}).unlock()
	first.unlock()
	return nil
}

// tooLong: 1 asks nodes 1 to 3 for a lease above the MaxTTL. Node 3 is flushed, and 2 waits
// until it votes again.
func tooLong(w *world, _ bool) error {
	a, err := w.client(1, rules{ttl: 4 * ttl})
	if err != nil {
		return err
	}
	b, err := w.client(2, rules{})
	if err != nil {
		return err
	}
	a.to(cut, 4, 5)
	first := a.try(w, workload.How{Lease: 4 * ttl})
	if err := w.flush(3); err != nil {
		return err
	}
	return b.after(w, first)
}

// shortGuess: 1 holds on nodes 1 to 3. Node 3 is flushed, and the newcomer is the first to see it.
func shortGuess(w *world, _ bool) error {
	r := rules{least: short, unfenced: true}
	_, first, err := holderOnThree(w, 1, r, workload.How{Lease: ttl})
	if err != nil {
		return err
	}
	if err := w.flush(3); err != nil {
		return err
	}
	return newcomer(w, r, first)
}

// allLost: 1 holds, for no longer than the least quarantine. All nodes are flushed, and the
// newcomer is the first to see it.
func allLost(w *world, _ bool) error {
	_, first, err := holderOnThree(w, 1, rules{}, workload.How{Lease: ttl})
	if err != nil {
		return err
	}
	for n := range nodes {
		if err := w.flush(n + 1); err != nil {
			return err
		}
	}
	return newcomer(w, rules{}, first)
}

// lowered: 1 holds on nodes 1 to 3, and lowers the MaxTTL. Node 3 is flushed.
func lowered(w *world, _ bool) error {
	r := rules{least: short}
	c, first, err := holderOnThree(w, 1, r, workload.How{Lease: ttl})
	if err != nil {
		return err
	}
	if _, err := c[0].locker.SetMaxTTL(w.ctx, short); err != nil {
		return err
	}
	if err := w.flush(3); err != nil {
		return err
	}
	return newcomer(w, r, first)
}

// oldSnapshots: 1 holds. All nodes come back with a snapshot from before that, and the
// newcomer is the first to see it.
func oldSnapshots(w *world, _ bool) error {
	r := rules{least: short}
	_, first, err := holderOnThree(w, 1, r, workload.How{Lease: ttl})
	if err != nil {
		return err
	}
	for n := range nodes {
		if err := w.epoch(n+1, identity, func(string) string { return strings.Repeat("a", 40) }); err != nil {
			return err
		}
		if err := w.fleet.Node(n).Client().Del(w.ctx, name).Err(); err != nil {
			return err
		}
	}
	return newcomer(w, r, first)
}
