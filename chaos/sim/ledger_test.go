package sim

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// fakeLock is a workload.Held that implements only Value.
type fakeLock struct {
	workload.Held
	value string
}

func (h fakeLock) Value() string { return h.value }

// Each row records a sequence of events for one lease, and then asks the ledger whether it is a violation if the lease
// is still on a minority or a majority of the nodes. A lease that was neither requested nor held stems from a handoff.
func TestLedgerViolations(t *testing.T) {
	const name, value = "chaos/1/longttl", "v:locker-1"
	type step func(*ledger)
	hold := func(r history.Record) step { return func(l *ledger) { l.recordHold(fakeLock{value: value}, r) } }
	closeReportsUnreleased := func(names ...string) step {
		return func(l *ledger) { l.recordClose(&redlock.UnreleasedError{Names: names}) }
	}
	closeStopsWaiting := func(mustReport bool) step {
		return func(l *ledger) { l.recordAbandoned([]string{value}, mustReport) }
	}
	// The text of the error lists at most ten names.
	tenOthers := slices.Repeat([]string{"another"}, 10)
	var (
		requests     step = func(l *ledger) { l.requested[value] = true }
		isKilled     step = (*ledger).recordKill
		holds             = hold(history.Record{})
		unlocks           = hold(history.Record{Freed: 1, How: history.Released})
		unlockFails       = hold(history.Record{Freed: 1, How: history.Released, Text: "unlock: no quorum"})
		loses             = hold(history.Record{Freed: 1, How: history.Lost, Text: "unlock: lock lost"})
		neverUnlocks      = hold(history.Record{How: history.Abandoned})
	)
	for title, c := range map[string]struct {
		steps []step
		// wantOnMinority and wantOnMajority are true if a leftover value on that many nodes is a violation.
		wantOnMinority, wantOnMajority bool
	}{
		"handed off":                    {nil, true, true},
		"handed off to a killed waiter": {[]step{isKilled}, true, true},
		"requested and not rolled back": {[]step{requests}, false, true},
		"killed during a request":       {[]step{requests, isKilled}, false, false},
		"killed holder":                 {[]step{holds, isKilled}, false, false},
		"unlocked":                      {[]step{holds, unlocks}, false, true},
		"unlocked, and killed later":    {[]step{requests, holds, unlocks, isKilled}, false, true},
		"reported by Unlock":            {[]step{holds, unlockFails}, false, false},
		"left to expire in silence":     {[]step{holds, closeStopsWaiting(true), neverUnlocks}, false, true},
		"left to expire and reported":   {[]step{holds, closeStopsWaiting(true), closeReportsUnreleased(name), neverUnlocks}, false, false},
		"left after it was lost":        {[]step{holds, closeStopsWaiting(false), neverUnlocks}, false, false},
		"lost":                          {[]step{holds, loses}, false, true},
		"killed during Close":           {[]step{holds, loses, isKilled}, false, false},
		"reported by Close":             {[]step{closeReportsUnreleased(name)}, false, false},
		"Close reports another lock":    {[]step{closeReportsUnreleased(name + "/permits")}, true, true},
		"reported among many locks":     {[]step{closeReportsUnreleased(append(tenOthers, name)...)}, false, false},
		"reported after the kill":       {[]step{isKilled, closeReportsUnreleased(name)}, true, true},
	} {
		l := newLedger(1, time.Second)
		for _, step := range c.steps {
			step(l)
		}
		onMinority := l.violation(name, value, false)
		onMajority := l.violation(name, value, true)
		if (onMinority != "") != c.wantOnMinority || (onMajority != "") != c.wantOnMajority {
			t.Errorf("%s: got violation %q on a minority and %q on a majority", title, onMinority, onMajority)
		}
	}
}

// Without contention, every lease that a caller receives must be recorded as requested. A ledger that missed the
// requests of its Locker would attribute every value to a handoff.
func TestLedgerRecordsRequests(t *testing.T) {
	for _, tier := range []string{"sim", "stack"} {
		synctest.Test(t, func(t *testing.T) {
			p := exclusiveLeasePlan(tier)
			p.Clients = fault.ShortClients + 1 // Only one client acquires leases, so it never waits.
			p.Duration = p.TTL / 4
			p.Faults = nil
			w := newWorld(p)
			if _, err := w.run(); err != nil {
				t.Fatal(err)
			}
			l := w.processes[p.Clients].lockers[0].ledger
			for value := range l.returned {
				if !l.owns(value) || !l.requested[value] {
					t.Errorf("%s: %q is not among %v", tier, value, l.requested)
				}
			}
			if len(l.returned) == 0 {
				t.Errorf("%s: no lease was recorded", tier)
			}
		})
	}
}
