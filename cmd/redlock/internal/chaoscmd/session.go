package chaoscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/redlocktest"
)

// interruptedReason is the reason that the report gives for parts that did not run because of a signal.
const interruptedReason = "the run was interrupted"

// progressInterval is how often a long run prints its totals so far.
const progressInterval = 5 * time.Second

// session collects the results of one invocation of "redlock chaos" in a report, and prints its progress.
type session struct {
	// ctx is cancelled when a signal asks the run to end.
	ctx    context.Context
	stdout io.Writer
	report *report.Report
	// couldNotRunErr joins the errors of all parts of the suite that were requested but could not run.
	couldNotRunErr error
	// lastTotalsLine is the line that printTotals printed last.
	lastTotalsLine string
}

// runSession calls run with a new session. Then it prints the verdict, writes the report into reportDir, and returns
// the exit status. The report quotes reproCommandLine as the way to repeat the run.
func runSession(streams cli.Streams, reportDir, reproCommandLine string, run func(*session)) int {
	ctx, stop := cli.InterruptContext()
	defer stop()
	if !signal.Ignored(syscall.SIGHUP) { // Under nohup, which ignores SIGHUP, the run is meant to continue.
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	s := &session{
		ctx:    ctx,
		stdout: sigpipeIgnoringWriter{ctx: ctx, out: streams.Stdout},
		report: &report.Report{Began: time.Now(), Command: redact(reproCommandLine)},
	}
	removeCIResults(reportDir)
	if err := prepareReportDir(reportDir); err != nil {
		return streams.Failf(cli.ExitNoResult, "cannot write the report: %v; choose another directory with --report", err)
	}
	run(s)
	s.report.Took = time.Since(s.report.Began)
	s.report.Versions = report.Versions{
		Library:  cli.Version(),
		Go:       runtime.Version(),
		Platform: runtime.GOOS + "/" + runtime.GOARCH,
		Server:   s.describeServers(),
	}
	if len(s.report.Tiers) == 0 {
		return s.finishWithoutResults(streams, reportDir)
	}
	return s.finish(streams, reportDir)
}

// sigpipeIgnoringWriter ignores SIGPIPE once the run has been interrupted. In "redlock chaos | tee log",
// Ctrl-C also ends the reader of the output, and the run must still write its report. Before an
// interruption, a broken pipe ends the process as usual.
type sigpipeIgnoringWriter struct {
	ctx context.Context
	out io.Writer
}

func (w sigpipeIgnoringWriter) Write(text []byte) (int, error) {
	if w.ctx.Err() != nil {
		signal.Ignore(syscall.SIGPIPE)
	}
	return w.out.Write(text)
}

// withProgressPrinting returns config with callbacks that print notices, and the totals every progressInterval. The
// results in earlierTurns, which may be nil, are added to the printed totals.
func (s *session) withProgressPrinting(config chaos.Config, earlierTurns *chaos.Found) chaos.Config {
	config.Notify = func(text string) { fmt.Fprintln(s.stdout, display.Printable(text)) }
	lastPrinted := time.Now()
	config.Progress = func(current *chaos.Found) {
		if time.Since(lastPrinted) >= progressInterval {
			lastPrinted = time.Now()
			s.printTotals(current, earlierTurns)
		}
	}
	return config
}

// printTotals prints one line with the sum of the results current and earlier. The latter may be nil. A line that
// equals the previous one is not printed, as when the final totals equal the last progress line.
func (s *session) printTotals(current, earlier *chaos.Found) {
	earlier = cmp.Or(earlier, &chaos.Found{})
	totals := report.Totals{
		DoubleGrants:          current.Grants + earlier.Grants,
		StaleWrites:           current.Stale + earlier.Stale,
		UnclaimedDoubleGrants: current.UnclaimedGrants + earlier.UnclaimedGrants,
		UnclaimedStaleWrites:  current.UnclaimedStale + earlier.UnclaimedStale,
	}
	line := fmt.Sprintf("%-10s %s, %s, %s, %s, %v\n",
		current.Config.Tier,
		formatCount(6, current.Runs+earlier.Runs, current.Unit),
		formatCount(7, current.Stats.Holds+earlier.Stats.Holds, "acquisitions"),
		formatCount(6, current.Stats.Injected+earlier.Stats.Injected, "faults"),
		totals.Conflicts(),
		(current.Took + earlier.Took).Round(time.Second))
	if line != s.lastTotalsLine {
		fmt.Fprint(s.stdout, line)
	}
	s.lastTotalsLine = line
}

// formatCount right-aligns count in width columns and appends the plural noun, without its "s" if count is 1.
func formatCount(width, count int, noun string) string {
	if count == 1 {
		noun = strings.TrimSuffix(noun, "s")
	}
	return fmt.Sprintf("%*d %s", width, count, noun)
}

// runTierOnce runs one tier for config.Duration, and adds the result to totals. It reports whether
// the tier should run again. The tier "core" runs only once: it checks the counting of votes against a reference
// implementation, which does not depend on time.
func (s *session) runTierOnce(config chaos.Config, totals map[chaos.Tier]*chaos.Found) (again bool) {
	tier := config.Tier
	if s.ctx.Err() != nil {
		s.addSkipped("the rest of tier "+string(tier), interruptedReason)
		return false
	}
	if tier == chaos.Core {
		core := chaos.RunCore(s.ctx, config)
		fmt.Fprintf(s.stdout, "%-10s %6d %s against a reference implementation: %s, %v\n",
			tier, core.Runs, core.Unit, core.Checks[0].Verdict, core.Took.Round(time.Millisecond))
		s.report.Tiers = append(s.report.Tiers, core)
		return false
	}
	earlierTurns := totals[tier]
	if earlierTurns != nil {
		config = earlierTurns.Next(config)
	}
	result, err := chaos.Run(s.ctx, s.withProgressPrinting(config, earlierTurns))
	switch {
	case result == nil:
	case earlierTurns == nil:
		totals[tier] = result
	default:
		earlierTurns.Add(result)
	}
	s.addResult("tier "+string(tier), nil, err)
	return err == nil
}

// addResult enters the result and the error of one part of the run into the report. Either may be nil.
func (s *session) addResult(part string, result *chaos.Found, err error) {
	if result != nil && result.Runs > 0 {
		s.printTotals(result, nil)
		result.Report(s.report)
	}
	switch {
	case err == nil:
	case s.ctx.Err() != nil:
		s.addSkipped("the rest of "+part, interruptedReason)
	default:
		s.addCouldNotRun(part, err)
	}
}

// addSkipped notes in the report that a part was left out on purpose.
func (s *session) addSkipped(part, reason string) {
	s.report.Skipped = append(s.report.Skipped, report.Skip{What: part, Why: reason})
}

// addCouldNotRun notes in the report that a part should have run and could not. This makes the verdict undecided.
func (s *session) addCouldNotRun(part string, err error) {
	if errors.Is(err, context.Canceled) {
		err = errors.New(interruptedReason)
	}
	s.couldNotRunErr = errors.Join(s.couldNotRunErr, err)
	s.report.Skipped = append(s.report.Skipped, report.Skip{What: part, Why: display.Printable(redact(err.Error())), Failed: true})
}

// describeServers names the real servers on which the run acquired locks, or returns "" if all were simulated.
func (s *session) describeServers() string {
	ran := func(name string) bool {
		return slices.ContainsFunc(s.report.Tiers, func(tier report.Tier) bool { return tier.Name == name })
	}
	switch {
	case ran("nodes"):
		return "the servers in --nodes"
	case ran("processes"), ran("cluster"), ran("sentinel"), ran("docker"), len(s.report.Ladder) > 0:
		return redlocktest.ServerVersion()
	}
	return ""
}
