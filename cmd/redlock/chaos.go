package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/check"
	_ "github.com/quorumlock/redlock/chaos/docker" // the tier
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/redlocktest"
)

type chaosCmd struct {
	Run     chaosRun     `cmd:"" default:"withargs" help:"Break nodes, networks, clocks and clients while locks are taken, and judge what happened."`
	Replay  chaosReplay  `cmd:"" help:"Play a plan again that a run has left."`
	Recheck chaosRecheck `cmd:"" help:"Judge a history again that a run has left."`
}

// chaosOut is where results go.
type chaosOut struct {
	Report string `placeholder:"DIR" default:"chaos-report" help:"Folder for report.html, summary.json, and plans and histories of runs that failed (default: ${default})."`
}

type chaosRun struct {
	Tier     []string      `placeholder:"TIER" help:"Tiers to play on: core, sim, stack, processes, docker (default: all but docker that this machine can)."`
	Duration time.Duration `default:"15s" help:"How long each tier takes (default: ${default}). Hours are fine: memory does not grow, and tiers take turns."`
	Seed     *uint64       `placeholder:"N" help:"First seed; plans take it and those that follow (default: random)."`
	Faults   []string      `placeholder:"KIND" help:"Only these faults, on tiers that can do them: ${faults} (default: all)."`
	Work     string        `enum:",exclusive,shared,permits,sets,once,any" default:"" placeholder:"WHAT" help:"What clients take: exclusive, shared, permits or sets; once, by clients that live for one try; or any, in all ways there are (default: the seed decides)."`
	Nodes    nodeList      `placeholder:"URL" env:"REDLOCK_CHAOS_NODES" help:"Play on these masters instead of tiers. Only the network before them is broken."`
	TTL      time.Duration `name:"ttl" default:"600ms" help:"TTL of the locks on --nodes (default: ${default})."`
	Controls bool          `help:"Also run the ladder and the negative controls: locks with known flaws, which must be found. Needs the source of this module and the go tool."`
	chaosOut
}

// Help is shown below the flags' summary.
func (chaosRun) Help() string {
	return `
Four claims are tested. C1: no two clients believe in the same lock at a time,
as long as clocks keep within the drift. C2: a store that checks tokens accepts
no stale write and loses no update, under any fault. C3: a free name is had in
time while a majority of the nodes is well, and who leaves leaves nothing
locked. C4: calls and time bound what a node has to do. A plan is a list of faults
drawn from a seed; its history is judged by several checkers, and a run that
tried too little fails as well.

Tiers:

    core       every vote and order of votes against an oracle
    sim        the library on simulated nodes, in simulated time
    stack      the same with go-redis and the Lua scripts on embedded nodes
    processes  redis-server processes, client processes, wrong clocks, power loss
    docker     redis-server in containers

Examples:

    redlock chaos
    redlock chaos --tier sim --duration 8h --report nightly
    redlock chaos --tier processes --faults kill-empty,power-loss --seed 7
    redlock chaos --nodes redis://a:6379,redis://b:6379,redis://c:6379
    redlock chaos replay chaos-report/processes-7.plan

Notes:

On masters of yours nothing is killed, stopped or deleted: proxies before them
refuse, delay, cut and hold up. The locks chaos/* are deleted again;
redlock:epoch (where new masters keep --ttl as their MaxTTL) and
redlock:tokens stay. Masters that are new vote after a MaxTTL. Ctrl-C ends the
run early, and reports what ran.

Exit status:

    0  all claims were kept
    1  a claim was violated, or a control was not caught
    2  bad usage
    3  undecided: too little was tried, or something could not be done
`
}

type chaosReplay struct {
	Plan  string   `arg:"" help:"File."`
	Times int      `default:"1" help:"How often (default: ${default})."`
	Nodes nodeList `placeholder:"URL" env:"REDLOCK_CHAOS_NODES" help:"The masters, for a plan of a run with --nodes."`
	// Not where the plan comes from: its report is there.
	Report string `placeholder:"DIR" default:"chaos-replay" help:"Folder for report.html, summary.json, and plans and histories of runs that failed (default: ${default})."`
}

type chaosRecheck struct {
	History string `arg:"" help:"File."`
}

// available are the tiers that this machine can play on without a daemon.
func available() []string {
	tiers := []string{"core", "sim", "stack"}
	if redlocktest.HasServer() {
		tiers = append(tiers, "processes")
	}
	return tiers
}

// Validate is called by kong; its error is bad usage.
func (c *chaosRun) Validate() error {
	var faults []string
	for _, t := range c.Tier {
		if t != "core" && !chaos.Known(chaos.Tier(t)) {
			faults = append(faults, fmt.Sprintf("--tier %s: core, sim, stack, processes or docker", t))
		}
	}
	for _, k := range c.Faults {
		if !fault.Known(fault.Kind(k)) {
			faults = append(faults, fmt.Sprintf("--faults %s: any of %s", k, kindList()))
		}
	}
	for _, t := range c.Tier {
		if err := c.config(t).Possible(); len(faults) == 0 && t != "core" && err != nil {
			faults = append(faults, err.Error())
		}
	}
	if c.Duration < time.Second || c.Duration > 30*24*time.Hour {
		faults = append(faults, fmt.Sprintf("--duration %s: from 1s to 30 days", c.Duration))
	}
	if c.TTL < 200*time.Millisecond || c.TTL > time.Minute {
		faults = append(faults, fmt.Sprintf("--ttl %s: from 200ms to 1m", c.TTL))
	}
	if len(c.Nodes) > 0 && len(c.Tier) > 0 {
		faults = append(faults, "--nodes and --tier exclude each other")
	}
	if len(faults) == 0 {
		return nil
	}
	return errors.New(strings.Join(faults, "; "))
}

// config is that of a tier.
func (c *chaosRun) config(tier string) chaos.Config {
	cfg := chaos.Config{Tier: chaos.Tier(tier), Duration: c.Duration, Dir: c.Report, TTL: c.TTL, Work: c.Work,
		Floors: check.Tally{Holds: 20, Injected: 1}}
	if c.Work == chaos.Exclusive { // others may share what they meet
		cfg.Floors.Contended = 5
	}
	for _, k := range c.Faults {
		cfg.Faults = append(cfg.Faults, fault.Kind(k))
	}
	return cfg
}

func kindList() string {
	var words []string
	for _, k := range fault.Kinds() {
		words = append(words, string(k))
	}
	return strings.Join(words, ", ")
}

// chaosSession is one call of the command.
type chaosSession struct {
	app
	ctx    context.Context
	report *report.Report
	dir    string
	failed error  // what kept it from running
	said   string // the last line of progress
}

func (a app) newSession(dir string) (*chaosSession, func()) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	return &chaosSession{
		app: a, ctx: ctx, dir: dir,
		report: &report.Report{Began: time.Now(), Versions: report.Versions{
			Library: version(), Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
		}},
	}, stop
}

// chaosCommand does one of the commands below chaos.
func (a app) chaosCommand(command string, c chaosCmd) int {
	switch {
	case strings.HasPrefix(command, "chaos replay"):
		return a.replay(c.Replay)
	case strings.HasPrefix(command, "chaos recheck"):
		return a.recheck(c.Recheck)
	}
	return a.chaos(c.Run)
}

func (a app) chaos(c chaosRun) int {
	s, stop := a.newSession(c.Report)
	defer stop()
	seed := rand.Uint64N(1_000_000)
	if c.Seed != nil {
		seed = *c.Seed
	}
	s.report.Seed, s.report.Command = seed, c.command(seed)
	if len(c.Nodes) > 0 {
		cfg := c.config("nodes")
		cfg.Seed = seed
		s.attack(c.Nodes, cfg)
		s.skip("all tiers", "only without --nodes")
	} else {
		s.tiers(c, seed)
	}
	if c.Controls {
		s.controls()
	} else {
		s.skip("ladder and controls", "locks with known flaws, which must be found; only with --controls")
	}
	return s.end()
}

// command is what repeats the run.
func (c *chaosRun) command(seed uint64) string {
	words := []string{"redlock chaos", "--seed", fmt.Sprint(seed), "--duration", c.Duration.String()}
	if len(c.Tier) > 0 {
		words = append(words, "--tier", strings.Join(c.Tier, ","))
	}
	if len(c.Faults) > 0 {
		words = append(words, "--faults", strings.Join(c.Faults, ","))
	}
	if c.Work != "" {
		words = append(words, "--work", c.Work)
	}
	if len(c.Nodes) > 0 {
		words = append(words, "--ttl", c.TTL.String(), "--nodes URL,…") // passwords are in them
	}
	if c.Controls {
		words = append(words, "--controls")
	}
	return strings.Join(words, " ")
}

func (a app) replay(c chaosReplay) int {
	s, stop := a.newSession(c.Report)
	defer stop()
	s.report.Command = fmt.Sprintf("redlock chaos replay %s", c.Plan)
	cfg := chaos.Config{Runs: c.Times, Dir: c.Report}
	if len(c.Nodes) > 0 {
		s.report.Command += " --nodes URL,…"
		cfg, err := chaos.Load(c.Plan, cfg)
		if err != nil {
			s.take("replay", nil, err)
		} else {
			s.attack(c.Nodes, cfg)
		}
		return s.end()
	}
	found, err := chaos.Replay(s.ctx, c.Plan, s.telling(cfg, nil))
	s.take("replay", found, err)
	return s.end()
}

func (a app) recheck(c chaosRecheck) int {
	h, sum, err := chaos.Recheck(c.History)
	if err != nil {
		fmt.Fprintln(a.stderr, printable(err.Error()))
		return exitNothing
	}
	fmt.Fprintf(a.stdout, "%s of %s\n", filepath.Base(c.History), h.Lock)
	for _, r := range sum.Results {
		verdict := r.Verdict.String()
		if r.Waived {
			verdict += ", not claimed"
		}
		fmt.Fprintf(a.stdout, "  %-10s %s\n", r.Name, verdict)
		for _, f := range r.Findings {
			fmt.Fprintf(a.stdout, "             %s\n", printable(f.Text))
		}
	}
	switch sum.Verdict {
	case check.True:
		return exitOK
	case check.False:
		return exitBroken
	}
	return exitNothing
}
