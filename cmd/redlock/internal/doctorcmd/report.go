package doctorcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/keyspace"
)

// fleetReport is the output of "redlock doctor". The method diagnose computes all exported fields from Nodes.
type fleetReport struct {
	// outcome describes the least healthy group, if there are several.
	outcome
	// Groups has the outcome of each group. It is empty without ?groups=.
	Groups []outcome `json:"groups,omitempty"`
	// MaxTTL is the longest TTL that a quarantine covers, or 0 if the nodes are new.
	MaxTTL display.Millis `json:"max_ttl_ms"`
	// RestartQuarantine is how long a node would have no vote if it restarted now.
	RestartQuarantine display.Millis `json:"restart_ms"`
	// SafeToRestart is true if one more node may be restarted or replaced now without endangering a lock.
	SafeToRestart bool      `json:"next_may_go"`
	Findings      []finding `json:"findings"`
	// Nodes has the nodes of each group in turn.
	Nodes []*nodeReport `json:"nodes"`

	// expectedMaxTTL is the value of the flag --max-ttl, or 0 if the flag was not given.
	expectedMaxTTL time.Duration
	// namespace is the namespace of the fleet that is examined.
	namespace keyspace.Namespace
	// keyPrefix is the value of the flag --prefix.
	keyPrefix string
	// masterIsIndispensable is true if some master of a cluster must not be restarted, although all voters may vote.
	masterIsIndispensable bool
	// lacksSpareReplica is true if some master behind Sentinel cannot spare another server of its deployment.
	lacksSpareReplica bool
	// restartLosesLongLocks is true if some long lock is held only by a node that may lose it in a restart.
	restartLosesLongLocks bool
	// restartAwaitsUnresponsiveNode is true if a node that restarts now could not copy the long locks, and would have
	// to wait until they expire.
	restartAwaitsUnresponsiveNode bool
	// longestTTL is the longest TTL that any existing lock may have, apart from long locks. It exceeds MaxTTL for a
	// while after MaxTTL was lowered.
	longestTTL time.Duration
	// nodeTimeout is how long a node has to answer when locks are acquired.
	nodeTimeout time.Duration
}

// finding is one fact that the operator should know.
type finding struct {
	Severity severity `json:"severity"`
	// Nodes are the addresses of the affected nodes. The list is empty for a finding about the fleet as a whole.
	Nodes []string `json:"nodes,omitempty"`
	Text  string   `json:"text"`
	// Commands are command lines that carry out the advice in Text.
	Commands []string `json:"commands,omitempty"`
}

// severity says how serious a finding is.
type severity string

const (
	problem severity = "problem"
	warning severity = "warning"
	note    severity = "note"
)

// addFleetFinding adds a finding about the fleet as a whole.
func (r *fleetReport) addFleetFinding(level severity, format string, args ...any) {
	r.Findings = append(r.Findings, finding{Severity: level, Text: display.Printable(fmt.Sprintf(format, args...))})
}

// addFinding adds a finding about one node. Equal findings about several nodes are merged into one.
func (r *fleetReport) addFinding(level severity, n *nodeReport, format string, args ...any) {
	text, _ := cli.CutBestEffortAdvice(fmt.Sprintf(format, args...)) // offerBestEffort gives that advice once.
	text = display.Printable(text)
	i := slices.IndexFunc(r.Findings, func(f finding) bool { return f.Text == text && f.Severity == level })
	if i < 0 {
		r.Findings = append(r.Findings, finding{Severity: level, Nodes: []string{n.Addr}, Text: text})
		return
	}
	r.Findings[i].Nodes = append(r.Findings[i].Nodes, n.Addr)
}

// hasFinding reports whether there is any finding of the given severity.
func (r *fleetReport) hasFinding(level severity) bool {
	return slices.ContainsFunc(r.Findings, func(f finding) bool { return f.Severity == level })
}

// findingIndent is the column at which the text of a finding begins.
const findingIndent = 11

// Print prints a table with a row for each node, then the findings with the worst first, then the verdict.
func (r *fleetReport) Print(page *display.Page) {
	r.printTable(page)
	page.Line()
	for _, f := range r.Findings {
		text := f.Text
		if len(f.Nodes) == len(r.Nodes) {
			text = "all nodes: " + text
		} else if len(f.Nodes) > 0 {
			text = strings.Join(f.Nodes, ", ") + ": " + text
		}
		page.Paragraph(styleOf(f.Severity).Sprintf("%-7s", f.Severity), text, findingIndent)
		for _, command := range f.Commands {
			// A command is neither wrapped nor cut off, so that it can be copied.
			fmt.Fprintf(page.Out, "%*s%s\n", findingIndent+2, "", display.Printable(command))
		}
	}
	if len(r.Findings) > 0 {
		page.Line()
	}
	page.Paragraph(styleOf(r.Verdict).Sprintf("%s", r.Verdict), r.Summary, 2)
}

// printTable prints a row for each node. The columns GROUP and MASTER appear only where there are groups and voters.
func (r *fleetReport) printTable(page *display.Page) {
	hasGroups := len(r.Groups) > 0
	hasVoters := r.hasVoters()
	header := []string{"", "NODE"}
	if hasGroups {
		header = append(header, "GROUP")
	}
	if hasVoters {
		header = append(header, "MASTER")
	}
	var rows [][]any
	for i, n := range r.Nodes {
		row := []any{display.Dim.Sprintf("%d", i+1), n.Addr}
		if hasGroups {
			row = append(row, n.layout.Group)
		}
		if hasVoters {
			row = append(row, cmp.Or(n.serverAddr(), "?"))
		}
		rows = append(rows, append(row, n.tableCells()...))
	}
	page.Table(append(header, "STATE", "SERVER", "RTT", "CLOCK", "DISK"), rows)
}

// styleOf returns the colour in which a node state, a severity or a verdict is printed.
func styleOf(word any) display.Style {
	switch word {
	case stateVoting, stateCatchingUp, verdictOK, verdictWarnings:
		return display.Green
	case stateUnusable, stateUnreachable, problem, verdictFailing:
		return display.Red
	case note:
		return display.Dim
	}
	return display.Yellow
}

// tableCells returns the node's cells in the table, from the column STATE on.
func (n *nodeReport) tableCells() []any {
	state := styleOf(n.State).Sprintf("%s", n.State)
	if n.State == stateQuarantined {
		state.Text += " " + display.Duration(time.Duration(n.Epoch.QuarantineLeft))
	}
	if !n.Reachable {
		return []any{state}
	}
	server := n.Server + " " + n.Version
	if n.trial != nil && n.Version == "" {
		server = cmp.Or(n.Mode, "?")
	}
	if n.TLS {
		server += " TLS"
	}
	return []any{state, server, n.formatRTT(), n.formatClockOffset(), n.Persistence.summary()}
}

func (n *nodeReport) formatRTT() string {
	rtt := time.Duration(n.RTT)
	switch {
	case !n.clockMeasured:
		return "?"
	case rtt < time.Millisecond:
		return fmt.Sprintf("%dµs", rtt.Microseconds())
	}
	return display.Duration(rtt)
}

func (n *nodeReport) formatClockOffset() string {
	offset := time.Duration(n.ClockOffset)
	switch {
	case !n.clockMeasured:
		return "?"
	case offset.Abs() <= time.Duration(n.ClockError):
		return "in sync"
	case offset > 0:
		return "+" + display.Duration(offset)
	}
	return "-" + display.Duration(offset.Abs())
}
