package sim

import (
	"slices"

	"github.com/quorumlock/redlock/chaos/fault"
)

// backedUpLease describes a value that a backup lists as a long lock.
type backedUpLease struct {
	// wasBeingAcquired is true if no caller had received the value when the backup was taken.
	wasBeingAcquired bool
}

// backedUpLeases has the long locks of one backup, by value.
type backedUpLeases map[string]backedUpLease

// recordBackup records the values that the latest backup of a node lists as long locks. The caller must hold w.mu.
func (w *world) recordBackup(number int, values []string) {
	leases := make(backedUpLeases)
	for _, value := range values {
		for _, l := range w.lockers {
			if l.ledger.owns(value) {
				leases[value] = backedUpLease{wasBeingAcquired: !l.ledger.wasReturned(value)}
			}
		}
	}
	w.backups[number] = leases
}

// mayReappearFromBackup reports whether a backup that was taken during the acquisition of a value may undo its release
// (R19). The caller must hold w.mu.
//
// If several backups list a value, clients release it again on the first of those nodes to be restored, which preserves
// its tombstone. If only one backup lists it, and that node is restored last, no tombstone is left.
func (w *world) mayReappearFromBackup(value string) bool {
	var listedOn []int
	for number, leases := range w.backups {
		if _, isListed := leases[value]; isListed {
			listedOn = append(listedOn, number)
		}
	}
	return len(listedOn) == 1 && w.backups[listedOn[0]][value].wasBeingAcquired && isRestoredLast(w.plan, listedOn[0])
}

// isRestoredLast reports whether a plan restores a node when all other nodes have already lost their data.
func isRestoredLast(p fault.Plan, number int) bool {
	hasLostData := make(map[int]bool)
	for _, f := range p.Faults {
		if !f.Kind.Forgets() {
			continue
		}
		for _, n := range f.Nodes {
			hasLostData[n] = true
		}
		if f.Kind == fault.Restore && slices.Contains(f.Nodes, number) && len(hasLostData) == p.Nodes {
			return true
		}
	}
	return false
}
