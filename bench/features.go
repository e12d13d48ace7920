package main

import (
	"context"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// cycleFunc acquires and releases a free lock. name is new in each cycle.
type cycleFunc func(ctx context.Context, l *redlock.Locker, name string) error

// feature is one row of the features suite.
type feature struct {
	label string
	cycle cycleFunc
	// heldPermits is how many permits of sharedSemaphore the Locker holds during the measurement.
	heldPermits int
}

const (
	sharedSemaphore = "shared"
	manyPermits     = 1000
)

var features = []feature{
	{label: "`Lease`", cycle: lockWith(redlock.Lease(5 * time.Second))},
	{label: "`Reentrant`", cycle: lockWith(redlock.Reentrant())},
	{label: "`Fair`", cycle: lockWith(redlock.Fair())},
	{label: "`Campaign`", cycle: campaignAndResign},
	{label: "`RLock`", cycle: readLock},
	{label: "`MinHold` of a minute", cycle: lockWith(redlock.MinHold(time.Minute))},
	{label: "`Downgrade`", cycle: lockAndDowngrade},
	{label: "Multi-lock of 10", cycle: lockTenNames},
	{label: "New semaphore of 3", cycle: permitOfNewSemaphore(3)},
	{label: "New semaphore of 1,000", cycle: permitOfNewSemaphore(manyPermits)},
	{label: "Shared semaphore of 1,000", cycle: permitOfSharedSemaphore},
	{label: "Shared semaphore of 1,000, 90 % held", cycle: permitOfSharedSemaphore, heldPermits: manyPermits * 9 / 10},
}

// featuresSuite measures how many plain lock/unlock cycles one cycle of each feature costs.
func featuresSuite(r *run) {
	for _, nodes := range []int{1, 5} {
		for _, f := range features {
			if r.selects(f.label) {
				r.measureFeature(f, nodes)
			}
		}
	}
	r.note("Each cell shows the time of one cycle on a free lock, as a multiple of a plain `Lock` and `Unlock` in the "+
		"same round. %s", r.setupNote())
}

// measureFeature uses a new fleet, because the keys that MinHold leaves would slow down other features.
func (r *run) measureFeature(f feature, nodes int) {
	withSubjects([]candidate{{f.label, nodes, redlockOpener()}}, func(opened []subject) {
		locker := opened[0].locker
		semaphore := locker.Semaphore(sharedSemaphore, manyPermits)
		for range f.heldPermits {
			// A lease needs no renewals, which would count as work of the feature.
			permit := must(semaphore.Acquire(context.Background(), redlock.Lease(time.Minute+4*time.Duration(r.rounds)*r.duration)))
			defer permit.Unlock(context.Background())
		}
		subjects := []subject{lockWith().on(locker), f.cycle.on(locker)}
		for _, callers := range []int{1, 64} {
			subjects[1].measureCycles(callers, r.duration/4) // This loads the scripts.
			column := plural(nodes, "nodes") + ", " + plural(callers, "callers")
			all := r.interleave(f.label+", "+column, len(subjects), func(i int) numbers {
				return subjects[i].measureCycles(callers, r.duration)
			})
			cost := numbers{"cost": all[0].ratio("rate", all[1]), "failed": all[0].sum("failed") + all[1].sum("failed")}
			r.set(f.label, column, "${cost.1}|${failed.0} failed", cost)
		}
	})
}

func (cycle cycleFunc) on(l *redlock.Locker) subject {
	return subject{cycle: func(ctx context.Context, name string) error { return cycle(ctx, l, name) }}
}

func lockWith(opts ...redlock.LockOption) cycleFunc {
	return func(ctx context.Context, l *redlock.Locker, name string) error {
		lock, err := l.Lock(ctx, name, opts...)
		if err != nil {
			return err
		}
		return lock.Unlock(ctx)
	}
}

func campaignAndResign(ctx context.Context, l *redlock.Locker, name string) error {
	term, err := leader.New(l, name, "host").Campaign(ctx)
	if err != nil {
		return err
	}
	return term.Resign(ctx)
}

func readLock(ctx context.Context, l *redlock.Locker, name string) error {
	return l.RDo(ctx, name, doNothing)
}

func lockAndDowngrade(ctx context.Context, l *redlock.Locker, name string) error {
	return l.Do(ctx, name, func(ctx context.Context, lock *redlock.Lock) error { return lock.Downgrade(ctx) })
}

func lockTenNames(ctx context.Context, l *redlock.Locker, prefix string) error {
	names := make([]string, 10)
	for i := range names {
		names[i] = prefix + "/" + strconv.Itoa(i)
	}
	lock, err := multilock.New(l, names...).Lock(ctx)
	if err != nil {
		return err
	}
	return lock.Unlock(ctx)
}

func permitOfNewSemaphore(permits int) cycleFunc {
	return func(ctx context.Context, l *redlock.Locker, name string) error {
		return l.Semaphore(name, permits).Do(ctx, doNothing)
	}
}

func permitOfSharedSemaphore(ctx context.Context, l *redlock.Locker, _ string) error {
	return l.Semaphore(sharedSemaphore, manyPermits).Do(ctx, doNothing)
}
