package node

import (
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
	on    []string // the words of its line "on …"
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
				t.Run(sc.title, sc.run)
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
		switch first, rest, _ := strings.Cut(line, " "); first {
		case "":
		case "==":
			all = append(all, scenario{rest, all[0].on, slices.Clone(all[0].steps)})
		case "on":
			all[len(all)-1].on = split(rest)
		default:
			sc := &all[len(all)-1]
			sc.steps = append(sc.steps, step{fmt.Sprintf("%s:%d: ", file, i+1), line})
		}
	}
	return all[1:]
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
	nodes := map[string]*subject{"": s}
	for _, step := range sc.steps {
		name, line, _ := strings.Cut(step.line, " ")
		if !strings.HasSuffix(name, ":") {
			name, line = "", step.line
		}
		s.at = step.at
		if settings, ok := strings.CutPrefix(line, "node"); ok {
			nodes[name] = s.another(settings)
		} else {
			nodes[name].do(line)
		}
	}
	s.await()
	if !strings.HasPrefix(sc.steps[len(sc.steps)-1].line, "state") {
		nodes[""].do("state -> up")
	}
}
