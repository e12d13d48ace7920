package controls

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/chaos/ladder"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

const module = "../.."

// Every control must be caught with the kind of finding that its table names. This command tests one control:
//
//	go test -v ./chaos/controls -run 'TestEveryControlIsCaught/half is enough'
//
// With REDLOCK_TEST_LONG, random plans are searched too. Their results are only logged.
func TestEveryControlIsCaught(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	p := probe{module: module, dir: t.TempDir()}
	if err := p.build(t.Context()); err != nil {
		t.Fatal(err)
	}
	// A sample of the schedules is enough here, because TestClean in package probe runs all of them.
	var sample []string
	for i, c := range All() {
		if i%10 == 0 {
			sample = append(sample, regexp.QuoteMeta(strings.ReplaceAll(c.Name, " ", "_")))
		}
		t.Run(c.Name, func(t *testing.T) {
			if c.Name == "guard by uptime" || c.Name == "replica out of sight" { // These schedules need real servers.
				redlocktest.RequireFaketime(t)
			}
			if c.Name == "no roll call" {
				redlocktest.RequireServer(t)
			}
			t.Parallel()
			r := p.testControl(t.Context(), c, os.Getenv("REDLOCK_TEST_LONG") != "")
			t.Logf("%s\n%s: %+v; random schedules: %+v", r.Evidence, r.Schedule, r.Directed, r.Random)
			if !r.Caught {
				t.Errorf("should be caught by %q", c.By)
			}
		})
	}
	t.Run("without a control nothing is caught", func(t *testing.T) {
		out, err := p.run(t.Context(), "", "TestClean$/^("+strings.Join(sample, "|")+")", "-test.v")
		if err != nil || strings.Count(out, "=== RUN   TestClean/") != len(sample) {
			t.Errorf("%v\n%s", err, out)
		}
	})
	t.Run("a control without a schedule is not caught", func(t *testing.T) {
		if r := p.testControl(t.Context(), Control{Name: "new"}, false); r.Caught || !strings.Contains(r.Evidence, "no schedule") {
			t.Errorf("%+v", r)
		}
	})
}

// The page docs/internals/chaos.md must state the current number of controls and of flawed locks in the ladder.
func TestDocsStateTheNumberOfControls(t *testing.T) {
	text, err := os.ReadFile(module + "/docs/internals/chaos.md")
	if want := fmt.Sprintf("All %d controls and the %d flawed locks", len(All()), len(ladder.Rungs())-1); !strings.Contains(string(text), want) {
		t.Errorf("docs/internals/chaos.md does not say %q: %v", want, err)
	}
}

// The text that each control quotes must be in the library's source. This test builds nothing, so it is the
// quick check after a change to the library.
func TestEditsApply(t *testing.T) {
	for _, c := range append(All(), undoneFixes()...) {
		if _, err := c.editedFiles(module); err != nil {
			t.Error(err)
		}
	}
}

// A control whose quoted text is missing or ambiguous must report that, and must not keep the overlay from
// being built.
func TestMissingOrAmbiguousEditIsReported(t *testing.T) {
	for old, times := range map[string]string{"no such line": "0 times", "return": "times instead of once"} {
		c := Control{Name: "test", Edits: []Edit{replace("quorum/quorum.go", old, "x")}}
		r := probe{module: module}.testControl(t.Context(), c, false)
		if r.Caught || !strings.Contains(r.Evidence, times) || !strings.Contains(r.Evidence, "quorum/quorum.go") {
			t.Errorf("%q: %+v", old, r)
		}
		if _, err := overlay(module, t.TempDir(), []Control{c}); err != nil {
			t.Error(err)
		}
	}
}

func TestRunNeedsSourceAndGoCommand(t *testing.T) {
	if r, err := Run(t.Context(), t.TempDir()); !errors.Is(err, ErrNotHere) || r != nil {
		t.Errorf("%v, %v", r, err)
	}
	t.Setenv("PATH", t.TempDir())
	if r, err := Run(t.Context(), module); !errors.Is(err, ErrNotHere) || r != nil {
		t.Errorf("without go: %v, %v", r, err)
	}
}

func TestOnlyIdleStacksAreRemoved(t *testing.T) {
	const (
		idle     = "goroutine 1 [select (durable), synctest bubble 1]:\nnet.(*pipe).read()\n\n"
		blocked  = "goroutine 2 [sync.Mutex.Lock, synctest bubble 1]:\nsync.(*Once).Do()\n\n"
		schedule = "goroutine 3 [sleep (durable), synctest bubble 1]:\ngithub.com/quorumlock/redlock/chaos/internal/scenario.f()\n"
	)
	if got := withoutIdleStacks(idle + blocked + schedule); got != blocked+schedule {
		t.Errorf("got %q, want %q", got, blocked+schedule)
	}
}
