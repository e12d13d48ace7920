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

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // bubbles, and -race
	"github.com/quorumlock/redlock/internal/test/scenario"
)

// hang bounds every wait. The limit catches a broken implementation, and says nothing about speed.
const hang = 20 * time.Second

// kind is one of the four kinds of fleet on which every promise is tested.
type kind struct {
	opts []Option
	// tags holds the name of the kind, followed by the groups that the kind belongs to.
	tags []string
}

var kinds = []kind{
	{tags: []string{"tcp", "all", "embedded", "network"}},
	{tags: []string{"piped", "all", "embedded", "network"}, opts: []Option{Piped()}},
	{tags: []string{"bare", "all", "processes"}, opts: []Option{Processes()}},
	{tags: []string{"proxied", "all", "processes", "network"}, opts: []Option{Processes(), Proxied()}},
}

func (k kind) is(tag string) bool { return slices.Contains(k.tags, tag) }

// run runs f as a subtest, in a bubble if the kind is piped.
func (k kind) run(t *testing.T, f func(t *testing.T)) {
	t.Run(k.tags[0], func(t *testing.T) {
		if k.is("processes") {
			RequireServer(t)
		}
		if k.is("piped") {
			synctest.Test(t, f)
			return
		}
		f(t)
	})
}

// options holds the fleet options that a scene may ask for, by name.
var options = map[string]Option{
	"Everysec": Persist(Everysec), "Always": Persist(Always), "Tapped": Tapped(), "Faketime": Faketime(),
	"password": Args("--requirepass", "secret"),
}

// fleetSpec says on which fleets a scene or a test runs.
type fleetSpec struct {
	kinds []kind
	size  int
	opts  []Option
	// needsFaketime is true if the test must be skipped without libfaketime.
	needsFaketime bool
}

// readFleetSpec reads words such as "network Tapped 3": a kind or group, options, and the number of nodes.
func readFleetSpec(step *scenario.Step) fleetSpec {
	spec := fleetSpec{kinds: kindsTagged(step, step.Word()), size: 1}
	for options[step.Peek()] != nil {
		name := step.Word()
		spec.opts = append(spec.opts, options[name])
		spec.needsFaketime = spec.needsFaketime || name == "Faketime"
	}
	if step.More() {
		spec.size = step.Int()
	}
	step.Done()
	return spec
}

// run runs f on a new fleet of each kind. The kinds run concurrently, because they mostly wait.
func (spec fleetSpec) run(t *testing.T, f func(s *stage)) {
	if spec.needsFaketime {
		RequireFaketime(t)
	}
	var all sync.WaitGroup
	for _, k := range spec.kinds {
		all.Go(func() {
			k.run(t, func(t *testing.T) { f(newStage(t, k, New(t, spec.size, slices.Concat(k.opts, spec.opts)...))) })
		})
	}
	all.Wait()
}

// on runs f on each kind of fleet that a text such as "network Tapped 3" names, as a scene's "on" line does.
func on(t *testing.T, fleets string, f func(s *stage)) {
	readFleetSpec(scenario.NewStep(t, "on", fleets)).run(t, f)
}

// kindsTagged returns the kinds that have a tag. An unknown tag fails the step, which would otherwise never run.
func kindsTagged(step *scenario.Step, tag string) []kind {
	found := slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool { return !k.is(tag) })
	if len(found) == 0 {
		step.Fatalf("no kind of fleet is %q", tag)
	}
	return found
}

// TestScenes plays each scene in testdata on the kinds of fleet that the scene names. The README there lists
// the verbs.
func TestScenes(t *testing.T) {
	t.Parallel()
	scenario.Run(t, "testdata/*.txt", scenario.Options{Parallel: true}, func(t *testing.T, script *scenario.Script) {
		var specs []fleetSpec
		script.Settings(t, func(step *scenario.Step) { specs = append(specs, readFleetSpec(step)) })
		if len(specs) != 1 {
			t.Fatalf(`the scene %q needs exactly one "on" line`, script.Title)
		}
		specs[0].run(t, func(s *stage) {
			p := &scenePlayer{stage: s}
			script.Play(s.T, p.act, p.want)
			p.requireLastActionSucceeded()
		})
	})
}

// scenePlayer plays the lines of one scene on a stage.
type scenePlayer struct {
	*stage
	// lastAction is the latest action, or nil once its outcome has been checked.
	lastAction *scenario.Step
	// lastOutcome is the outcome of lastAction.
	lastOutcome string
}

// act carries out an action. The action must succeed, unless the next line is a "want result".
func (p *scenePlayer) act(step *scenario.Step) {
	p.requireLastActionSucceeded()
	if !p.appliesHere(step) {
		return
	}
	if isAssertion(step.Text) {
		step.Fatalf("this check belongs on a want line")
	}
	p.lastAction = step
	p.lastOutcome = p.outcomeOf(step)
}

// assertion matches the steps that do nothing but check.
var assertion = regexp.MustCompile(`^(\[\w+\] )?([abc] (<|reads|is)|took|ahead) | => `)

func isAssertion(text string) bool { return assertion.MatchString(text) }

// want checks the result of the preceding action, or takes a step that is a query or a check.
func (p *scenePlayer) want(step *scenario.Step) {
	if !p.appliesHere(step) {
		return
	}
	if step.Peek() != "result" {
		p.requireLastActionSucceeded()
		if !isAssertion(step.Text) {
			step.Fatalf("a want line needs a check, or a query with =>")
		}
		p.check(step)
		return
	}
	step.Word()
	if p.lastAction == nil || !step.More() {
		step.Fatalf(`"want result" must follow an action, and say what the result is`)
	}
	if !matches(p.lastOutcome, step.Rest()) {
		step.Fatalf("got %s", p.lastOutcome)
	}
	p.lastAction = nil
}

// requireLastActionSucceeded stops the scene if the latest action has failed and no want line has expected that.
func (p *scenePlayer) requireLastActionSucceeded() {
	if p.lastAction != nil && !matches(p.lastOutcome, "") {
		p.lastAction.Fatalf("got %s", p.lastOutcome)
	}
	p.lastAction = nil
}

// play takes steps for a test that is written in Go, one step per line. A step must succeed, unless it ends
// with "=>" and the expected outcome.
func (s *stage) play(steps ...string) {
	s.Helper()
	for line := range strings.Lines(strings.Join(steps, "\n")) {
		step := scenario.NewStep(s.T, "step", strings.TrimSpace(line))
		if step.More() && s.appliesHere(step) {
			s.Log(step.Text)
			s.check(step)
		}
	}
}

// appliesHere reads a leading condition such as "[piped]", and reports whether the step is for the stage's kind
// of fleet. If the step is not, appliesHere discards the rest of the step.
func (s *stage) appliesHere(step *scenario.Step) bool {
	if !strings.HasPrefix(step.Peek(), "[") {
		return true
	}
	tag := strings.Trim(step.Word(), "[]")
	kindsTagged(step, tag)
	if !s.is(tag) {
		step.Rest()
		return false
	}
	return true
}

// check takes a step, and compares the outcome with the pattern after "=>". A step that begins with "soon" is
// repeated until its outcome matches.
func (s *stage) check(step *scenario.Step) {
	s.Helper()
	deadline := time.Now()
	if step.Peek() == "soon" {
		step.Word()
		deadline = deadline.Add(hang)
	}
	text, want, _ := strings.Cut(step.Rest(), " => ")
	for {
		got := s.outcomeOf(scenario.NewStep(s.T, step.Position, text))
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

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(hang)
	for !ok() {
		if time.Now().After(deadline) {
			t.Fatalf("never happened: %s", what)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// field returns the value of one field in the node's INFO.
func field(t *testing.T, n *Node, name string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	defer cancel()
	info, err := n.Client().Info(ctx).Result()
	m := regexp.MustCompile(`\n` + name + `:(.*)\r`).FindStringSubmatch(info)
	if m == nil {
		t.Fatalf("no %s in %q (%v)", name, info, err)
	}
	return m[1]
}
