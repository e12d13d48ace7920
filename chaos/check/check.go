// Package check judges histories of the chaos suite, each as a whole and from memory.
// Four claims are judged apart, see Claim. What cannot be decided is Unknown, and never
// passes in silence.
package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// Verdict of a checker: the history keeps the rule, breaks it, or leaves it
// open. Only True passes. False beats Unknown beats True.
type Verdict int

// The verdicts. What nobody has judged is Unknown.
const (
	Unknown Verdict = iota
	True
	False
)

func (v Verdict) String() string { return [...]string{"unknown", "true", "false"}[v] }

// MarshalText is for JSON.
func (v Verdict) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

// And is the verdict on two rules at once.
func (v Verdict) And(w Verdict) Verdict {
	switch {
	case v == False || w == False:
		return False
	case v == Unknown || w == Unknown:
		return Unknown
	}
	return True
}

// Claim is what a rule is part of; "" for those that say whether a run is worth
// anything, and whether all worked again in the end.
type Claim string

// The claims.
const (
	C1 Claim = "C1" // intervals in which holders believed never overlap, and a MinHold is kept
	C2 Claim = "C2" // no stale access is accepted, no update is lost
	C3 Claim = "C3" // a free name is had in time and in turn, and who leaves leaves nothing locked
	C4 Claim = "C4" // the scripts on a node are bounded by acquisitions and by time
)

// Kind is a kind of finding.
type Kind string

// What checkers find.
const (
	DoubleGrant   Kind = "double grant"     // C1: a lock was granted while another client believed in it
	TooMany       Kind = "too many permits" // C1: a permit of a semaphore was granted while all were held
	EarlyGrant    Kind = "early grant"      // C1: a lock was granted before the MinHold of another was over
	NoOrder       Kind = "no order"         // C1, the model: no order of the holds explains the history
	NoTokenOrder  Kind = "no token order"   // C2, the model: none in which tokens grow
	TokenMissing  Kind = "token missing"    // C2: a lock without one
	TokenRepeated Kind = "token repeated"   // C2: two locks with the same
	TokenBack     Kind = "token goes back"  // C2: a later lock with a smaller one
	StaleAccess   Kind = "stale access"     // C2: the store accepted a token below one that it had seen
	LostUpdate    Kind = "lost update"      // C2: a write over a value that its client had not seen
	WrongValue    Kind = "wrong value"      // C2: a value that nobody wrote, or that was there no more
	Stuck         Kind = "stuck"            // C3: a name that could not be had again in time
	Left          Kind = "leftover"         // C3: a key of ours that nobody holds
	Idle          Kind = "idle"             // C3: a name or a permit that stayed free though it was wanted
	Overtaken     Kind = "overtaken"        // C3: a call that went on waiting while much later ones were served
	GaveUp        Kind = "gave up"          // C3: leader.Run returned before its context had ended
	Leaderless    Kind = "leaderless"       // C3: nobody was elected in time
	NoReconnect   Kind = "no reconnect"     // C3: a try failed only because idle connections had been closed
	LostLock      Kind = "lost lock"        // C3: routine maintenance took a lock from its holder
	LongPause     Kind = "long pause"       // C3: routine maintenance stopped new locks for longer than its plan allows
	TooMuch       Kind = "too much"         // C4: a node had to run more scripts than its clients' calls and time explain
	TooLittle     Kind = "too little"       // the run did not try enough
	Missing       Kind = "missing"          // the history is not whole
	Undecided     Kind = "undecided"        // the checker could not decide
)

// Finding is one thing that a checker found.
type Finding struct {
	Kind    Kind             `json:"kind"`
	Name    string           `json:"name,omitempty"` // of the lock
	Text    string           `json:"text"`           // a sentence
	From    time.Duration    `json:"from"`           // the time that the records take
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
	// Waived is set where the rule is not claimed for this history: C1 outside
	// of its assumptions, C2 with a store that checks nothing. The verdict is
	// what was seen, and fails no run. A control that must be caught is caught
	// by it all the same.
	Waived   bool         `json:"waived,omitempty"`
	Checked  int          `json:"checked"`            // records judged
	Counts   map[Kind]int `json:"counts,omitempty"`   // of all findings
	Findings []Finding    `json:"findings,omitempty"` // the first of each kind
}

// Passes says whether the result lets a run pass.
func (r Result) Passes() bool { return r.Waived || r.Verdict == True }

// perKind is how many findings of a kind a Result keeps.
const perKind = 5

// findings are all that a checker has found.
type findings []Finding

// add takes a finding about some records, and the name that they are about.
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

// into completes a result: it is True unless something was found.
func (f findings) into(r Result) Result {
	r.Verdict = True
	if len(f) > 0 {
		r.Counts = make(map[Kind]int)
	}
	slices.SortStableFunc(f, func(a, b Finding) int { return cmp.Compare(a.From, b.From) })
	for _, found := range f {
		r.Verdict = r.Verdict.And(found.Verdict())
		if r.Counts[found.Kind]++; r.Counts[found.Kind] <= perKind {
			r.Findings = append(r.Findings, found)
		}
	}
	return r
}

// who is a record's client in a sentence.
func who(r history.Record) string {
	if r.Kind == history.Recover {
		return "the last phase"
	}
	return fmt.Sprintf("client %d", r.Client)
}
