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

// These are the names of the files that Write creates.
const (
	HTML = "report.html"
	JSON = "summary.json"
)

// These limits keep the page small enough for a phone. The page says when it omits something, and summary.json has all
// findings of the Report.
const (
	// findingsShown is the most findings that are shown for one check.
	findingsShown = 10
	// maxRecordsDrawn limits the number of records in all timelines together.
	maxRecordsDrawn = 1500
)

var page = template.Must(template.New("page.html").Funcs(template.FuncMap{
	"number": number, "count": count, "noun": noun, "span": span, "percent": percent, "moment": moment, "server": server,
	"verdict": Verdict.known,
	"class":   func(v Verdict) string { return strings.ReplaceAll(string(v.known()), " ", "-") },
	"alone":   func(t Tier) summary { return summarise(&Report{Tiers: []Tier{t}}) },
	"style":   func() template.CSS { return style },
	"few":     func(all []Finding) []Finding { return all[:min(len(all), findingsShown)] },
}).ParseFS(templates, "*.html"))

// summary is a report together with its verdict. Its JSON omits the records of the timelines. The template of the page
// calls its methods.
type summary struct {
	Verdict Verdict  `json:"verdict"`
	Line    string   `json:"line"`
	Reasons []string `json:"reasons,omitempty"`
	Totals  Totals   `json:"totals"`
	Claims  []Claim  `json:"claims,omitempty"`
	*Report
}

// Write makes report.html and summary.json in dir, which is made if it is
// missing. On an error none, one or both of them may have been written.
func Write(dir string, r *Report) error {
	s := summarise(r)
	var html bytes.Buffer
	text, err := json.MarshalIndent(s, "", "  ")
	if err := errors.Join(err, page.Execute(&html, s)); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	return errors.Join(
		os.MkdirAll(dir, 0o755),
		os.WriteFile(filepath.Join(dir, JSON), append(text, '\n'), 0o644),
		os.WriteFile(filepath.Join(dir, HTML), html.Bytes(), 0o644),
	)
}

func summarise(r *Report) summary {
	verdict, reasons := r.Judge()
	return summary{verdict, r.Totals().String(), reasons, r.Totals(), r.Claims(), r}
}

// Found says whether any check has findings.
func (s summary) Found() bool {
	return slices.ContainsFunc(s.Tiers, func(t Tier) bool {
		return slices.ContainsFunc(t.Checks, func(c Check) bool { return c.All() > 0 })
	})
}

// Drawings returns the layout of each timeline.
func (s summary) Drawings() (list []*drawing) {
	for i, t := range s.Timelines {
		list = append(list, t.draw(fmt.Sprintf("t%d", i+1), maxRecordsDrawn/len(s.Timelines)))
	}
	return list
}

// grid arranges the matrix as a table. Faults and Configs are in the order of their first occurrence, and Cells is
// indexed by fault and then by configuration.
type grid struct {
	Faults, Configs []string
	Cells           map[string]map[string]*Cell
}

// Grid lays the matrix out.
func (s summary) Grid() grid {
	g := grid{Cells: map[string]map[string]*Cell{}}
	for _, c := range s.Matrix {
		if !slices.Contains(g.Configs, c.Config) {
			g.Configs = append(g.Configs, c.Config)
		}
		if g.Cells[c.Fault] == nil {
			g.Faults = append(g.Faults, c.Fault)
			g.Cells[c.Fault] = map[string]*Cell{}
		}
		g.Cells[c.Fault][c.Config] = &c
	}
	return g
}
