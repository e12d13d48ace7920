package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
)

// checkMaintenance checks liveness (C3) during routine maintenance: no holder loses its lock, and no client is unable
// to acquire new locks for longer than the plan's MaxPause. Other faults may cause a loss if the holder is notified.
func (r run) checkMaintenance() Result {
	var found findings
	holds := r.recordsOf(history.Hold)
	for _, hold := range holds {
		if hold.How == history.Lost {
			r.reportLoss(hold, &found)
		}
	}
	privateCalls := slices.DeleteFunc(r.recordsOf(history.Hold, history.Try), func(c history.Record) bool { return !workload.IsPrivate(c.Name) })
	for _, calls := range byName(privateCalls) {
		r.findPauses(calls, &found)
	}
	if len(found) == 0 && r.interrupted() {
		return found.toResult(Result{Name: "maintenance", Claim: C3, Waived: true, Checked: len(holds)})
	}
	if why := r.whyUntested(holds, privateCalls); len(found) == 0 && why != "" {
		found.add(TooLittle, nil, "maintenance was not tested: %s", why)
	}
	return found.toResult(Result{Name: "maintenance", Claim: C3, Checked: len(holds)})
}

// reportLoss adds the finding about a hold that was lost.
func (r run) reportLoss(hold history.Record, found *findings) {
	lostAt := history.End(hold)
	ttl := r.plan.TTL
	if workload.IsLongLock(hold.Name) {
		ttl = r.plan.LongTTL
	}
	found.add(LostLock, recordList(hold), "%s lost %s (TTL %v) at %v, %s; held locks must survive maintenance%s",
		clientLabel(hold), hold.Name, ttl, lostAt.Round(time.Millisecond), r.sinceLastFault(lostAt), errorSuffix(hold))
	// The report shows the time around From, which would otherwise be the beginning of the hold.
	found.locateLast(interval{lostAt, lostAt})
	r.excuseIfStalled(*found, interval{lostAt - ttl, lostAt})
}

// findPauses looks for long pauses in one client's calls for its private lock. A pause lasts from a call until that
// call or a later one acquires the lock, or else until the last call returns.
func (r run) findPauses(calls []history.Record, found *findings) {
	slices.SortFunc(calls, func(a, b history.Record) int { return cmp.Compare(a.Call, b.Call) })
	first := 0
	for i, last := range calls {
		if last.Kind != history.Hold && i < len(calls)-1 {
			continue
		}
		began := calls[first].Call
		if pause := last.Return - began; pause > r.plan.MaxPause {
			// The error of the middle call shows what the client waited for. The first error shows only how the pause
			// began.
			typical := calls[(first+i)/2]
			found.add(LongPause, recordList(calls[first], last), "%s could not acquire a new lock for %v starting at %v, %s; the plan allows %v%s",
				clientLabel(last), pause.Round(time.Millisecond), began.Round(time.Millisecond), r.sinceLastFault(began), r.plan.MaxPause, errorSuffix(typical))
			found.locateLast(interval{began, last.Return})
			r.excuseIfStalled(*found, interval{began, last.Return})
		}
		first = i + 1
	}
}

// whyUntested returns the reason why a run did not exercise maintenance, or "" if it did.
func (r run) whyUntested(holds, privateCalls []history.Record) string {
	if len(privateCalls) == 0 {
		return "no client requested a new lock"
	}
	faults := r.recordsOf(history.Fault)
	if len(faults) < len(r.plan.Faults) {
		return fmt.Sprintf("only %d of %d faults were injected", len(faults), len(r.plan.Faults))
	}
	for _, f := range faults {
		spansFault := func(hold history.Record) bool { return hold.Return <= f.Call && history.End(hold) > f.Return }
		if !slices.ContainsFunc(holds, spansFault) {
			return fmt.Sprintf("no lock was held for the entire duration of %q", f.Text)
		}
	}
	return ""
}

// sinceLastFault returns a clause for a finding that says how long before the given time the latest fault began.
func (r run) sinceLastFault(at time.Duration) string {
	var last *history.Record
	for i := range r.records {
		rec := &r.records[i]
		if rec.Kind == history.Fault && rec.Call <= at && (last == nil || rec.Call > last.Call) {
			last = rec
		}
	}
	if last == nil {
		return "before any fault"
	}
	return fmt.Sprintf("%v after the fault %q began", (at - last.Call).Round(time.Millisecond), last.Text)
}

// errorSuffix formats the client's error for the end of a finding. It returns "" if the record has no error.
func errorSuffix(rec history.Record) string {
	if rec.Text == "" {
		return ""
	}
	return "; client error: " + rec.Text
}
