// Package check judges histories of the chaos suite. It loads a whole history into memory and judges four claims
// separately; see Claim. A rule that cannot be decided gets the verdict Unknown, which does not pass.
package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// Verdict says whether a history keeps a rule (True), breaks it (False) or leaves it undecided (Unknown). Only True
// passes.
type Verdict int

// These are the verdicts. The zero value is Unknown, so that a rule that was never checked does not pass.
const (
	Unknown Verdict = iota
	True
	False
)

func (v Verdict) String() string { return [...]string{"unknown", "true", "false"}[v] }

// MarshalText encodes the verdict by its name, for JSON.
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

// Claim names the guarantee to which a rule belongs. It is empty for the rules that check whether a history is complete
// and whether the run tested enough.
type Claim string

// These are the claims.
const (
	// C1 is mutual exclusion: conflicting holds never overlap, and every MinHold is respected.
	C1 Claim = "C1"
	// C2 is fencing: the store accepts no stale access and loses no update.
	C2 Claim = "C2"
	// C3 is progress: a free name is granted in time and in turn, and a departing client leaves nothing locked.
	C3 Claim = "C3"
	// C4 is cost: the number of scripts that a node runs is bounded by the number of calls and the elapsed time.
	C4 Claim = "C4"
)

// Kind is a kind of finding.
type Kind string

// These are the kinds of findings, each with the claim that it violates. The last three make a verdict Unknown.
const (
	// DoubleGrant means that a lock was granted while another client believed that it held the lock (C1).
	DoubleGrant Kind = "double grant"
	// TooMany means that a permit was granted while all permits of the semaphore were held (C1).
	TooMany Kind = "too many permits"
	// EarlyGrant means that a lock was granted before the MinHold of an earlier hold was over (C1).
	EarlyGrant Kind = "early grant"
	// NoOrder means that no sequential order of the holds explains the history (C1).
	NoOrder Kind = "no order"
	// NoTokenOrder means that no possible order of the holds has increasing tokens (C2).
	NoTokenOrder Kind = "no token order"
	// TokenMissing means that a lock was granted without a token (C2).
	TokenMissing Kind = "token missing"
	// TokenRepeated means that two locks had the same token (C2).
	TokenRepeated Kind = "token repeated"
	// TokenBack means that the token of a later lock was no larger than that of an earlier lock (C2).
	TokenBack Kind = "token goes back"
	// StaleAccess means that the store accepted a token after it had seen a larger token (C2).
	StaleAccess Kind = "stale access"
	// LostUpdate means that a write replaced a value that its client had not read (C2).
	LostUpdate Kind = "lost update"
	// WrongValue means that an access has a value or a position that the earlier accesses do not explain (C2).
	WrongValue Kind = "wrong value"
	// Stuck means that a name could not be acquired in time after all faults were healed (C3).
	Stuck Kind = "stuck"
	// Left means that a key of the library stayed on a node although nobody held it (C3).
	Left Kind = "leftover"
	// Idle means that a name or a permit stayed free although a client wanted it (C3).
	Idle Kind = "idle"
	// Overtaken means that a call kept waiting while much later calls were served (C3).
	Overtaken Kind = "overtaken"
	// GaveUp means that leader.Run returned before its context had ended (C3).
	GaveUp Kind = "gave up"
	// Leaderless means that no leader was elected in time (C3).
	Leaderless Kind = "leaderless"
	// NoReconnect means that a try failed only because idle connections had been closed (C3).
	NoReconnect Kind = "no reconnect"
	// LostLock means that a holder lost its lock during routine maintenance or without any fault (C3).
	LostLock Kind = "lost lock"
	// LongPause means that routine maintenance stopped new locks for longer than the plan allows (C3).
	LongPause Kind = "long pause"
	// MissedOutage means that a FailOnNoQuorum call kept waiting although a majority of the nodes was unreachable (C3).
	MissedOutage Kind = "missed outage"
	// FalseOutage means that a FailOnNoQuorum call stopped waiting although no fault had any effect (C3).
	FalseOutage Kind = "false outage"
	// TooMuch means that a node ran more scripts than the calls and the elapsed time explain (C4).
	TooMuch Kind = "too much"
	// TooLittle means that the run tested too little.
	TooLittle Kind = "too little"
	// Missing means that the history is incomplete or damaged.
	Missing Kind = "missing"
	// Undecided means that the checker could not reach a verdict.
	Undecided Kind = "undecided"
)

// Finding is one thing that a checker found.
type Finding struct {
	Kind Kind `json:"kind"`
	// Name is the name of the lock.
	Name string `json:"name,omitempty"`
	// Text describes the finding in a sentence.
	Text string `json:"text"`
	// From and To delimit the time that the Records cover.
	From    time.Duration    `json:"from"`
	To      time.Duration    `json:"to"`
	Records []history.Record `json:"records,omitempty"`
}

// Verdict is what the finding means for its rule.
func (f Finding) Verdict() Verdict {
	if f.Kind == TooLittle || f.Kind == Missing || f.Kind == Undecided {
		return Unknown
	}
	return False
}

// Result is what a checker says of a history.
type Result struct {
	Name    string  `json:"name"`
	Claim   Claim   `json:"claim,omitempty"`
	Verdict Verdict `json:"verdict"`
	// Waived says that the rule is not claimed for this history, such as C1 outside its assumptions, or C2 with a store
	// that ignores tokens. Verdict still says what the checker saw, but does not fail the run. A violation of a waived
	// rule does count as catching a control.
	Waived bool `json:"waived,omitempty"`
	// Checked is the number of records that were judged.
	Checked int `json:"checked"`
	// Counts has the number of findings of each kind, including those that Findings omits.
	Counts map[Kind]int `json:"counts,omitempty"`
	// Findings has the earliest few findings of each kind.
	Findings []Finding `json:"findings,omitempty"`
}

// Passes says whether the result lets a run pass.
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

func about(records ...history.Record) []history.Record { return records }

// into returns r with the findings and their verdict filled in. The verdict is True if there are no findings.
func (f findings) into(r Result) Result {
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

// who names the client of a record, for the text of a finding.
func who(r history.Record) string {
	if r.Kind == history.Recover {
		return "the recovery client"
	}
	return fmt.Sprintf("client %d", r.Client)
}
