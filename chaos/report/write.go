package report

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"os"
	"path/filepath"
	"slices"
)

//go:embed page.html
var pageText string

//go:embed timeline.html
var timelineText string

//go:embed style.css
var style template.CSS

// Files that Write makes.
const (
	HTML = "report.html"
	JSON = "summary.json"
)

// Of what there may be thousands, the page shows so many, and says so: it must
// stay one that a phone can open. The summary has all of it.
const (
	findingsShown = 10   // of a check
	recordsDrawn  = 1500 // by all timelines together
)

var page = template.Must(template.Must(template.New("page").Funcs(template.FuncMap{
	"number": number[int], "seed": number[uint64], "count": count, "span": span, "percent": percent, "moment": moment,
	"verdict": func(v Verdict) Verdict { return v.known() },
	"class":   func(v Verdict) string { return v.class() },
	"few":     few, "noun": noun, "server": server,
}).Parse(pageText)).New("timeline").Parse(timelineText))

// few are the first of the findings.
func few(all []Finding) []Finding { return all[:min(len(all), findingsShown)] }

// view is what the page shows.
type view struct {
	*Report
	Style       template.CSS
	Verdict     Verdict
	Headline    string
	Reasons     []string
	Totals      Totals
	TierRows    []tierRow
	Found       []foundBy
	Configs     []string
	Matrix      []matrixRow
	Drawings    []*drawing
	Assumptions []string
	Beyond      []string
}

type tierRow struct {
	Tier
	Verdict Verdict
	Sum     int // of faults
}

// foundBy is a check with findings.
type foundBy struct {
	Tier string
	Check
}

// matrixRow has a cell for each configuration, nil where nothing ran.
type matrixRow struct {
	Fault string
	Cells []*Cell
}

// Write makes report.html and summary.json in dir, which is made if it is
// missing. On an error none, one or both of them may have been written.
func Write(dir string, r *Report) error {
	summary, err := r.summary()
	if err != nil {
		return fmt.Errorf("report: %w", err)
	}
	var html bytes.Buffer
	if err := page.ExecuteTemplate(&html, "page", r.view()); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	return errors.Join(
		os.MkdirAll(dir, 0o755),
		os.WriteFile(filepath.Join(dir, JSON), summary, 0o644),
		os.WriteFile(filepath.Join(dir, HTML), html.Bytes(), 0o644),
	)
}

// summary is the report with its verdict, without the records of timelines.
func (r *Report) summary() ([]byte, error) {
	verdict, reasons := r.Judge()
	totals := r.Totals()
	out, err := json.MarshalIndent(struct {
		Verdict Verdict  `json:"verdict"`
		Line    string   `json:"line"`
		Reasons []string `json:"reasons,omitempty"`
		Totals  Totals   `json:"totals"`
		Claims  []Claim  `json:"claims,omitempty"`
		*Report
	}{verdict, totals.String(), reasons, totals, r.Claims(), r}, "", "  ")
	return append(out, '\n'), err
}

func (r *Report) view() view {
	v := view{Report: r, Style: style, Totals: r.Totals(), Assumptions: assumptions, Beyond: append(slices.Clone(beyond), r.NotCovered...)}
	v.Verdict, v.Reasons = r.Judge()
	v.Headline = v.Verdict.headline()
	for _, t := range r.Tiers {
		v.TierRows = append(v.TierRows, tierRow{t, t.verdict(), t.faults()})
		for _, c := range t.Checks {
			if c.All() > 0 {
				v.Found = append(v.Found, foundBy{t.Name, c})
			}
		}
	}
	v.Configs, v.Matrix = r.matrix()
	for i, t := range r.Timelines {
		v.Drawings = append(v.Drawings, t.draw(fmt.Sprintf("t%d", i+1), recordsDrawn/len(r.Timelines)))
	}
	return v
}

// matrix lays the cells out, in the order in which their faults and
// configurations first occur.
func (r *Report) matrix() (configs []string, rows []matrixRow) {
	for _, c := range r.Matrix {
		if !slices.Contains(configs, c.Config) {
			configs = append(configs, c.Config)
		}
	}
	for i, c := range r.Matrix {
		at := slices.IndexFunc(rows, func(row matrixRow) bool { return row.Fault == c.Fault })
		if at < 0 {
			at = len(rows)
			rows = append(rows, matrixRow{c.Fault, make([]*Cell, len(configs))})
		}
		rows[at].Cells[slices.Index(configs, c.Config)] = &r.Matrix[i]
	}
	return configs, rows
}

// assumptions are those of C1, and the one of C2.
var assumptions = []string{
	"The clocks of nodes and holders run at about the same rate: apart by no more than the drift that is subtracted from every lease.",
	"A machine is not suspended while a process on it holds a lock: its monotonic clock would stand still, and those of the nodes would not.",
	"The wall clock of a node does not jump by more than the drift allowance while a lock is held on it.",
	"A node that restarted, was flushed or was rolled back does not vote for the MaxTTL of the fleet, and at least for the least quarantine. The restart guard sees to that where it is on.",
	"While a lock is held that is longer than the least quarantine, no majority of the nodes loses all its data, or comes back from a snapshot from before MaxTTL was raised.",
	"All clients have the same list of nodes and the same least quarantine, and none uses the names of locks without this library.",
	"Nobody calls ForceUnlock, and no node evicts keys.",
	"For C2, and only that: the store keeps the largest token that it has seen and refuses any access with a smaller one.",
}

// beyond is what no run covers.
var beyond = []string{
	"Runs show that there are faults, never that there are none: what is claimed is that these schedules found nothing, and that they find the flaws of the controls.",
	"A holder that is paused between its last look at the lock and a write to a store without tokens. No lock can prevent that.",
	"Nodes that lie, or are changed by somebody else.",
}
