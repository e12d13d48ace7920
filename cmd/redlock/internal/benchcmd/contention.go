package benchcmd

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/redlock"
)

const (
	// contendingLockers is the number of Lockers over which contending callers are spread, as if they were separate
	// applications.
	contendingLockers = 8
	// contendedWait limits the wait for a contended lock. A caller may queue behind all the others, on distant nodes.
	contendedWait = time.Minute
)

// measureContention adds the rows in which several callers compete for one lock.
func (r *runner) measureContention(ctx context.Context, fleet *privateFleet) error {
	r.step++
	for _, callers := range []int{2, 8, 32} {
		title := fmt.Sprintf("%d callers, held 1 ms", callers)
		r.showStep("contended lock: " + title)
		sample, err := load.Run(callers, r.flags.RowDuration, func(caller int) (time.Duration, error) {
			return contendedCycle(ctx, fleet.contender(caller, contendedLockName))
		})
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		r.report.addRow(fmt.Sprintf("one name, %d want it, held for 1 ms", callers), title, statsOf(sample))
	}

	const title = "handoff to a waiter"
	r.showStep("contended lock: " + title)
	holders := [2]load.Lock{fleet.contender(0, handoffLockName), fleet.contender(1, handoffLockName)}
	// Each holder keeps the lock long enough for the other one to join the queue.
	holdTime := func() time.Duration { return 2 * time.Millisecond }
	sample, err := load.Handoff(ctx, holders, r.flags.RowDuration, holdTime)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	r.report.addRow("from one holder to the next", title, statsOf(sample))
	return nil
}

// contender returns the function with which one caller acquires a contended lock.
func (f *privateFleet) contender(caller int, name string) load.Lock {
	locker := f.lockers[caller%len(f.lockers)].For(name)
	return func(ctx context.Context) (func(context.Context) error, error) {
		lock, err := locker.Lock(ctx, name, redlock.Wait(contendedWait))
		return func(ctx context.Context) error { return f.release(ctx, lock) }, err
	}
}

// contendedCycle holds a lock for a millisecond, and returns how long the acquisition took.
func contendedCycle(ctx context.Context, acquire load.Lock) (time.Duration, error) {
	began := time.Now()
	release, err := acquire(ctx)
	took := time.Since(began)
	if err != nil {
		return took, err
	}
	time.Sleep(time.Millisecond)
	return took, release(ctx)
}
