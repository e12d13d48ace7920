package transport

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/redlocktest"
)

// step is a line of a transcript, and where it stands.
type step struct{ at, line string }

type scenario struct {
	title string
	on    []string   // the words of its line "on …"
	each  [][]string // the words of its lines "each …"
	steps []step
}

// TestTranscripts plays the scenarios in testdata, each on a new server.
func TestTranscripts(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("testdata/*.txt")
	want(t, "there are transcripts", len(files) > 0, true)
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			t.Parallel()
			for _, sc := range readTranscript(t, file) {
				t.Run(sc.title, sc.vary)
			}
		})
	}
}

var comment = regexp.MustCompile(`(^|\s)#.*`)

func readTranscript(t *testing.T, file string) []scenario {
	text, err := os.ReadFile(file)
	want(t, file, err, nil)
	all := []scenario{{}} // the first has the lines that all others begin with
	for i, line := range strings.Split(string(text), "\n") {
		line = strings.TrimSpace(comment.ReplaceAllString(line, ""))
		sc := &all[len(all)-1]
		switch first, rest, _ := strings.Cut(line, " "); first {
		case "":
		case "==":
			all = append(all, scenario{rest, all[0].on, nil, slices.Clone(all[0].steps)})
		case "on":
			sc.on = split(rest)
		case "each":
			sc.each = append(sc.each, split(rest))
		default:
			sc.steps = append(sc.steps, step{fmt.Sprintf("%s:%d: ", file, i+1), line})
		}
	}
	return all[1:]
}

// vary runs the scenario with all combinations of the values in its lines "each".
func (sc scenario) vary(t *testing.T) {
	if len(sc.each) == 0 {
		sc.run(t)
		return
	}
	names := strings.Split(sc.each[0][0], "|")
	for _, values := range sc.each[0][1:] {
		one := scenario{sc.title, sc.on, sc.each[1:], slices.Clone(sc.steps)}
		for i, value := range strings.Split(unquote(values), "|") {
			for j, step := range one.steps {
				one.steps[j].line = strings.ReplaceAll(step.line, "<"+names[i]+">", value)
			}
		}
		t.Run(unquote(values), one.vary)
	}
}

func (sc scenario) run(t *testing.T) {
	var opts []redlocktest.Option
	var onlyReal, onlySimulated, persistent, proxied bool
	times := 1
	args := (&subject{stage: &stage{t: t}}).set(sc.on, map[string]any{
		"real": &onlyReal, "simulated": &onlySimulated, "persistent": &persistent, "proxied": &proxied, "times": &times,
	})
	sc.steps = slices.Repeat(sc.steps, times)
	if proxied {
		opts = append(opts, redlocktest.Proxied())
	}
	if persistent {
		opts = append(opts, redlocktest.Persist(redlocktest.Always))
	}
	if !onlyReal {
		t.Run("simulated", func(t *testing.T) { simulated(t, sc.play, opts...) })
	}
	if !onlySimulated {
		t.Run("real", func(t *testing.T) { sc.play(process(t, append(opts, redlocktest.Args(args...))...)) })
	}
}

func (sc scenario) play(s *subject) {
	s.named = map[string]*subject{"": s}
	for _, step := range sc.steps {
		first, line, _ := strings.Cut(step.line, " ")
		name, named := strings.CutSuffix(first, ":")
		if !named {
			name, line = "", step.line
		}
		s.at = step.at
		switch verb, settings, _ := strings.Cut(line, " "); verb {
		case "node":
			s.named[name] = cmp.Or(s.named[name], s).another(settings)
		case "server":
			s.named[name] = s.beside(settings)
		default:
			s.named[name].do(line)
		}
	}
	s.await()
	if !strings.HasPrefix(sc.steps[len(sc.steps)-1].line, "state") {
		s.named[""].do("state -> up")
	}
}
