// Package report writes the results of a chaos run as an HTML page (report.html), as machine-readable JSON
// (summary.json), and in two formats for CI systems (junit.xml and summary.md). The HTML page is self-contained, with
// no scripts or external resources, so it can be shared and archived as a single file.
//
// The types in this package are plain data structures that the caller populates.
//
// C1 to C4 refer to the properties that the suite checks: mutual exclusion, fencing, liveness and server load. See
// [github.com/quorumlock/redlock/chaos/check.Claim].
package report

import "time"

// Verdict is the result for a property, a check or an entire run. In increasing order of severity, the verdicts are OK,
// Undecided and Violated. Unrecognized values are treated as Undecided.
type Verdict string

// Possible verdicts. NotClaimed means that a property does not apply, such as C1 in a run that violates its
// assumptions. It never affects a combined verdict.
const (
	OK         Verdict = "ok"
	Violated   Verdict = "violated"
	Undecided  Verdict = "undecided"
	NotClaimed Verdict = "not claimed"
)

// Report contains the results of a chaos run. Durations are encoded in JSON as nanoseconds.
type Report struct {
	// Command is the command line that reproduces the run.
	Command string `json:"command"`
	// Seed is the run's seed, either specified on the command line or chosen at random.
	Seed     uint64        `json:"seed"`
	Began    time.Time     `json:"began"`
	Took     time.Duration `json:"took_ns"`
	Versions Versions      `json:"versions"`

	Tiers    []Tier    `json:"tiers"`
	Matrix   []Cell    `json:"matrix,omitempty"`
	Controls []Control `json:"controls,omitempty"`
	Ladder   []Rung    `json:"ladder,omitempty"`

	Timelines []Timeline `json:"timelines,omitempty"`

	// NotCovered describes the limitations of this run, one sentence each. The HTML report shows them in addition to
	// the standard assumptions. Skipped lists the parts of the suite that were not run.
	NotCovered []string `json:"not_covered,omitempty"`
	Skipped    []Skip   `json:"skipped,omitempty"`
}

// Versions identifies the software used in a run.
type Versions struct {
	Library string `json:"library"`
	Go      string `json:"go"`
	// Server is the server version of the nodes. It is empty if no real server ran.
	Server   string `json:"server,omitempty"`
	Platform string `json:"platform,omitempty"`
}

// Skip describes a part of the suite that did not run. If a run is interrupted, the remaining work is reported as a
// Skip.
type Skip struct {
	What string `json:"what"`
	Why  string `json:"why"`
	// Failed indicates that this part was supposed to run but could not.
	Failed bool `json:"failed,omitempty"`
}

// Tier contains the results for one test environment, such as core, sim, stack, processes, docker or the user's own
// nodes.
type Tier struct {
	Name string `json:"name"`
	// What is a one-line description of the tier.
	What string `json:"what"`
	// Subject is the name of the lock implementation that was tested. It is empty for this library.
	Subject string `json:"subject,omitempty"`
	Runs    int    `json:"runs"`
	// Unit is the unit of Runs, such as "schedules" or "rounds".
	Unit      string        `json:"unit"`
	FirstSeed uint64        `json:"first_seed"`
	LastSeed  uint64        `json:"last_seed"`
	Took      time.Duration `json:"took_ns"`

	// Holds counts the locks that were acquired.
	Holds int `json:"holds"`
	// Tries counts the calls that did not acquire a lock.
	Tries      int            `json:"tries"`
	Faults     map[string]int `json:"faults,omitempty"`
	Failpoints int            `json:"failpoint_hits"`

	// DoubleGrants and StaleWrites count only violations of properties that apply to the run. For example, overlapping
	// holders are not counted if the plan violates the assumptions of C1.
	DoubleGrants int `json:"double_grants"`
	StaleWrites  int `json:"stale_writes"`
	// UnclaimedDoubleGrants and UnclaimedStaleWrites count the same events where the property is not guaranteed. Reports
	// call them expected, and they do not affect the verdict.
	UnclaimedDoubleGrants int `json:"unclaimed_double_grants,omitempty"`
	UnclaimedStaleWrites  int `json:"unclaimed_stale_writes,omitempty"`

	Checks   []Check `json:"checks"`
	Coverage []Floor `json:"coverage,omitempty"`
	// Errors lists the operations that failed in the test environment. If it is not empty, some of the planned testing
	// did not take place.
	Errors []string `json:"errors,omitempty"`

	// Advice describes the situation of each directed plan that failed, and what to check in the lock.
	Advice []string `json:"advice,omitempty"`

	// WarnedPlans counts the plans whose only findings are minor timing findings. It is zero in a strict run, which
	// reports all findings in Checks.
	WarnedPlans int `json:"warned_plans,omitempty"`
	// Warnings contains the first finding of each plan counted in WarnedPlans, up to a limit. Warnings do not affect
	// the verdict.
	Warnings []Finding `json:"warnings,omitempty"`
	// TooManyWarnings indicates that WarnedPlans exceeds both one plan and 1% of all plans. In that case, the findings
	// are reported as violations in Checks, and Warnings is empty.
	TooManyWarnings bool `json:"too_many_warnings,omitempty"`

	// InvalidPlans counts the plans in which a fault could not be injected or healed. They are included in Runs, but do
	// not count towards Coverage.
	InvalidPlans int `json:"invalid_plans,omitempty"`
	// InjectionErrors contains the seed and error for the first few invalid plans. These errors do not affect the
	// verdict.
	InjectionErrors []string `json:"injection_errors,omitempty"`
}

// Check is the combined result of one checker across all runs on a tier.
type Check struct {
	Name string `json:"name"`
	// Claim is the property checked (C1 to C4), or empty if the checker is not tied to a property.
	Claim   string  `json:"claim,omitempty"`
	Verdict Verdict `json:"verdict"`
	// Checked is the number of plans that the checker examined. It is 1 on the core tier, which has no plans.
	Checked int `json:"checked"`
	// Found is the total number of findings. Findings may contain only the first few.
	Found    int       `json:"found"`
	Findings []Finding `json:"findings,omitempty"`
}

// Finding describes a problem detected by a checker and how to reproduce it.
type Finding struct {
	// Kind is the checker's name for this kind of finding, such as "double grant". It may be empty.
	Kind string `json:"kind,omitempty"`
	// Claim is the property checked (C1 to C4), or empty if the checker is not tied to a property.
	Claim string `json:"claim,omitempty"`
	// Text is a human-readable description of the finding.
	Text string `json:"text"`
	Seed uint64 `json:"seed"`
	// Plan is the path of the plan file.
	Plan string `json:"plan,omitempty"`
	// History is the path of the history file.
	History string `json:"history,omitempty"`
	// Replay is the command that replays the run.
	Replay string `json:"replay,omitempty"`
}

// Floor is a coverage requirement: Got is the observed number of events, and Want is the minimum required to pass.
type Floor struct {
	Name string `json:"name"`
	Got  int    `json:"got"`
	Want int    `json:"want"`
}

// Cell aggregates the results of all plans that injected a given kind of fault in a given configuration.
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
	// Availability is the number of intervals in which a lock was held, divided by the number in which it was requested
	// or held. It ranges from 0 to 1.
	Availability float64 `json:"availability"`
	// RecoveryP50 and RecoveryP99 are percentiles of the recovery time, measured from the start of a fault until a lock
	// requested after that point is first acquired. Both are 0 if recovery was not measured.
	RecoveryP50 time.Duration `json:"recovery_p50_ns,omitempty"`
	RecoveryP99 time.Duration `json:"recovery_p99_ns,omitempty"`
	// Never counts the faults that were not followed by any acquisition, either because they occurred near the end of a
	// run or because they made locking impossible.
	Never int `json:"never_recovered,omitempty"`
}

// Control is the result of a negative control: a version of the library with a deliberate bug that the suite must
// detect.
type Control struct {
	Name string `json:"name"`
	// Changed describes the modification that introduces the bug.
	Changed string `json:"changed"`
	Caught  bool   `json:"caught"`
	// Evidence is a one-sentence description of the suite's finding.
	Evidence string `json:"evidence,omitempty"`
	// Schedule identifies the directed test that exposes the bug, as file:line.
	Schedule string `json:"schedule,omitempty"`
	// Directed is the result of running Schedule.
	Directed *Detection `json:"directed,omitempty"`
	// Random is the result of searching with random schedules.
	Random *Detection `json:"random,omitempty"`
}

// Detection records the outcome and cost of a search for a bug. A nil Detection means that the search was not run.
type Detection struct {
	Found bool `json:"found"`
	// Seeds is the number of schedules that were run until the bug was detected.
	Seeds int           `json:"seeds"`
	Took  time.Duration `json:"took_ns"`
}

// Rung is the result for one of the lock designs in [github.com/quorumlock/redlock/chaos/ladder].
type Rung struct {
	Name string `json:"name"`
	// Flaw describes the flaw that the suite must find. It is empty for this library.
	Flaw     string `json:"flaw,omitempty"`
	Found    bool   `json:"found"`
	Evidence string `json:"evidence,omitempty"`
	Schedule string `json:"schedule,omitempty"`
	Holds    int    `json:"holds"`
}
