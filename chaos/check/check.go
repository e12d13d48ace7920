// Package check verifies histories recorded by the chaos suite. It loads an entire history into memory and checks four
// properties independently (see [Claim]). An inconclusive check has the verdict [Unknown], which does not pass.
//
// This package uses the following terms:
//
//   - A hold is the period during which one client holds a lock.
//   - The store is the resource that the lock protects.
//   - A set is a multi-lock. While it waits, it may reserve its free locks to keep later calls from acquiring them.
//   - A long lock has a TTL above the MaxTTL.
//   - A lock or permit is split when the nodes grant it to different callers, so that no caller has a quorum.
package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// Verdict is the outcome of a check: the history satisfies it (True), violates it (False) or is inconclusive (Unknown).
// Only True passes.
type Verdict int

// Possible verdicts. The zero value is Unknown, so a check that never ran does not pass.
const (
	Unknown Verdict = iota
	True
	False
)

func (v Verdict) String() string { return [...]string{"unknown", "true", "false"}[v] }

// MarshalText implements [encoding.TextMarshaler]. It returns the name of the verdict.
func (v Verdict) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

// And returns the worse of two verdicts. False is worse than Unknown, and Unknown is worse than True.
func (v Verdict) And(w Verdict) Verdict {
	switch {
	case v == False || w == False:
		return False
	case v == Unknown || w == Unknown:
		return Unknown
	}
	return True
}

// Claim identifies the property that a check verifies. It is empty for the history completeness and test coverage
// checks.
type Claim string

// Properties verified by the checkers.
const (
	// C1 is mutual exclusion: conflicting holds never overlap, and every MinHold is respected.
	C1 Claim = "C1"
	// C2 is fencing: the store never accepts a stale access or loses an update.
	C2 Claim = "C2"
	// C3 is liveness: a free lock is granted promptly and in order, and a client that shuts down leaves no locks
	// behind.
	C3 Claim = "C3"
	// C4 is server load: the number of scripts that a node runs is bounded by the number of calls and the elapsed time.
	C4 Claim = "C4"
)

// Kind classifies a finding.
type Kind string

// Kinds of findings, with the violated property in parentheses. TooLittle, Missing, Stalled and Undecided result in the
// verdict Unknown.
const (
	// DoubleGrant means that a lock was granted while another client believed that it held the lock (C1).
	DoubleGrant Kind = "double grant"
	// TooMany means that a permit was granted while all permits of the semaphore were held (C1).
	TooMany Kind = "too many permits"
	// EarlyGrant means that a lock was granted before a previous holder's MinHold had elapsed (C1).
	EarlyGrant Kind = "early grant"
	// NoOrder means that the history is not linearizable: no sequential order of the holds is consistent with it (C1).
	NoOrder Kind = "no order"
	// NoTokenOrder means that no possible order of the holds has increasing tokens (C2).
	NoTokenOrder Kind = "no token order"
	// TokenMissing means that a lock was granted without a token (C2).
	TokenMissing Kind = "token missing"
	// TokenRepeated means that two acquisitions of a lock had the same token (C2).
	TokenRepeated Kind = "token repeated"
	// TokenBack means that a lock's token was not greater than the token of an earlier acquisition (C2).
	TokenBack Kind = "token goes back"
	// StaleAccess means that the store accepted a token after it had seen a larger token (C2).
	StaleAccess Kind = "stale access"
	// LostUpdate means that a write replaced a value that its client had not read (C2).
	LostUpdate Kind = "lost update"
	// WrongValue means that the value or sequence number of a store access is inconsistent with earlier accesses (C2).
	WrongValue Kind = "wrong value"
	// Stuck means that a lock could not be acquired within the time limit after all faults were healed (C3).
	Stuck Kind = "stuck"
	// Left means that a lock key remained on a node although no client held the lock (C3).
	Left Kind = "leftover"
	// Idle means that a lock or semaphore permit remained free while a client was trying to acquire it (C3).
	Idle Kind = "idle"
	// Overtaken means that a call kept waiting while calls that started much later acquired the lock (C3).
	Overtaken Kind = "overtaken"
	// GaveUp means that Election.RunGracefully returned before its context was cancelled (C3).
	GaveUp Kind = "gave up"
	// Leaderless means that no leader was elected in time (C3).
	Leaderless Kind = "leaderless"
	// NoReconnect means that a non-blocking call failed only because idle connections had been closed (C3).
	NoReconnect Kind = "no reconnect"
	// LostLock means that a holder lost its lock during routine maintenance or without any fault (C3).
	LostLock Kind = "lost lock"
	// LongPause means that routine maintenance blocked acquisitions for longer than the plan allows (C3).
	LongPause Kind = "long pause"
	// MissedOutage means that a FailOnNoQuorum call kept waiting although a majority of the nodes was unreachable (C3).
	MissedOutage Kind = "missed outage"
	// FalseOutage means that a FailOnNoQuorum call stopped waiting although no fault was in effect (C3).
	FalseOutage Kind = "false outage"
	// TooMuch means that a node ran more scripts than allowed for the number of calls and the elapsed time (C4).
	TooMuch Kind = "too much"
	// TooLittle means that the run had insufficient test coverage.
	TooLittle Kind = "too little"
	// Missing means that the history is incomplete or corrupt.
	Missing Kind = "missing"
	// Stalled means that a liveness limit was exceeded while the machine was overloaded or suspended.
	Stalled Kind = "stalled"
	// Undecided means that the checker could not reach a verdict.
	Undecided Kind = "undecided"
)

// Finding describes a problem detected by a checker.
type Finding struct {
	Kind Kind `json:"kind"`
	// Name is the name of the lock.
	Name string `json:"name,omitempty"`
	// Text is a human-readable description of the finding.
	Text string `json:"text"`
	// From and To are the interval that the finding concerns. For a liveness finding (C3) whose Text describes a wait or
	// an idle time, they are the start and end of that time. For most other findings, they span the Records.
	From    time.Duration    `json:"from"`
	To      time.Duration    `json:"to"`
	Records []history.Record `json:"records,omitempty"`
}

// Verdict returns False if the finding is a violation, or Unknown if it only makes the check inconclusive.
func (f Finding) Verdict() Verdict {
	if f.Kind == TooLittle || f.Kind == Missing || f.Kind == Stalled || f.Kind == Undecided {
		return Unknown
	}
	return False
}

// Result is the outcome of running one checker on a history.
type Result struct {
	Name    string  `json:"name"`
	Claim   Claim   `json:"claim,omitempty"`
	Verdict Verdict `json:"verdict"`
	// Waived indicates that the property is not guaranteed for this history, such as C1 when its assumptions do not
	// hold, or C2 when the store ignores tokens. Verdict still reflects the checker's findings, but does not fail the
	// run. A waived violation is still sufficient to catch a negative control.
	Waived bool `json:"waived,omitempty"`
	// Checked is the number of records examined.
	Checked int `json:"checked"`
	// Counts is the number of findings of each kind, including any omitted from Findings.
	Counts map[Kind]int `json:"counts,omitempty"`
	// Findings contains the first few findings of each kind.
	Findings []Finding `json:"findings,omitempty"`
}

// Passes reports whether the check passed or was waived.
func (r Result) Passes() bool { return r.Waived || r.Verdict == True }

// findingsPerKind is how many findings of a kind a Result keeps.
const findingsPerKind = 5

// findings collects the findings of one checker.
type findings []Finding

// add appends a finding, whose name and times it derives from the records.
func (f *findings) add(kind Kind, records []history.Record, format string, args ...any) {
	found := Finding{Kind: kind, Text: fmt.Sprintf(format, args...), Records: records}
	for i, r := range records {
		if i == 0 || r.Call < found.From {
			found.From = r.Call
		}
		found.To = max(found.To, r.Call, r.Return, min(r.End, r.Until))
		found.Name = cmp.Or(found.Name, r.Name)
	}
	*f = append(*f, found)
}

// locateLast sets the interval of the most recently added finding. A finding needs this if its records span a different
// time than its text describes. For example, the record of a waiter also covers the hold that follows the wait.
func (f findings) locateLast(during interval) {
	last := &f[len(f)-1]
	last.From, last.To = during.from, during.to
}

func recordList(records ...history.Record) []history.Record { return records }

// toResult returns r with the findings and their verdict filled in. The verdict is True if there are no findings.
func (f findings) toResult(r Result) Result {
	r.Verdict = True
	if len(f) > 0 {
		r.Counts = make(map[Kind]int)
	}
	slices.SortStableFunc(f, func(a, b Finding) int { return cmp.Compare(a.From, b.From) })
	for _, found := range f {
		r.Verdict = r.Verdict.And(found.Verdict())
		r.Counts[found.Kind]++
		if r.Counts[found.Kind] <= findingsPerKind {
			r.Findings = append(r.Findings, found)
		}
	}
	return r
}

// clientLabel identifies the client of a record in the text of a finding.
func clientLabel(r history.Record) string {
	if r.Kind == history.Recover {
		return "the recovery client"
	}
	return fmt.Sprintf("client %d", r.Client)
}
