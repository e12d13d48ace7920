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

// Names of the files that Write creates.
const (
	HTML     = "report.html"
	JSON     = "summary.json"
	JUnit    = "junit.xml"
	Markdown = "summary.md"
)

// These limits keep the page small enough for a phone. The page says when it omits something, and summary.json has all
// findings of the Report.
const (
	// findingsShown is the most findings of one kind that are shown for one check.
	findingsShown = 10
	// maxRecordsDrawn limits the number of records in all timelines together.
	maxRecordsDrawn = 1500
)

var page = template.Must(template.New("page.html").Funcs(template.FuncMap{
	"number": number, "count": count, "noun": noun, "span": formatDuration, "percent": percent, "moment": formatTime, "server": formatServerVersion,
	"verdict":         Verdict.known,
	"class":           func(v Verdict) string { return strings.ReplaceAll(string(v.known()), " ", "-") },
	"alone":           summariseTier,
	"property":        property,
	"describeCheck":   describeCheck,
	"describeCounter": describeCounter,
	"describeFault":   describeFault,
	"rounded":         roundTimes,
	"style":           func() template.CSS { return style },
	"few":             func(all []shownFinding) []shownFinding { return all[:min(len(all), findingsShown)] },
}).ParseFS(templates, "*.html"))

// summary is a report together with its verdict. Its JSON omits the records of the timelines. The template of the page
// calls its methods.
type summary struct {
	Verdict  Verdict  `json:"verdict"`
	Line     string   `json:"line"`
	Reasons  []string `json:"reasons,omitempty"`
	Totals   Totals   `json:"totals"`
	Claims   []Claim  `json:"claims,omitempty"`
	Headline string   `json:"headline"`
	// Warnings counts the plans of all tiers that passed with a warning.
	Warnings int    `json:"warnings,omitempty"`
	Notes    []note `json:"notes,omitempty"`
	*Report
}

// Write writes report.html, summary.json, summary.md and junit.xml to dir, creating the directory if necessary. It
// writes the files in that order and stops at the first error, so a failed call never produces a junit.xml that reports
// success.
func Write(dir string, r *Report) error {
	s := summarise(r)
	var html bytes.Buffer
	htmlErr := page.Execute(&html, s)
	jsonText, jsonErr := json.MarshalIndent(s, "", "  ")
	junit, junitErr := s.junit()
	if err := errors.Join(htmlErr, jsonErr, junitErr); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	files := []struct {
		name    string
		content []byte
	}{
		{HTML, html.Bytes()},
		{JSON, append(jsonText, '\n')},
		{Markdown, s.markdown()},
		{JUnit, junit},
	}
	for _, file := range files {
		if err := os.WriteFile(filepath.Join(dir, file.name), file.content, 0o644); err != nil {
			return err
		}
	}
	return nil
}

func summarise(r *Report) summary {
	s := summary{Line: r.Totals().String(), Totals: r.Totals(), Claims: r.Claims(), Report: r}
	s.Verdict, s.Reasons = r.Judge()
	for _, t := range r.Tiers {
		s.Warnings += t.warningCount()
		s.Notes = append(s.Notes, s.notesOn(t)...)
	}
	s.Headline = s.headline()
	return s
}

func summariseTier(t Tier) summary { return summarise(&Report{Tiers: []Tier{t}}) }

// Class returns the CSS class of the run: its verdict, or "warning" if it passed with warnings.
func (s summary) Class() string {
	if s.Verdict == OK && s.Warnings > 0 {
		return levelWarning.Class()
	}
	return string(s.Verdict)
}

// ConflictCounts returns the double grants, followed by the stale writes.
func (s summary) ConflictCounts() []conflictCount {
	return []conflictCount{s.Totals.doubleGrants(), s.Totals.staleWrites()}
}

// Drawings returns the layout of each timeline, in the order of the findings that they show.
func (s summary) Drawings() (list []*drawing) {
	findings := s.findings()
	position := map[*drawing]int{}
	for i, t := range s.Timelines {
		d := t.draw(fmt.Sprintf("t%d", i+1), maxRecordsDrawn/len(s.Timelines))
		position[d] = len(findings)
		d.IsWarning = s.Verdict == OK
		if first := slices.IndexFunc(findings, t.hasMarkFor); first >= 0 {
			position[d] = first
			d.IsWarning = findings[first].Level == levelWarning
		}
		list = append(list, d)
	}
	slices.SortStableFunc(list, func(a, b *drawing) int { return position[a] - position[b] })
	return list
}

func (t Timeline) hasMarkFor(f shownFinding) bool {
	return t.History == f.History && slices.ContainsFunc(t.Marks, func(m Mark) bool { return m.Text == f.Text })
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
