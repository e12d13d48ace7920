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

type heldValue struct {
	workload.Held
	value string
}

func (h heldValue) Value() string { return h.value }

func TestLedgerObjects(t *testing.T) {
	const name, value = "chaos/1/longttl", "v:locker-1"
	type step func(*ledger)
	hold := func(r history.Record) step { return func(l *ledger) { l.noteHold(heldValue{value: value}, r) } }
	closeNames := func(names ...string) step {
		return func(l *ledger) { l.noteClose(&redlock.UnreleasedError{Names: names}) }
	}
	// The text of the error lists at most ten names.
	tenOthers := slices.Repeat([]string{"another"}, 10)
	var (
		requests    step = func(l *ledger) { l.requested[value] = true }
		isKilled    step = (*ledger).noteKill
		holds            = hold(history.Record{})
		unlocks          = hold(history.Record{Freed: 1, How: history.Released})
		unlockFails      = hold(history.Record{Freed: 1, How: history.Released, Text: "unlock: no quorum"})
		loses            = hold(history.Record{Freed: 1, How: history.Lost, Text: "unlock: locker closed"})
	)
	for title, c := range map[string]struct {
		steps []step
		// onMinority and onMajority say whether the ledger must object to a value on so many nodes.
		onMinority, onMajority bool
	}{
		"handed over":                   {nil, true, true},
		"handed over to a dead waiter":  {[]step{isKilled}, true, true},
		"requested and not rolled back": {[]step{requests}, false, true},
		"killed with a request":         {[]step{requests, isKilled}, false, false},
		"killed holder":                 {[]step{holds, isKilled}, false, false},
		"unlocked":                      {[]step{holds, unlocks}, false, true},
		"unlocked, and killed later":    {[]step{requests, holds, unlocks, isKilled}, false, true},
		"told by Unlock":                {[]step{holds, unlockFails}, false, false},
		"closed under its holder":       {[]step{holds, loses}, false, true},
		"killed in Close":               {[]step{holds, loses, isKilled}, false, false},
		"told by Close":                 {[]step{closeNames(name)}, false, false},
		"Close names another lock":      {[]step{closeNames(name + "/permits")}, true, true},
		"told among many":               {[]step{closeNames(append(tenOthers, name)...)}, false, false},
		"told when it was dead":         {[]step{isKilled, closeNames(name)}, true, true},
	} {
		l := newLedger(1, time.Second)
		for _, step := range c.steps {
			step(l)
		}
		onMinority, onMajority := l.objection(name, value, false), l.objection(name, value, true)
		if (onMinority != "") != c.onMinority || (onMajority != "") != c.onMajority {
			t.Errorf("%s: %q on a minority, %q on a majority", title, onMinority, onMajority)
		}
	}
}

// A ledger that missed the requests of its Locker would take every value for one that was handed over.
func TestLedgerSeesRequests(t *testing.T) {
	defer limitProcessors()()
	for _, tier := range []string{"sim", "stack"} {
		synctest.Test(t, func(t *testing.T) {
			p := plainLeasePlan(tier)
			p.Clients = fault.ShortClients + 1 // Its only client with leases never waits.
			p.Duration = p.TTL / 4
			p.Faults = nil
			w := newWorld(p)
			if _, err := w.run(); err != nil {
				t.Fatal(err)
			}
			l := w.processes[p.Clients].lockers[0].ledger
			for value := range l.given {
				if !l.owns(value) || !l.requested[value] {
					t.Errorf("%s: %q is not among %v", tier, value, l.requested)
				}
			}
			if len(l.given) == 0 {
				t.Errorf("%s: no lease was noted", tier)
			}
		})
	}
}
