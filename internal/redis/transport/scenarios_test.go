package transport

import (
	"cmp"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/scenario"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// TestScenarios runs the scenarios in testdata, each on an empty server.
func TestScenarios(t *testing.T) {
	t.Parallel()
	pool := &serverPool{owner: t}
	scenario.Run(t, "testdata/*.txt", scenario.Options{Parallel: true}, func(t *testing.T, script *scenario.Script) {
		settings := scenarioSettings{servers: "both", times: 1}
		script.Settings(t, settings.read)
		run := func(f *nodeFixture) { runScenario(f, script, settings) }
		if settings.servers != "real" {
			t.Run("simulated", func(t *testing.T) { runSimulated(t, run, settings.options...) })
		}
		switch {
		case settings.servers == "simulated":
		case settings.reused:
			t.Run("real", func(t *testing.T) { run(pool.newFixture(t)) })
		default:
			options := append(settings.options, testnode.Args(settings.serverArgs...))
			t.Run("real", func(t *testing.T) { run(newRealFixture(t, options...)) })
		}
	})
}

// scenarioSettings holds the options from a scenario's "on" line.
type scenarioSettings struct {
	// servers is "simulated", "real" or "both".
	servers string
	// times is the number of times that the scenario is run on the same server.
	times   int
	options []testnode.Option
	// reused allows a real server that earlier scenarios have used.
	reused bool
	// serverArgs are the arguments of a real redis-server.
	serverArgs []string
}

func (s *scenarioSettings) read(step *scenario.Step) {
	s.servers = step.OneOf("simulated", "real", "both")
	s.times = step.IntOption("times", 1)
	s.reused = step.Flag("reused")
	if step.Flag("proxied") {
		s.options = append(s.options, testnode.Proxied())
	}
	if step.Flag("persistent") {
		s.options = append(s.options, testnode.Persist())
	}
	if strings.HasPrefix(step.Peek(), "--") {
		s.serverArgs = step.Words()
	}
	if s.reused && len(s.options)+len(s.serverArgs) > 0 {
		step.Fatalf("a server that is reused has the default settings")
	}
}

// scenarioRunner runs the lines of one scenario. It defers each action until it has seen the next line, because an
// action that is repeated or runs in the background needs its want line in advance.
type scenarioRunner struct {
	// first is the node that the scenario starts with.
	first *nodeFixture
	// serverIsReused forbids actions whose effects would leak into the next scenario.
	serverIsReused bool
	// pendingAction is the deferred action, or empty.
	pendingAction string
	// lastAction is the most recently executed action.
	lastAction string
}

// runScenario runs a scenario. Unless the last action is "state", the default node must then be up, with no pending
// release or unconfirmed acquire.
func runScenario(f *nodeFixture, script *scenario.Script, settings scenarioSettings) {
	f.named = map[string]*nodeFixture{"": f}
	runner := &scenarioRunner{first: f, serverIsReused: settings.reused}
	for range settings.times {
		script.Run(f.t, runner.handleAction, runner.handleWant)
		runner.runPendingAction("")
	}
	f.waitForReplies()
	if runner.lastAction != "state" {
		f.named[""].run("state -> up")
	}
}

func (p *scenarioRunner) handleAction(step *scenario.Step) {
	p.runPendingAction("")
	p.first.failurePrefix = step.Position + ": "
	p.pendingAction = step.Rest()
	if p.serverIsReused && irreversibleAction.MatchString(p.pendingAction) {
		step.Fatalf(`this action needs a new server: give the scenario an "on" line without "reused"`)
	}
}

func (p *scenarioRunner) handleWant(step *scenario.Step) {
	if p.pendingAction == "" {
		step.Fatalf("a want line must follow an action")
	}
	p.runPendingAction(" -> " + step.Rest())
}

// runPendingAction runs the deferred action, if any. expectation is empty, or " -> " and the expected result.
func (p *scenarioRunner) runPendingAction(expectation string) {
	if p.pendingAction == "" {
		return
	}
	f := p.first
	p.lastAction = p.pendingAction
	p.pendingAction = ""
	firstWord, line, _ := strings.Cut(p.lastAction, " ")
	name, isNamed := strings.CutSuffix(firstWord, ":")
	if !isNamed {
		name = ""
		line = p.lastAction
	}
	switch verb, settings, _ := strings.Cut(line+expectation, " "); {
	case verb == "node":
		f.named[name] = cmp.Or(f.named[name], f).newNode(settings)
	case verb == "server":
		f.named[name] = f.newNodeOnNewServer(settings)
	case f.named[name] == nil:
		f.t.Fatalf("%sthere is no node %q", f.failurePrefix, name)
	default:
		f.named[name].run(line + expectation)
	}
}
