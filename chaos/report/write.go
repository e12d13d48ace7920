package report

import (
	"bytes"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

//go:embed page.html timeline.html
var templates embed.FS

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

var page = template.Must(template.New("page.html").Funcs(template.FuncMap{
	"number": number, "count": count, "noun": noun, "span": span, "percent": percent, "moment": moment, "server": server,
	"verdict": Verdict.known,
	"class":   func(v Verdict) string { return strings.ReplaceAll(string(v.known()), " ", "-") },
	"few":     func(all []Finding) []Finding { return all[:min(len(all), findingsShown)] },
}).ParseFS(templates, "*.html"))

// summary is the report with its verdict. Its JSON is without the records of timelines.
type summary struct {
	Verdict Verdict  `json:"verdict"`
	Line    string   `json:"line"`
	Reasons []string `json:"reasons,omitempty"`
	Totals  Totals   `json:"totals"`
	Claims  []Claim  `json:"claims,omitempty"`
	*Report
}

// view is what the page shows.
type view struct {
	summary
	Style    template.CSS
	TierRows []tierRow
	Found    []foundBy
	Configs  []string
	Matrix   []matrixRow
	Drawings []*drawing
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
	s := summary{Line: r.Totals().String(), Totals: r.Totals(), Claims: r.Claims(), Report: r}
	s.Verdict, s.Reasons = r.Judge()
	var html bytes.Buffer
	text, err := json.MarshalIndent(s, "", "  ")
	if err := errors.Join(err, page.Execute(&html, s.view())); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	return errors.Join(
		os.MkdirAll(dir, 0o755),
		os.WriteFile(filepath.Join(dir, JSON), append(text, '\n'), 0o644),
		os.WriteFile(filepath.Join(dir, HTML), html.Bytes(), 0o644),
	)
}

func (s summary) view() view {
	r, v := s.Report, view{summary: s, Style: style}
	for _, t := range r.Tiers {
		alone := Report{Tiers: []Tier{t}}
		verdict, _ := alone.Judge()
		v.TierRows = append(v.TierRows, tierRow{t, verdict, alone.Totals().Faults})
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
