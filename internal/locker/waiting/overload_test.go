package waiting

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/scenario"
)

// collapse returns the actions by which the Fair calls b1 to b8 waste their turns. Each is cancelled during its round, at
// the age of 103 ms. At the end b9 is nearly that old, and b10 to
// b30 are much younger.
func collapse(topic string) string {
	// A turn comes every two round trips, and these calls are a little closer together.
	const gap = "3900us"
	actions := []string{"a holds " + topic}
	for n := 1; n <= 9; n++ {
		actions = append(actions, fmt.Sprintf("b%d waits %s Fair text=%d", n, topic, n), gap)
	}
	actions = append(actions, "14900us, b10-30 waits "+topic+" Fair, 50ms, a releases, 3ms, b1 quits")
	for n := 2; n <= 8; n++ {
		actions = append(actions, gap, fmt.Sprintf("b%d quits", n))
	}
	return strings.Join(actions, ", ")
}

// playAndWant plays the actions in a new world, and checks the want lines as a scene does.
func playAndWant(t *testing.T, actions string, wants ...string) *world {
	t.Helper()
	w := newWorld()
	w.log = newLog()
	w.judge.disturbed(delays) // The judge would otherwise insist on the order of Fair calls.
	if err := w.play(actions); err != nil {
		t.Fatal(err)
	}
	for _, want := range wants {
		w.want(scenario.NewStep(t, t.Name(), want))
	}
	return w
}

func TestCollapsedQueuePassesOverAFairCallThatIsAboutToBeCancelled(t *testing.T) {
	for _, topic := range []string{"x", "p/1"} {
		playAndWant(t, collapse(topic)+", 10ms", "b8 has its turn", "no b9 has its turn", "acquired b10")
	}
}

// The guess is wrong here: no further call is cancelled.
func TestCollapsedQueuePollsOnlyToGiveCallsTheirPlacesBack(t *testing.T) {
	playAndWant(t, collapse("x")+", z seizes x 5s, 30ms", "first x b9")
	playAndWant(t, collapse("x")+", z seizes x 5s, 3s", "b polls x from=200ms times=2..3")
}

func TestOneWastedTurnDoesNotProlongACollapse(t *testing.T) {
	w := playAndWant(t, collapse("x")+", 9s, b10 releases, 3ms, b9 quits", "b9 has its turn from=9s")
	a := w.locker("b").machine.agents[Topic{Key: "x"}]
	if !a.hasCollapsed() {
		t.Error("the collapse has ended within ten heartbeats")
	}
	if err := w.play("2s"); err != nil {
		t.Fatal(err)
	}
	if a.hasCollapsed() {
		t.Error("the collapse has lasted for more than ten heartbeats")
	}
}

// Every other call is cancelled during its round, and the next one acquires.
func TestQueueThatServesCallsDoesNotCollapse(t *testing.T) {
	actions := []string{"b0 holds x", "b1-30 waits x Fair", "100ms"}
	for n := 0; n < 2*turnsWastedInCollapse; n += 2 {
		actions = append(actions, fmt.Sprintf("b%d releases, 3ms, b%d quits, 10ms", n, n+1))
	}
	w := playAndWant(t, strings.Join(actions, ", "), "b15 has its turn", "acquired b2 b4 b6 b8 b10 b12 b14 b16")
	if w.locker("b").machine.agents[Topic{Key: "x"}].hasCollapsed() {
		t.Error("the queue has collapsed")
	}
}

func TestWhenAQueueCountsAsOverloaded(t *testing.T) {
	const timeOut = "a holds x, b0 waits x wait=10ms, "
	// The name is free, but is left to a waiter that does not take it.
	const idle = "z stands x 1s, 1ms, b1-12 waits x, 10ms, "
	tests := []struct {
		name, actions string
		want          bool
	}{
		{"a call times out before another", timeOut + "b1 waits x, 10ms", true},
		{"a call times out alone", timeOut + "10ms, b1 waits x", false},
		{"nearly a heartbeat ago", timeOut + "b1 waits x, 1009ms", true},
		{"a heartbeat ago", timeOut + "b1 waits x, 1010ms", false},
		{"the first call is cancelled while the name is free", idle + "b1 quits", true},
		{"a later call is", idle + "b2 quits", false},
		{"the first call is cancelled while the name is held", "a holds x, b1-12 waits x, 10ms, b1 quits", false},
		{"the queue collapsed two heartbeats ago", collapse("x") + ", z seizes x 5s, 2s", true},
	}
	for _, test := range tests {
		w := playAndWant(t, test.actions)
		m := w.locker("b").machine
		m.Tick(w.now)
		if got := m.agents[Topic{Key: "x"}].isOverloaded(); got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
}

// In each case b0 is cancelled in vain at 600 ms, at the age of 600 ms. The calls under test begin at 400 ms or 500 ms.
func TestWhichCancellationIsExpectedNext(t *testing.T) {
	const ms = time.Millisecond
	tests := []struct {
		name, at400ms, at500ms, later string
		want                          time.Duration
	}{
		{"that of the first call", "x", "x", "249ms", 1000 * ms},
		{"none after a quarter of a heartbeat", "x", "x", "250ms", 0},
		{"not that of a Fair call", "x Fair", "x", "0s", 1100 * ms},
		{"not that of a call that times out before", "x wait=590ms", "x", "0s", 1100 * ms},
		{"that of an earlier reader", "x shared", "x", "0s", 1000 * ms},
		{"not that of a later reader", "x", "x shared", "0s", 1000 * ms},
	}
	for _, test := range tests {
		const actions = "z stands x 2s, b0 waits x, 400ms, b1 waits %s, 100ms, b2-12 waits %s, 100ms, b0 quits, %s"
		w := playAndWant(t, fmt.Sprintf(actions, test.at400ms, test.at500ms, test.later))
		m := w.locker("b").machine
		m.Tick(w.now)
		got := m.agents[Topic{Key: "x"}].nextExpectedCancellation()
		if got.IsZero() != (test.want == 0) || test.want > 0 && got.Sub(epoch) != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got.Sub(epoch), test.want)
		}
	}
}

func TestCollapsedQueueExpectsCancellationsForLongerThanAGuessLasts(t *testing.T) {
	w := playAndWant(t, collapse("x")+", z seizes x 5s, 2s, b31 waits x")
	got := w.locker("b").machine.agents[Topic{Key: "x"}].nextExpectedCancellation()
	if age := got.Sub(w.caller("b31").StartedAt); age != 103*time.Millisecond {
		t.Errorf("a new call is expected to be cancelled at the age of %v", age)
	}
}
