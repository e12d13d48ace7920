package waiting

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/scenario"
)

// collapseScript returns actions that make a queue collapse, which means that it wastes turn after turn. Each of the
// Fair calls b1 to b8 is cancelled during its round, at the age of 103 ms. At the end b9 is nearly that old, and b10 to
// b30 are much younger.
func collapseScript(topic string) string {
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

// mustSimulate runs the actions in a new world, and checks each of wants like a want line of a scenario.
func mustSimulate(t *testing.T, actions string, wants ...string) *world {
	t.Helper()
	w := newWorld()
	w.log = newLog()
	w.checker.recordDisturbance(severityDelay) // The checker would otherwise enforce the order of Fair calls.
	if err := w.runActions(actions); err != nil {
		t.Fatal(err)
	}
	for _, want := range wants {
		w.assertWantLine(scenario.NewStep(t, t.Name(), want))
	}
	return w
}

// A queue has collapsed when it wastes turn after turn. Here b1 to b8 are cancelled during their rounds, all at the
// same age. b9 has nearly reached that age, so the younger b10 goes first.
// "x" is a lock, and "p/1" a semaphore with one permit. "no" asserts that an event never occurred.
func TestCollapsedQueueSkipsAFairCallThatIsAboutToBeCancelled(t *testing.T) {
	for _, topic := range []string{"x", "p/1"} {
		mustSimulate(t, collapseScript(topic)+", 10ms", "b8 has its turn", "no b9 has its turn", "acquired b10")
	}
}

// The queue skips b9 because it expects b9 to be cancelled like the calls before it. That does not happen, so a poll
// restores the entry of b9. Polls then return to one per heartbeat.
func TestCollapsedQueuePollsOnlyToGiveCallsTheirPlacesBack(t *testing.T) {
	mustSimulate(t, collapseScript("x")+", z seizes x 5s, 30ms", "first x b9")
	mustSimulate(t, collapseScript("x")+", z seizes x 5s, 3s", "b polls x from=200ms times=2..3")
}

// A queue counts as collapsed for ten heartbeats (10 s) after several calls in a row were cancelled during their turns.
// One more such cancellation, of b9 after 9 s, must not restart that period.
func TestOneWastedTurnDoesNotProlongACollapse(t *testing.T) {
	w := mustSimulate(t, collapseScript("x")+", 9s, b10 releases, 3ms, b9 quits", "b9 has its turn from=9s")
	a := w.locker("b").machine.agents[Topic{Key: "x"}]
	if !a.hasCollapsed() {
		t.Error("the collapse has ended within ten heartbeats")
	}
	if err := w.runActions("2s"); err != nil {
		t.Fatal(err)
	}
	if a.hasCollapsed() {
		t.Error("the collapse has lasted for more than ten heartbeats")
	}
}

// Every other call is cancelled during its round, and the next one acquires. A queue counts as collapsed only after
// turnsWastedInCollapse such cancellations in a row.
func TestQueueThatServesCallsDoesNotCollapse(t *testing.T) {
	actions := []string{"b0 holds x", "b1-30 waits x Fair", "100ms"}
	for n := 0; n < 2*turnsWastedInCollapse; n += 2 {
		actions = append(actions, fmt.Sprintf("b%d releases, 3ms, b%d quits, 10ms", n, n+1))
	}
	w := mustSimulate(t, strings.Join(actions, ", "), "b15 has its turn", "acquired b2 b4 b6 b8 b10 b12 b14 b16")
	if w.locker("b").machine.agents[Topic{Key: "x"}].hasCollapsed() {
		t.Error("the queue has collapsed")
	}
}

// b0, b1 and so on are calls of Locker b, and a bare duration lets time pass. Another client, z, has a queue entry
// ("stands") or holds the key ("seizes"). The heartbeat is 1 s.
func TestWhenAQueueCountsAsOverloaded(t *testing.T) {
	const timeOut = "a holds x, b0 waits x wait=10ms, "
	// The lock is free, but the first waiter never acquires it.
	const idle = "z stands x 1s, 1ms, b1-12 waits x, 10ms, "
	tests := []struct {
		name, actions string
		want          bool
	}{
		{"a call times out before another", timeOut + "b1 waits x, 10ms", true},
		{"a call times out alone", timeOut + "10ms, b1 waits x", false},
		{"nearly a heartbeat ago", timeOut + "b1 waits x, 1009ms", true},
		{"a heartbeat ago", timeOut + "b1 waits x, 1010ms", false},
		{"the first call is cancelled while the lock is free", idle + "b1 quits", true},
		{"a later call is cancelled while the lock is free", idle + "b2 quits", false},
		{"the first call is cancelled while the lock is held", "a holds x, b1-12 waits x, 10ms, b1 quits", false},
		{"the queue collapsed two heartbeats ago", collapseScript("x") + ", z seizes x 5s, 2s", true},
	}
	for _, test := range tests {
		w := mustSimulate(t, test.actions)
		m := w.locker("b").machine
		m.Tick(w.now)
		if got := m.agents[Topic{Key: "x"}].isOverloaded(); got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
}

// b0 is cancelled after waiting 600 ms for a free lock, so other calls are expected to be cancelled at the same age.
// The calls under test start at 400 ms and 500 ms. A want of 0 means that no cancellation is expected.
func TestNextExpectedCancellation(t *testing.T) {
	const ms = time.Millisecond
	tests := []struct {
		name, at400ms, at500ms, later string
		want                          time.Duration
	}{
		{"the first call is next", "x", "x", "249ms", 1000 * ms},
		{"none after a quarter of a heartbeat", "x", "x", "250ms", 0},
		{"a Fair call is exempt", "x Fair", "x", "0s", 1100 * ms},
		{"a call that times out earlier is exempt", "x wait=590ms", "x", "0s", 1100 * ms},
		{"an earlier reader is next", "x shared", "x", "0s", 1000 * ms},
		{"a later reader is not next", "x", "x shared", "0s", 1000 * ms},
	}
	for _, test := range tests {
		const actions = "z stands x 2s, b0 waits x, 400ms, b1 waits %s, 100ms, b2-12 waits %s, 100ms, b0 quits, %s"
		w := mustSimulate(t, fmt.Sprintf(actions, test.at400ms, test.at500ms, test.later))
		m := w.locker("b").machine
		m.Tick(w.now)
		got := m.agents[Topic{Key: "x"}].nextExpectedCancellation()
		if got.IsZero() != (test.want == 0) || test.want > 0 && got.Sub(epoch) != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got.Sub(epoch), test.want)
		}
	}
}

// Eight calls in a row were cancelled at the age of 103 ms. Such an estimate normally expires after a quarter of a
// heartbeat, but in a collapsed queue it still applies two seconds later.
func TestCollapsedQueueKeepsExpectingCancellations(t *testing.T) {
	w := mustSimulate(t, collapseScript("x")+", z seizes x 5s, 2s, b31 waits x")
	got := w.locker("b").machine.agents[Topic{Key: "x"}].nextExpectedCancellation()
	if age := got.Sub(w.caller("b31").StartedAt); age != 103*time.Millisecond {
		t.Errorf("a new call is expected to be cancelled at the age of %v", age)
	}
}

// b1 is cancelled during its turn, at the age of 53 ms. b2 is equally old when it joins the queue, so the agent expects
// it to be cancelled too and does not store its entry. b2 keeps waiting, and must still acquire the free lock promptly.
func TestCallThatArrivesWhenItsCancellationIsExpectedIsServed(t *testing.T) {
	for _, request := range []string{"x", "x shared", "p/1", "x+y"} {
		t.Run(request, func(t *testing.T) {
			// b0 lets the Locker read the clocks of the nodes first. "ago" is the age of a call when it joins the queue.
			// Between b1 and b2, only the unanswered poll to the partitioned node 3 keeps the agent alive.
			cancelFirst := fmt.Sprintf("b0 waits w, 10ms, b cut 3, b1 waits %s ago=50ms, 3ms, b1 quits", request)
			addSecond := fmt.Sprintf("5ms, b2 waits %s ago=53ms, 5s", request)
			mustSimulate(t, cancelFirst+", "+addSecond, "b1 has its turn", "b2 acquires by=50ms")
		})
	}
}
