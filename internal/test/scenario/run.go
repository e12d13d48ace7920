package scenario

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the recorded results in scenario files")

// Options changes how [Run] runs scenarios. The zero value runs them one after another, and compares exactly.
type Options struct {
	// Parallel runs all files, scenarios and variants as parallel subtests.
	Parallel bool
}

// Run calls run for each variant of each scenario in the files that match the pattern. The subtests are named
// file/title/variant. The run function sets up a fixture and calls [Script.Run], or skips the test.
func Run(t *testing.T, pattern string, opts Options, run func(*testing.T, *Script)) {
	t.Helper()
	files, err := load(pattern)
	if err != nil {
		t.Fatal(err)
	}
	r := &runner{opts: opts, update: *update, run: run}
	for _, f := range files {
		name := strings.TrimSuffix(filepath.Base(f.path), filepath.Ext(f.path))
		r.subtest(t, name, func(t *testing.T) { r.runFile(t, f) })
	}
}

// load parses the files that match the pattern, and rejects duplicate titles.
func load(pattern string) ([]*file, error) {
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) == 0 {
		return nil, fmt.Errorf("no scenario file matches %q", pattern)
	}
	var files []*file
	positions := map[string]string{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		f, err := parse(path, string(text))
		if err != nil {
			return nil, err
		}
		for _, s := range f.scenarios {
			if first, ok := positions[s.title]; ok {
				return nil, fmt.Errorf("%s: the title %q is already used at %s", s.position, s.title, first)
			}
			positions[s.title] = s.position
		}
		files = append(files, f)
	}
	return files, nil
}

// runner runs the scenarios of one call of Run.
type runner struct {
	opts   Options
	update bool
	run    func(*testing.T, *Script)
	// mu guards the results of all lines, since variants may run in parallel.
	mu sync.Mutex
}

// subtest runs f as a subtest, in parallel if Options.Parallel is set.
func (r *runner) subtest(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		if r.opts.Parallel {
			t.Parallel()
		}
		f(t)
	})
}

// runFile runs the scenarios of a file. With -update it rewrites the file when all of them have ended.
func (r *runner) runFile(t *testing.T, f *file) {
	if r.update {
		t.Cleanup(func() {
			if err := os.WriteFile(f.path, []byte(f.format()), 0o644); err != nil {
				t.Error(err)
			}
		})
	}
	for _, s := range f.scenarios {
		r.subtest(t, s.title, func(t *testing.T) {
			if !r.update {
				s.checkLabels(t)
			}
			for _, v := range s.variants() {
				script := &Script{Title: s.title, runner: r, preamble: f.preamble, scenario: s, variant: v}
				if v.label == "" {
					r.run(t, script)
				} else {
					r.subtest(t, v.label, func(t *testing.T) { r.run(t, script) })
				}
			}
		})
	}
}

// checkLabels fails the test for results that belong to no variant, since nothing would compare them.
func (s *scenario) checkLabels(t Reporter) {
	variants := s.variants()
	for _, l := range s.lines {
		for label := range l.results {
			if label != "" && !slices.ContainsFunc(variants, func(v variant) bool { return v.label == label }) {
				t.Errorf("%s: results are recorded for [%s], which is not a variant", l.position, label)
			}
		}
	}
}

// Script is one variant of one scenario. A test may run a Script several times, for example on several kinds of
// servers.
type Script struct {
	// Title is the title of the scenario.
	Title string

	runner   *runner
	preamble *scenario
	scenario *scenario
	variant  variant
	// settingsRead is true once Settings has been called.
	settingsRead bool
}

// Test is the part of testing.TB that [Script.Run] needs.
type Test interface {
	Reporter
	Failed() bool
	Logf(format string, args ...any)
}

// Settings calls read for each "on" line of the scenario, or for those of the file if the scenario has none.
// A test whose scenarios have such lines must call Settings before [Script.Run].
func (s *Script) Settings(t Reporter, read func(*Step)) {
	t.Helper()
	s.settingsRead = true
	for _, l := range s.settings() {
		step := NewStep(t, l.position, s.variant.fill(l.text))
		read(step)
		step.Done()
	}
}

// settings returns the "on" lines that apply to the scenario.
func (s *Script) settings() []*line {
	isOther := func(l *line) bool { return l.kind != settingLine }
	if own := slices.DeleteFunc(slices.Clone(s.scenario.lines), isOther); len(own) > 0 {
		return own
	}
	return slices.DeleteFunc(slices.Clone(s.preamble.lines), isOther)
}

// Run calls act for each action and want for each want line, in the order of the file. Then Run compares what
// the actions have recorded with the file. With -update it keeps the new results instead, unless the test has failed.
func (s *Script) Run(t Test, act, want func(*Step)) {
	t.Helper()
	if settings := s.settings(); len(settings) > 0 && !s.settingsRead {
		t.Fatalf(`%s: this test takes no "on" lines`, settings[0].position)
	}
	var transcript strings.Builder
	defer func() {
		if t.Failed() {
			t.Logf("%s: the scenario as it was run:\n%s", s.scenario.position, transcript.String())
		}
	}()
	var executed []executedLine
	for _, l := range slices.Concat(s.preamble.lines, s.scenario.lines) {
		text := s.variant.fill(l.text)
		if l.kind == settingLine {
			continue
		}
		step := NewStep(t, l.position, text)
		if text != "" {
			fmt.Fprintln(&transcript, l.kind, text)
			if l.kind == actionLine {
				act(step)
			} else {
				want(step)
			}
		}
		step.Done()
		if l.results == nil && len(step.results) > 0 {
			step.Fatalf("only an action below a title can record results, but this line records %q", step.results)
		}
		transcript.WriteString(indent(step.results))
		if l.results != nil {
			executed = append(executed, executedLine{line: l, step: step})
		}
	}
	s.compareOrUpdate(t, executed)
}

// executedLine is an action of the file, and the Step that has the new results of the action.
type executedLine struct {
	line *line
	step *Step
}

// compareOrUpdate reports the first action whose results differ from the file, or with -update replaces the results.
func (s *Script) compareOrUpdate(t Test, executed []executedLine) {
	t.Helper()
	s.runner.mu.Lock()
	defer s.runner.mu.Unlock()
	for _, p := range executed {
		recorded := p.line.resultsOf(s.variant)
		switch {
		case slices.Equal(recorded, p.step.results):
		case !s.runner.update:
			p.step.Errorf("the results differ (-update accepts them)\ngot:\n%srecorded:\n%s",
				indent(p.step.results), indent(recorded))
			return
		case !t.Failed():
			p.line.results[s.variant.label] = p.step.results
		}
	}
}
