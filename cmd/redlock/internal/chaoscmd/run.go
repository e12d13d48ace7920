package chaoscmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/check"
	_ "github.com/quorumlock/redlock/chaos/docker" // This import registers the tier "docker".
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlocktest"
)

// runCommand holds the flags of "redlock chaos run", which is also what "redlock chaos" alone does.
type runCommand struct {
	Tiers     tierList         `name:"tier" type:"list" placeholder:"TIER" group:"Test" help:"Comma-separated tiers to run: core, sim, stack, processes, cluster, sentinel, docker (default: the first four, where this machine supports them)."`
	Duration  time.Duration    `default:"15s" placeholder:"DUR" group:"Test" help:"Run time for each tier (default: ${default}). Runs can last for hours: tiers alternate and memory use does not grow."`
	Seed      *uint64          `placeholder:"N" group:"Test" help:"Seed of the first fault plan. Later plans use consecutive seeds (default: random)."`
	Faults    faultList        `type:"list" placeholder:"KIND" group:"Test" help:"Inject only these faults, on tiers that support them: ${faults} (default: all)."`
	Work      string           `enum:",exclusive,shared,permits,sets,once,any,minhold,leader,maintenance" default:"" placeholder:"WORKLOAD" group:"Test" help:"Client workload; see Workloads below (default: chosen by the seed, excluding minhold and maintenance)."`
	Nodes     connect.NodeList `placeholder:"URL" env:"REDLOCK_CHAOS_NODES" group:"Connection" help:"Run against these masters instead of the tiers, injecting only network faults."`
	Namespace string           `group:"Connection" help:"Namespace for the locks on --nodes (default: the ?namespace= parameter of the URLs)."`
	TTL       time.Duration    `name:"ttl" default:"600ms" placeholder:"DUR" group:"Connection" help:"TTL of the locks on --nodes (default: ${default})."`
	Strict    bool             `group:"Test" help:"Treat warnings as failures. By default, an isolated, minor timing problem does not fail the run."`
	Controls  bool             `group:"Test" help:"Also verify that the suite detects known flaws in simpler lock algorithms (the ladder) and in deliberately broken builds (negative controls). Requires this module's source and the go tool."`
	Report    string           `placeholder:"DIR" default:"chaos-report" group:"Output" help:"Directory for report.html, summary.json, summary.md, junit.xml, and the plans and histories of runs that had violations or warnings (default: ${default})."`
	// BestEffort exists only so that Validate can explain why it is unsupported.
	BestEffort connect.Switch `hidden:""`
	connect.VerbatimFlag

	// firstSeed is the value of --seed, or a random seed if that flag was not given.
	firstSeed uint64
}

// allTiers lists the tiers in the order in which they are run and reported.
var allTiers = []string{"core", "sim", "stack", "processes", "cluster", "sentinel", "docker"}

// tierList and faultList are the types of --tier and --faults. Shell completion offers their Choices.
type (
	tierList  []string
	faultList []fault.Kind
)

func (tierList) Choices() []string  { return allTiers }
func (faultList) Choices() []string { return strings.Fields(joinKinds(fault.Kinds(), " ")) }

// timePerTierInRotation is how long one tier runs before the next one does. The tiers alternate so
// that a long run has results from all of them even if it is interrupted.
const timePerTierInRotation = time.Minute

// Validate checks the flags. The parser, kong, calls it and reports its error as bad usage.
func (c *runCommand) Validate() error {
	var mistakes cli.Clauses
	for _, tier := range c.Tiers {
		mistakes.AddIf(tier != "core" && !chaos.Known(chaos.Tier(tier)),
			"--tier %s: must be core, sim, stack, processes, cluster, sentinel or docker", tier)
	}
	for _, kind := range c.Faults {
		mistakes.AddIf(!fault.Known(kind), "--faults %s: must be one of %s", kind, FaultKinds())
	}
	for _, tier := range c.Tiers {
		err := c.checkTierSupportsFlags(tier)
		mistakes.AddIf(len(mistakes) == 0 && err != nil, "%v", err)
	}
	if len(mistakes) == 0 && len(c.Tiers) == 0 && len(c.Nodes) == 0 && c.Work == fault.MaintenanceWork {
		// Otherwise only the core tier would run, and it would pass.
		err := c.checkTierSupportsFlags("sim")
		mistakes.AddIf(err != nil, "%v; --tier cluster and --tier sentinel support other maintenance faults", err)
	}
	mistakes.AddIf(c.Duration < time.Second || c.Duration > 30*24*time.Hour, "--duration %s: must be from 1s to 30 days", c.Duration)
	mistakes.AddIf(c.TTL < 200*time.Millisecond || c.TTL > time.Minute, "--ttl %s: must be from 200ms to 1m", c.TTL)
	mistakes.AddIf(len(c.Nodes) > 0 && len(c.Tiers) > 0, "--nodes and --tier can't be used together")
	mistakes.AddIf(len(c.Nodes) == 0 && c.Namespace != "", "--namespace requires --nodes")
	mistakes.AddIf(len(c.Nodes) > fault.MaxNodes, "--nodes: got %d nodes, the limit is %d", len(c.Nodes), fault.MaxNodes)
	nodes := connect.Flags{Nodes: c.Nodes, BestEffort: c.BestEffort}
	err := nodes.RefuseBestEffort("chaos")
	mistakes.AddIf(err != nil, "%v", err)
	return mistakes.Err()
}

// checkTierSupportsFlags returns an error if a tier does not support the requested faults or
// workload. The tier "core" never gives an error, because it ignores both.
func (c *runCommand) checkTierSupportsFlags(tier string) error {
	if tier == "core" {
		return nil
	}
	return c.tierConfig(tier).Possible()
}

// tierConfig returns the configuration of the chaos suite for one tier. The field Floors sets
// the minimum activity. A run with less activity proves nothing, and counts as undecided.
func (c *runCommand) tierConfig(tier string) chaos.Config {
	config := chaos.Config{
		Tier:     chaos.Tier(tier),
		Seed:     c.firstSeed,
		Duration: c.Duration,
		Dir:      c.Report,
		TTL:      c.TTL,
		Work:     c.Work,
		Faults:   c.Faults,
		Floors:   check.Tally{Holds: 20, Injected: 1},

		TimingWarnings: !c.Strict,
	}
	if c.Work == chaos.Exclusive {
		// Contention is required only for exclusive locks. In other workloads, clients may share a lock without
		// having to wait.
		config.Floors.Contended = 5
	}
	if c.Work == fault.MinHoldWork {
		// The suite can check a lock's minimum hold time only if Unlock has confirmed it. So the run must have
		// some confirmed ones.
		config.Floors.MinHolds = 5
	}
	if c.Work == fault.LeaderWork {
		// Leadership terms are long, so a real-time plan has few acquisitions.
		config.Floors.Holds = 5
		config.Floors.Terms = 2
	}
	if c.Work == fault.LeaderWork && config.Tier == chaos.Processes && len(c.Faults) == 0 {
		// These plans end before the "leader" checker can report that no leader was elected after the last fault.
		config.Floors.Reelected = 1
	}
	return config
}

// Run runs the suite in the selected tiers, or on the user's nodes. With --controls it also
// runs locks with known flaws. It writes a report and returns the exit status.
func (c *runCommand) Run(streams cli.Streams) int {
	c.firstSeed = cli.SeedOrRandom(c.Seed)
	return runSession(streams, c.Report, c.reproCommandLine(), func(s *session) {
		s.report.Seed = c.firstSeed
		if len(c.Nodes) > 0 {
			s.runOnUserNodes(connect.Flags{Nodes: c.Nodes, Namespace: c.Namespace}, c.tierConfig("nodes"))
			s.addSkipped("all tiers", "tiers do not run with --nodes")
		} else {
			c.runTiersInRotation(s)
		}
		if c.Controls {
			s.runOnKnownFlawedLocks()
		} else {
			s.addSkipped("flawed lock designs and negative controls",
				"use --controls to verify that the suite detects deliberately flawed locks")
		}
	})
}

// reproCommandLine returns the command line that repeats this run. It leaves out the URLs of the nodes,
// because they may contain passwords.
func (c *runCommand) reproCommandLine() string {
	parts := cli.Clauses{fmt.Sprintf("redlock chaos --seed %d --duration %s", c.firstSeed, c.Duration)}
	parts.AddIf(len(c.Tiers) > 0, "--tier %s", strings.Join(c.Tiers, ","))
	parts.AddIf(len(c.Faults) > 0, "--faults %s", joinKinds(c.Faults, ","))
	parts.AddIf(c.Work != "", "--work %s", c.Work)
	parts.AddIf(len(c.Nodes) > 0, "--ttl %s --nodes URL,…%s", c.TTL, keyspace.Namespace(c.Namespace).Flag())
	parts.AddIf(c.Strict, "--strict")
	parts.AddIf(c.Controls, "--controls")
	return strings.Join(parts, " ")
}

// skipReason returns why a tier is skipped, or "" if it should run. Without --tier, a tier is skipped if it needs
// Docker, has long plans (cluster and sentinel), cannot run on this machine, or does not support the requested faults
// and workload.
func (c *runCommand) skipReason(tier string) string {
	switch {
	case slices.Contains(c.Tiers, tier):
		return ""
	case len(c.Tiers) > 0:
		return "not selected"
	case tier == "cluster", tier == "sentinel", tier == "docker":
		return "requires --tier " + tier
	case tier == "processes" && !redlocktest.HasServer():
		return "no redis-server on PATH"
	}
	if err := c.checkTierSupportsFlags(tier); err != nil {
		return err.Error()
	}
	return ""
}

// runTiersInRotation alternates between the selected tiers, until each has run for the whole
// duration or has failed.
func (c *runCommand) runTiersInRotation(s *session) {
	var active []string
	for _, tier := range allTiers {
		if reason := c.skipReason(tier); reason != "" {
			s.addSkipped("tier "+tier, reason)
		} else {
			active = append(active, tier)
		}
	}
	totals := map[chaos.Tier]*chaos.Found{}
	for left := c.Duration; left > 0 && len(active) > 0; left -= timePerTierInRotation {
		var stillActive []string
		for _, tier := range active {
			config := c.tierConfig(tier)
			config.Duration = min(left, timePerTierInRotation)
			if s.runTierOnce(config, totals) {
				stillActive = append(stillActive, tier)
			}
		}
		active = stillActive
	}
	for _, tier := range allTiers {
		s.addResult(tier, totals[chaos.Tier(tier)], nil)
	}
}
