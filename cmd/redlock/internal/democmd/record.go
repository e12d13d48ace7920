package democmd

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/redlock"
)

// This file has the methods with which workers record each step of acquiring and releasing a lock.

// recordWaitStarted records that a worker is about to call Lock.
func (d *demo) recordWaitStarted() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting++
}

// recordAcquired records a successful acquisition. It returns how often the name has been acquired, or 0 if the
// name is not on the screen. Only ordinary workers (rolePlain) count towards wait times and availability, because
// the other roles are expected to wait longer.
func (d *demo) recordAcquired(h lockAttempt) (timesAcquired int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting--
	d.acquisitionsByRole[h.role]++
	for _, name := range h.names {
		if status := d.statusByName[name]; status != nil {
			status.acquisitions++
			status.lastWorker = h.Client
			status.lastToken = h.tokenOf(name)
			status.expectedExpiryByWorker[h.Client] = h.Until
			timesAcquired = status.acquisitions
		}
	}
	if h.role == rolePlain {
		if d.outageLogged {
			d.logfLocked(display.Green, "recovered: w%d acquired %q after a gap of %s",
				h.Client, h, display.Duration(h.Return-d.lastAcquisitionAt))
		}
		d.outageLogged = false
		d.addAcquisition(h.Return, h.Return-h.Call)
	}
	return timesAcquired
}

// recordGaveUp records that Lock has failed. A nil error means that the end of the run interrupted the call.
// The log lines omit the lock name, because the library's error includes it.
func (d *demo) recordGaveUp(h lockAttempt, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting--
	switch {
	case errors.Is(err, redlock.ErrHeld):
		d.gaveUpHeldByOther++
	case errors.Is(err, redlock.ErrNoQuorum):
		d.gaveUpNoQuorum++
		// Only the first failure of an outage is logged. The outage lasts until a worker gets a lock again.
		if !d.outageLogged {
			d.outageLogged = true
			d.logfLocked(display.Red, "w%d failed to acquire a lock after %s: %s",
				h.Client, display.Duration(h.Return-h.Call), d.errorText(err))
		}
	case err != nil:
		d.gaveUpOther++
		if d.gaveUpOther == 1 {
			d.logfLocked(display.Red, "w%d failed to acquire a lock: %s", h.Client, d.errorText(err))
		}
	}
}

// recordValidity records until when a worker believes that it holds its lock. A time of 0 means "no longer".
func (d *demo) recordValidity(h lockAttempt, until time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, name := range h.names {
		if status := d.statusByName[name]; status != nil {
			status.expectedExpiryByWorker[h.Client] = until
		}
	}
}

// recordHoldEnded records the period in which a worker held a lock. The worker calls it just before Unlock. The
// checkers of the chaos suite then compare that period with all earlier ones.
func (d *demo) recordHoldEnded(h lockAttempt) {
	d.recordValidity(h, 0)
	d.mu.Lock()
	defer d.mu.Unlock()
	if h.Return >= h.End {
		return // The lock had expired when Lock returned, so the worker never relied on it.
	}
	if h.role == roleLongHolder && h.End-h.Return > d.TTL {
		d.renewedHolds++
	}
	for _, name := range h.names {
		record := h.Record
		record.Name = name
		record.Token = h.tokenOf(name)
		d.overlapChecker.Add(record)
		d.tokenChecker.Add(record)
	}
	overlaps := d.logFindingsLocked(d.overlapChecker.Result())
	d.overlapsByRole[h.role] += overlaps - d.overlaps
	d.overlaps = overlaps
	tokens := d.tokenChecker.Result()
	d.tokensCompared = tokens.Checked
	d.tokenViolations = d.logFindingsLocked(tokens)
}

// logFindingsLocked logs the violations that a checker has found since the last call. It returns the total number
// of violations. The total comes from result.Counts, because a checker keeps the details of only its first
// findings.
func (d *demo) logFindingsLocked(result check.Result) (violations int) {
	for _, count := range result.Counts {
		violations += count
	}
	for _, finding := range result.Findings {
		if !d.alreadyLoggedMessages[finding.Text] {
			d.alreadyLoggedMessages[finding.Text] = true
			d.logfLocked(display.Red, "%s", describeFinding(finding))
		}
	}
	return violations
}

// describeFinding returns a checker's finding as one short line for the event log.
func describeFinding(finding check.Finding) string {
	first := finding.Records[0]
	if finding.Kind != check.DoubleGrant && finding.Kind != check.TooMany {
		last := finding.Records[len(finding.Records)-1]
		return fmt.Sprintf("TOKEN: w%d acquired %q with token %d after w%d had token %d",
			last.Client, finding.Name, last.Token, first.Client, first.Token)
	}
	var holders []string
	overlapStart, overlapEnd := first.Believed()
	for _, record := range finding.Records {
		start, end := record.Believed()
		overlapStart = max(overlapStart, start)
		overlapEnd = min(overlapEnd, end)
		holder := fmt.Sprintf("w%d", record.Client)
		if record.Mode == history.Shared {
			holder = "reader " + holder
		}
		holders = append(holders, holder)
	}
	return fmt.Sprintf("OVERLAP: %s held %q concurrently for %s, until %s",
		strings.Join(holders, " and "), finding.Name, display.Duration(overlapEnd-overlapStart), timestamp(overlapEnd))
}

// recordUnlocked records the result of Unlock. The parameter forcedAt is when the simulated operator
// deleted the lock, or 0 if that did not happen.
func (d *demo) recordUnlocked(h lockAttempt, forcedAt time.Duration, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case errors.Is(err, redlock.ErrLost):
		d.lostLocks++
		cause := "not renewed in time"
		if forcedAt > 0 {
			d.lostToForceUnlock++
			cause = "force-unlocked " + display.Duration(d.now()-forcedAt) + " ago"
		}
		d.logfLocked(display.Yellow, "w%d lost %q: %s (token %d)", h.Client, h, cause, h.Token)
	case errors.Is(err, redlock.ErrNoQuorum):
		d.unconfirmedReleases++
	case err != nil:
		d.logfLocked(display.Red, "w%d failed to release %q: %v", h.Client, h, err)
	case forcedAt > 0:
		// The lock was force-unlocked, but its holder did not notice. Either a renewal restored the lock from
		// nodes that ForceUnlock did not reach, or the run ended before the next renewal.
		d.logfLocked(display.Yellow, "w%d released %q without detecting the ForceUnlock", h.Client, h)
	}
}
