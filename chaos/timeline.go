package chaos

import (
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/report"
)

// timeline returns the part of the history that a report draws: the most severe finding, if the plan has one.
func (x Exhibit) timeline(tier Tier, plan fault.Plan) report.Timeline {
	t := report.Timeline{
		Title: fmt.Sprintf("%s, seed %d", tier, x.Seed), History: x.File, Replay: x.Replay,
		Marks: x.marksBySeverity(), Plan: plan, Records: x.Records,
	}
	if !x.Header.Leases {
		t.Title += ", outside the safety assumptions: mutual exclusion (C1) is not guaranteed"
	}
	// A finding about the history as a whole has no time to zoom to.
	if len(t.Marks) == 0 || t.Marks[0].To == 0 {
		t.Window, t.Why = report.Worst(x.Records, t.Marks, max(6*plan.TTL, time.Second))
		return t
	}
	t.Window = zoomTo(t.Marks[0], plan.TTL)
	t.Why = "where " + check.Kind(t.Marks[0].Kind).Headline()
	return t
}

// zoomTo returns a window that contains the mark and some context on both sides.
func zoomTo(mark report.Mark, ttl time.Duration) report.Window {
	margin := max((mark.To-mark.From)/4, 10*time.Millisecond)
	if mark.To <= mark.From || check.Kind(mark.Kind) == check.LostLock {
		margin = max(margin, ttl) // The cause of a single event, such as an expiry, may be a whole TTL earlier.
	}
	return report.Window{
		From: max(0, mark.From-margin).Round(time.Millisecond),
		To:   (max(mark.From, mark.To) + margin).Round(time.Millisecond),
	}
}

// markOf locates a finding on the timeline.
func markOf(found check.Finding) report.Mark {
	return report.Mark{Kind: string(found.Kind), Name: found.Name, From: found.From, To: found.To, Text: found.Text}
}
