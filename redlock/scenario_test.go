package redlock_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/scenario"
	"github.com/quorumlock/redlock/redlock"
)

// TestScenarios runs the scenarios in testdata, whose README lists the verbs.
func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata/*.txt", scenario.Options{}, runScenario)
}

// TestWaitingScenarios runs the scenarios about waiters in the queues of the nodes.
func TestWaitingScenarios(t *testing.T) {
	scenario.Run(t, "testdata/waiting/*.txt", scenario.Options{}, runScenario)
}

// runScenario runs one variant of a scenario in simulated time.
func runScenario(t *testing.T, script *scenario.Script) {
	var nodes fleetConfig
	var opts []redlock.Option
	var racy bool
	script.Settings(t, func(step *scenario.Step) {
		if nodes.nodeCount > 0 {
			step.Fatalf("the scenario has its nodes already")
		}
		racy = step.Flag("racy")
		nodes, opts = readSetting(step)
	})
	if nodes.nodeCount == 0 {
		t.Fatal(`the scenario needs a line such as "on 3 models"`)
	}
	nodes.run(t, func(c *client) {
		s := newScenarioRunner(c.fleet, opts)
		s.racy = racy
		defer s.cancel()
		script.Run(s.T, s.runAction, s.checkWantLine)
		s.finish()
	})
}

// readSetting reads a line such as "on 5 models WithTTL=1s", and returns the nodes and the options of all Lockers.
func readSetting(step *scenario.Step) (fleetConfig, []redlock.Option) {
	nodes := fleetConfig{nodeCount: step.Int()}
	if nodes.nodeCount < 1 {
		step.Fatalf("a scenario needs a node")
	}
	nodes.embedded = step.OneOf("models", "servers") == "servers"
	opts := readOptions(step,
		map[string]func() redlock.Option{
			"WithEarlyUnlock": redlock.WithEarlyUnlock, "WithRevocation": redlock.WithRevocation,
			"WithoutFencing": redlock.WithoutFencing, "WithoutRestartGuard": redlock.WithoutRestartGuard,
		},
		map[string]func(time.Duration) redlock.Option{
			"WithTTL": redlock.WithTTL, "WithMaxTTL": redlock.WithMaxTTL, "WithNodeTimeout": redlock.WithNodeTimeout,
		})
	if drift, ok := step.Option("WithDrift"); ok {
		opts = append(opts, redlock.WithDrift(step.ParseFloat(drift)))
	}
	pause := step.StringOption("WithRetry", "10ms")
	if pause == "growing" {
		growing := func(attempt int) time.Duration { return time.Duration(attempt) * 100 * ms }
		return nodes, append(opts, redlock.WithRetry(growing))
	}
	return nodes, append(opts, retryEvery(step.ParseDuration(pause)))
}

// readOptions reads the options of the library that a line names: those without an argument, and those that take
// a duration.
func readOptions[T any](step *scenario.Step, flags map[string]func() T, timed map[string]func(time.Duration) T) []T {
	var opts []T
	for name, option := range flags {
		if step.Flag(name) {
			opts = append(opts, option())
		}
	}
	for name, option := range timed {
		if value, ok := step.Option(name); ok {
			opts = append(opts, option(step.ParseDuration(value)))
		}
	}
	return opts
}

// scenarioRunner is the state of one scenario while the scenario runs.
type scenarioRunner struct {
	*fleet
	// opts are the options of every Locker in the scenario.
	opts []redlock.Option
	// racy is true if the scheduler or a random choice decides some times in the scenario. The scenario then records
	// nothing, and relies on its want lines.
	racy bool
	// ctx is the context of calls that name no other. It is cancelled at the end of the scenario.
	ctx    context.Context
	cancel context.CancelFunc
	// lockers has the Locker of each client, by the client's letter.
	lockers map[string]*client

	// mu guards the fields below, and the start of the stopwatch, which observers read from other goroutines.
	mu sync.Mutex
	// handles has the last lock that each caller, such as "a2", has acquired. The value is nil if the caller has
	// only tried to acquire one.
	handles map[string]*redlock.Lock
	// results has the result of the last call that each caller has begun, by caller and method: "a2 Lock".
	results map[string]*callResult
	// writerTokens has the token of the last exclusive lock on each name.
	writerTokens map[string]uint64
	// firstEventID is the first ID that an Event has had, so that the IDs in a scenario can count from 1.
	firstEventID uint64
	// shownTopics are the topics of the last "show" action.
	shownTopics []string
	// unrecorded has the entries that no action has recorded yet.
	unrecorded []*logEntry
	// sinceShow has the entries of all topics since the last "show" action, for want lines.
	sinceShow []*logEntry
}

// newScenarioRunner returns a runner for the given fleet. It creates Lockers on first use.
func newScenarioRunner(f *fleet, opts []redlock.Option) *scenarioRunner {
	f.connectsLazily = true
	ctx, cancel := context.WithCancel(background)
	return &scenarioRunner{
		fleet:        f,
		opts:         opts,
		ctx:          ctx,
		cancel:       cancel,
		lockers:      map[string]*client{},
		handles:      map[string]*redlock.Lock{},
		results:      map[string]*callResult{},
		writerTokens: map[string]uint64{},
	}
}

// runAction runs one action, waits for all that follows at the same moment, and records what has happened.
func (s *scenarioRunner) runAction(step *scenario.Step) {
	run := s.readAction(step)
	step.Done()
	run()
	synctest.Wait()
	lines := s.takeUnrecorded()
	if s.racy {
		s.Log(step.Text, lines)
		return
	}
	step.Record(lines...)
}

// finish ends all faults and calls, unlocks what is held, and checks that nothing is left.
func (s *scenarioRunner) finish() {
	for _, c := range s.lockers {
		c.setLinks(healthy)
	}
	s.cancel()
	synctest.Wait()
	for _, lock := range s.acquired {
		_ = lock.Unlock(background) // The lock may have ended already.
	}
	s.healAndAssertClean()
}

// resetScenarioTime sets the time of the scenario to 0.
func (s *scenarioRunner) resetScenarioTime() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resetStopwatch()
}

// lockerOf returns the Locker of a caller, and creates the Locker on first use. The callers "a" and "a2" share one.
func (s *scenarioRunner) lockerOf(caller string) *client {
	letter := caller[:1]
	if s.lockers[letter] == nil {
		observer := redlock.WithObserver(func(ctx context.Context, e redlock.Event) { s.logEvent(ctx, letter, e) })
		var names []string
		for i := range s.servers {
			names = append(names, fmt.Sprint("node", i+1))
		}
		s.lockers[letter] = s.newWrappedClient(func(i int, n *link) fakenode.Sender {
			return &loggingLink{link: n, runner: s, client: letter, index: i}
		}, append(s.opts, observer, redlock.WithNodeNames(names...))...)
	}
	return s.lockers[letter]
}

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
