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

// Found is what the plans of a run came to. It does not grow with their number.
type Found struct {
	Config Config
	What   string // plays the plans
	Unit   string // what they are called
	Runs   int
	Took   time.Duration
	Stats  check.Stats
	// Checks are the verdicts of each checker on all runs, by its name.
	Checks map[string]*report.Check
	// Matrix is by kind of fault and configuration.
	Matrix map[string]*Cell
	Errors []string  // what could not be done, of the first runs
	Worst  []Exhibit // the runs that are worth a look, of which there are few
	Grants int       // double grants that break C1
	Stale  int       // stale accesses that break C2
	Kept   int       // failed runs whose plan and history were kept
	again  string    // see Player
	// plannedFaults is how many faults the plans had. leastFaults is the floor that the run was given for them.
	plannedFaults, leastFaults int
}

// Cell is all runs of a configuration that had a kind of fault.
type Cell struct {
	Kind           fault.Kind
	Config         string
	Stats          check.Stats
	C1, C2, C3, C4 report.Verdict
}

// Exhibit is a run to be drawn.
type Exhibit struct {
	Outcome
	Seed   uint64
	Marks  []report.Mark
	Plan   string // file
	File   string // history
	Replay string // command
	Faults int
}

const (
	fewErrors   = 10
	fewExhibits = 3
	fewFindings = 10 // of a checker
	fewKept     = 100
)

func newFound(cfg Config, p Player) *Found {
	cfg.Progress, cfg.Notify = nil, nil
	cfg.Floors = cfg.floors()
	return &Found{Config: cfg, What: p.What, Unit: p.Unit, Checks: map[string]*report.Check{}, Matrix: map[string]*Cell{}, again: p.again}
}

// notePlannedFaults keeps a run from failing only because its few seeds have drawn no fault, as a quarter of the simulated
// plans do. A floor above one fault stays as it is, and so does that of a run whose faults or plan the caller has chosen.
func (f *Found) notePlannedFaults(count int) {
	f.leastFaults = max(f.leastFaults, f.Config.Floors.Injected)
	f.plannedFaults += count
	seedsDecide := f.Config.isSimulated() && f.Config.Plan == "" && len(f.Config.Faults) == 0
	if seedsDecide && f.leastFaults == 1 {
		f.Config.Floors.Injected = min(1, f.plannedFaults)
	}
}

// take judges one run.
func (f *Found) take(p fault.Plan, o Outcome) {
	f.Runs++
	f.notePlannedFaults(len(p.Faults))
	if c, ok := errors.AsType[crash](o.Err); ok {
		f.crashed(p, c)
	} else if o.Err != nil {
		f.fail(fmt.Sprintf("seed %d: %v", p.Seed, o.Err))
	}
	if o.Header.Version == 0 {
		return // nothing was played
	}
	sum := check.Records(o.Header, o.Records, check.Tally{})
	x := Exhibit{Outcome: o, Seed: p.Seed, Faults: len(p.Faults)}
	if sum.Verdict != check.True {
		x.Plan, x.File, x.Replay = f.keep(p, ".history", func(w io.Writer) error { return history.WriteAll(w, o.Header, o.Records) })
	}
	for _, r := range sum.Results {
		if r.Name != "coverage" { // which is of all runs together
			f.judge(r, &x)
		}
	}
	config := string(f.Config.Tier)
	if !f.Config.isSimulated() {
		config += ", persistence " + p.Persist
	}
	claim := func(c check.Claim) report.Verdict { return verdict(sum.Claim(c)) }
	for kind := range sum.Stats.Faults {
		f.addCell(Cell{kind, config, sum.Stats, claim(check.C1), claim(check.C2), claim(check.C3), claim(check.C4)})
	}
	f.Stats.Add(sum.Stats)
	f.show(x)
}

// why finds the line in which the Go runtime says why a process ends, with what follows.
var why = regexp.MustCompile(`(?s)(panic|fatal error|SIGQUIT): .*`)

// crashed takes a run whose process did not live to tell. All that it said is kept beside the plan.
func (f *Found) crashed(p fault.Plan, c crash) {
	verdict, fate := report.Violated, "crashed"
	if c.interrupted {
		verdict, fate = report.Undecided, "did not finish"
	}
	text := fmt.Sprintf("the process that played it %s (%v): %.2000s", fate, c, cmp.Or(why.FindString(c.said), c.said))
	found := report.Finding{Seed: p.Seed, Text: text}
	found.Plan, _, found.Replay = f.keep(p, ".log", func(w io.Writer) error {
		_, err := io.WriteString(w, c.said)
		return err
	})
	f.addCheck(report.Check{Name: "process", Verdict: verdict, Checked: 1, Found: 1, Findings: []report.Finding{found}})
}

func (f *Found) fail(text string) {
	if len(f.Errors) < fewErrors {
		f.Errors = append(f.Errors, text)
	}
}

// verdict of a checker on one run, as the report has it.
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

// judge takes what one checker said of a run.
func (f *Found) judge(r check.Result, x *Exhibit) {
	c := report.Check{Name: r.Name, Claim: string(r.Claim), Verdict: verdict(r.Verdict, !r.Waived), Checked: 1}
	if r.Waived {
		r.Counts, r.Findings = nil, nil
	}
	for _, n := range r.Counts {
		c.Found += n
	}
	f.Grants += r.Counts[check.DoubleGrant]
	f.Stale += r.Counts[check.StaleAccess] + r.Counts[check.LostUpdate]
	for _, found := range r.Findings {
		x.Marks = append(x.Marks, report.Mark{Name: found.Name, From: found.From, To: found.To, Text: found.Text})
		c.Findings = append(c.Findings, report.Finding{Text: found.Text, Seed: x.Seed, Plan: x.Plan, History: x.File, Replay: x.Replay})
	}
	f.addCheck(c)
}

func (f *Found) addCheck(o report.Check) {
	c := cmp.Or(f.Checks[o.Name], &report.Check{Name: o.Name, Claim: o.Claim, Verdict: o.Verdict})
	f.Checks[o.Name] = c
	c.Verdict = c.Verdict.And(o.Verdict)
	c.Checked += o.Checked
	c.Found += o.Found
	c.Findings = append(c.Findings, o.Findings[:min(len(o.Findings), fewFindings-len(c.Findings))]...)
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

// show keeps a run if it is worth more of a look than others.
func (f *Found) show(x Exhibit) {
	f.Worst = append(f.Worst, x)
	slices.SortStableFunc(f.Worst, func(a, b Exhibit) int {
		return cmp.Or(len(b.Marks)-len(a.Marks), inside(b)-inside(a), b.Faults-a.Faults)
	})
	f.Worst = f.Worst[:min(len(f.Worst), fewExhibits)]
}

// inside is 1 for a run in which C1 is claimed: two holders at once would be a
// finding, not what was to be expected.
func inside(x Exhibit) int {
	if x.Header.Leases {
		return 1
	}
	return 0
}

// Next is the configuration of a run that goes on where one with cfg ended, to be
// added to it.
func (f *Found) Next(cfg Config) Config {
	cfg.Seed += uint64(f.Runs)
	cfg.Keep = cmp.Or(cfg.Keep, fewKept) - f.Kept
	if cfg.Keep <= 0 {
		cfg.Dir = ""
	}
	return cfg
}

// Add is what two runs of one tier found.
func (f *Found) Add(o *Found) {
	f.Runs += o.Runs
	f.notePlannedFaults(o.plannedFaults)
	f.Took += o.Took
	f.Kept += o.Kept
	f.Stats.Add(o.Stats)
	f.Grants += o.Grants
	f.Stale += o.Stale
	for _, c := range o.Checks {
		f.addCheck(*c)
	}
	for _, c := range o.Matrix {
		f.addCell(*c)
	}
	for _, e := range o.Errors {
		f.fail(e)
	}
	for _, x := range o.Worst {
		f.show(x)
	}
}

// short is the floors that were not reached.
func (f *Found) short() []check.Floor {
	return slices.DeleteFunc(f.Stats.Against(f.Config.Floors), func(f check.Floor) bool { return f.Got >= f.Want })
}

// Err is nil if all that ran kept its promises, and enough of it did.
func (f *Found) Err() error {
	var faults []string
	for _, c := range f.tier().Checks {
		if c.Verdict == report.OK || c.Verdict == report.NotClaimed {
			continue
		}
		text := fmt.Sprintf("%s: %s", c.Name, c.Verdict)
		for _, found := range c.Findings {
			text += fmt.Sprintf("\n\tseed %d: %s", found.Seed, found.Text)
			if found.Replay != "" {
				text += "\n\t\t" + found.Replay
			}
		}
		faults = append(faults, text)
	}
	for _, floor := range f.short() {
		faults = append(faults, fmt.Sprintf("too little was tried: %d %s, at least %d are needed", floor.Got, floor.Name, floor.Want))
	}
	faults = append(faults, f.Errors...)
	if len(faults) == 0 {
		return nil
	}
	return fmt.Errorf("chaos: tier %s: %s", f.Config.Tier, strings.Join(faults, "\n"))
}
