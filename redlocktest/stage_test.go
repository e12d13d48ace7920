package redlocktest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/quorumlock/redlock/internal/racecrash" // bubbles, and -race
)

// hang bounds every wait. It is for a broken implementation, not for speed.
const hang = 20 * time.Second

// kind is one of the four fleets that every promise is tested on.
type kind struct {
	opts []Option
	tags []string // its name, and the groups that it is in
}

var kinds = []kind{
	{nil, []string{"tcp", "all", "embedded", "network"}},
	{[]Option{Piped()}, []string{"piped", "all", "embedded", "network"}},
	{[]Option{Processes()}, []string{"bare", "all", "processes"}},
	{[]Option{Processes(), Proxied()}, []string{"proxied", "all", "processes", "network"}},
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

// options are those that a scene may ask for.
var options = map[string]Option{
	"Everysec": Persist(Everysec), "Always": Persist(Always), "Tapped": Tapped(), "Faketime": Faketime(),
	"password": Args("--requirepass", "secret"),
}

// on runs f on each kind of fleet that a text such as "network Tapped 3" names: a tag, then
// options and the number of nodes. The kinds run side by side, since they mostly wait.
func on(t *testing.T, fleets string, f func(s *stage)) {
	words := strings.Fields(fleets)
	size, opts := 1, []Option(nil)
	for _, w := range words[1:] {
		if n, err := strconv.Atoi(w); err == nil {
			size = n
		} else {
			opts = append(opts, options[w])
		}
	}
	if slices.Contains(words, "Faketime") {
		RequireFaketime(t)
	}
	var all sync.WaitGroup
	for _, k := range tagged(t, words[0]) {
		all.Go(func() {
			k.run(t, func(t *testing.T) { f(newStage(t, k, New(t, size, slices.Concat(k.opts, opts)...))) })
		})
	}
	all.Wait()
}

// tagged fails for a tag that no kind has: what carries it would never run.
func tagged(t *testing.T, tag string) []kind {
	found := slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool { return !k.is(tag) })
	if len(found) == 0 {
		t.Fatalf("no kind of fleet is %q", tag)
	}
	return found
}

var heading = regexp.MustCompile(`^(.+)\n((?:on .+\n)+)`)

// TestScenes is the table of fault × kind of node: testdata/README.md says how to read it.
func TestScenes(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("testdata/*.txt")
	if len(files) == 0 {
		t.Fatal("no scenes")
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		for _, scene := range strings.Split("\n"+string(text), "\n== ")[1:] {
			head := heading.FindStringSubmatch(scene)
			if head == nil {
				t.Fatalf("%s: a scene without a fleet:\n%s", file, scene)
			}
			for fleets := range strings.Lines(head[2]) {
				t.Run(head[1], func(t *testing.T) {
					t.Parallel()
					on(t, fleets[len("on "):], func(s *stage) { s.play(scene[len(head[0]):]) })
				})
			}
		}
	}
}

var grammar = regexp.MustCompile(`^(?:\[(\w+)\] )?(soon )?(.+?)(?: +=> *(.*))?$`)

// play takes the steps, one a line, and compares what comes of each with what should.
func (s *stage) play(steps ...string) {
	s.Helper()
	for text := range strings.Lines(strings.Join(steps, "\n")) {
		text, _, _ = strings.Cut(" "+text, " # ")
		m := grammar.FindStringSubmatch(strings.TrimSpace(text))
		if m == nil {
			continue
		}
		tag, soon, step, want := m[1], m[2] != "", m[3], m[4]
		if tag != "" && len(tagged(s.T, tag)) > 0 && !s.is(tag) {
			continue
		}
		s.Log(m[0])
		got := s.outcome(step)
		for end := time.Now().Add(hang); soon && !matches(got, want) && time.Now().Before(end); got = s.outcome(step) {
			time.Sleep(5 * time.Millisecond)
		}
		if !matches(got, want) {
			s.Fatalf("%s => %s", step, got)
		}
	}
}

// matches knows ranges of numbers, and "…" for any text. Only a pattern that says so
// matches an error or a panic.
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

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	if !poll(hang, 5*time.Millisecond, ok) {
		t.Fatalf("never happened: %s", what)
	}
}

// field reads a value out of the node's INFO.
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
