package sim

import (
	"sync"
	"testing"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
)

// observedLock is a workload.Held that reports each call of Value.
type observedLock struct {
	workload.Held
	onValue func()
}

func (l observedLock) Value() string {
	l.onValue()
	return "value"
}

// Value needs the lock's mutex. The library holds that mutex while it reads the simulated clock, which needs world.mu,
// whose holder may be waiting for the ledger. Reading a value under either mutex can therefore deadlock the simulation.
func TestLeaseValuesAreReadWithoutSimulationMutexes(t *testing.T) {
	w := newWorld(fault.Plan{Leases: true})
	p := w.newProcess(1)
	owner := newLedger(1, 0)
	p.lockers = []*locker{{ledger: owner}}
	c := &client{Log: history.NewLog(nil), process: p, holds: make(map[string]openHold)}
	lock := observedLock{onValue: func() {
		for name, mu := range map[string]*sync.Mutex{"world": &w.mu, "ledger": &owner.mu} {
			if !mu.TryLock() {
				t.Errorf("Value was called with the mutex of the %s held", name)
				continue
			}
			mu.Unlock()
		}
	}}

	hold := history.Record{Kind: history.Hold, Name: "lease"}
	c.trackHold(lock, hold)
	if state := owner.returned["value"]; state != stillHeld {
		t.Errorf("the state during the hold is %d, want %d", state, stillHeld)
	}
	hold.Freed = 1
	c.Add(hold)
	if state := owner.returned["value"]; state != released {
		t.Errorf("the state after the hold is %d, want %d", state, released)
	}
}
