package scenario

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// fakeTest collects failures instead of failing.
type fakeTest struct{ failures []string }

func (f *fakeTest) Helper()             {}
func (f *fakeTest) Logf(string, ...any) {}
func (f *fakeTest) Failed() bool        { return len(f.failures) > 0 }

func (f *fakeTest) Errorf(format string, args ...any) {
	f.failures = append(f.failures, fmt.Sprintf(format, args...))
}

func (f *fakeTest) Fatalf(format string, args ...any) {
	f.Errorf(format, args...)
	runtime.Goexit()
}

// counter is a small language for the tests: "add N [times=N] [after=D] [quietly]" and "want N".
type counter struct{ sum int }

func (c *counter) act(s *Step) {
	s.OneOf("add")
	s.DurationOption("after", 0)
	c.sum += s.IntOption("times", 1) * s.Int()
	if !s.Flag("quietly") {
		s.Record(fmt.Sprint("sum ", c.sum))
	}
}

func (c *counter) assertSum(s *Step) {
	if s.Int() != c.sum {
		s.Errorf("got %d", c.sum)
	}
}

// These are the values of the update parameter of runText.
const (
	compareResults = false
	updateResults  = true
)

// runText runs a file of the counter language, and returns its text afterwards and all failures.
func runText(text string, update bool) (after, failures string) {
	f, err := parse("f.txt", text)
	if err != nil {
		return text, err.Error()
	}
	var all []string
	for _, s := range f.scenarios {
		for _, v := range s.variants() {
			t := &fakeTest{}
			if !update {
				s.checkLabels(t)
			}
			script := &Script{runner: &runner{update: update}, preamble: f.preamble, scenario: s, variant: v}
			var c counter
			var ended sync.WaitGroup
			ended.Go(func() { script.Run(t, c.act, c.assertSum) })
			ended.Wait()
			all = append(all, t.failures...)
		}
	}
	return f.format(), strings.Join(all, "\n")
}

const validFile = `# Every scenario begins at one.
> add 1 quietly

== Variants that agree share their results
each n, sum = 1, 4 | 2, 5
| 0, 3
each extra = - | add 0 quietly
> add 1 times=2 after=1s # This is a comment.
    sum 3
> <extra>
> add <n>
  [1, 4, - | 1, 4, add 0 quietly]
    sum 4
  [2, 5, - | 2, 5, add 0 quietly]
    sum 5
  [0, 3, - | 0, 3, add 0 quietly]
    sum 3
want <sum>
`

func TestValidFile(t *testing.T) {
	for _, text := range []string{validFile, strings.ReplaceAll(validFile, "\n", "\r\n")} {
		if after, failures := runText(text, compareResults); after != validFile || failures != "" {
			t.Errorf("failures %q, and the file became\n%s", failures, after)
		}
	}
}

// In a scenario file, "==" starts a scenario, ">" is an action with its recorded result indented below, "want" is an
// assertion, and "each" declares variants. Here "add" increases a counter and "want" checks its sum.
func TestInvalidFilesFailWithPosition(t *testing.T) {
	for text, want := range map[string]string{
		"":                                       "f.txt:1: the file has no scenario",
		"== a\n> add 1":                          `f.txt:1: the scenario "a" has no want line`,
		"want 0\n== a":                           `f.txt:2: the scenario "a" has no want line`,
		"== a\neach n = - | 0\nwant <n>":         `f.txt:1: the scenario "a" has no want line`,
		"== a\nwnat 0":                           "f.txt:2: unexpected line",
		"==\nwant 0":                             "f.txt:1: unexpected line",
		"== a\n| 1\nwant 0":                      "f.txt:2: unexpected line",
		"== a\nwant # nothing":                   "f.txt:2: nothing follows",
		"== a\nwant \"0":                         "f.txt:2: malformed quotes",
		"== a\nwant 0\n    sum 0":                "f.txt:3: a recorded result must stand directly below",
		"== a\n> add 0\n sum 0":                  "f.txt:3: a recorded result must be indented",
		"== a\n> add 0\n    sum 0\n  [1]":        "f.txt:4: results with a label follow",
		"== a\n> add 0\n  [1]\n    x\nwant 0":    "f.txt:2: results are recorded for [1]",
		"== a\neach n 1 2":                       "f.txt:2: variants are declared as",
		"== a\neach n = 1 | 2\nwant 0":           "f.txt:2: <n> is never used",
		"== a\neach n = 1 | 1":                   "f.txt:2: the variant \"1\" is listed twice",
		"== a\neach n, m = 1, 2 | 3":             "f.txt:2: the variant \"3\" needs a value",
		"== a\neach n = 0\neach n = 1\nwant <n>": "f.txt:3: <n> is declared twice",
		"== a\non real\nwant 0":                  `f.txt:2: this test takes no "on" lines`,
		"> add 0\n== a\nwant 0":                  "f.txt:1: add 0: only an action below a title",
		"== a\n> sub 1\nwant 0":                  `f.txt:2: sub 1: "sub" is not one of`,
		"== a\n> add\nwant 0":                    "f.txt:2: add: a word is missing",
		"== a\n> add x\nwant 0":                  `"x" is not an integer`,
		"== a\n> add 0 after=1x\nwant 0":         `"1x" is not a duration`,
		"== a\n> add 0 atfer=1s\nwant 0":         `unknown or unused words ["atfer=1s"]`,
		"== a\n> add 0 quitely\nwant 0":          `unknown or unused words ["quitely"]`,
		"== a\n> add 0 times=1 times=2\nwant 0":  `unknown or unused words ["times=2"]`,
		"== a\nwant 0 0":                         `f.txt:2: 0 0: unknown or unused words`,
		"== a\n> add 0\nwant 0":                  "f.txt:2: add 0: the results differ",
		"== a\nwant 1":                           "f.txt:2: 1: got 0",
	} {
		if _, failures := runText(text, compareResults); !strings.Contains(failures, want) {
			t.Errorf("%q fails with %q, want %q", text, failures, want)
		}
	}
}

func TestUpdateRewritesResults(t *testing.T) {
	stale := strings.NewReplacer("    sum 3\n", "", "sum 4", "sum 9", "[2, 5, - ", "[gone ").Replace(validFile)
	if after, failures := runText(stale, updateResults); after != validFile || failures != "" {
		t.Errorf("failures %q, and the file became\n%s", failures, after)
	}
}

// The scenario adds 1 to a counter but wants 2. Since that assertion fails, the wrong result "sum 2" is not rewritten.
func TestUpdateKeepsAFailingScenario(t *testing.T) {
	const text = "== a\n> add 1\n    sum 2\nwant 2\n"
	if after, failures := runText(text, updateResults); after != text || failures == "" {
		t.Errorf("failures %q, and the file became\n%s", failures, after)
	}
}

func TestWords(t *testing.T) {
	s := NewStep(t, "here", `set "a b" text="c # d" "fast" fast ttl=1s #1 "\r\n"  x # comment`)
	if !s.Flag("fast") || s.Flag("fast") || s.StringOption("text", "") != "c # d" {
		t.Error("a flag or an option was misread")
	}
	if s.DurationOption("ttl", 0) != time.Second || s.IntOption("n", 7) != 7 || s.Word() != "set" || s.Word() != "a b" {
		t.Error("a value was misread")
	}
	if got, want := s.Rest(), `"fast" #1 "\r\n" x`; got != want {
		t.Errorf("Rest is %s, want %s", got, want)
	}
	s.Done()
}

func TestRun(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("a.txt", "on file\n== a\nwant 0\n== b\neach n = 1 | 2\non scenario <n>\nwant 0\n")
	var settings []string
	Run(t, filepath.Join(dir, "*.txt"), Options{}, func(t *testing.T, script *Script) {
		script.Settings(t, func(s *Step) { settings = append(settings, s.Rest()) })
		var c counter
		script.Run(t, c.act, c.assertSum)
	})
	if want := []string{"file", "scenario 1", "scenario 2"}; !slices.Equal(settings, want) {
		t.Errorf("the settings are %q, want %q", settings, want)
	}
	write("b.txt", "\n== b\nwant 0\n")
	_, err := load(filepath.Join(dir, "*.txt"))
	if err == nil || !strings.Contains(err.Error(), `b.txt:2: the title "b" is already used`) {
		t.Errorf("a duplicate title gives %v", err)
	}
}

// Randomly corrupted files must not cause a panic. Each either fails with a position, or passes after an update.
func TestDamagedFiles(t *testing.T) {
	pieces := []string{"", "\n", " ", "    ", `"`, `\`, "# ", "== ", "> ", "want ", "each ", " | ", ", ", "=", "[", "]",
		"<n>", "-", "\xff", "\r", "\t"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		text := validFile
		for range 1 + random.IntN(3) {
			start := random.IntN(len(text))
			end := min(len(text), start+random.IntN(8))
			text = text[:start] + pieces[random.IntN(len(pieces))] + text[end:]
		}
		updated, failures := runText(text, updateResults)
		if failures != "" && !strings.HasPrefix(failures, "f.txt:") {
			t.Fatalf("%q fails without a position: %s", text, failures)
		}
		if _, again := runText(updated, compareResults); failures == "" && again != "" {
			t.Fatalf("%q fails after an update: %s", text, again)
		}
	}
}
