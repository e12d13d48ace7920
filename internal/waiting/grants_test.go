package waiting

import (
	"testing"

	"github.com/quorumlock/redlock/node"
)

// Older clients have one queue for "x" and "{x}", and may hand either key to a waiter.
func TestGrantOfAnotherKeyServesNobody(t *testing.T) {
	w := newWorld()
	if err := w.play("a holds x, b waits x, 10ms"); err != nil {
		t.Fatal(err)
	}
	m := w.locker("b").machine
	for i := range nodes {
		if m.HandleMessage(w.now, i, node.Message{Kind: node.Granted, Key: "{x}", Value: w.caller("b").Values[0]}) {
			t.Errorf("the message of node %d is not left to be undone", i+1)
		}
	}
	if wakeups := m.TakeEffects().Wakeups; len(wakeups) > 0 {
		t.Errorf("the call is woken: %+v", wakeups)
	}
}
