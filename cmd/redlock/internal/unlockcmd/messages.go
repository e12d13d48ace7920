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
const inspectAgainAdvice = ". Look again with redlock inspect"

// describeIfFree reports whether the lock or semaphore is free, so that there is nothing to delete. It also
// returns the message to print in that case.
func describeIfFree(state cli.Report) (text string, free bool) {
	if lock, isLock := state.(*lockview.Lock); isLock {
		return "nobody holds it", lock.DistinctValues == 0 && lock.SilentNodes == 0
	}
	semaphore := state.(*lockview.Semaphore)
	inUse := slices.ContainsFunc(semaphore.Slots, func(slot lockview.Slot) bool { return slot.Held || slot.MayBeHeld })
	return fmt.Sprintf("none of %d permits is held", semaphore.Permits), semaphore.MajorityAnswered && !inUse
}

// describeDeletion compares the inspections before and after ForceUnlock. It says whether the deletion
// has lasted, and for how long mutual exclusion is not guaranteed.
func describeDeletion(operation *forceunlock.Operation, before, after cli.Report) string {
	lock, isLock := before.(*lockview.Lock)
	if !isLock {
		return describePermitDeletion(operation, before.(*lockview.Semaphore), after.(*lockview.Semaphore))
	}
	if lock.DistinctValues > 0 && !operation.Deleted(0) {
		return "nothing was deleted: the lock was released, expired or changed hands in the meantime" + inspectAgainAdvice
	}
	return describeLockDeletion(lock, after.(*lockview.Lock))
}

func describeLockDeletion(before, after *lockview.Lock) string {
	silentNodes := display.Plural(after.SilentNodes, "node")
	text := "deleted"
	switch {
	case after.Held && haveHolderInCommon(before.State, after.State):
		text = "deleted, but the holder has renewed it: look again with redlock inspect, and repeat"
	case after.Held:
		text = "deleted, and taken by another already"
	case after.SilentNodes > 0 && before.DistinctValues == 0:
		text = "nobody holds it on the nodes that answered, but " + silentNodes + " did not" + inspectAgainAdvice
	case after.SilentNodes > 0:
		text = "deleted, but " + silentNodes + " did not answer: from there the holder may set it again" +
			inspectAgainAdvice
	}
	switch {
	case before.Held && before.Left > 0:
		text += "; its holder, if it lives, may believe in it for another " + lockview.TimeLeft(before.Left) +
			": until then two may hold it"
	case before.Held:
		text += "; its time had no end, so its holder may believe in it for ever"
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
		text += fmt.Sprintf(", of which %d came back, renewed: look again with redlock inspect, and repeat", renewed)
	}
	if len(after.Errors) > 0 {
		text += ", but " + display.Plural(len(after.Errors), "node") +
			" did not answer: from there holders may set them again" + inspectAgainAdvice
	}
	if longestLeft > 0 {
		text += fmt.Sprintf("; holders that live may believe in them for another %s: until then there may be more than %d",
			lockview.TimeLeft(longestLeft), before.Permits)
	}
	return text
}
