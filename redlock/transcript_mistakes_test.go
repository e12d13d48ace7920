package redlock_test

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/quorumlock/redlock/internal/test/scenario"
)

// failureRecorder keeps the first failure of a line instead of failing the test.
type failureRecorder struct{ failure string }

func (r *failureRecorder) Helper() {}

func (r *failureRecorder) Errorf(format string, args ...any) { r.Fatalf(format, args...) }

func (r *failureRecorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// failureOf runs a line, and returns why the line fails, or "".
func failureOf(text string, run func(*scenario.Step)) string {
	var recorder failureRecorder
	var finished sync.WaitGroup
	finished.Go(func() {
		step := scenario.NewStep(&recorder, "scenario", text)
		run(step)
		step.Done()
	})
	finished.Wait()
	return recorder.failure
}

// TestScenarioMistakes checks that a misspelt action fails its scenario, and that each kind of want line can fail.
func TestScenarioMistakes(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		s := newScenarioRunner(c.fleet, nil)
		defer s.finish()
		s.runAction(scenario.NewStep(t, "scenario", "a TryLock"))
		runners := map[string]func(*scenario.Step){
			"on": func(step *scenario.Step) { readSetting(step) }, ">": s.runAction, "want": s.checkWantLine,
		}
		for line, want := range map[string]string{
			"on 3 models WithTLL=1s":              `unused words ["WithTLL=1s"]`,
			"> b Lock Fiar":                       `unused words ["Fiar"]`,
			"> b Lock Wait=1x":                    `"1x" is not a duration`,
			"> b Lock permits=2":                  "unused words",
			"> a Unlock Fair":                     "unused words",
			"> a Unlok":                           "neither a fault nor a method",
			"> a2 Unlock":                         "has never asked for a lock",
			"> after 1s a recovers now":           "unused words",
			"> delete nodes=4":                    "there is no node 4",
			"> kill":                              "not an action on models",
			"> show extnd":                        "is not one of",
			"> sleep until 1ms":                   "that time has passed",
			"want a Lock ok":                      "has made no such call",
			"want a TryLock ErrHeld":              "the outcome is ok",
			"want a TryLock ok at=..3ms":          "the time was 4ms",
			"want a TryLock ok until=10s..":       "the result has",
			"want a TryLock ok left=0s":           "the result has",
			"want a TryLock ok blames=1":          "the error is",
			"want a TryLock ok omits=held":        "the text is",
			"want a lost":                         "the outcome is pending",
			"want a sent release":                 "the times are []",
			"want a sent acquire count=2":         "the times are [0s]",
			"want a sent acquire at=0s,1s":        "the times are [0s]",
			"want a sent acquire nodes=1,2":       "the times are [0s]",
			"want a emitted nothing":              "the events are",
			`want a event "acquire ended" says=?`: "the text is",
			"want keys a a -":                     "the keys are [a a a]",
			"want expiry ..10s":                   "node 1 has 10.001s",
		} {
			keyword, text, _ := strings.Cut(line, " ")
			if got := failureOf(text, runners[keyword]); !strings.Contains(got, want) {
				t.Errorf("%s fails with %q, want %q", line, got, want)
			}
		}
	})
}
