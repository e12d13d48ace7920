package benchcmd

import (
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/node"
)

// report is the output of "redlock bench".
type report struct {
	Nodes []nodeLatency `json:"nodes"`
	Rows  []measurement `json:"rows"`
	// UnconfirmedReleases counts the releases that too few nodes confirmed in time.
	UnconfirmedReleases int `json:"unconfirmed_releases,omitempty"`

	// nodesRunInProcess is true if the nodes run inside this process.
	nodesRunInProcess bool
}

// nodeLatency is the network latency to one node.
type nodeLatency struct {
	Node string `json:"node"`
	// RTT is the median duration of a command that does nothing. It is negative if the node never answered.
	RTT display.Millis `json:"rtt_ms"`
	// lastErr is the error of the last command that was sent to measure RTT.
	lastErr error
}

// measurement is the result of one scenario: the rate of acquisitions, and the quantiles of their latency. The
// latency counts from the call of Lock. In the scenario that passes a lock between two holders, it counts from the
// previous holder's call of Unlock.
type measurement struct {
	Scenario  string         `json:"what"`
	PerSecond float64        `json:"per_second"`
	P50       display.Millis `json:"p50_ms"`
	P99       display.Millis `json:"p99_ms"`
	Max       display.Millis `json:"max_ms"`
}

// Print prints one table of the round trips and one of the measurements.
func (r *report) Print(page *display.Page) {
	var nodeRows [][]any
	for i, trip := range r.Nodes {
		nodeRows = append(nodeRows, []any{display.Dim.Sprintf("%d", i+1), trip.Node, trip.describe()})
	}
	page.Table([]string{"", "NODE", "ROUND TRIP"}, nodeRows)
	page.Line()
	var rows [][]any
	for _, m := range r.Rows {
		rows = append(rows, []any{m.Scenario, int(m.PerSecond), formatMillis(m.P50), formatMillis(m.P99), formatMillis(m.Max)})
	}
	page.Table([]string{"", "PER SECOND", "P50", "P99", "MAX"}, rows)
	if r.UnconfirmedReleases > 0 {
		page.Note(display.Plural(r.UnconfirmedReleases, "release") + " not confirmed in time by a majority of the nodes: " +
			"these or this machine have more to do than they can.")
	}
	if r.nodesRunInProcess {
		page.Note("These are embedded nodes in this process: give --nodes to measure masters of yours.")
	}
}

// describe returns the round-trip time, or the reason why there is none, such as a wrong password.
func (t nodeLatency) describe() string {
	switch {
	case t.RTT >= 0:
		return formatMillis(t.RTT)
	case errors.As(t.lastErr, new(node.ServerError)):
		return t.lastErr.Error()
	}
	return "no answer"
}

// formatMillis formats a duration in milliseconds, with three significant digits and no exponent.
func formatMillis(d display.Millis) string {
	ms := float64(d) / float64(time.Millisecond)
	if ms >= 100 {
		return fmt.Sprintf("%.0f ms", ms)
	}
	return fmt.Sprintf("%.3g ms", ms)
}
