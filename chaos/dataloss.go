package chaos

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/report"
)

const (
	// dataLossCheck is the name of the check that says whether data loss was tested. The usual checkers report any
	// violation that the loss has caused.
	dataLossCheck = "data-loss-tested"

	// maxDataLossAttempts allows for an overloaded machine, on which the flush can miss the held lock.
	maxDataLossAttempts = 5

	dataLossMissed = "data loss was not tested, because no lock was held and contended when the nodes were flushed. A free lock must be granted " +
		"within a sixth of Config.TTL: increase Config.TTL if acquisition is slow or this machine is overloaded"
	dataLossUnsupported = "data loss was not tested, because the suite never deletes data from servers that it has not started. " +
		"Use a fleet from redlocktest.New or redlocktest.Start, or list the faults to test in Config.Faults"
)

// wantsDataLoss reports whether a run of Attack or Judge should end with the data loss plan.
func (cfg Config) wantsDataLoss() bool {
	if cfg.Plan != "" || cfg.generatesMaintenance() {
		return false
	}
	return len(cfg.Faults) == 0 || slices.Contains(cfg.Faults, fault.Flush)
}

// dataLossPlan returns a plan that flushes all nodes while a lock is held and contended. Random plans do that only by
// chance, because they usually preserve a quorum.
//
// In fault.DeadlinesWork the last client acquires the lock at the start, and holds it for slightly longer than the call
// timeout, Plan.Patience. The other clients begin their calls one after the other. Each call makes a first attempt, so
// the result does not depend on the retry interval of the lock.
func dataLossPlan(seed uint64, cfg Config) fault.Plan {
	p := RealTime(Nodes, seed, cfg.TTL, cfg).WithWork(fault.DeadlinesWork)
	p.Names = 1
	p.Clients = crowdSize
	p.Patience = cfg.TTL * 3 / 4
	p.Duration = cfg.TTL
	// One call is waiting by this time, and several more begin before a renewal can tell the holder about the loss.
	return fault.With(p, fault.Fault{At: cfg.TTL / 6, Kind: fault.Flush, Nodes: firstNodes(p.Nodes)})
}

// runDataLossPlan repeats the data loss plan until its history shows that the flush has hit a held lock. It adds the
// results to found, which has the results of the random plans, and reports whether every attempt has missed.
func runDataLossPlan(ctx context.Context, cfg Config, p Player, found *Found) (missed bool) {
	// The locks and the flush of this plan could reach the floors, and so pass a run whose random plans tested nothing.
	if len(found.missedFloors()) > 0 && !found.hasViolation() {
		return false
	}
	tested := false
	verifying := p
	verifying.Play = func(ctx context.Context, t *testing.T, plan fault.Plan) Outcome {
		outcome := p.Play(ctx, t, plan)
		tested = outcome.Err == nil && flushHitContendedLock(outcome.Records, plan.TTL)
		return outcome
	}
	for range maxDataLossAttempts {
		plan := dataLossPlan(found.Next(cfg).Seed, cfg)
		result := runAfter(ctx, cfg, verifying, found, plan)
		if result.Grants > 0 {
			result.addAdvice(dataLossAdvice(plan.Seed, cfg.Chosen(p.Kinds)))
		}
		found.Add(result)
		if ctx.Err() != nil {
			return false
		}
		if cfg.Progress != nil {
			cfg.Progress(found)
		}
		if tested {
			found.addCheck(report.Check{Name: dataLossCheck, Verdict: report.OK, Checked: 1})
			return false
		}
	}
	return true
}

// dataLossAdvice explains a failure of the data loss plan, and says how to repeat a run that has the given kinds of
// faults without data loss.
func dataLossAdvice(seed uint64, kinds []fault.Kind) string {
	situation := fmt.Sprintf("In the plan with seed %d, all nodes lose their data while a lock is held.", seed)
	harmless := slices.DeleteFunc(slices.Clone(kinds), fault.Kind.Forgets)
	if len(harmless) == 0 { // An empty list would select all faults.
		return situation
	}
	return fmt.Sprintf("%s If the lock does not claim to survive data loss, set Config.Faults to %#v.", situation, harmless)
}

// untestedDataLoss returns the check result that keeps a run without data loss from passing.
func untestedDataLoss(seed uint64, reason string) report.Check {
	finding := report.Finding{Kind: string(check.TooLittle), Seed: seed, Text: reason}
	return report.Check{Name: dataLossCheck, Verdict: report.Undecided, Checked: 1, Found: 1, Findings: []report.Finding{finding}}
}

// flushHitContendedLock reports whether, in the history of a data loss plan, a second client had the chance to acquire
// a lock that the nodes had lost.
func flushHitContendedLock(records []history.Record, ttl time.Duration) bool {
	i := slices.IndexFunc(records, func(r history.Record) bool { return r.Kind == history.Fault })
	if i < 0 {
		return false
	}
	flush := records[i]
	for _, hold := range history.Held(records) {
		end := history.End(hold)
		if hold.Return > flush.Call || end < flush.Call {
			continue
		}
		// A lock that notifies its holder immediately leaves no time for a new call, so a waiting call is enough.
		wasNotified := hold.How == history.Lost && end < hold.Call+ttl/2
		contends := func(call history.Record) bool {
			if call.Client == hold.Client || call.Kind != history.Hold && call.Kind != history.Try {
				return false
			}
			if wasNotified {
				return call.Call < end
			}
			// The margin leaves time for the first attempt of the call.
			return call.Call >= flush.Return && call.Call+ttl/10 < end
		}
		if slices.ContainsFunc(records, contends) {
			return true
		}
	}
	return false
}
