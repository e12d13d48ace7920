package nemesis

import (
	"context"

	"github.com/quorumlock/redlock/chaos/fault"
)

// CheckedVictim is a Victim that can report a failed injection at a point, which the callback of Arm cannot express.
// Run prefers ArmChecked to Arm.
type CheckedVictim interface {
	Victim
	// ArmChecked is like Arm, but also calls hit if the injection fails. The caller must heal the node in both cases,
	// because a failed injection may have had a partial effect.
	ArmChecked(f fault.Fault, hit func(node int, err error)) (disarm func())
}

// ArmUnchecked implements Victim.Arm for a CheckedVictim. A failed injection is not reported as a hit, so disarm heals
// the node instead of the caller.
func ArmUnchecked(victim CheckedVictim, f fault.Fault, hit func(node int)) (disarm func()) {
	failedNodes := make(chan int, 1)
	disarmChecked := victim.ArmChecked(f, func(node int, err error) {
		if err != nil {
			failedNodes <- node
			return
		}
		hit(node)
	})
	return func() {
		disarmChecked()
		if len(failedNodes) > 0 {
			_ = victim.End(context.Background(), f, <-failedNodes) // Arm has no way to return an error.
		}
	}
}

// arm arms a fault, and collects the error of its injection if the target can report one.
func (d *driver) arm(f fault.Fault, hit func(node int)) (disarm func()) {
	victim, isChecked := d.target.(CheckedVictim)
	if !isChecked {
		return d.target.Arm(f, hit)
	}
	return victim.ArmChecked(f, func(node int, err error) {
		if err != nil {
			d.addError("inject", f, err)
		}
		hit(node)
	})
}
