// Package history is what happened in a run of the chaos suite: one header and
// one record per line, as JSON. Every tier writes it, every checker and the
// report read it.
//
// Times are nanoseconds since the run began, on one monotonic clock.
package history

import (
	"cmp"
	"slices"
	"time"
)

// Kind says what a record is about.
type Kind string

const (
	// Hold is a lock that was acquired, and what became of it. It is believed
	// from Return (of Lock) to the earlier of End and Until.
	Hold Kind = "hold"
	// Try is a call of Lock that gave none: Text has the error, Outcome is
	// Fail for a plain refusal and Unknown for everything else.
	Try Kind = "try"
	// Read and Write are accesses to the store that the lock protects, made
	// with Token. Outcome is Fail where the store refused a stale token, and
	// Unknown where no answer came.
	Read  Kind = "read"
	Write Kind = "write"
	// Fault is what the nemesis did: Call is when it began, Return when it was
	// healed. Text is the fault as its plan has it; Nodes are those hit.
	Fault Kind = "fault"
	// Node is a node that changed its state, which is in Text: "up", "down",
	// "quarantined".
	Node Kind = "node"
	// Event is what a Locker told its observer; Text is its kind.
	Event Kind = "event"
	// Recover is the last phase: after all was healed, Name had to be acquired.
	Recover Kind = "recover"
	// Leftover is what was found on a node when all was released: Name is the
	// key. Its absence is the good case.
	Leftover Kind = "leftover"
	// Final is the value that the store had for Name at the end.
	Final Kind = "final"
	// Visit is a client of the last phase that lived for one try, as from cron: it
	// was made, tried to lock Name, let go of what it got, and was closed.
	Visit Kind = "visit"
	// Load is what a node had to do from Call to Return: Value is how many scripts
	// clients had it run.
	Load Kind = "load"
	// Candidacy is a call of leader.Run for the office Name; its terms are Holds. Outcome is OK
	// if it returned after its context had ended, and Fail if before. Text has its error.
	Candidacy Kind = "candidacy"
	// Interrupt says that the run was ended early, so that its last phase is missing in
	// whole or in part.
	Interrupt Kind = "interrupt"
)

// Outcome of an operation. Without an answer it is Unknown: it may or may not
// have come into effect.
type Outcome string

// The outcomes.
const (
	OK      Outcome = "ok"
	Fail    Outcome = "fail"
	Unknown Outcome = "unknown"
)

// How a hold ended.
const (
	Released = "released" // Unlock was called in time
	Lost     = "lost"     // the holder was told, or noticed at Until
	Crashed  = "crashed"  // the holder's process was killed
)

// Mode is how a hold shares its name with others. A name is that of a lock or
// that of a semaphore, never both.
type Mode string

// The modes. Histories from before there were others have only the first.
const (
	Exclusive Mode = ""
	Shared    Mode = "shared" // with other shared ones
	Permit    Mode = "permit" // with others, up to Permits in all
)

// Record is one line. Which fields count depends on Kind; the others are left
// out.
type Record struct {
	Kind   Kind          `json:"kind"`
	Client int           `json:"client,omitempty"` // from 1
	Nodes  []int         `json:"nodes,omitempty"`  // from 1
	Name   string        `json:"name,omitempty"`
	Call   time.Duration `json:"call"`
	Return time.Duration `json:"return,omitempty"`

	// Of a Hold. Until is the last that its holder knew; End is when Unlock
	// was called, or when the loss was noticed; Freed is when Unlock returned.
	Until time.Duration `json:"until,omitempty"`
	End   time.Duration `json:"end,omitempty"`
	Freed time.Duration `json:"freed,omitempty"`
	How   string        `json:"how,omitempty"`
	Token uint64        `json:"token,omitempty"`

	// Of a Hold with a MinHold, which counts from when the lock was acquired. That was
	// not before Acquired, and not after Return. Nor was it before Call, unless the lock was downgraded.
	MinHold  time.Duration `json:"minhold,omitempty"`
	Acquired time.Duration `json:"acquired,omitempty"`

	// Of a Hold, a Try or a Recover. Permits is how many a semaphore has; Set is
	// how many names were taken at once, this one among them.
	Mode    Mode `json:"mode,omitempty"`
	Permits int  `json:"permits,omitempty"`
	Set     int  `json:"set,omitempty"`

	// Retries is how often the client of a Hold or a Try has called Resume again, because there was no quorum.
	Retries int `json:"retries,omitempty"`

	// Of a Hold or a Try. Names are all names of a set. Once says that the call was not to
	// wait, as TryLock. Granted is when the library granted the lock, if the call went on
	// after that to move it to another process.
	Names   []string      `json:"names,omitempty"`
	Once    bool          `json:"once,omitempty"`
	Granted time.Duration `json:"granted,omitempty"`

	// Features are those that a Hold or a Try has used, by their names in plans.
	Features []string `json:"features,omitempty"`
	// Early says that a Hold was lost before its Lease or MaxHold was over, and not by Close. Histories of
	// earlier versions never say so.
	Early bool `json:"early,omitempty"`

	// Of a Read, Write or Final: the value that was read or written, and for a
	// Write the value that its client had read before. Order is the store's own
	// count of accepted accesses to the name.
	Value int64 `json:"value,omitempty"`
	Saw   int64 `json:"saw,omitempty"`
	Order int64 `json:"order,omitempty"`

	Outcome Outcome `json:"outcome,omitempty"`
	Text    string  `json:"text,omitempty"`
}

// Believed is the interval in which the holder of a Hold believed in it. It is
// empty (from ≥ to) where Lock returned after its end. A holder who unlocked
// had just asked, and been told that it was held: he believed until then, even
// if that is after the Until that the lock gave.
func (r Record) Believed() (from, to time.Duration) {
	if r.How == Released {
		return r.Return, r.End
	}
	return r.Return, min(r.End, r.Until)
}

// Held are the holds that somebody believed in, in the order in which they began.
func Held(records []Record) (holds []Record) {
	for _, r := range records {
		if r.Kind == Hold && r.Return < End(r) {
			holds = append(holds, r)
		}
	}
	slices.SortStableFunc(holds, func(a, b Record) int { return cmp.Compare(a.Return, b.Return) })
	return holds
}

// End is when the holder of a hold ceased to believe in it.
func End(h Record) time.Duration {
	_, to := h.Believed()
	return to
}
