package workloads

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const roundTrip = time.Millisecond

// queueOrder selects whether the overload rule applies to the calls of a run.
type queueOrder string

const (
	defaultOrder queueOrder = "the default order"
	// arrivalOrder gives each call a Wait limit just before its deadline. Such calls are never demoted.
	arrivalOrder queueOrder = "arrival order"
)

// runner runs one workload.
type runner struct {
	workload
	t       *testing.T
	order   queueOrder
	lockers []*redlock.Locker
	callers sync.WaitGroup
	start   time.Time
	// ctx is cancelled at the end of the workload's duration.
	ctx context.Context

	mu     sync.Mutex
	result result
}

func run(t *testing.T, w workload, order queueOrder) result {
	r := &runner{workload: w, order: order}
	r.result.disturbanceEnd = w.Duration
	synctest.Test(t, func(t *testing.T) {
		r.t = t
		r.createLockers()
		ctx, stop := context.WithCancel(t.Context())
		r.ctx = ctx
		r.start = time.Now()
		for i, c := range w.Classes {
			r.startCallers(c, uint64(i))
		}
		r.callers.Go(r.disturb)
		time.Sleep(w.Duration)
		stop()
		r.callers.Wait()
	})
	return r.result
}

func (r *runner) createLockers() {
	fleet := redlocktest.New(r.t, r.Nodes, redlocktest.Piped(), redlocktest.Proxied())
	for _, node := range fleet.Nodes() {
		node.Delay(roundTrip / 2)
	}
	for range r.Lockers {
		r.lockers = append(r.lockers, fleet.Locker(r.t))
	}
}

func (r *runner) elapsed() time.Duration { return time.Since(r.start) }

// startCallers starts the workers and arrivals of a class. Each has its own random source, so that both orders get the
// same calls.
func (r *runner) startCallers(c class, classNumber uint64) {
	firstStream := 1000 * (classNumber + 1)
	for i := range uint64(c.Workers) {
		random := rand.New(rand.NewPCG(r.Seed, firstStream+i))
		r.callers.Go(func() { r.runWorker(c, random) })
	}
	if c.MeanInterval > 0 {
		random := rand.New(rand.NewPCG(r.Seed, firstStream-1))
		r.callers.Go(func() { r.runArrivals(c, random) })
	}
}

func (r *runner) runWorker(c class, random *rand.Rand) {
	locker := pick(random, r.lockers...)
	time.Sleep(scale(shortestTimeout/2, random.Float64()))
	for r.ctx.Err() == nil {
		r.call(locker, c, c.randomHold(random))
	}
}

func (r *runner) runArrivals(c class, random *rand.Rand) {
	for sleep(r.ctx, c.randomInterval(random)) == nil {
		r.startCall(&r.callers, c, random)
	}
}

func (r *runner) startCall(calls *sync.WaitGroup, c class, random *rand.Rand) {
	locker := pick(random, r.lockers...)
	hold := c.randomHold(random)
	calls.Go(func() { r.call(locker, c, hold) })
}

// disturb causes the slow hold or the burst of the workload, if it has one, and records when that has ended.
func (r *runner) disturb() {
	time.Sleep(disturbanceStart)
	var calls sync.WaitGroup
	switch {
	case r.SlowHold > 0:
		r.startSlowHolds(&calls)
	case r.Burst > 0:
		r.startBurst(&calls)
	}
	calls.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.result.disturbanceEnd = r.elapsed()
}

// startSlowHolds occupies the lock, or all permits.
func (r *runner) startSlowHolds(calls *sync.WaitGroup) {
	kind := exclusive
	if r.Capacity > 1 {
		kind = permit
	}
	work := func(ctx context.Context) error { return sleep(ctx, r.SlowHold) }
	for range r.Capacity {
		calls.Go(func() { _ = r.do(r.ctx, r.lockers[0], kind, work) })
	}
}

func (r *runner) startBurst(calls *sync.WaitGroup) {
	random := rand.New(rand.NewPCG(r.Seed, 4))
	c := r.Classes[0]
	c.MeanHold = max(c.MeanHold, 40*ms)
	for range r.Capacity * int(r.Burst/c.MeanHold) {
		r.startCall(calls, c, random)
		time.Sleep(scale(5*ms, random.ExpFloat64()))
	}
}

// call acquires the lock, works for the duration hold, and records the outcome.
func (r *runner) call(locker *redlock.Locker, c class, hold time.Duration) {
	ctx, cancel := context.WithTimeout(r.ctx, c.Timeout)
	defer cancel()
	var opts []redlock.LockOption
	if r.order == arrivalOrder {
		opts = append(opts, redlock.Wait(c.Timeout-time.Microsecond))
	}
	work := func(ctx context.Context) error { return r.work(ctx, c, hold) }
	var err error
	if c.Style.usesDo() {
		err = r.do(ctx, locker, c.Kind, work, opts...)
	} else {
		err = r.lockAndUnlock(ctx, locker, c.Kind, work, opts...)
	}
	if err == nil || r.ctx.Err() != nil {
		return
	}
	if !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, redlock.ErrHeld) && !errors.Is(err, redlock.ErrNoQuorum) {
		r.t.Errorf("seed %d: %v", r.Seed, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.result.timeouts = append(r.result.timeouts, timeout{at: r.elapsed(), limit: c.Timeout})
}

func (r *runner) work(ctx context.Context, c class, hold time.Duration) error {
	if !c.Style.deadlineEndsWork() {
		ctx = r.ctx
	}
	from := r.elapsed()
	err := sleep(ctx, hold)
	if err != nil && r.ctx.Err() == nil {
		// A cleanup varies as much as the work does.
		time.Sleep(scale(c.Cleanup, float64(hold)/float64(c.MeanHold)))
		return err
	}
	// Work that the end of the run has interrupted was not wasted.
	r.mu.Lock()
	defer r.mu.Unlock()
	r.result.finishedWork = append(r.result.finishedWork, interval{from, r.elapsed()})
	return err
}

// workFunc runs while a caller holds its lock.
type workFunc func(context.Context) error

func (r *runner) do(ctx context.Context, locker *redlock.Locker, kind lockKind, work workFunc, opts ...redlock.LockOption) error {
	underLock := func(ctx context.Context, _ *redlock.Lock) error { return work(ctx) }
	switch kind {
	case permit:
		return locker.Semaphore("x", r.Capacity).Do(ctx, underLock, opts...)
	case shared:
		return locker.RDo(ctx, "x", underLock, opts...)
	case multiLock:
		underLocks := func(ctx context.Context, _ *multilock.Lock) error { return work(ctx) }
		return multilock.New(locker, "x", "y").Do(ctx, underLocks, opts...)
	}
	return locker.Do(ctx, "x", underLock, opts...)
}

func (r *runner) lockAndUnlock(ctx context.Context, locker *redlock.Locker, kind lockKind, work workFunc, opts ...redlock.LockOption) error {
	var held interface{ Unlock(context.Context) error }
	var err error
	switch kind {
	case permit:
		held, err = locker.Semaphore("x", r.Capacity).Acquire(ctx, opts...)
	case shared:
		held, err = locker.RLock(ctx, "x", opts...)
	case multiLock:
		held, err = multilock.New(locker, "x", "y").Lock(ctx, opts...)
	default:
		held, err = locker.Lock(ctx, "x", opts...)
	}
	if err != nil {
		return err
	}
	err = work(ctx)
	return errors.Join(err, held.Unlock(context.WithoutCancel(ctx)))
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
