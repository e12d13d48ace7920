// Package chaoscmd implements "redlock chaos", the command line of the chaos suite in package chaos.
//
// It has three subcommands. "run" runs random fault plans on the user's nodes, or on each tier. A tier is a test
// environment, such as a simulation or real Redis processes. "replay" replays a saved plan. "recheck" runs the checkers
// on a saved history. The first two use a session, which prints progress, collects the results and writes the report.
package chaoscmd

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/keyspace"
)

// Command holds the subcommands of "redlock chaos".
type Command struct {
	Run     runCommand     `cmd:"" default:"withargs" help:"Inject node, network, clock and client faults (default command)."`
	Replay  replayCommand  `cmd:"" help:"Replay a saved fault plan."`
	Recheck recheckCommand `cmd:"" help:"Check a saved history for violations."`
}

// FaultKinds returns the names of all kinds of fault, separated by commas, for help texts and errors.
func FaultKinds() string { return joinKinds(fault.Kinds(), ", ") }

func joinKinds(kinds []fault.Kind, separator string) string {
	names := make([]string, len(kinds))
	for i, kind := range kinds {
		names[i] = string(kind)
	}
	return strings.Join(names, separator)
}

// replayCommand holds the argument and the flags of "redlock chaos replay".
type replayCommand struct {
	Plan      string           `arg:"" help:"Path to the fault plan."`
	Times     int              `default:"1" placeholder:"N" group:"Replay" help:"Number of replays (default: ${default})."`
	Nodes     connect.NodeList `placeholder:"URL" env:"REDLOCK_CHAOS_NODES" group:"Connection" help:"URLs of the masters, for a plan saved by a run with --nodes."`
	Namespace string           `group:"Connection" help:"Namespace for the locks on --nodes (default: the ?namespace= parameter of the URLs)."`
	// Report is the output directory. Its default differs from that of "redlock chaos run", so that a replay does not
	// overwrite the report of the original run.
	Report string `placeholder:"DIR" default:"chaos-replay" group:"Output" help:"Directory for report.html, summary.json, summary.md, junit.xml, and the plans and histories of runs that had violations or warnings (default: ${default})."`
	// BestEffort exists only so that Validate can explain why it is unsupported.
	BestEffort connect.Switch `hidden:""`
	connect.VerbatimFlag
}

// maxReplays is the highest value of --times.
const maxReplays = 1_000_000

// Validate checks the flags. The parser, kong, calls it and reports its error as bad usage.
func (c *replayCommand) Validate() error {
	var mistakes cli.Clauses
	mistakes.AddIf(c.Times < 1 || c.Times > maxReplays, "--times %d: must be from 1 to %s", c.Times, display.Number(maxReplays))
	mistakes.AddIf(len(c.Nodes) == 0 && c.Namespace != "", "--namespace requires --nodes")
	mistakes.AddIf(len(c.Nodes) > fault.MaxNodes, "--nodes: got %d nodes, the limit is %d", len(c.Nodes), fault.MaxNodes)
	nodes := connect.Flags{Nodes: c.Nodes, BestEffort: c.BestEffort}
	err := nodes.RefuseBestEffort("chaos")
	mistakes.AddIf(err != nil, "%v", err)
	return mistakes.Err()
}

// Run runs the saved plan, writes a report, and returns the exit status.
func (c *replayCommand) Run(streams cli.Streams) int {
	reproCommandLine := "redlock chaos replay " + keyspace.ShellPath(redact(c.Plan))
	if len(c.Nodes) > 0 {
		reproCommandLine += " --nodes URL,…" + keyspace.Namespace(c.Namespace).Flag()
	}
	return runSession(streams, c.Report, reproCommandLine, c.replay)
}

// replay runs the saved fault plan on the user's nodes, if any are given, and otherwise on the plan's tier.
func (c *replayCommand) replay(s *session) {
	config, err := chaos.Load(c.Plan, chaos.Config{Runs: c.Times, Dir: c.Report})
	if err != nil {
		s.addResult("replay", nil, err)
		return
	}
	s.report.Seed = config.Seed
	switch {
	case len(c.Nodes) > 0:
		s.runOnUserNodes(connect.Flags{Nodes: c.Nodes, Namespace: c.Namespace}, config)
	case config.Tier == chaos.Nodes:
		s.addResult("replay", nil, fmt.Errorf("%s is a plan for user-supplied nodes: specify them with --nodes", c.Plan))
	default:
		result, err := chaos.Run(s.ctx, s.withProgressPrinting(config, nil))
		s.addResult("replay", result, err)
	}
	if len(s.report.Tiers) > 0 {
		fmt.Fprintf(s.stdout, "replayed the plan with seed %d\n", config.Seed)
	}
}

// recheckCommand holds the argument of "redlock chaos recheck".
type recheckCommand struct {
	History string `arg:"" help:"Path to the history."`
}

// verdictWords has the words that the reports use for a checker's verdict.
var verdictWords = map[check.Verdict]report.Verdict{check.True: report.OK, check.False: report.Violated, check.Unknown: report.Undecided}

// Run prints the verdict of each checker on the saved history, and returns the exit status.
func (c *recheckCommand) Run(streams cli.Streams) int {
	header, summary, err := chaos.Recheck(c.History)
	if err != nil {
		return streams.Failf(cli.ExitNoResult, "%v", err)
	}
	fmt.Fprintf(streams.Stdout, "%s (lock: %s)\n", display.Printable(filepath.Base(c.History)), display.Printable(header.Lock))
	for _, result := range summary.Results {
		waived := ""
		if result.Waived {
			waived = ", not guaranteed in this run"
		}
		property := ""
		if result.Claim != "" {
			property = " (" + result.Claim.Property() + ")"
		}
		fmt.Fprintf(streams.Stdout, "  %-10s %s%s%s\n", result.Name, verdictWords[result.Verdict], waived, property)
		for _, finding := range result.Findings {
			fmt.Fprintf(streams.Stdout, "             %s: %s\n", finding.Kind.Headline(), display.Printable(finding.Text))
		}
	}
	switch summary.Verdict {
	case check.False:
		return cli.ExitFailure
	case check.Unknown:
		return cli.ExitNoResult
	}
	return cli.ExitOK
}
