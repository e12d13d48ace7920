package redlock_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/scenario"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// TestTranscripts plays the scenes in testdata, whose README lists the verbs.
func TestTranscripts(t *testing.T) {
	scenario.Run(t, "testdata/*.txt", scenario.Options{}, playScene)
}

// TestWaitingTranscripts plays the scenes about waiters in the queues of the nodes.
func TestWaitingTranscripts(t *testing.T) {
	scenario.Run(t, "testdata/waiting/*.txt", scenario.Options{}, playScene)
}

// playScene plays one variant of a scene in simulated time.
func playScene(t *testing.T, script *scenario.Script) {
	var nodes setup
	var opts []redlock.Option
	var racy bool
	script.Settings(t, func(step *scenario.Step) {
		if nodes.n > 0 {
			step.Fatalf("the scene has its nodes already")
		}
		racy = step.Flag("racy")
		nodes, opts = readSetting(step)
	})
	if nodes.n == 0 {
		t.Fatal(`the scene needs a line such as "on 3 models"`)
	}
	nodes.play(t, func(c *client) {
		s := newStage(c.fleet, opts)
		s.racy = racy
		defer s.cancel()
		script.Play(s.T, s.act, s.want)
		s.finish()
	})
}

// readSetting reads a line such as "on 5 models WithTTL=1s", and returns the nodes and the options of all Lockers.
func readSetting(step *scenario.Step) (setup, []redlock.Option) {
	nodes := setup{n: step.Int()}
	if nodes.n < 1 {
		step.Fatalf("a scene needs a node")
	}
	nodes.scripts = step.OneOf("models", "servers") == "servers"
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
	return nodes, append(opts, every(step.ParseDuration(pause)))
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

// stage is the state of one scene while the scene is played.
type stage struct {
	*fleet
	// opts are the options of every Locker in the scene.
	opts []redlock.Option
	// racy is true if the scheduler or a random choice decides some times in the scene. The scene then records
	// nothing, and relies on its want lines.
	racy bool
	// ctx is the context of calls that name no other. It is cancelled at the end of the scene.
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
	// firstEventID is the first ID that an Event has had, so that the IDs in a scene can count from 1.
	firstEventID uint64
	// shownTopics are the topics of the last "show" action.
	shownTopics []string
	// unrecorded has the entries that no action has recorded yet.
	unrecorded []*logEntry
	// sinceShow has the entries of all topics since the last "show" action, for want lines.
	sinceShow []*logEntry
}

// newStage returns a stage without Lockers on the given nodes.
func newStage(f *fleet, opts []redlock.Option) *stage {
	ctx, cancel := context.WithCancel(background)
	return &stage{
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

// act plays one action, waits for all that follows at the same moment, and records what has happened.
func (s *stage) act(step *scenario.Step) {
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
func (s *stage) finish() {
	for _, c := range s.lockers {
		c.set(well)
	}
	s.cancel()
	synctest.Wait()
	for _, k := range s.kept {
		_ = k.Unlock(background) // The lock may have ended already.
	}
	s.clean()
}

// resetStopwatch sets the time of the scene to 0.
func (s *stage) resetStopwatch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.start()
}

// lockerOf returns the Locker of a caller, and creates the Locker on first use. The callers "a" and "a2" share one.
func (s *stage) lockerOf(caller string) *client {
	letter := caller[:1]
	if s.lockers[letter] == nil {
		observer := redlock.WithObserver(func(ctx context.Context, e redlock.Event) { s.logEvent(ctx, letter, e) })
		s.lockers[letter] = s.client().through(func(i int, n *link) node.Node {
			n.name = fmt.Sprint("node", i+1)
			return &loggingLink{link: n, stage: s, client: letter, index: i}
		}, append(s.opts, observer)...)
	}
	return s.lockers[letter]
}
