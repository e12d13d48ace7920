package redlocktest

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/scenario"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// hangTimeout bounds every wait. It detects a hang and is not a performance requirement.
const hangTimeout = 20 * time.Second

// fleetKind is one of the four kinds of fleet on which the tests run.
type fleetKind struct {
	opts []Option
	// tags holds the name of the kind, followed by the groups that the kind belongs to.
	tags []string
}

var fleetKinds = []fleetKind{
	{tags: []string{"tcp", "all", "embedded", "network"}},
	{tags: []string{"piped", "all", "embedded", "network"}, opts: []Option{Piped()}},
	{tags: []string{"bare", "all", "processes"}, opts: []Option{Processes()}},
	{tags: []string{"proxied", "all", "processes", "network"}, opts: []Option{Processes(), Proxied()}},
}

func (k fleetKind) hasTag(tag string) bool { return slices.Contains(k.tags, tag) }

// run runs f as a subtest, in a bubble if the kind is piped.
func (k fleetKind) run(t *testing.T, f func(t *testing.T)) {
	t.Run(k.tags[0], func(t *testing.T) {
		if k.hasTag("processes") {
			RequireServer(t)
		}
		if k.hasTag("piped") {
			synctest.Test(t, f)
			return
		}
		f(t)
	})
}

// optionsByName holds the fleet options that a scenario may ask for, by name.
var optionsByName = map[string]Option{
	"Everysec": Persist(Everysec), "Always": Persist(Always), "Tapped": Tapped(), "Faketime": Faketime(),
	"password": Args("--requirepass", "secret"),
}

// fleetSpec says on which fleets a scenario or a test runs.
type fleetSpec struct {
	kinds []fleetKind
	size  int
	opts  []Option
	// needsFaketime is true if the test must be skipped without libfaketime.
	needsFaketime bool
}

// readFleetSpec reads words such as "network Tapped 3": a kind or group, options, and the number of nodes.
func readFleetSpec(step *scenario.Step) fleetSpec {
	spec := fleetSpec{kinds: kindsTagged(step, step.Word()), size: 1}
	for optionsByName[step.Peek()] != nil {
		name := step.Word()
		spec.opts = append(spec.opts, optionsByName[name])
		spec.needsFaketime = spec.needsFaketime || name == "Faketime"
	}
	if step.More() {
		spec.size = step.Int()
	}
	step.Done()
	return spec
}

// run runs f on a new fleet of each kind. The kinds run concurrently, because they mostly wait.
func (spec fleetSpec) run(t *testing.T, f func(fx *fixture)) {
	if spec.needsFaketime {
		RequireFaketime(t)
	}
	runsInBubble := slices.ContainsFunc(spec.kinds, func(k fleetKind) bool { return k.hasTag("piped") })
	var all sync.WaitGroup
	for _, k := range spec.kinds {
		all.Go(func() {
			k.run(t, func(t *testing.T) {
				// In real time, a stall of this process can outlast the delays and TTLs that the steps rely on.
				if runsInBubble && !k.hasTag("piped") {
					slowtest.SkipUnlessEnabledOrRace(t)
				}
				f(newFixture(t, k, New(t, spec.size, slices.Concat(k.opts, spec.opts)...)))
			})
		})
	}
	all.Wait()
}

// forEachFleet runs f on each kind of fleet selected by a text such as "network Tapped 3", like a scenario's "on" line.
func forEachFleet(t *testing.T, fleets string, f func(fx *fixture)) {
	readFleetSpec(scenario.NewStep(t, "on", fleets)).run(t, f)
}

// kindsTagged returns the kinds that have a tag. An unknown tag fails the step, which would otherwise never run.
func kindsTagged(step *scenario.Step, tag string) []fleetKind {
	found := slices.DeleteFunc(slices.Clone(fleetKinds), func(k fleetKind) bool { return !k.hasTag(tag) })
	if len(found) == 0 {
		step.Fatalf("no kind of fleet is %q", tag)
	}
	return found
}

// TestScenarios runs each scenario in testdata on the kinds of fleet that it selects. The README there lists the verbs.
func TestScenarios(t *testing.T) {
	t.Parallel()
	scenario.Run(t, "testdata/*.txt", scenario.Options{Parallel: true}, func(t *testing.T, script *scenario.Script) {
		var specs []fleetSpec
		script.Settings(t, func(step *scenario.Step) { specs = append(specs, readFleetSpec(step)) })
		if len(specs) != 1 {
			t.Fatalf(`the scenario %q needs exactly one "on" line`, script.Title)
		}
		specs[0].run(t, func(fx *fixture) {
			r := &scenarioRunner{fixture: fx}
			script.Run(fx.T, r.runAction, r.requireExpectation)
			r.requireLastActionSucceeded()
		})
	})
}

// scenarioRunner runs the lines of one scenario on a fixture.
type scenarioRunner struct {
	*fixture
	// lastAction is the latest action, or nil once its outcome has been checked.
	lastAction *scenario.Step
	// lastOutcome is the outcome of lastAction.
	lastOutcome string
}

// runAction runs an action. The action must succeed, unless the next line is a "want result".
func (r *scenarioRunner) runAction(step *scenario.Step) {
	r.requireLastActionSucceeded()
	if !r.appliesHere(step) {
		return
	}
	if isAssertion(step.Text) {
		step.Fatalf("this check belongs on a want line")
	}
	r.lastAction = step
	r.lastOutcome = r.runStep(step)
}

// assertion matches the steps that do nothing but check.
var assertion = regexp.MustCompile(`^(\[\w+\] )?([abc] (<|reads|is)|took|ahead) | => `)

func isAssertion(text string) bool { return assertion.MatchString(text) }

// requireExpectation handles a want line: it checks the result of the preceding action, or runs a query or a check.
func (r *scenarioRunner) requireExpectation(step *scenario.Step) {
	if !r.appliesHere(step) {
		return
	}
	if step.Peek() != "result" {
		r.requireLastActionSucceeded()
		if !isAssertion(step.Text) {
			step.Fatalf("a want line needs a check, or a query with =>")
		}
		r.requireOutcome(step)
		return
	}
	step.Word()
	if r.lastAction == nil || !step.More() {
		step.Fatalf(`"want result" must follow an action, and say what the result is`)
	}
	if !matches(r.lastOutcome, step.Rest()) {
		step.Fatalf("got %s", r.lastOutcome)
	}
	r.lastAction = nil
}

// requireLastActionSucceeded fails the scenario if the latest action has failed and no want line expected that.
func (r *scenarioRunner) requireLastActionSucceeded() {
	if r.lastAction != nil && !matches(r.lastOutcome, "") {
		r.lastAction.Fatalf("got %s", r.lastOutcome)
	}
	r.lastAction = nil
}

// requireSteps runs scenario steps from a Go test, one per line (see testdata/README.md). A step must succeed, unless
// it ends with "=>" and the expected outcome.
func (fx *fixture) requireSteps(steps ...string) {
	fx.Helper()
	for line := range strings.Lines(strings.Join(steps, "\n")) {
		step := scenario.NewStep(fx.T, "step", strings.TrimSpace(line))
		if step.More() && fx.appliesHere(step) {
			fx.Log(step.Text)
			fx.requireOutcome(step)
		}
	}
}

// appliesHere reads a leading condition such as "[piped]", and reports whether the step applies to the fixture's kind
// of fleet. If not, it discards the rest of the step.
func (fx *fixture) appliesHere(step *scenario.Step) bool {
	if !strings.HasPrefix(step.Peek(), "[") {
		return true
	}
	tag := strings.Trim(step.Word(), "[]")
	kindsTagged(step, tag)
	if !fx.hasTag(tag) {
		step.Rest()
		return false
	}
	return true
}

// requireOutcome runs a step, and compares the outcome with the pattern after "=>". A step that begins with "soon" is
// repeated until its outcome matches.
func (fx *fixture) requireOutcome(step *scenario.Step) {
	fx.Helper()
	deadline := time.Now()
	if step.Peek() == "soon" {
		step.Word()
		deadline = deadline.Add(hangTimeout)
	}
	text, want, _ := strings.Cut(step.Rest(), " => ")
	for {
		got := fx.runStep(scenario.NewStep(fx.T, step.Position, text))
		if matches(got, want) {
			return
		}
		if !time.Now().Before(deadline) {
			step.Fatalf("got %s", got)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// matches reports whether an outcome fits a pattern. A pattern is a range of numbers such as "1..9", or a text in
// which "…" stands for anything. The empty pattern matches every success. An error or a panic matches only a
// pattern that begins with "error: " or "panic: ".
func matches(got, want string) bool {
	failed := func(text string) bool {
		return strings.HasPrefix(text, "error: ") || strings.HasPrefix(text, "panic: ")
	}
	var least, most int
	if _, err := fmt.Sscanf(want, "%d..%d", &least, &most); err == nil {
		n, err := strconv.Atoi(got)
		return err == nil && least <= n && n <= most
	}
	pattern := regexp.MustCompile("(?s)^" + strings.ReplaceAll(regexp.QuoteMeta(want), "…", ".*") + "$")
	return failed(got) == failed(want) && (want == "" || pattern.MatchString(got))
}

// mustInfoField returns the value of one field in the node's INFO.
func mustInfoField(t *testing.T, n *Node, name string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	info, err := n.Client().Info(ctx).Result()
	m := regexp.MustCompile(`\n` + name + `:(.*)\r`).FindStringSubmatch(info)
	if m == nil {
		t.Fatalf("no %s in %q (%v)", name, info, err)
	}
	return m[1]
}
