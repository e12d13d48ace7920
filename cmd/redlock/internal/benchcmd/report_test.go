package benchcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

func TestReportFitsATerminal(t *testing.T) {
	const ms = display.Millis(time.Millisecond)
	r := report{Source: givenNodes, PlainConnections: 9, UnconfirmedReleases: 1}
	flags := connect.Flags{Nodes: []string{"redis://a:1", "redis://b:2", "redis://c:3"}}
	for _, n := range flags.AllNodes() {
		r.Nodes = append(r.Nodes, nodeStatus{Name: n.Name(), RTT: ms / 8, node: n})
	}
	r.Nodes[1].RTT = -1
	r.Nodes[1].Error = "connection refused"
	result := stats{PerSecond: 1234567, P50: ms, P99: 1500 * ms}
	allNodes := newCandidate(redlockKind, flags.AllNodes(), 0, nil).setup
	for _, callers := range callerCounts {
		r.Comparison = append(r.Comparison,
			comparisonRow{setup: setup{Lock: plainKind}, Callers: callers, stats: result, Ratio: 1},
			comparisonRow{setup: allNodes, Callers: callers, stats: result, Ratio: float64(callers) / 20})
	}
	r.Summary = r.summarize()

	var out strings.Builder
	r.Print(&display.Page{Out: &out, Width: 80})
	clitest.AssertMatches(t, out.String(),
		`^  redlock, 3 nodes       1,234,567    1\.00 ms    1500 ms      0\.40x  0 failures$`,
		`^  1  a:1   0\.125 ms$`,
		`^  2  b:2   no response$`,
		`^  Node b:2 is unavailable: connection refused$`,
		`limits the plain lock to 9 connections`,
		`^  A quorum did not confirm 1 release`)
	clitest.AssertMatches(t, r.Summary, `has 0\.050x the throughput .* with 1 caller, and 3\.20x with 64 callers\.$`)
}
