package nemesis

import (
	"context"

	"github.com/quorumlock/redlock/chaos/fault"
)

// CheckedVictim is a [Victim] that can report a failed injection at a failpoint, which the callback of Arm cannot do.
// [Run] uses ArmChecked instead of Arm when it is available.
type CheckedVictim interface {
	Victim
	// ArmChecked is like Arm, but also calls hit if the injection fails. The caller must heal the node in both cases,
	// because a failed injection may have had a partial effect.
	ArmChecked(f fault.Fault, hit func(node int, err error)) (disarm func())
}

// ArmUnchecked implements Victim.Arm on top of a [CheckedVictim]. If the injection fails, hit is not called, and the
// node is healed by disarm rather than by the caller.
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
