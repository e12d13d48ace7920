package cluster

import (
	"sync/atomic"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/redlocktest"
)

// Arm implements nemesis.Victim.
func (t *Target) Arm(f fault.Fault, hit func(node int)) (disarm func()) {
	return nemesis.ArmUnchecked(t, f, hit)
}

// ArmChecked waits for any earlier fault to finish and then intercepts requests to the masters of all nodes until a
// request reaches the failpoint of f. Other faults are blocked until End is called or, if the failpoint is never
// reached, until disarm is called.
func (t *Target) ArmChecked(f fault.Fault, hit func(node int, err error)) (disarm func()) {
	// If the cluster does not recover, the previous fault has reported that, or the recovery phase will.
	_ = t.turns.await(f, t.cluster.AwaitHealthy)
	// The taps stay until the next Arm replaces them. Removing them in disarm could remove those of the next fault.
	for _, server := range t.cluster.Servers() {
		server.Tap(nil)
	}
	masters := t.masters()
	var wasHit atomic.Bool
	t.mu.Lock()
	trap := t.traps.Set(f, func(node int) {
		wasHit.Store(true)
		err := t.beginOn(masters[node-1], f.Kind, node)
		hit(node, err)
	})
	t.mu.Unlock()
	for i, master := range masters {
		if master != nil {
			master.Tap(func(c redlocktest.Command) redlocktest.Action { return t.tap(i+1, c) })
		}
	}
	return func() {
		t.mu.Lock()
		t.traps.Remove(trap)
		t.mu.Unlock()
		trap.Acting.Wait()
		if !wasHit.Load() {
			t.turns.done()
		}
	}
}

// tap injects a fault if a command has reached an armed failpoint. The fault takes effect before the proxy forwards the
// command or its reply.
func (t *Target) tap(number int, c redlocktest.Command) (action redlocktest.Action) {
	trap := t.triggeredTrap(number, c)
	if trap == nil {
		return action
	}
	defer trap.Acting.Done()
	trap.Hit(number)
	if trap.Kind == fault.Pause && trap.On.After {
		action.Delay = trap.For // The reply has left the server already, so the proxy holds it back for the pause.
	}
	return action
}

// triggeredTrap returns the trap that a command triggers, or nil. A command may carry several lock values.
func (t *Target) triggeredTrap(number int, c redlocktest.Command) *nemesis.Trap {
	op, values, _ := wire.ValuesInCommand(c.Args())
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.traps.SpringOnAny(op, values, number, c.Point == redlocktest.BeforeReply)
}
