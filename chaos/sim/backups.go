package sim

import (
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/quorum"
)

// backedUpLeases has the values that one backup lists as long locks. A value maps to true if no caller had received it
// when the backup was taken.
type backedUpLeases map[string]bool

// recordBackup records the values that the latest backup of a node lists as long locks. The caller must hold w.mu.
func (w *world) recordBackup(number int, values []string) {
	leases := make(backedUpLeases)
	for _, value := range values {
		for _, l := range w.lockers {
			if l.ledger.owns(value) {
				leases[value] = !l.ledger.wasReturned(value)
			}
		}
	}
	w.backups[number] = leases
}

// mayReappearFromBackup reports whether a backup that was taken during the acquisition of a value may undo its release
// (R19). The caller must hold w.mu.
//
// If several backups list a value, clients release it again on the first of those nodes to be restored, which preserves
// its tombstone. If only one backup lists it, all tombstones may be gone when that node is restored. The value then
// spreads if too few nodes vote, because the catch-up reads the list of the restored node too.
func (w *world) mayReappearFromBackup(value string) bool {
	var listedOn []int
	for number, leases := range w.backups {
		if _, isListed := leases[value]; isListed {
			listedOn = append(listedOn, number)
		}
	}
	if len(listedOn) != 1 || !w.backups[listedOn[0]][value] {
		return false
	}
	isRestored := false
	losesData := make(map[int]bool)
	for _, f := range w.plan.Faults {
		for _, number := range f.Nodes {
			if f.Kind.Forgets() {
				losesData[number] = true
			}
			if f.Kind == fault.Restore && number == listedOn[0] {
				isRestored = true
			}
		}
	}
	return isRestored && len(losesData) >= quorum.Majority(w.plan.Nodes)
}
