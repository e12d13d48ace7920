package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// audit starts the recovery phase of a plan with Leases. It waits until only the keys of long locks can be left, and
// records the keys that violate the guarantees described at ledger. Then it force-unlocks every long lock, as an
// operator would, so that the rest of the phase need not wait for the leases to expire.
func (w *world) audit(ctx context.Context) error {
	time.Sleep(stage.ShortKeysGone(w.plan))
	var errs []error
	for _, name := range stage.LongLockNames(w.plan) {
		states, err := w.inspect(ctx, name)
		errs = append(errs, err)
		for _, state := range states {
			w.recordViolations(state)
			errs = append(errs, w.operator.ForceUnlock(ctx, state.Name))
		}
	}
	return errors.Join(errs...)
}

// inspect returns the state of a lock and the states of the permits of its semaphore. It omits whichever of the two the
// plan does not use.
func (w *world) inspect(ctx context.Context, name string) ([]redlock.State, error) {
	semaphore := w.operator.Semaphore(workload.Semaphore(name), stage.Permits(w.plan))
	if w.plan.Work == "permits" {
		return semaphore.Inspect(ctx)
	}
	state, err := w.operator.Inspect(ctx, name)
	if err != nil || !w.plan.MayUse(fault.PermitsFeature) {
		return []redlock.State{state}, err
	}
	permits, err := semaphore.Inspect(ctx)
	return append(permits, state), err
}

// recordViolations adds a Leftover record for each value in state that should no longer be on the nodes.
func (w *world) recordViolations(state redlock.State) {
	w.mu.Lock()
	defer w.mu.Unlock()
	checkValue := func(value string, nodes []int) {
		// If the faults of the plan can undo a release, a value on a majority is treated like a value on a minority.
		mayReappear := mayUndoReleases(w.plan) || w.mayReappearFromBackup(value) || w.mayReappearAfterReplacement(value)
		unexplained := nodes
		for _, l := range w.lockers {
			unexplained = l.ledger.withoutLateRequests(value, unexplained)
		}
		onMajority := len(unexplained) >= quorum.Majority(w.plan.Nodes) && !mayReappear
		if why := w.violation(state.Name, value, onMajority); why != "" {
			w.record(history.Record{Kind: history.Leftover, Name: state.Name, Nodes: nodes, Text: why})
		}
	}
	var checked []string
	for _, onNode := range state.Nodes {
		value := onNode.Value
		if value == "" || slices.Contains(checked, value) {
			continue
		}
		checked = append(checked, value)
		if !protocol.IsReadersMarker(value) {
			checkValue(value, nodesWith(state, value))
			continue
		}
		for _, reader := range state.Readers { // Inspect shows no reader that is only on a minority.
			checkValue(reader, nodesWith(state, value))
		}
	}
}

// mayUndoReleases reports whether the faults of a plan may erase a release and all its tombstones from the nodes (R19).
// A released lease is sure not to reappear only if nodes lose their data one at a time while the others are healthy,
// and clients reconnect to each node before the next one fails.
func mayUndoReleases(p fault.Plan) bool {
	if fault.HasOnly(p, fault.KillKeep, fault.Slow) && !p.LosesData(fault.KillKeep) {
		return false // The nodes restart with all their tombstones.
	}
	isExpectedFailover := fault.Has(p, fault.Failover) || p.Nodes == 1 && fault.Has(p, fault.EndpointFailover)
	if len(p.Faults) == 1 && isExpectedFailover {
		return false // All Lockers keep running, and repeat their releases on the new master.
	}
	var losses []fault.Fault
	mayMissRelease := false
	for _, f := range p.Faults {
		switch {
		case f.Kind.Forgets():
			losses = append(losses, f)
		case f.Kind != fault.Backup && f.Kind != fault.CloseClient:
			mayMissRelease = true
		}
	}
	if fault.Has(p, fault.Failover, fault.EndpointFailover) {
		return true // The former master has accepted releases that its replica never receives.
	}
	var foundAt time.Duration
	for _, loss := range losses {
		if mayMissRelease || p.Nodes < 3 || len(loss.Nodes) != 1 || loss.At < foundAt {
			return true
		}
		foundAt = loss.At + loss.For + stage.Settling
	}
	return false
}

// mayReappearAfterReplacement reports whether a failover of a majority may have undone a Resume or Downgrade of a value.
// A Locker releases such a value only together with the lock that replaced it, and not if that lock was detached. The
// caller must hold w.mu.
func (w *world) mayReappearAfterReplacement(value string) bool {
	for _, f := range w.plan.Faults {
		isFailover := f.Kind == fault.Failover || f.Kind == fault.EndpointFailover
		if !isFailover || len(f.Nodes) < quorum.Majority(w.plan.Nodes) {
			continue
		}
		for _, l := range w.lockers {
			if at := l.ledger.replacedAt(value); !at.IsZero() && w.log.At(at) <= f.At+f.By+f.For {
				return true
			}
		}
	}
	return false
}

// nodesWith returns the numbers of the nodes that have a value.
func nodesWith(state redlock.State, value string) (nodes []int) {
	for i, onNode := range state.Nodes {
		if onNode.Value == value {
			nodes = append(nodes, i+1)
		}
	}
	return nodes
}

// violation returns why a value must not be left on the nodes, or "" if it may be. It asks the ledger of the Locker
// that owns the value. The caller must hold w.mu.
func (w *world) violation(name, value string, onMajority bool) string {
	isTolerated := false
	for _, l := range w.lockers {
		if l.ledger.owns(value) {
			return l.ledger.violation(name, value, onMajority)
		}
		isTolerated = isTolerated || l.ledger.mayHaveLeft(name)
	}
	// A barrier belongs to no Locker, and does not show which values it replaces. It is therefore tolerated if any
	// Locker may have left a lease behind.
	if isTolerated || !onMajority {
		return ""
	}
	return fmt.Sprintf("the key still has the value %q although all leases were released", value)
}
