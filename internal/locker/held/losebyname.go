package held

import "slices"

// LoseByName implements redlocktest.Lose. It ends the locks on name as lost, and waits until all nodes have answered
// their release. It returns false if no such lock was held.
func (t *Table) LoseByName(name string, cause error) bool {
	// All locks end before any key is released, or a waiter could get the name while one still counts as held.
	lost := slices.DeleteFunc(t.Locks(), func(l *Lock) bool {
		return l.name != name || !l.endWithoutReleasingKeys(stateLost, cause)
	})
	for _, l := range lost {
		l.emitLossAndReleaseIfExpired()
		l.releaseKeys()
	}
	for _, l := range lost {
		<-l.newestClaim().Gone()
	}
	return len(lost) > 0
}
