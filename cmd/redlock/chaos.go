package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/check"
	_ "github.com/quorumlock/redlock/chaos/docker" // the tier
	"github.com/quorumlock/redlock/chaos/fault"
)

type chaosCmd struct {
	Run     chaosRun     `cmd:"" default:"withargs" help:"Break nodes, networks, clocks and clients while locks are taken, and judge what happened."`
	Replay  chaosReplay  `cmd:"" help:"Play a plan again that a run has left."`
	Recheck chaosRecheck `cmd:"" help:"Judge a history again that a run has left."`
}

type chaosRun struct {
	Tier     []string      `placeholder:"TIER" help:"Tiers to play on: core, sim, stack, processes, docker (default: all but docker that this machine can)."`
	Duration time.Duration `default:"15s" help:"How long each tier takes (default: ${default}). Hours are fine: memory does not grow, and tiers take turns."`
	Seed     *uint64       `placeholder:"N" help:"First seed; plans take it and those that follow (default: random)."`
	Faults   []fault.Kind  `placeholder:"KIND" help:"Only these faults, on tiers that can do them: ${faults} (default: all)."`
	Work     string        `enum:",exclusive,shared,permits,sets,once,any,minhold" default:"" placeholder:"WHAT" help:"What clients take: exclusive, shared, permits or sets; once, by clients that live for one try; any, in many ways; or minhold, locks with a MinHold (default: the seed decides, but never for minhold)."`
	Nodes    nodeList      `placeholder:"URL" env:"REDLOCK_CHAOS_NODES" help:"Play on these masters instead of tiers. Only the network before them is broken."`
	TTL      time.Duration `name:"ttl" default:"600ms" help:"TTL of the locks on --nodes (default: ${default})."`
	Controls bool          `help:"Also run the ladder and the negative controls: locks with known flaws, which must be found. Needs the source of this module and the go tool."`
	Report   string        `placeholder:"DIR" default:"chaos-report" help:"Folder for report.html, summary.json, and plans and histories of runs that failed (default: ${default})."`

	seed uint64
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

// Validate is called by kong; its error is bad usage.
func (c *chaosRun) Validate() error {
	var wrong clauses
	for _, t := range c.Tier {
		wrong.addIf(t != "core" && !chaos.Known(chaos.Tier(t)), "--tier %s: core, sim, stack, processes or docker", t)
	}
	for _, k := range c.Faults {
		wrong.addIf(!fault.Known(k), "--faults %s: any of %s", k, joined(fault.Kinds(), ", "))
	}
	for _, t := range c.Tier {
		err := c.config(t).Possible()
		wrong.addIf(len(wrong) == 0 && t != "core" && err != nil, "%v", err)
	}
	wrong.addIf(c.Duration < time.Second || c.Duration > 30*24*time.Hour, "--duration %s: from 1s to 30 days", c.Duration)
	wrong.addIf(c.TTL < 200*time.Millisecond || c.TTL > time.Minute, "--ttl %s: from 200ms to 1m", c.TTL)
	wrong.addIf(len(c.Nodes) > 0 && len(c.Tier) > 0, "--nodes and --tier exclude each other")
	wrong.addIf(len(c.Nodes) > fault.MaxNodes, "--nodes: %d nodes, at most %d", len(c.Nodes), fault.MaxNodes)
	return wrong.err()
}

// maxReplays is the limit of --times.
const maxReplays = 1_000_000

// Validate is called by kong; its error is bad usage.
func (c *chaosReplay) Validate() error {
	var wrong clauses
	wrong.addIf(c.Times < 1 || c.Times > maxReplays, "--times %d: from 1 to %s", c.Times, count(maxReplays))
	wrong.addIf(len(c.Nodes) > fault.MaxNodes, "--nodes: %d nodes, at most %d", len(c.Nodes), fault.MaxNodes)
	return wrong.err()
}

// config is that of a tier.
func (c *chaosRun) config(tier string) chaos.Config {
	cfg := chaos.Config{Tier: chaos.Tier(tier), Seed: c.seed, Duration: c.Duration, Dir: c.Report, TTL: c.TTL, Work: c.Work,
		Faults: c.Faults, Floors: check.Tally{Holds: 20, Injected: 1}}
	if c.Work == chaos.Exclusive { // others may share what they meet
		cfg.Floors.Contended = 5
	}
	if c.Work == fault.MinHoldWork { // Only a MinHold that Unlock has confirmed is checked.
		cfg.Floors.MinHolds = 5
	}
	return cfg
}

func joined(kinds []fault.Kind, between string) (text string) {
	for i, k := range kinds {
		text += when(i == 0, "", between) + string(k)
	}
	return text
}

func (c *chaosRun) run(a app) int {
	c.seed = seed(c.Seed)
	return a.chaos(c.Report, c.command(), func(s *chaosSession) {
		s.report.Seed = c.seed
		if len(c.Nodes) > 0 {
			s.attack(c.Nodes, c.config("nodes"))
			s.skip("all tiers", "only without --nodes")
		} else {
			s.tiers(c)
		}
		if c.Controls {
			s.controls()
		} else {
			s.skip("ladder and controls", "locks with known flaws, which must be found; only with --controls")
		}
	})
}

// command is what repeats the run.
func (c *chaosRun) command() string {
	var words clauses
	words.addIf(true, "redlock chaos --seed %d --duration %s", c.seed, c.Duration)
	words.addIf(len(c.Tier) > 0, "--tier %s", strings.Join(c.Tier, ","))
	words.addIf(len(c.Faults) > 0, "--faults %s", joined(c.Faults, ","))
	words.addIf(c.Work != "", "--work %s", c.Work)
	words.addIf(len(c.Nodes) > 0, "--ttl %s --nodes URL,…", c.TTL) // passwords are in them
	words.addIf(c.Controls, "--controls")
	return strings.Join(words, " ")
}

func (c *chaosReplay) run(a app) int {
	return a.chaos(c.Report, "redlock chaos replay "+c.Plan+when(len(c.Nodes) > 0, " --nodes URL,…", ""), func(s *chaosSession) {
		cfg := chaos.Config{Runs: c.Times, Dir: c.Report}
		if len(c.Nodes) == 0 {
			found, err := chaos.Replay(s.ctx, c.Plan, s.telling(cfg, nil))
			s.take("replay", found, err)
		} else if cfg, err := chaos.Load(c.Plan, cfg); err != nil {
			s.take("replay", nil, err)
		} else {
			s.attack(c.Nodes, cfg)
		}
	})
}

func (c *chaosRecheck) run(a app) int {
	h, sum, err := chaos.Recheck(c.History)
	if err != nil {
		return a.refuse(exitNothing, "%v", err)
	}
	fmt.Fprintf(a.stdout, "%s of %s\n", printable(filepath.Base(c.History)), printable(h.Lock))
	for _, r := range sum.Results {
		fmt.Fprintf(a.stdout, "  %-10s %s%s\n", r.Name, r.Verdict, when(r.Waived, ", not claimed", ""))
		for _, f := range r.Findings {
			fmt.Fprintf(a.stdout, "             %s\n", printable(f.Text))
		}
	}
	return map[check.Verdict]int{check.True: exitOK, check.False: exitBroken, check.Unknown: exitNothing}[sum.Verdict]
}
