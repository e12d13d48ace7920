// Package history records the events of a chaos run. A history file consists of a JSON header line followed by one JSON
// record per line. Histories are written by the suite's tiers and read by the checkers and the report generator.
//
// All times are nanoseconds since the start of the run, measured on a single monotonic clock. A hold is the period
// during which one client holds a lock. A run finishes with a recovery phase, which starts after all faults have been
// healed.
//
// C1 to C4 refer to the properties that the suite checks: mutual exclusion, fencing, liveness and server load. See
// [github.com/quorumlock/redlock/chaos/check.Claim].
package history

import (
	"cmp"
	"slices"
	"time"
)

// Kind identifies the type of a record.
type Kind string

const (
	// Hold records a successful acquisition and how the hold ended.
	// Record.Believed returns the interval during which the client considered the lock held.
	Hold Kind = "hold"
	// Try records a failed acquisition, with the error in Text. Outcome is Fail if the call was definitively rejected,
	// and Unknown for any other error.
	Try Kind = "try"
	// Read and Write record accesses to the store that the lock protects, using the fencing token in Token. Outcome is
	// Fail if the store rejected a stale token, and Unknown if it did not respond.
	Read  Kind = "read"
	Write Kind = "write"
	// Fault records a fault that was injected at Call and healed at Return. Text is the fault as written in the plan,
	// and Nodes lists the affected nodes.
	Fault Kind = "fault"
	// Node records a change in a node's state. Text is the new state: "up", "down" or "quarantined".
	Node Kind = "node"
	// Event records an event that a Locker reported to its observer. Text is the event kind.
	Event Kind = "event"
	// Recover records an attempt to acquire Name during the recovery phase, after all faults have been healed.
	Recover Kind = "recover"
	// Leftover records a key that was still on a node after all locks were released. Name is the key. A correct run has
	// no such record.
	Leftover Kind = "leftover"
	// Final records the store's value for Name at the end of the run.
	Final Kind = "final"
	// Visit records a short-lived client in the recovery phase. Like a cron job, the client starts, makes one attempt
	// to acquire Name, releases the lock if it succeeded, and shuts down.
	Visit Kind = "visit"
	// Load records the load on one node between Call and Return. Value is the number of scripts that the node ran for
	// clients.
	Load Kind = "load"
	// Candidacy records a call to RunGracefully for the election identified by Name. Each leadership term is recorded as
	// a Hold. Outcome is OK if the call returned after its context was cancelled, and Fail if it returned earlier. Text
	// contains the error.
	Candidacy Kind = "candidacy"
	// Stall records that the suite's own process was ready to run from Call until Return, but did not get the CPU. It
	// occurs only in real time, when the machine is overloaded or suspended.
	Stall Kind = "stall"
	// Interrupt records that the run was interrupted, so the recovery phase is missing or incomplete.
	Interrupt Kind = "interrupt"
)

// Outcome is the result of an operation. It is Unknown if there was no response, because the operation may or may not
// have taken effect.
type Outcome string

// Possible outcomes.
const (
	OK      Outcome = "ok"
	Fail    Outcome = "fail"
	Unknown Outcome = "unknown"
)

// Values for Record.How, which describes how a hold ended.
const (
	// Released means that the holder called Unlock while the lock still reported that it was held. That includes a
	// lock whose holder Close has only asked to stop.
	Released = "released"
	// Lost means that the holder was notified of the loss or detected that the lock had expired.
	Lost = "lost"
	// Crashed means that the holder's process was killed.
	Crashed = "crashed"
	// Abandoned means that the holder was still working when Close stopped waiting for Unlock, so the keys were left to
	// expire.
	Abandoned = "abandoned"
)

// Mode specifies whether a hold is exclusive, shared or a semaphore permit. The same name is never used for both a lock
// and a semaphore.
type Mode string

// Lock modes.
const (
	Exclusive Mode = ""
	// Shared holds may overlap with other shared holds.
	Shared Mode = "shared"
	// Permit holds may overlap with one another, up to Record.Permits at a time.
	Permit Mode = "permit"
)

// Record is a single line of a history. Kind determines which fields are used, and the others are omitted.
type Record struct {
	Kind Kind `json:"kind"`
	// Client identifies the client. Clients are numbered from 1.
	Client int `json:"client,omitempty"`
	// Nodes identifies the nodes involved. Nodes are numbered from 1.
	Nodes  []int         `json:"nodes,omitempty"`
	Name   string        `json:"name,omitempty"`
	Call   time.Duration `json:"call"`
	Return time.Duration `json:"return,omitempty"`

	// These fields apply to Hold records. Until is the last expiry time known to the holder. End is when the holder
	// called Unlock or detected the loss, and Freed is when Unlock returned, if it was called.
	Until time.Duration `json:"until,omitempty"`
	End   time.Duration `json:"end,omitempty"`
	Freed time.Duration `json:"freed,omitempty"`
	How   string        `json:"how,omitempty"`
	Token uint64        `json:"token,omitempty"`

	// These fields apply to Hold records with a MinHold. The MinHold is measured from the acquisition. Acquired and
	// Return are lower and upper bounds on the time of the acquisition. Unless the lock was downgraded, the acquisition
	// also occurred no earlier than Call.
	MinHold  time.Duration `json:"minhold,omitempty"`
	Acquired time.Duration `json:"acquired,omitempty"`

	// These fields apply to Hold, Try and Recover records. Permits is the size of the semaphore. Set is the number of
	// locks in a multi-lock, including Name.
	Mode    Mode `json:"mode,omitempty"`
	Permits int  `json:"permits,omitempty"`
	Set     int  `json:"set,omitempty"`

	// Retries is the number of times that the client retried Resume because no quorum was available. It applies to Hold
	// and Try records.
	Retries int `json:"retries,omitempty"`

	// These fields apply to Hold and Try records. Names lists all locks in a multi-lock. Once indicates a non-blocking
	// call such as TryLock. Granted is the original acquisition time if the call subsequently transferred the lock to
	// another process.
	Names   []string      `json:"names,omitempty"`
	Once    bool          `json:"once,omitempty"`
	Granted time.Duration `json:"granted,omitempty"`

	// Timeout is the time from Call until the deadline of the call's context. It is zero if the context has no deadline,
	// or if the Wait option ends the call first. It applies to Hold and Try records of blocking calls.
	Timeout time.Duration `json:"timeout,omitempty"`

	// Opened is when the client's new Locker was ready, if the client opens a Locker for each call. The constructor ran
	// from Call to Opened. It applies to Hold and Try records.
	Opened time.Duration `json:"opened,omitempty"`

	// Failed is when the acquisition failed, if the client then closed its Locker. Return includes the time for Close. It
	// applies to Try records.
	Failed time.Duration `json:"failed,omitempty"`

	// Features lists the features used by a Hold or Try, under the same names as in plans.
	Features []string `json:"features,omitempty"`
	// Early indicates that the lock was lost before its Lease or MaxHold had elapsed, for a reason other than Close. It
	// applies to Hold records.
	Early bool `json:"early,omitempty"`

	// These fields apply to Read, Write and Final records. Value is the value read or written, and Saw is the value
	// that the client had read before a Write. Order is the sequence number of the access among all accesses to Name
	// that the store accepted.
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

// Held returns the holds with a non-empty Believed interval, ordered by start time.
func Held(records []Record) (holds []Record) {
	for _, r := range records {
		if r.Kind == Hold && r.Return < End(r) {
			holds = append(holds, r)
		}
	}
	slices.SortStableFunc(holds, func(a, b Record) int { return cmp.Compare(a.Return, b.Return) })
	return holds
}

// End returns the end of the hold's Believed interval.
func End(h Record) time.Duration {
	_, to := h.Believed()
	return to
}
