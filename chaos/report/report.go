// Package report writes the results of a run of the chaos suite: report.html for people, summary.json for programs, and
// junit.xml and summary.md for CI systems. The page is a single file that has no scripts and loads nothing, so it can
// be mailed, archived and opened years later.
//
// The types are plain data. The code that ran the suite fills them in.
//
// C1 to C4 are the properties mutual exclusion, fencing, liveness and server load: see [github.com/quorumlock/redlock/chaos/check.Claim].
package report

import "time"

// Verdict is the result of a claim, a check or a whole run. Violated is worse than Undecided, and Undecided is worse
// than OK. An unknown value counts as Undecided.
type Verdict string

// These are the verdicts. NotClaimed is for a claim that was not made, such as C1 in a run outside its assumptions. It
// never affects a combined verdict.
const (
	OK         Verdict = "ok"
	Violated   Verdict = "violated"
	Undecided  Verdict = "undecided"
	NotClaimed Verdict = "not claimed"
)

// Report has the results of one run of the suite. In JSON all durations are nanoseconds.
type Report struct {
	// Command is the command line that reproduces the run.
	Command string `json:"command"`
	// Seed is the seed that the command was given or chose at random.
	Seed     uint64        `json:"seed"`
	Began    time.Time     `json:"began"`
	Took     time.Duration `json:"took_ns"`
	Versions Versions      `json:"versions"`

	Tiers    []Tier    `json:"tiers"`
	Matrix   []Cell    `json:"matrix,omitempty"`
	Controls []Control `json:"controls,omitempty"`
	Ladder   []Rung    `json:"ladder,omitempty"`

	Timelines []Timeline `json:"timelines,omitempty"`

	// NotCovered has a sentence for each thing that this run does not test, in addition to the assumptions that the
	// page always lists. Skipped lists the parts that could have run but did not.
	NotCovered []string `json:"not_covered,omitempty"`
	Skipped    []Skip   `json:"skipped,omitempty"`
}

// Versions has the versions of the software in the run.
type Versions struct {
	Library string `json:"library"`
	Go      string `json:"go"`
	// Server is the server version of the nodes. It is empty if no real server ran.
	Server   string `json:"server,omitempty"`
	Platform string `json:"platform,omitempty"`
}

// Skip describes a part of the suite that did not run. An interrupted run has a Skip for the remainder.
type Skip struct {
	What string `json:"what"`
	Why  string `json:"why"`
	// Failed says that the part should have run but could not.
	Failed bool `json:"failed,omitempty"`
}

// Tier has the results of all runs on one tier, such as core, sim, stack, processes, docker or a user's own nodes.
type Tier struct {
	Name string `json:"name"`
	// What describes the tier in one line.
	What string `json:"what"`
	Runs int    `json:"runs"`
	// Unit names what Runs counts, such as schedules or rounds.
	Unit      string        `json:"unit"`
	FirstSeed uint64        `json:"first_seed"`
	LastSeed  uint64        `json:"last_seed"`
	Took      time.Duration `json:"took_ns"`

	// Holds counts the locks that were acquired.
	Holds int `json:"holds"`
	// Tries counts the calls that got no lock.
	Tries      int            `json:"tries"`
	Faults     map[string]int `json:"faults,omitempty"`
	Failpoints int            `json:"failpoint_hits"`

	// DoubleGrants and StaleWrites count only violations of a claim. Two holders in a run outside the assumptions of C1
	// are not counted.
	DoubleGrants int `json:"double_grants"`
	StaleWrites  int `json:"stale_writes"`

	Checks   []Check `json:"checks"`
	Coverage []Floor `json:"coverage,omitempty"`
	// Errors lists the actions that the target failed to carry out. With any such error, the run tested less than it
	// planned.
	Errors []string `json:"errors,omitempty"`

	// WarnedPlans counts the plans whose only findings are minor timing findings. It is zero in a strict run, which
	// reports all findings in Checks.
	WarnedPlans int `json:"warned_plans,omitempty"`
	// Warnings has the first finding of each of those plans, up to a limit. Warnings do not affect the verdict.
	Warnings []Finding `json:"warnings,omitempty"`
	// TooManyWarnings says that WarnedPlans is more than one plan and more than 1 % of the plans. The findings are then
	// reported as violations in Checks, and Warnings is empty.
	TooManyWarnings bool `json:"too_many_warnings,omitempty"`

	// InvalidPlans counts the plans in which a fault could not be injected or healed. They are included in Runs, but do
	// not count towards Coverage.
	InvalidPlans int `json:"invalid_plans,omitempty"`
	// InjectionErrors has the seed and the error of the first few invalid plans. They do not affect the verdict.
	InjectionErrors []string `json:"injection_errors,omitempty"`
}

// Check is what one checker said of all runs of a tier.
type Check struct {
	Name string `json:"name"`
	// Claim is one of C1 to C4, or empty if the checker judges no claim.
	Claim   string  `json:"claim,omitempty"`
	Verdict Verdict `json:"verdict"`
	// Checked counts the records or vote vectors that were judged.
	Checked int `json:"checked"`
	// Found counts all findings, of which Findings may have only the first few.
	Found    int       `json:"found"`
	Findings []Finding `json:"findings,omitempty"`
}

// Finding is one thing that a checker found, and how to see it again.
type Finding struct {
	// Kind is the checker's name for this kind of finding, such as "double grant". It may be empty.
	Kind string `json:"kind,omitempty"`
	// Claim is one of C1 to C4, or empty if the checker judges no claim.
	Claim string `json:"claim,omitempty"`
	// Text describes the finding in a sentence.
	Text string `json:"text"`
	Seed uint64 `json:"seed"`
	// Plan is the path of the plan file.
	Plan string `json:"plan,omitempty"`
	// History is the path of the history file.
	History string `json:"history,omitempty"`
	// Replay is the command that replays the run.
	Replay string `json:"replay,omitempty"`
}

// Floor is a number that must be reached for a run to count.
type Floor struct {
	Name string `json:"name"`
	Got  int    `json:"got"`
	Want int    `json:"want"`
}

// Cell summarises the runs of one configuration that had one kind of fault.
type Cell struct {
	Fault string `json:"fault"`
	// Config describes the configuration, for example "no persistence, guard on".
	Config       string  `json:"config"`
	Injections   int     `json:"injections"`
	Acquisitions int     `json:"acquisitions"`
	C1           Verdict `json:"c1"`
	C2           Verdict `json:"c2"`
	// C3 and C4 are empty if they were not checked.
	C3 Verdict `json:"c3,omitempty"`
	C4 Verdict `json:"c4,omitempty"`
	// Availability is a fraction from 0 to 1. It divides the periods in which a client held a name by the periods in
	// which a client wanted or held it.
	Availability float64 `json:"availability"`
	// RecoveryP50 and RecoveryP99 are percentiles of the time from the start of a fault until a call made after that
	// start first got a lock. Both are 0 if the time was not measured.
	RecoveryP50 time.Duration `json:"recovery_p50_ns,omitempty"`
	RecoveryP99 time.Duration `json:"recovery_p99_ns,omitempty"`
	// Never counts the faults after which no lock was acquired in their run. Such a fault either came near the end of
	// the run or made locking impossible.
	Never int `json:"never_recovered,omitempty"`
}

// Control is a lock with a known flaw, which the suite must find.
type Control struct {
	Name string `json:"name"`
	// Changed says what was changed in the library to create the flaw.
	Changed string `json:"changed"`
	Caught  bool   `json:"caught"`
	// Evidence says in a sentence what the suite found.
	Evidence string `json:"evidence,omitempty"`
	// Schedule is the text of the plan that exposes the flaw.
	Schedule string `json:"schedule,omitempty"`
	// Directed is the result of playing Schedule.
	Directed *Detection `json:"directed,omitempty"`
	// Random is the result of searching with random schedules.
	Random *Detection `json:"random,omitempty"`
}

// Detection is the result and the cost of one search for a flaw. A nil Detection means that the search was not run.
type Detection struct {
	Found bool `json:"found"`
	// Seeds counts the schedules that were run, up to the one that exposed the flaw.
	Seeds int           `json:"seeds"`
	Took  time.Duration `json:"took_ns"`
}

// Rung is one lock of the ladder.
type Rung struct {
	Name string `json:"name"`
	// Flaw describes the flaw that the suite must find. It is empty for this library.
	Flaw     string `json:"flaw,omitempty"`
	Found    bool   `json:"found"`
	Evidence string `json:"evidence,omitempty"`
	Schedule string `json:"schedule,omitempty"`
	Holds    int    `json:"holds"`
}
