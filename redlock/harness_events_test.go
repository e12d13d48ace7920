package redlock_test

import (
	"errors"
	"slices"
	"sync"
	"testing/synctest"

	"github.com/quorumlock/redlock/redlock"
)

// The audit in this file runs in every test that uses fleetConfig.run. It checks the documented order and fields of
// events, and that a closed Locker retains nothing.

// lockPhase is the state of a lock according to its events so far.
type lockPhase string

const (
	phaseUnknown   lockPhase = ""
	phaseAcquiring lockPhase = "acquiring"
	phaseWaiting   lockPhase = "waiting"
	phaseWaited    lockPhase = "done waiting"
	phaseHeld      lockPhase = "held"
	phaseRefused   lockPhase = "refused"
	phaseEnded     lockPhase = "ended"
)

// phaseAfter maps each event kind to the phases in which it is allowed, and those to the next phase. Renewal and
// garbage collection events may arrive after the lock's final event. A permit may be renewed while the rest of its
// multi-lock is still being acquired.
var phaseAfter = map[redlock.EventKind]map[lockPhase]lockPhase{
	redlock.AcquireStarted: {phaseUnknown: phaseAcquiring},
	redlock.WaitStarted:    {phaseAcquiring: phaseWaiting},
	redlock.WaitEnded:      {phaseWaiting: phaseWaited},
	redlock.AcquireEnded:   {phaseAcquiring: phaseHeld, phaseWaited: phaseHeld},
	redlock.TokenWrittenBack: {
		phaseAcquiring: phaseAcquiring,
		phaseWaiting:   phaseWaiting,
		phaseHeld:      phaseHeld,
		phaseEnded:     phaseEnded,
	},
	redlock.RenewEnded: {
		phaseAcquiring: phaseAcquiring,
		phaseWaiting:   phaseWaiting,
		phaseHeld:      phaseHeld,
		phaseEnded:     phaseEnded,
	},
	redlock.LockLost:     {phaseHeld: phaseEnded},
	redlock.LockDetached: {phaseHeld: phaseEnded},
	redlock.ReleaseEnded: {phaseHeld: phaseEnded},
}

// kindsWithError lists the events whose Err field must be set.
var kindsWithError = []redlock.EventKind{
	redlock.WaitStarted, redlock.LockLost, redlock.OverloadStarted,
	redlock.NodeDown, redlock.NodeQuarantined, redlock.NodeMayEvict, redlock.NodeGuardBypassed, redlock.NodeHasReplicas,
	redlock.ReleaseAbandoned,
}

// lockHistory is the audit state of one lock ID.
type lockHistory struct {
	phase  lockPhase
	latest redlock.Event
}

// eventAudit follows the events of all observed Lockers of a fleet.
type eventAudit struct {
	mu          sync.Mutex
	historyByID map[uint64]lockHistory
	// openNodes is the number of nodes that were added and not removed.
	openNodes int
	// mayStayOpen is true in a test of Lockers that nobody closes.
	mayStayOpen bool
}

// auditEvent fails if an event lacks a field, or may not follow those before it.
func (f *fleet) auditEvent(e redlock.Event) {
	a := &f.audit
	a.mu.Lock()
	defer a.mu.Unlock()
	if e.Err == nil && slices.Contains(kindsWithError, e.Kind) {
		f.Errorf("an event has no error: %+v", e)
	}
	switch {
	case phaseAfter[e.Kind] != nil:
		f.auditLockEvent(e)
	case e.Kind == redlock.OverloadStarted, e.Kind == redlock.OverloadEnded:
	case e.Node == "" || e.ID != 0:
		f.Errorf("the event of a node has no node, or an ID: %+v", e)
	case e.Kind == redlock.NodeAdded:
		a.openNodes++
	case e.Kind == redlock.NodeRemoved:
		a.openNodes--
	}
}

func (f *fleet) auditLockEvent(e redlock.Event) {
	history := f.audit.historyByID[e.ID]
	before := history.latest
	next, mayFollow := phaseAfter[e.Kind][history.phase]
	switch {
	case e.ID == 0 || e.Name == "" || e.Node != "":
		f.Errorf("the event of a lock has no ID, no name, or a node: %+v", e)
	case !mayFollow, history.phase != phaseUnknown && e.Name != before.Name:
		f.Errorf("%+v must not follow %+v", e, before)
	case before.Kind == redlock.WaitEnded &&
		(e.Rounds != before.Rounds || !errors.Is(e.Err, before.Err) || e.Duration < before.Duration):
		f.Errorf("%+v contradicts %+v", e, before)
	case e.Kind == redlock.LockLost && !errors.Is(e.Err, redlock.ErrLost):
		f.Errorf("a loss has another error: %+v", e)
	}
	if e.Kind == redlock.AcquireEnded && e.Err != nil {
		next = phaseRefused
	}
	if f.audit.historyByID == nil {
		f.audit.historyByID = make(map[uint64]lockHistory)
	}
	f.audit.historyByID[e.ID] = lockHistory{phase: next, latest: e}
}

// auditClosed fails if a call, a lock or a node lacks its last event, or if something is left of a Locker. All Lockers
// must have been closed.
func (f *fleet) auditClosed() {
	if f.Failed() {
		return
	}
	synctest.Wait()
	for _, c := range f.clients {
		c.assertEqual("locks and timers of a closed Locker", []int{c.HeldLockCount(), c.TimerCount()}, "[0 0]")
		c.assertSubscriptions(0)
	}
	a := &f.audit
	a.mu.Lock()
	defer a.mu.Unlock()
	f.assertTrue(a.openNodes == 0 || a.mayStayOpen, "%d more nodes were added than removed", a.openNodes)
	for _, history := range a.historyByID {
		if history.phase != phaseEnded && history.phase != phaseRefused {
			f.Errorf("nothing follows %+v", history.latest)
		}
	}
}
