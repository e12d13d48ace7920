package sim

import (
	"context"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
)

// onProcess returns an action that applies change to the process of the fault's client, with world.mu held. If change
// returns a function, the action calls it after releasing the mutex.
func (w *world) onProcess(change func(*process, fault.Fault) (afterUnlock func())) nemesis.Action {
	return func(_ context.Context, f fault.Fault, _ int) error {
		var afterUnlock func()
		w.mu.Lock()
		p := w.processes[w.processOf(f.Client)]
		// The process may not have started yet, or its replacement may still be starting after an earlier kill.
		if p != nil && !p.dead() {
			afterUnlock = change(p, f)
		}
		w.mu.Unlock()
		if afterUnlock != nil {
			afterUnlock()
		}
		return nil
	}
}

func (p *process) beginKill(fault.Fault) (afterUnlock func()) {
	for _, l := range p.lockers {
		l.ledger.recordKill()
	}
	p.kill()
	return p.replace
}

// beginClose closes the Lockers of the process, unless it is already shutting down.
func (p *process) beginClose(f fault.Fault) (afterUnlock func()) {
	if p.isClosing() {
		return nil
	}
	p.closedAt = max(1, p.world.log.Now())
	p.closeFault = f
	return p.closeAndReplace
}

// beginStop stops the process, unless it is shutting down.
func (p *process) beginStop(fault.Fault) (afterUnlock func()) {
	if !p.isClosing() && p.resumed == nil {
		p.resumed = make(chan struct{})
	}
	return nil
}

// endStop resumes the process. A process that is shutting down is resumed by closeAndReplace instead.
func (p *process) endStop(fault.Fault) (afterUnlock func()) {
	if p.isClosing() {
		return nil
	}
	return p.resume
}

func (p *process) beginPartition(f fault.Fault) (afterUnlock func()) {
	for _, number := range f.Nodes {
		p.cuts[number].count(f.Kind, 1)
	}
	return nil
}

func (p *process) endPartition(f fault.Fault) (afterUnlock func()) {
	for _, number := range f.Nodes {
		p.cuts[number].count(f.Kind, -1)
	}
	return nil
}
