package benchcmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// report is the output of "redlock bench". help/bench.txt documents its JSON fields.
type report struct {
	Source     nodeSource      `json:"source"`
	Comparison []comparisonRow `json:"comparison"`
	Nodes      []nodeStatus    `json:"nodes"`
	Rows       []measurement   `json:"rows"`
	// PlainConnections is the number of connections that the callers of the plain lock share.
	PlainConnections int `json:"plain_connections"`
	// UnconfirmedReleases counts the releases that too few nodes confirmed in time.
	UnconfirmedReleases int `json:"unconfirmed_releases,omitempty"`
	// Summary is empty if the run is incomplete.
	Summary string `json:"summary"`

	isBestEffort bool
}

// measurement is the result of one scenario. In the handoff scenario, the latency counts from the previous holder's
// call of Unlock.
type measurement struct {
	// Scenario identifies the row for scripts, so its values must not change.
	Scenario string `json:"what"`
	stats
	// title labels the row in the contention table. It is empty if the comparison already shows the row.
	title string
}

func (r *report) addRow(scenario, title string, result stats) {
	r.Rows = append(r.Rows, measurement{Scenario: scenario, title: title, stats: result.rounded()})
}

// Print prints the comparison first and the summary last.
func (r *report) Print(page *display.Page) {
	r.printComparison(page)
	r.printContention(page)
	r.printNodes(page)
	for _, note := range r.notes() {
		page.Note(note)
	}
	if r.Summary != "" {
		page.Note(r.Summary)
	}
}

// printComparison prints one block for each number of callers, because they would not fit side by side in 80 columns.
func (r *report) printComparison(page *display.Page) {
	for i, row := range r.Comparison {
		if row.Lock == plainKind {
			if i > 0 {
				page.Line()
			}
			title := strings.ToUpper(display.Plural(row.Callers, "caller"))
			printRow(page, display.Dim, title, "LOCKS/S", "P50", "P99", "VS PLAIN", "TOLERATES")
		}
		printRow(page, display.Normal, row.title(), display.Number(int(row.PerSecond)), formatMillis(row.P50), formatMillis(row.P99),
			formatRatio(row.Ratio), display.Plural(row.ToleratedFailures, "failure"))
	}
	page.Line()
}

func (r *report) printContention(page *display.Page) {
	first := slices.IndexFunc(r.Rows, func(row measurement) bool { return row.title != "" })
	if first < 0 {
		return
	}
	title := "CONTENDED, " + strings.ToUpper(display.Plural(len(r.Nodes), "node"))
	printRow(page, display.Dim, title, "LOCKS/S", "P50", "P99", "MAX")
	for _, row := range r.Rows[first:] {
		printRow(page, display.Normal, row.title, display.Number(int(row.PerSecond)),
			formatMillis(row.P50), formatMillis(row.P99), formatMillis(row.Max))
	}
	page.Line()
}

func (r *report) printNodes(page *display.Page) {
	var rows [][]any
	for i, status := range r.Nodes {
		roundTrip := "no response"
		if status.RTT >= 0 {
			roundTrip = formatMillis(status.RTT)
		}
		rows = append(rows, []any{display.Dim.Sprintf("%d", i+1), status.Name, roundTrip})
	}
	page.Table([]string{"", "NODE", "ROUND TRIP"}, rows)
}

// printRow prints a title and right-aligned cells. The widths are fixed so that all blocks line up.
func printRow(page *display.Page, style display.Style, title string, cells ...string) {
	line := display.Line{style.Sprintf("  %-21s", title)}
	for _, cell := range cells {
		line = append(line, style.Sprintf("  %9s", cell))
	}
	page.Line(line...)
}

// formatMillis formats a duration in milliseconds, with fewer decimal places the longer it is.
func formatMillis(d display.Millis) string {
	ms := float64(d) / float64(time.Millisecond)
	switch {
	case ms >= 100:
		return fmt.Sprintf("%.0f ms", ms)
	case ms >= 1:
		return fmt.Sprintf("%.2f ms", ms)
	}
	return fmt.Sprintf("%.3f ms", ms)
}

// formatRatio adds a third decimal place to small ratios, which distant nodes cause.
func formatRatio(ratio float64) string {
	if ratio < 0.1 {
		return fmt.Sprintf("%.3fx", ratio)
	}
	return fmt.Sprintf("%.2fx", ratio)
}
