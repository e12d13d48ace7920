package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/controls"
	"github.com/quorumlock/redlock/chaos/ladder"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/redlocktest"
)

// chaosSession is one call of the command.
type chaosSession struct {
	app
	ctx    context.Context
	report *report.Report
	failed error  // what kept it from running
	said   string // the last line of progress
}

// chaos has something played, writes the report to a folder, and returns the exit status.
func (a app) chaos(dir, command string, play func(*chaosSession)) int {
	ctx, stop := interruptible()
	defer stop()
	if !signal.Ignored(syscall.SIGHUP) { // Under nohup the run is meant to go on.
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	a.stdout = interruptibleOutput{ctx, a.stdout}
	r := &report.Report{Began: time.Now(), Command: command}
	s := &chaosSession{app: a, ctx: ctx, report: r}
	play(s)
	r.Took = time.Since(r.Began)
	r.Versions = report.Versions{Library: version(), Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH, Server: s.servers()}
	if len(r.Tiers) == 0 {
		return a.refuse(exitNothing, "nothing was played%s", when(s.failed == nil, "", fmt.Sprint(": ", s.failed)))
	}
	verdict, reasons := r.Judge()
	fmt.Fprintf(a.stdout, "\n%s\n", r.Totals())
	for _, c := range r.Claims() {
		fmt.Fprintf(a.stdout, "%s: %s\n", c.Name, c.Verdict)
	}
	fmt.Fprintf(a.stdout, "verdict: %s\n", verdict)
	for _, reason := range reasons {
		fmt.Fprintf(a.stdout, "  %s\n", printable(reason))
	}
	if err := report.Write(dir, r); err != nil {
		return a.refuse(exitNothing, "%v", err)
	}
	fmt.Fprintf(a.stdout, "report: %s\nagain: %s\n", printable(filepath.Join(dir, report.HTML)), printable(command))
	return when(verdict == report.OK, exitOK, when(verdict == report.Violated, exitBroken, exitNothing))
}

// interruptibleOutput lets a run write its report if a signal has also ended the reader of its
// output, as in "redlock chaos | tee log". Until a signal comes, a broken pipe ends the command.
type interruptibleOutput struct {
	ctx context.Context
	out io.Writer
}

func (w interruptibleOutput) Write(text []byte) (int, error) {
	if w.ctx.Err() != nil {
		signal.Ignore(syscall.SIGPIPE)
	}
	return w.out.Write(text)
}

// endedEarly is the reason for all that a signal has kept from running.
const endedEarly = "the run was ended early"

// every is how often a long run says how far it is.
const every = 5 * time.Second

// telling has a run say how far it is, with what went before it, if anything did.
func (s *chaosSession) telling(cfg chaos.Config, before *chaos.Found) chaos.Config {
	last := time.Now()
	cfg.Progress = func(f *chaos.Found) {
		if time.Since(last) >= every {
			last = time.Now()
			s.line(f, before)
		}
	}
	return cfg
}

// line is one of progress, or the last of a tier.
func (s *chaosSession) line(f, before *chaos.Found) {
	b := cmp.Or(before, &chaos.Found{})
	text := fmt.Sprintf("%-10s %6d %s, %7d acquisitions, %6d faults, %d double grants, %d stale writes, %v\n",
		f.Config.Tier, f.Runs+b.Runs, f.Unit, f.Stats.Holds+b.Stats.Holds, f.Stats.Injected+b.Stats.Injected,
		f.Grants+b.Grants, f.Stale+b.Stale, (f.Took + b.Took).Round(time.Second))
	if text != s.said { // the last of progress may be the last of all
		fmt.Fprint(s.stdout, text)
	}
	s.said = text
}

// slice is how long a tier plays before it is another's turn. A run that is ended
// after an hour has something of all of them.
const slice = time.Minute

// tiers plays those that were asked for, or all that this machine can without a
// daemon and that can do what was asked for.
func (s *chaosSession) tiers(c *chaosRun) {
	var list []string
	for _, t := range []string{"core", "sim", "stack", "processes", "docker"} {
		err := c.config(t).Possible()
		switch {
		case slices.Contains(c.Tier, t):
			list = append(list, t)
		case len(c.Tier) > 0:
			s.skip("tier "+t, "not asked for")
		case t == "docker":
			s.skip("tier "+t, "only with --tier docker")
		case t == "processes" && !redlocktest.HasServer():
			s.skip("tier "+t, "no redis-server on PATH")
		case t != "core" && err != nil:
			s.skip("tier "+t, err.Error())
		default:
			list = append(list, t)
		}
	}
	found := make(map[string]*chaos.Found)
	for left := c.Duration; left > 0 && len(list) > 0; left -= slice {
		list = slices.DeleteFunc(list, func(t string) bool {
			cfg := c.config(t)
			cfg.Duration = min(left, slice)
			return !s.play(chaos.Tier(t), cfg, found)
		})
	}
	for _, t := range []string{"sim", "stack", "processes", "docker"} {
		if f := found[t]; f != nil {
			s.take(t, f, nil)
		}
	}
}

// play plays a slice of a tier, and says whether there is to be another. The core
// has one: its votes have no time.
func (s *chaosSession) play(t chaos.Tier, cfg chaos.Config, found map[string]*chaos.Found) (more bool) {
	if s.ctx.Err() != nil {
		s.skip("the rest of tier "+string(t), endedEarly)
		return false
	}
	if t == chaos.Core {
		core := chaos.RunCore(s.ctx, cfg)
		fmt.Fprintf(s.stdout, "%-10s %6d %s against an oracle: %s, %v\n", t, core.Runs, core.Unit, core.Checks[0].Verdict, core.Took.Round(time.Millisecond))
		s.report.Tiers = append(s.report.Tiers, core)
		return false
	}
	all := found[string(t)]
	if all != nil {
		cfg = all.Next(cfg)
	}
	next, err := chaos.Run(s.ctx, s.telling(cfg, all))
	switch {
	case next == nil:
	case all == nil:
		found[string(t)] = next
	default:
		all.Add(next)
	}
	if err != nil {
		s.take("tier "+string(t), nil, err)
	}
	return err == nil
}

// take enters what a tier found into the report.
func (s *chaosSession) take(what string, found *chaos.Found, err error) {
	if found != nil && found.Runs > 0 {
		s.line(found, nil)
		found.Report(s.report)
	}
	switch {
	case err == nil:
	case s.ctx.Err() != nil:
		s.skip("the rest of "+what, endedEarly)
	default:
		s.fail(what, err)
	}
}

func (s *chaosSession) skip(what, why string) {
	s.report.Skipped = append(s.report.Skipped, report.Skip{What: what, Why: why})
}

// fail is skip for what was to run and could not: the run is undecided then.
func (s *chaosSession) fail(what string, err error) {
	if errors.Is(err, context.Canceled) {
		err = errors.New(endedEarly)
	}
	s.failed = errors.Join(s.failed, err)
	s.report.Skipped = append(s.report.Skipped, report.Skip{What: what, Why: printable(err.Error()), Failed: true})
}

// attack plays on masters that are not ours.
func (s *chaosSession) attack(urls []string, cfg chaos.Config) {
	fleet, err := redlocktest.Before(urls)
	if err != nil {
		s.take("nodes", nil, err)
		return
	}
	defer fleet.Close()
	cfg.Notify = func(text string) { fmt.Fprintln(s.stdout, text) }
	found, err := chaos.Attack(s.ctx, fleet, s.telling(cfg, nil))
	s.take("nodes", found, err)
}

// servers says on what the locks were, where these were no simulations.
func (s *chaosSession) servers() string {
	played := func(tier string) bool {
		return slices.ContainsFunc(s.report.Tiers, func(t report.Tier) bool { return t.Name == tier })
	}
	switch {
	case played("nodes"):
		return "those of --nodes"
	case played("processes"), played("docker"), len(s.report.Ladder) > 0:
		return redlocktest.ServerVersion()
	}
	return ""
}

// controls runs the locks that must be found wanting: the rungs of the ladder,
// and this library with a line changed.
func (s *chaosSession) controls() {
	if !redlocktest.HasServer() {
		s.fail("ladder and controls", errors.New("no redis-server on PATH"))
		return
	}
	var err error
	if s.report.Ladder, err = ladder.Run(s.ctx); err != nil {
		s.fail("ladder", err)
	}
	for _, r := range s.report.Ladder {
		fmt.Fprintf(s.stdout, "rung       %-44s flaw found %v\n", r.Name, r.Found)
	}
	root, err := moduleRoot()
	if err == nil {
		s.report.Controls, err = controls.Run(s.ctx, root)
	}
	if err != nil {
		s.report.Controls = nil
		s.fail("negative controls", err)
	}
	for _, r := range s.report.Controls {
		fmt.Fprintf(s.stdout, "control    %-28s caught %v, in %v\n", r.Name, r.Caught, r.Directed.Took.Round(time.Millisecond))
	}
}

// moduleRoot is the folder of this module's source, if the command runs in it.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	for ; err == nil; dir = filepath.Dir(dir) {
		text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err == nil && strings.HasPrefix(string(text), "module github.com/quorumlock/redlock\n") {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			break
		}
	}
	return "", errors.New("not in the source of this module: run it there, with: go run ./cmd/redlock chaos --controls")
}
