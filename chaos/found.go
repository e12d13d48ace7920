package chaos

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/report"
)

// Found aggregates the results of all plans in a run. It stores only counts and a few examples, so its size does not
// grow with the number of plans.
type Found struct {
	Config Config
	// What is a one-line description of the tier.
	What string
	// Unit is the plural noun that reports use for the tier's plans, such as "schedules".
	Unit string
	// Runs is the number of plans attempted, including plans that could not be executed.
	Runs  int
	Took  time.Duration
	Stats check.Stats
	// Checks contains each checker's combined result across all plans, keyed by checker name.
	Checks map[string]*report.Check
	// Matrix contains a Cell for each combination of fault kind and configuration.
	Matrix map[string]*Cell
	// Errors contains the first few errors in the suite itself, such as a failure to start a server.
	Errors []string
	// InvalidPlans is the number of plans in which a fault could not be injected or healed. These plans do not
	// contribute to coverage, and are checked only for mutual exclusion and fencing.
	InvalidPlans int `json:",omitempty"`
	// Worst contains the few plans that are most useful to inspect, ordered by the severity and number of their
	// findings.
	Worst []Exhibit
	// Grants is the number of times that a lock was granted to a second holder, in violation of mutual exclusion (C1).
	Grants int
	// Stale is the number of stale accesses and lost updates, which violate fencing (C2).
	Stale int
	// UnclaimedGrants and UnclaimedStale count the same events where the property is not guaranteed, such as in a plan
	// that violates the safety assumptions. They are not included in Grants and Stale, and do not fail the run.
	UnclaimedGrants, UnclaimedStale int `json:",omitempty"`
	// Kept counts the failed plans that were saved in Config.Dir.
	Kept int
	// replayFormat is a copy of Player.replayFormat.
	replayFormat string
	// subject is a copy of Player.subject.
	subject string
	// plannedFaults is how many faults the plans had. minFaults is the configured coverage minimum for faults.
	plannedFaults, minFaults int
	// injectionErrors holds the errors of the first few invalid plans.
	injectionErrors []string
	warnings        warnings
	// advice has a line for each directed plan that has failed, which Err appends to the findings.
	advice []string
}

// Cell aggregates the results of all plans that injected a given kind of fault in a given configuration.
type Cell struct {
	Kind           fault.Kind
	Config         string
	Stats          check.Stats
	C1, C2, C3, C4 report.Verdict
}

// Exhibit is an executed plan that a report can display as a timeline. The Plan, File and Replay fields are set only if
// the plan was saved.
type Exhibit struct {
	Outcome
	Seed uint64
	// Marks locate the findings on the timeline.
	Marks []report.Mark
	// Plan is the path of the saved plan.
	Plan string
	// File is the path of the saved history.
	File string
	// Replay is the command that replays the plan.
	Replay string
	// Faults is the number of faults in the plan.
	Faults int

	// isWarning says that all Marks are minor timing findings.
	isWarning bool
}

func newExhibit(p fault.Plan, o Outcome) Exhibit {
	return Exhibit{Outcome: o, Seed: p.Seed, Faults: len(p.Faults)}
}

func (x *Exhibit) writeHistory(w io.Writer) error { return history.WriteAll(w, x.Header, x.Records) }

// These limits bound the memory and the disk space of a long run.
const (
	maxErrors             = 10
	maxExhibits           = 3
	maxFindingsPerChecker = 10
	defaultKeep           = 100
)

func newFound(cfg Config, p Player) *Found {
	cfg.Progress, cfg.Notify = nil, nil
	cfg.Floors = cfg.floors()
	return &Found{
		Config: cfg, What: p.What, Unit: p.Unit, replayFormat: p.replayFormat, subject: p.subject,
		Checks: map[string]*report.Check{}, Matrix: map[string]*Cell{},
	}
}

// notePlannedFaults counts planned faults, and waives a floor of one injected fault while no plan has had any. A
// quarter of the simulated plans have no fault, so a run of a few seeds could otherwise fail by chance. A higher floor
// is never waived, and neither is the floor of a run whose faults or plan the caller has chosen. A timed run is
// extended instead.
func (f *Found) notePlannedFaults(count int) {
	f.minFaults = max(f.minFaults, f.Config.Floors.Injected)
	f.plannedFaults += count
	seedsDecide := f.Config.isSimulated() && f.Config.Plan == "" && len(f.Config.Faults) == 0
	if seedsDecide && f.minFaults == 1 && f.Config.Duration == 0 {
		f.Config.Floors.Injected = min(1, f.plannedFaults)
	}
}

// addOutcome runs the checkers on the history of one plan, and adds their results.
func (f *Found) addOutcome(p fault.Plan, o Outcome) {
	f.Runs++
	f.notePlannedFaults(len(p.Faults))
	if isOnlyFailedInjection(o.Err) {
		f.addInvalidPlan(p, o)
		return
	}
	if c, ok := errors.AsType[crashError](o.Err); ok {
		f.addCrash(p, c)
	} else if o.Err != nil {
		f.addError(fmt.Sprintf("seed %d: %v", p.Seed, o.Err))
	}
	if o.Header.Version == 0 {
		return // The plan did not run.
	}
	sum := check.Records(o.Header, o.Records, check.Tally{})
	f.countUnclaimed(o.Records, sum)
	exhibit := newExhibit(p, o)
	if sum.Verdict != check.True && f.Config.TimingWarnings {
		tolerant := check.Tolerant(o.Header, o.Records)
		switch {
		case tolerant.Verdict == check.False:
			sum.Results = preferSeriousFindings(sum, tolerant)
		case tolerant.Verdict == check.True && sum.Verdict == check.False:
			f.addWarning(p, sum, &exhibit)
			sum = tolerant
		default:
			// The machine stalled, or a check was inconclusive. Minor findings must not decide the verdict then either.
			sum = tolerant
		}
	}
	if sum.Verdict != check.True {
		exhibit.Plan, exhibit.File, exhibit.Replay = f.saveFailure(p, ".history", exhibit.writeHistory)
	}
	for _, r := range sum.Results {
		if r.Name != "coverage" { // Coverage is checked over all plans together.
			f.addResult(r, &exhibit)
		}
	}
	f.addCells(p, sum, sum.Stats)
	f.Stats.Add(sum.Stats)
	f.addExhibit(exhibit)
}

// addCells adds the verdicts of one plan, and the given statistics, to the Cell of each kind of fault in that plan.
func (f *Found) addCells(p fault.Plan, sum check.Summary, stats check.Stats) {
	config := string(f.Config.Tier)
	if !f.Config.isSimulated() {
		config += ", persistence " + p.Persist
	}
	claim := func(c check.Claim) report.Verdict { return verdict(sum.Claim(c)) }
	for kind := range sum.Stats.Faults {
		f.addCell(Cell{kind, config, stats, claim(check.C1), claim(check.C2), claim(check.C3), claim(check.C4)})
	}
}

// crashReason matches the Go runtime's message about why a process ends, and all output after it.
var crashReason = regexp.MustCompile(`(?s)(panic|fatal error|SIGQUIT): .*`)

// addCrash records a plan whose process died before it replied. The output of the process is saved with the plan.
func (f *Found) addCrash(p fault.Plan, c crashError) {
	verdict, fate := report.Violated, "crashed"
	if c.interrupted {
		verdict, fate = report.Undecided, "did not finish"
	}
	text := fmt.Sprintf("the process running the plan %s (%v): %.2000s", fate, c, cmp.Or(crashReason.FindString(c.stderr), c.stderr))
	found := report.Finding{Seed: p.Seed, Text: text}
	found.Plan, _, found.Replay = f.saveFailure(p, ".log", func(w io.Writer) error {
		_, err := io.WriteString(w, c.stderr)
		return err
	})
	f.addCheck(report.Check{Name: "process", Verdict: verdict, Checked: 1, Found: 1, Findings: []report.Finding{found}})
}

func (f *Found) addError(text string) { f.Errors = appendUpTo(maxErrors, f.Errors, text) }

func (f *Found) addAdvice(lines ...string) { f.advice = appendUpTo(maxErrors, f.advice, lines...) }

// appendUpTo appends items to a list until that has limit elements.
func appendUpTo[T string | report.Finding](limit int, list []T, items ...T) []T {
	room := max(0, limit-len(list))
	return append(list, items[:min(len(items), room)]...)
}

// verdict converts a checker's verdict on one plan into the verdict of a report.
func verdict(v check.Verdict, claimed bool) report.Verdict {
	switch {
	case !claimed:
		return report.NotClaimed
	case v == check.True:
		return report.OK
	case v == check.False:
		return report.Violated
	}
	return report.Undecided
}

// addResult adds the result of one checker on one plan, and marks its findings in the exhibit.
func (f *Found) addResult(r check.Result, x *Exhibit) {
	c := report.Check{Name: r.Name, Claim: string(r.Claim), Verdict: verdict(r.Verdict, !r.Waived), Checked: 1}
	if r.Waived {
		r.Counts, r.Findings = nil, nil
	}
	for _, n := range r.Counts {
		c.Found += n
	}
	f.Grants += r.Counts[check.DoubleGrant]
	f.Stale += staleWrites(r)
	for _, found := range r.Findings {
		x.Marks = append(x.Marks, markOf(found))
		c.Findings = append(c.Findings, report.Finding{
			Kind: string(found.Kind), Claim: c.Claim, Text: found.Text,
			Seed: x.Seed, Plan: x.Plan, History: x.File, Replay: x.Replay,
		})
	}
	f.addCheck(c)
}

func (f *Found) addCheck(o report.Check) {
	c := cmp.Or(f.Checks[o.Name], &report.Check{Name: o.Name, Claim: o.Claim, Verdict: o.Verdict})
	f.Checks[o.Name] = c
	if o.Verdict == report.Violated && c.Verdict != report.Violated {
		c.Claim = o.Claim // The checker "model" tests mutual exclusion or fencing, depending on the plan.
	}
	c.Verdict = c.Verdict.And(o.Verdict)
	c.Checked += o.Checked
	c.Found += o.Found
	c.Findings = mostSevereFindings(c.Findings, o.Findings)
}

func (f *Found) addCell(o Cell) {
	key := string(o.Kind) + "|" + o.Config
	c := cmp.Or(f.Matrix[key], &Cell{Kind: o.Kind, Config: o.Config, C1: o.C1, C2: o.C2, C3: o.C3, C4: o.C4})
	f.Matrix[key] = c
	c.Stats.Add(o.Stats)
	c.C1 = c.C1.And(o.C1)
	c.C2 = c.C2.And(o.C2)
	c.C3 = c.C3.And(o.C3)
	c.C4 = c.C4.And(o.C4)
}

// addExhibit adds a plan to Worst, and drops the least interesting plan if there are too many.
func (f *Found) addExhibit(x Exhibit) {
	f.Worst = append(f.Worst, x)
	slices.SortStableFunc(f.Worst, func(a, b Exhibit) int {
		return cmp.Or(
			rankByFailure(b)-rankByFailure(a),
			cmp.Compare(a.severityRank(), b.severityRank()),
			len(b.Marks)-len(a.Marks),
			rankByC1(b)-rankByC1(a),
			b.Faults-a.Faults,
		)
	})
	f.Worst = f.Worst[:min(len(f.Worst), maxExhibits)]
}

// rankByFailure returns 1 if a plan has failed, and 0 if it has at most a warning.
func rankByFailure(x Exhibit) int {
	if len(x.Marks) > 0 && !x.isWarning {
		return 1
	}
	return 0
}

// rankByC1 returns 1 if mutual exclusion (C1) must hold for a plan, and otherwise 0. Such a plan makes the better
// exhibit, because two simultaneous holders in its timeline are always a violation.
func rankByC1(x Exhibit) int {
	if x.Header.Leases {
		return 1
	}
	return 0
}

// Next returns a copy of cfg that continues the run from the next unused seed. Use [Found.Add] to merge the results.
func (f *Found) Next(cfg Config) Config {
	cfg.Seed += uint64(f.Runs)
	cfg.isContinuation = true
	cfg.earlierWarnings += f.warnings.plans
	cfg.Keep = cmp.Or(cfg.Keep, defaultKeep) - f.Kept
	if cfg.Keep <= 0 {
		cfg.Dir = ""
	}
	return cfg
}

// Add merges the results of another run on the same tier into f.
func (f *Found) Add(o *Found) {
	f.Runs += o.Runs
	f.notePlannedFaults(o.plannedFaults)
	f.Took += o.Took
	f.Kept += o.Kept
	f.Stats.Add(o.Stats)
	f.Grants += o.Grants
	f.Stale += o.Stale
	f.UnclaimedGrants += o.UnclaimedGrants
	f.UnclaimedStale += o.UnclaimedStale
	f.InvalidPlans += o.InvalidPlans
	f.injectionErrors = appendUpTo(maxErrors, f.injectionErrors, o.injectionErrors...)
	f.warnings.add(o.warnings)
	f.addAdvice(o.advice...)
	for _, c := range o.Checks {
		f.addCheck(*c)
	}
	for _, c := range o.Matrix {
		f.addCell(*c)
	}
	for _, e := range o.Errors {
		f.addError(e)
	}
	for _, x := range o.Worst {
		f.addExhibit(x)
	}
}

// missedFloors returns the floors that were not reached.
func (f *Found) missedFloors() []check.Floor {
	return slices.DeleteFunc(f.Stats.Against(f.Config.Floors), func(f check.Floor) bool { return f.Got >= f.Want })
}

// Err returns nil if all applicable checks passed, all coverage minimums were met, and the suite itself encountered no
// errors. Otherwise it returns an error that lists the problems.
func (f *Found) Err() error {
	var problems []string
	for _, c := range f.withWarningLimit().tierReport().Checks {
		if c.Verdict == report.OK || c.Verdict == report.NotClaimed {
			continue
		}
		text := fmt.Sprintf("%s: %s", c.Name, c.Verdict)
		if property := check.Claim(c.Claim).Property(); property != "" {
			text += fmt.Sprintf(" (%s)", property)
		}
		for _, found := range c.Findings {
			text += fmt.Sprintf("\n\tseed %d: %s", found.Seed, found.Text)
			if found.Replay != "" {
				text += "\n\t\t" + found.Replay
			}
		}
		problems = append(problems, text)
	}
	for _, floor := range f.missedFloors() {
		problems = append(problems, fmt.Sprintf("insufficient coverage: %d %s, at least %d required", floor.Got, floor.Name, floor.Want))
	}
	problems = append(problems, f.Errors...)
	if len(problems) == 0 {
		return nil
	}
	problems = append(problems, f.injectionErrors...) // They may explain a missed floor.
	problems = append(problems, f.advice...)
	return fmt.Errorf("chaos: tier %s: %s", f.Config.Tier, strings.Join(problems, "\n"))
}
