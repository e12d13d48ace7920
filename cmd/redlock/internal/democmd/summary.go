package democmd

import (
	"fmt"
	"strings"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// summaryTable prints the rows of the summary that ends a demo.
type summaryTable struct{ page *display.Page }

// row prints a label, a value, and an explanation of the value.
func (t summaryTable) row(label string, value display.Span, format string, args ...any) {
	t.page.Line(display.Normal.Sprintf("  %-14s", label), value, display.Tab(28), display.Dim.Sprintf(format, args...))
}

// formatNeutralCount formats a count that is neither good nor bad.
func formatNeutralCount(n int) display.Span { return display.Normal.Sprintf("%s", display.Number(n)) }

// formatViolationCount formats a count that must be zero, in green if it is and in red otherwise.
func formatViolationCount(n int) display.Span {
	if n == 0 {
		return display.Green.Sprintf("0")
	}
	return display.Red.Sprintf("%s", display.Number(n))
}

// printSummary prints the verdict and the statistics of the run, and returns the exit status.
func (d *demo) printSummary(page *display.Page, leftovers leftoverReport) int {
	d.mu.Lock() // The Lockers are still open, and may emit events.
	defer d.mu.Unlock()
	verdict, status := d.verdictLocked()
	page.Line()
	page.Line(display.Bold.Sprintf("verdict  "), verdict)
	table := summaryTable{page: page}
	d.printSafetyRowsLocked(table)
	d.printLivenessRowsLocked(table)
	d.printFaultRowsLocked(table)
	table.row("leftover keys", leftovers.styledKeyCount, "%s", leftovers.explanation)
	if d.nodesRunInProcess {
		page.Line(display.Dim.Sprintf("  to repeat these faults: redlock demo --duration %s --ttl %s --seed %d",
			d.Duration, d.TTL, d.seed))
	}
	return status
}

// minAcquisitionsPerSecond is the rate below which a run proves too little. A healthy machine reaches
// dozens of acquisitions per second.
const minAcquisitionsPerSecond = 5

// verdictLocked returns the sentence that sums up the run, and the exit status.
func (d *demo) verdictLocked() (verdict display.Span, status int) {
	acquired := 0
	for _, count := range d.acquisitionsByRole {
		acquired += count
	}
	enough := max(1, int(minAcquisitionsPerSecond*d.elapsed.Seconds()))
	switch {
	case d.overlaps > 0:
		return display.Red.Sprintf("MUTUAL EXCLUSION VIOLATED"), cli.ExitFailure
	case d.tokenViolations > 0:
		return display.Red.Sprintf("FENCING TOKENS DID NOT INCREASE"), cli.ExitFailure
	case acquired == 0:
		return display.Yellow.Sprintf("inconclusive: no lock was acquired"), cli.ExitNoResult
	case acquired < enough:
		return display.Yellow.Sprintf("inconclusive: %d acquisitions, %d required; try a longer --ttl",
			acquired, enough), cli.ExitNoResult
	}
	return display.Green.Sprintf("passed: mutual exclusion held and fencing tokens increased"), cli.ExitOK
}

// printSafetyRowsLocked prints how many locks of each kind were acquired, and whether any guarantee was violated.
func (d *demo) printSafetyRowsLocked(table summaryTable) {
	length := display.Duration(d.elapsed)
	if d.elapsed < d.Duration {
		length += " of " + d.Duration.String()
	}
	acquired := d.acquisitionsByRole
	table.row("acquisitions", formatNeutralCount(acquired[rolePlain]),
		"%s, %d locks, %d Lockers, %s", display.Plural(d.Workers, "worker"), len(exclusiveNames), lockerCount, length)
	table.row("overlaps", formatViolationCount(d.overlaps), "conflicting holders while a lock was valid")
	table.row("tokens", d.tokenVerdict(),
		"%s compared with the lock's previous token", display.Number(d.tokensCompared))
	table.row("shared locks", formatViolationCount(d.overlapsByRole[roleReader]+d.overlapsByRole[roleWriter]),
		"violations in %s and %s of %q",
		display.Plural(acquired[roleReader], "read"), display.Plural(acquired[roleWriter], "write"), sharedName)
	table.row("semaphore", formatViolationCount(d.overlapsByRole[rolePermit]),
		"violations in %s of %q (%d permits)", display.Plural(acquired[rolePermit], "grant"), semaphoreName, semaphorePermits)
	table.row("multi-locks", formatNeutralCount(acquired[roleTwoNames]),
		"acquisitions of 2 of the %d locks together", len(exclusiveNames))
}

// printLivenessRowsLocked prints how available the locks were, and how often waits or holds failed.
func (d *demo) printLivenessRowsLocked(table summaryTable) {
	available, total, percent := d.availability(d.elapsed)
	table.row("availability", display.Normal.Sprintf("%.1f%%", percent),
		"%d of %d intervals (100ms) had an acquisition", available, total)
	longestGap := max(d.longestAcquisitionGap, d.elapsed-d.lastAcquisitionAt)
	table.row("longest gap", display.Normal.Sprintf("%s", display.Duration(longestGap)), "without an acquisition")
	table.row("wait time", display.Normal.Sprintf("p50 %s", d.waitQuantile(.5)),
		"p99 %s, max %s (successful Lock calls)", d.waitQuantile(.99), display.Duration(d.waitTimes.Max))
	otherErrors := ""
	if d.gaveUpOther > 0 {
		otherErrors = fmt.Sprintf(", %d other errors", d.gaveUpOther)
	}
	table.row("failed calls", formatNeutralCount(d.failedAttempts()), "after %s: %d without quorum, %d contended%s",
		display.Duration(d.lockWaitTimeout), d.gaveUpNoQuorum, d.gaveUpHeldByOther, otherErrors)
	table.row("late releases", formatNeutralCount(d.unconfirmedReleases), "not confirmed before Unlock returned")
	table.row("renewed locks", formatNeutralCount(d.renewedHolds),
		"held beyond the TTL (%d extra workers on %q)", longHolderCount, longHoldName)
	losses := formatNeutralCount(d.lostLocks)
	expired := d.lostLocks - d.lostToForceUnlock
	if expired > 0 {
		losses.Style = display.Yellow
	}
	table.row("lost locks", losses, "%d deleted by ForceUnlock, %d not renewed in time", d.lostToForceUnlock, expired)
}

// printFaultRowsLocked prints the faults that were injected, and the quarantines that followed them.
func (d *demo) printFaultRowsLocked(table summaryTable) {
	if !d.nodesRunInProcess {
		table.row("faults", formatNeutralCount(0), "faults are not injected on external nodes")
		return
	}
	total := 0
	var kinds []string
	for i, count := range d.faultsByKind {
		total += count
		kinds = append(kinds, fmt.Sprintf("%s %d", faultDescriptions[i].beginVerb, count))
	}
	table.row("faults", formatNeutralCount(total), "%s", strings.Join(kinds, ", "))
	table.row("quarantines", formatNeutralCount(d.restartsWithoutData),
		"for %s after a restart without data; %d completed", d.TTL, d.quarantinesEnded)
}
