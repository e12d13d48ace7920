package fleet

// This file decides when the placeholders of long MinHolds are copied to a node that may have lost them (R11). Nobody
// holds a placeholder, so mutual exclusion does not depend on the copy. It therefore runs alongside the catch-up, which
// continues whether or not the copy succeeds.

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// placeholderCopyRecord is what an Admin remembers of its latest copy to a node.
type placeholderCopyRecord struct {
	began time.Time
	plan  placeholderPlan

	// done is closed when the copy has ended. err may be read after that.
	done chan struct{}
	err  error
}

// maxContestedCopiesPerQuarantine limits the copies that a lasting conflict causes, because each reads all lists.
const maxContestedCopiesPerQuarantine = 4

// offerPlaceholders starts a copy to node i if any node lists placeholders. catchUpBegan is when the calling job began.
// It waits at most maxWait, and returns how long it has waited.
//
// Each client copies twice, because applications that share the nodes may each have access only to their own keys. The
// copy during the quarantine has time for many placeholders. The final copy adds those that were listed late, or whose
// keys were still taken. The catch-up waits up to one node timeout for the final copy, in case no client ran during the
// quarantine.
func (a *Admin) offerPlaceholders(i int, catchUp catchUpPlan, catchUpBegan time.Time, maxWait time.Duration) time.Duration {
	plan := newPlaceholderPlan(i, catchUp.marks, catchUp.answering)
	if len(plan.sources) == 0 {
		return 0
	}
	plan.isFinal = catchUp.survey.State == protocol.StateValid
	record := a.startPlaceholderCopy(plan, catchUpBegan)
	wait := min(maxWait, time.Until(record.began.Add(a.group.Settings.NodeTimeout)))
	if !plan.isFinal || wait <= 0 {
		return 0
	}
	waitBegan := time.Now()
	_ = a.group.AwaitUntil(context.Background(), record.done, time.After(wait))
	return time.Since(waitBegan)
}

// startPlaceholderCopy starts a copy in the background, and returns its record. If the previous copy to the target
// covers the plan and needs no repeating, it returns the record of that copy instead.
func (a *Admin) startPlaceholderCopy(plan placeholderPlan, catchUpBegan time.Time) *placeholderCopyRecord {
	a.catchUpMu.Lock()
	defer a.catchUpMu.Unlock()
	shortestQuarantine := max(a.group.MaxTTL(), a.group.Settings.MinQuarantine)
	latest := a.placeholderCopyByNode[plan.target]
	if latest != nil && latest.covers(plan) && !latest.needsRepeating(catchUpBegan, shortestQuarantine) {
		return latest
	}
	record := &placeholderCopyRecord{began: time.Now(), plan: plan, done: make(chan struct{})}
	a.placeholderCopyByNode[plan.target] = record
	a.placeholderCopies.Go(func() {
		record.err = a.copyPlaceholders(plan)
		close(record.done)
	})
	return record
}

// covers reports whether the copy belongs to the same phase as plan, and has all its sources. The target does not count
// as a new source, because the copy itself makes it one.
func (r *placeholderCopyRecord) covers(plan placeholderPlan) bool {
	isNew := func(source int) bool { return source != plan.target && !slices.Contains(r.plan.sources, source) }
	return r.plan.isFinal == plan.isFinal && !slices.ContainsFunc(plan.sources, isNew)
}

// needsRepeating reports whether the copy has failed in an earlier catch-up job, or is older than a quarantine, so that
// the node may have lost data since. A job does not repeat its own copy, because each attempt would delay the vote.
func (r *placeholderCopyRecord) needsRepeating(catchUpBegan time.Time, shortestQuarantine time.Duration) bool {
	select {
	case <-r.done:
		age := time.Since(r.began)
		if errors.Is(r.err, errPlaceholderContested) && age < shortestQuarantine/maxContestedCopiesPerQuarantine {
			return false
		}
		return r.err != nil && r.began.Before(catchUpBegan) || age >= shortestQuarantine
	default:
		return false
	}
}
