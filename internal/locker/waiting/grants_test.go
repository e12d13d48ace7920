package waiting

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// A call must never receive a key other than its own, however similar the names are.
func TestGrantOfAnotherKeyServesNobody(t *testing.T) {
	w := newWorld()
	if err := w.runActions("a holds x, b waits x, 10ms"); err != nil {
		t.Fatal(err)
	}
	m := w.locker("b").machine
	for i := range nodes {
		if m.HandleMessage(w.now, i, protocol.Message{Kind: protocol.MessageGranted, Key: "{x}", Value: w.caller("b").Values[0]}) {
			t.Errorf("the Machine consumed the message of node %d, so the key would not be released", i+1)
		}
	}
	if wakeups := m.TakeEffects().Wakeups; len(wakeups) > 0 {
		t.Errorf("the call is woken: %+v", wakeups)
	}
}

// Calls may disagree on the number of permits, and a name may look like a slot. Here b waits for the semaphore p with
// two permits ("p/2"), so it may accept only slots 0 and 1 of p.
func TestGrantOfAKeyOutsideTheSemaphoreServesNobody(t *testing.T) {
	own, _ := keyspace.Space{}.SemaphoreFamily("p")
	other, _ := keyspace.Space{}.SemaphoreFamily("q")
	for key, want := range map[string]bool{
		keyspace.Slot(own, 1):   true,
		keyspace.Slot(own, 2):   false,
		keyspace.Slot(own, -1):  false,
		keyspace.Slot(other, 1): false,
	} {
		w := mustSimulate(t, "a1-2 holds p/2, b waits p/2, 10ms")
		msg := protocol.Message{Kind: protocol.MessageGranted, Key: key, Value: protocol.Stem(w.caller("b").Values[0]) + "suffix00"}
		if got := w.locker("b").machine.HandleMessage(w.now, 0, msg); got != want {
			t.Errorf("the grant of %s was consumed: %v", key, got)
		}
	}
}

func TestOnlyMessagesOfDifferentNodesAboutOneKeyMakeAMajority(t *testing.T) {
	w := mustSimulate(t, "a holds x, b waits x, 10ms")
	m := w.locker("b").machine
	value := protocol.Stem(w.caller("b").Values[0]) + "suffix00"
	for _, step := range []struct {
		name     string
		node     int
		kind     protocol.MessageKind
		key      string
		wantUsed bool
	}{
		{"a waiter notification before any handoff", 0, protocol.MessageWaits, "x", false},
		{"the first handoff", 0, protocol.MessageGranted, "x", true},
		{"a duplicate of the handoff", 0, protocol.MessageGranted, "x", true},
		{"a waiter notification after the handoff", 0, protocol.MessageWaits, "x", true},
		{"the same value in another key", 1, protocol.MessageGranted, "{x}", false},
		{"a message for holders", 1, protocol.MessageForced, "x", false},
		{"a message for sets", 1, protocol.MessageIdle, "x", true},
	} {
		used := m.HandleMessage(w.now, step.node, protocol.Message{Kind: step.kind, Key: step.key, Value: value})
		if wakeups := m.TakeEffects().Wakeups; used != step.wantUsed || len(wakeups) > 0 {
			t.Errorf("%s: used: %v, wakeups: %+v", step.name, used, wakeups)
		}
	}
}

// Nodes 0 and 1 hand x off to the waiter b, and ForceUnlock may delete the key from node 0 in between. No lock exists
// yet that could be notified, so the call must not rely on the key.
func TestForceUnlockOfAPendingGrantRequiresARewrite(t *testing.T) {
	for _, isForced := range []bool{false, true} {
		w := mustSimulate(t, "a holds x, b waits x, 10ms")
		m := w.locker("b").machine
		value := protocol.Stem(w.caller("b").Values[0]) + "suffix00"
		granted := protocol.Message{Kind: protocol.MessageGranted, Key: "x", Value: value, At: w.peek(0, Topic{Key: "x"}).Now}
		m.HandleMessage(w.now, 0, granted)
		if isForced {
			m.HandleMessage(w.now, 0, protocol.Message{Kind: protocol.MessageForced, Key: "x", Value: value})
		}
		m.HandleMessage(w.now, 1, granted)
		wakeups := m.TakeEffects().Wakeups
		if len(wakeups) != 1 {
			t.Fatalf("forced: %v, got %d wakeups, want 1", isForced, len(wakeups))
		}
		if got := wakeups[0].Grant.UsableUnchanged; got == isForced {
			t.Errorf("forced: %v, UsableUnchanged: %v", isForced, got)
		}
	}
}

// Node 0 reports an earlier waiter, so the agent waits for all three messages. The node of an old message may have lost
// its data since, so its token must not count (R10). The other two messages still make a usable grant.
func TestMessageThatIsTooOldToVoteHasNoToken(t *testing.T) {
	for _, isOld := range []bool{false, true} {
		w := mustSimulate(t, "a holds x, b waits x, 10ms")
		m := w.locker("b").machine
		value := protocol.Stem(w.caller("b").Values[0]) + "suffix00"
		for i := range nodes {
			granted := protocol.Message{Kind: protocol.MessageGranted, Key: "x", Value: value, Token: 7, At: w.peek(i, Topic{Key: "x"}).Now}
			if i == 0 {
				granted.Rival = 1
			}
			if i == 0 && isOld {
				granted.At -= uint64(time.Minute.Microseconds())
			}
			m.HandleMessage(w.now, i, granted)
		}
		wakeups := m.TakeEffects().Wakeups
		if len(wakeups) != 1 || !wakeups[0].Grant.UsableUnchanged {
			t.Fatalf("old: %v, got %+v, want one usable grant", isOld, wakeups)
		}
		for i, fromNode := range wakeups[0].Grant.Nodes {
			counts := i > 0 || !isOld
			if !fromNode.MessageReceived || fromNode.IsVote() != counts || (fromNode.Token == 7) != counts {
				t.Errorf("old: %v, node %d: %+v", isOld, i, fromNode)
			}
		}
	}
}
