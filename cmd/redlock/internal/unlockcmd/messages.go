package unlockcmd

import (
	"fmt"
	"slices"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/cmd/redlock/internal/lockview"
	"github.com/quorumlock/redlock/internal/locker/forceunlock"
	"github.com/quorumlock/redlock/redlock"
)

// inspectAgainAdvice ends a message about an uncertain result.
const inspectAgainAdvice = "; verify with redlock inspect"

// foreignValueNote follows the outcome if any node has a value that this library did not write.
const foreignValueNote = "a value that this library did not write was left in place, and redlock inspect shows where; " +
	lockview.CheckPrefixAdvice

// twoHoldersWarning precedes the confirmation prompt.
const twoHoldersWarning = "If the holder is still running, two clients may hold the lock until the holder detects the loss."

// describeIfFree reports whether the lock or semaphore is free, so that there is nothing to delete. It also
// returns the message to print in that case.
func describeIfFree(state cli.Report) (text string, free bool) {
	if lock, isLock := state.(*lockview.Lock); isLock {
		return "the lock is not held", !lock.Held && !lock.HasOwnValue && len(lock.Failures) == 0
	}
	semaphore := state.(*lockview.Semaphore)
	inUse := slices.ContainsFunc(semaphore.Slots, func(slot lockview.Slot) bool { return slot.Held || slot.MayBeHeld })
	return fmt.Sprintf("0 of %s held", display.Plural(semaphore.Permits, "permit")), semaphore.MajorityAnswered && !inUse
}

// describeDeletion compares the inspections before and after ForceUnlock. It says whether the deletion
// has lasted, and for how long mutual exclusion is not guaranteed.
func describeDeletion(operation *forceunlock.Operation, before, after cli.Report) string {
	lock, isLock := before.(*lockview.Lock)
	if !isLock {
		return describePermitDeletion(operation, before.(*lockview.Semaphore), after.(*lockview.Semaphore))
	}
	if (lock.Held || lock.HasOwnValue) && !operation.Deleted(0) {
		return "nothing was deleted: the lock expired, was released or was acquired by another client in the meantime" + inspectAgainAdvice
	}
	return describeLockDeletion(lock, after.(*lockview.Lock))
}

func describeLockDeletion(before, after *lockview.Lock) string {
	if before.IsHeldByForeignValue() {
		return "deleted a stale value of this library from a minority of the nodes"
	}
	text := "deleted"
	switch {
	case after.Held && haveHolderInCommon(before.State, after.State):
		text = "deleted, but the holder's renewal restored it: check with redlock inspect and retry"
	case after.Held:
		text = "deleted, and already acquired by another client"
	case len(after.Failures) > 0 && !before.HasOwnValue:
		text = "not held on the nodes that could be read, but " + after.Failures.Describe() + inspectAgainAdvice
	case len(after.Failures) > 0:
		text = "deleted, but " + after.Failures.Describe() + ", so the holder may restore the lock" +
			inspectAgainAdvice
	}
	if before.Held {
		text += "; if the previous holder is still running, it may keep using the lock for another " + lockview.TimeLeft(before.Left) +
			", so two clients may hold it until then"
	}
	return text
}

func haveHolderInCommon(before, after redlock.State) bool {
	if len(after.Readers) == 0 {
		return after.Value == before.Value
	}
	return slices.ContainsFunc(after.Readers, func(reader string) bool { return slices.Contains(before.Readers, reader) })
}

func describePermitDeletion(operation *forceunlock.Operation, before, after *lockview.Semaphore) string {
	var longestLeft display.Millis
	deleted := 0
	renewed := 0
	for i, slot := range before.Slots {
		if !slot.Held || !operation.Deleted(i) {
			continue
		}
		deleted++
		longestLeft = max(longestLeft, slot.Left)
		if i < len(after.Slots) && after.Slots[i].WholeValue == slot.WholeValue {
			renewed++
		}
	}
	text := display.Plural(deleted, "permit") + " deleted"
	if renewed > 0 {
		text += fmt.Sprintf(", but renewals restored %d: check with redlock inspect and retry", renewed)
	}
	if len(after.Failures) > 0 {
		text += ", but " + after.Failures.Describe() + ", so the holders may restore their permits" + inspectAgainAdvice
	}
	if longestLeft > 0 {
		text += fmt.Sprintf("; previous holders that are still running may keep using their permits for another %s, "+
			"so the number of holders may exceed %d until then",
			lockview.TimeLeft(longestLeft), before.Permits)
	}
	return text
}
