package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// captures returns the first group of every match.
func captures(pattern, text string) []string {
	var found []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	return found
}

func requireChartMatchesTable(t *testing.T, chartFile, grid string) {
	t.Helper()
	if strings.Contains(grid, "failed") {
		t.Fatalf("the chart counts failed cycles as throughput:\n%s", grid)
	}
	inChart := captures(`>(\d+)</text>`, string(must(os.ReadFile(chartFile))))
	var inTable []string
	for i, rate := range captures(`\| (\d+) \(`, grid) {
		if slices.Contains(chartCallers, quorumCallers[i%len(quorumCallers)]) {
			inTable = append(inTable, rate)
		}
	}
	if len(inTable) != len(quorumCandidates)*len(chartCallers) || !slices.Equal(inChart, inTable) {
		t.Fatalf("the chart has the rates %v, and the table %v", inChart, inTable)
	}
}

// If this test fails, regenerate both with: go -C bench run . page ../docs/benchmarks.md quorum
func TestDocumentedChartAndTableAreFromOneRun(t *testing.T) {
	_, grid, _ := tableAbove(string(must(os.ReadFile("../docs/benchmarks.md"))), "(`go -C bench run . quorum ")
	requireChartMatchesTable(t, "../docs/quorum.svg", grid)
}

// The suite writes a chart that matches its table, lists the node failures that each row tolerates, and reports ratios
// relative to the plain SET NX lock.
func TestQuorumSuite(t *testing.T) {
	redlocktest.RequireServer(t)
	chartFile := filepath.Join(t.TempDir(), "new", "chart.svg")
	r := must(parseArgs([]string{"quorum", "--rounds=1", "--each=20ms", "--chart", chartFile}))
	if err := r.measure(); err != nil {
		t.Fatal(err)
	}
	requireChartMatchesTable(t, chartFile, r.grid())
	require.Contains(t, r.grid(), "| 1 node: `redlock` | 0 |")
	require.Contains(t, r.grid(), "| 3 nodes: `redlock` | 1 |")
	require.Contains(t, r.grid(), "| 5 nodes: `redlock` | 2 |")
	require.Contains(t, r.Rows[0].Name, "SET NX")
	plainRate := r.Rows[0].Cells["8 callers"].Numbers.get("rate")
	for _, row := range r.Rows {
		n := row.Cells["8 callers"].Numbers
		if n.get("ratio") != n.get("rate")/plainRate {
			t.Errorf("%s: the ratio in %v is not relative to the plain lock's %v", row.Name, n, plainRate)
		}
	}
}

func TestChartScalesEachPanelToItsFastestCandidate(t *testing.T) {
	svg := drawChart(quorumCandidates[:2], []chartPanel{{"few", []float64{10, 5}}, {"many", []float64{100, 400}}})
	// The widths are listed row by row. The longest bar in each panel is 140 pixels wide.
	barWidths := captures(`<rect x=.* width='(\d+)'`, svg)
	require.Equal(t, "bar widths", fmt.Sprint(barWidths), "[140 35 70 140]")
}
