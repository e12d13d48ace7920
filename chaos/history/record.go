// Package history records what happened in a run of the chaos suite. A history file has a header followed by one record
// per line, all in JSON. The tiers write histories, and the checkers and the report read them.
//
// Times are nanoseconds since the run began, on one monotonic clock.
//
// C1 to C4 are the claims of exclusion, fencing, progress and cost: see [github.com/quorumlock/redlock/chaos/check.Claim].
package history

import (
	"cmp"
	"slices"
	"time"
)

// Kind says what a record is about.
type Kind string

const (
	// Hold records a lock that was acquired, and how it ended. Record.Believed returns the interval in which the client
	// believed that it held the lock.
	Hold Kind = "hold"
	// Try records a call that did not get its lock. Text has the error. Outcome is Fail for a plain refusal and Unknown
	// for any other error.
	Try Kind = "try"
	// Read and Write are accesses to the store that the lock protects, made
	// with Token. Outcome is Fail where the store refused a stale token, and
	// Unknown where no answer came.
	Read  Kind = "read"
	Write Kind = "write"
	// Fault records a fault that the nemesis injected at Call and healed at Return. Text is the fault as written in the
	// plan, and Nodes lists the affected nodes.
	Fault Kind = "fault"
	// Node records that a node changed its state. Text has the new state: "up", "down" or "quarantined".
	Node Kind = "node"
	// Event records an event that a Locker reported to its observer. Text has the kind of the event.
	Event Kind = "event"
	// Recover records the attempt to acquire Name in the last phase of a run, after all faults were healed.
	Recover Kind = "recover"
	// Leftover records a key that was still on a node after all locks were released. Name is the key. A correct run has
	// no such record.
	Leftover Kind = "leftover"
	// Final is the value that the store had for Name at the end.
	Final Kind = "final"
	// Visit records a short-lived client of the last phase, which behaves like a cron job. The client starts, tries
	// once to lock Name, releases the lock if it got it, and closes.
	Visit Kind = "visit"
	// Load records the work of one node from Call to Return. Value is the number of scripts that it ran for clients.
	Load Kind = "load"
	// Candidacy records a call of leader.Run for the election Name. Each term as leader is recorded as a Hold. Outcome
	// is OK if the call returned after its context had ended, and Fail if it returned earlier. Text has the error.
	Candidacy Kind = "candidacy"
	// Interrupt says that the run was ended early, so that its last phase is missing in
	// whole or in part.
	Interrupt Kind = "interrupt"
)

// Outcome is the result of an operation. An operation without an answer is Unknown, because it may or may not have
// taken effect.
type Outcome string

// These are the values of Outcome.
const (
	OK      Outcome = "ok"
	Fail    Outcome = "fail"
	Unknown Outcome = "unknown"
)

// These are the values of Record.How, which says how a hold ended.
const (
	// Released means that the holder called Unlock in time.
	Released = "released"
	// Lost means that the holder was told of the loss, or noticed that Until had passed.
	Lost = "lost"
	// Crashed means that the holder's process was killed.
	Crashed = "crashed"
)

// Mode says how a hold shares its name with other holds. A name belongs to a lock or to a semaphore, never to both.
type Mode string

// These are the values of Mode. Histories that predate Shared and Permit have only Exclusive.
const (
	Exclusive Mode = ""
	// Shared holds may overlap with other shared holds.
	Shared Mode = "shared"
	// Permit holds may overlap with one another, up to Record.Permits at a time.
	Permit Mode = "permit"
)

// Record is one line of a history. Kind decides which fields apply, and the other fields are omitted.
type Record struct {
	Kind Kind `json:"kind"`
	// Client is the number of the client, counted from 1.
	Client int `json:"client,omitempty"`
	// Nodes has the numbers of the nodes, counted from 1.
	Nodes  []int         `json:"nodes,omitempty"`
	Name   string        `json:"name,omitempty"`
	Call   time.Duration `json:"call"`
	Return time.Duration `json:"return,omitempty"`

	// These fields describe a Hold. Until is the last expiry time that the holder knew. End is when the holder called
	// Unlock or noticed the loss. Freed is when Unlock returned.
	Until time.Duration `json:"until,omitempty"`
	End   time.Duration `json:"end,omitempty"`
	Freed time.Duration `json:"freed,omitempty"`
	How   string        `json:"how,omitempty"`
	Token uint64        `json:"token,omitempty"`

	// These fields describe a Hold with a MinHold. The MinHold counts from the moment of acquisition, which lies
	// between Acquired and Return. That moment is not before Call either, unless the lock was downgraded.
	MinHold  time.Duration `json:"minhold,omitempty"`
	Acquired time.Duration `json:"acquired,omitempty"`

	// These fields describe a Hold, a Try or a Recover. Permits is the size of the semaphore. Set is the number of
	// names that the call asked for together, including Name.
	Mode    Mode `json:"mode,omitempty"`
	Permits int  `json:"permits,omitempty"`
	Set     int  `json:"set,omitempty"`

	// Retries is how often the client of a Hold or a Try has called Resume again, because there was no quorum.
	Retries int `json:"retries,omitempty"`

	// These fields describe a Hold or a Try. Names lists all names of a set. Once marks a call that does not wait, such
	// as TryLock. Granted is when the library granted the lock, if the call then went on to move the lock to another
	// process.
	Names   []string      `json:"names,omitempty"`
	Once    bool          `json:"once,omitempty"`
	Granted time.Duration `json:"granted,omitempty"`

	// Features lists the features that a Hold or a Try used, spelled as in plans.
	Features []string `json:"features,omitempty"`
	// Early says that a Hold was lost before its Lease or MaxHold was over, and not by Close. Histories of
	// earlier versions never say so.
	Early bool `json:"early,omitempty"`

	// These fields describe a Read, a Write or a Final. Value is the value that was read or written. Saw is the value
	// that the client had read before a Write. Order is the position of the access among all accesses to the name that
	// the store accepted.
	Value int64 `json:"value,omitempty"`
	Saw   int64 `json:"saw,omitempty"`
	Order int64 `json:"order,omitempty"`

	Outcome Outcome `json:"outcome,omitempty"`
	Text    string  `json:"text,omitempty"`
}

// Believed returns the interval in which the client of a Hold believed that it held the lock. The interval is empty
// (from ≥ to) if Lock returned after the lock had expired.
//
// A released hold lasts until End even if End is after Until, because the library had confirmed just before Unlock that
// the lock was still held.
func (r Record) Believed() (from, to time.Duration) {
	if r.How == Released {
		return r.Return, r.End
	}
	return r.Return, min(r.End, r.Until)
}

// Held returns the holds whose Believed interval is not empty, in the order in which they began.
func Held(records []Record) (holds []Record) {
	for _, r := range records {
		if r.Kind == Hold && r.Return < End(r) {
			holds = append(holds, r)
		}
	}
	slices.SortStableFunc(holds, func(a, b Record) int { return cmp.Compare(a.Return, b.Return) })
	return holds
}

// End returns when the client of a hold stopped believing that it held the lock.
func End(h Record) time.Duration {
	_, to := h.Believed()
	return to
}
