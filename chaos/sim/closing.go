package sim

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// This file implements fault.CloseClient. The simulation decides by its own clock which holders have missed the wait for
// Unlock. It does not trust the error of Close, because a Close that gives up too early would then excuse itself.

// minUnlockWait is how long Close waits for Unlock. It is duplicated here so that a change in the library cannot loosen
// the checks.
const minUnlockWait = 2 * time.Second

// unlockWait returns how long the Close or Shutdown call of a fault waits for Unlock.
func unlockWait(f fault.Fault) time.Duration { return max(minUnlockWait, f.Deadline) }

// leftState says whether Close has stopped waiting for the Unlock of a hold.
type leftState int

const (
	notLeft leftState = iota
	leftWhileValid
	leftAfterLoss
)

// closeAndReplace closes the Lockers of a process while its clients are still using them, and then starts a replacement
// process.
func (p *process) closeAndReplace() {
	w := p.world
	p.resume()
	if w.plan.Work == fault.LeaderWork {
		// The candidates stop first, because the checker reports a campaign that returns without being cancelled.
		p.stopServing()
	}
	w.mu.Lock()
	lockers := slices.DeleteFunc(slices.Clone(p.lockers), func(l *locker) bool { return l.onClosed == nil })
	w.mu.Unlock()
	// Close ends the calls in progress. The clients must not repeat them for as long as it waits for a slow holder.
	stopTimer := time.AfterFunc(2*stage.NodeTimeout(w.plan.TTL), p.stopServing)
	defer stopTimer.Stop()
	waitTimer := time.AfterFunc(unlockWait(p.closeFault), func() { p.abandonHolds(lockers) })
	defer waitTimer.Stop()

	var closings sync.WaitGroup
	for i, l := range lockers {
		closings.Go(func() {
			time.Sleep(time.Duration(4*i) * tickPeriod)
			_ = l.closeWith(p.closeOrShutDown) // The ledger records the error.
			p.abandonHolds(lockers)
		})
	}
	closings.Wait()
	p.stopServing()
	if !p.dead() { // A killed process has its replacement started by replace.
		w.launch(p.number)
	}
}

func (p *process) closeOrShutDown(l *redlock.Locker) error {
	if p.closeFault.Deadline == 0 {
		return l.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), p.closeFault.Deadline)
	defer cancel()
	return l.Shutdown(ctx)
}

// abandonHolds records the holds for which the closing Lockers no longer wait. Before the wait is over, those are only
// the locks that have been lost or have expired.
func (p *process) abandonHolds(lockers []*locker) {
	w := p.world
	isWaitOver := w.log.Now() >= p.closedAt+unlockWait(p.closeFault)
	for _, c := range p.clients {
		w.mu.Lock()
		holds := maps.Clone(c.holds)
		maps.DeleteFunc(holds, func(name string, _ openHold) bool { return c.leftBehind[name] != notLeft })
		w.mu.Unlock()
		for name, h := range holds {
			isUnlocking := h.record.End > 0
			// A short-lived client may have opened another Locker since the fault began.
			isUnaffected := h.lock.Err() == nil
			isValid := time.Now().Before(h.lock.Until())
			if isUnlocking || isUnaffected || isValid && !isWaitOver {
				continue
			}
			for _, l := range lockers {
				l.ledger.recordAbandoned(workload.Values(h.lock), isValid)
			}
			w.mu.Lock()
			c.leftBehind[name] = leftAfterLoss
			if isValid {
				c.leftBehind[name] = leftWhileValid
			}
			w.mu.Unlock()
		}
	}
}

// finishWork implements workload.Client.FinishWork. If the process is closing, it blocks for as long as the fault lets
// the holders work.
func (c *client) finishWork(name string) (unlocks bool) {
	p := c.process
	w := p.world
	w.mu.Lock()
	closedAt, f := p.closedAt, p.closeFault
	w.mu.Unlock()
	if f.By == 0 {
		return true
	}
	longestWork := unlockWait(f) + w.plan.TTL
	workload.Idle(p.alive, closedAt+min(f.By, longestWork)+stagger(c.number)-c.Log.Now())
	w.mu.Lock()
	defer w.mu.Unlock()
	return f.By < longestWork || c.leftBehind[name] == notLeft
}

// markIfAbandoned changes the record of a hold for which Close has stopped waiting.
func (c *client) markIfAbandoned(hold history.Record) history.Record {
	p := c.process
	p.world.mu.Lock()
	defer p.world.mu.Unlock()
	state := c.leftBehind[hold.Name]
	delete(c.leftBehind, hold.Name)
	if state != leftWhileValid {
		return hold
	}
	hold.How = history.Abandoned
	hold.Early = false
	for _, f := range p.world.plan.Faults {
		if f.Kind == fault.Sleep && f.At >= p.closedAt {
			// A closed Locker no longer follows suspensions, so Until does not show that the lock has expired in one.
			hold.End = min(hold.End, max(hold.Return, f.At))
		}
	}
	return hold
}
