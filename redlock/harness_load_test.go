package redlock_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// startCallers starts n calls a microsecond apart, each with its own lock name, and reports the first error. The
// returned function waits for the calls and returns their completion times.
func (f *fleet) startCallers(n int, call func(name string) error) (waitForCallers func() []time.Time) {
	var all sync.WaitGroup
	var failed sync.Once
	ends := make([]time.Time, n)
	for i := range n {
		all.Go(func() {
			if err := call(fmt.Sprint("crowd/", i)); err != nil {
				failed.Do(func() { f.Errorf("call %d: %v", i, err) })
			}
			ends[i] = time.Now()
		})
		time.Sleep(time.Microsecond)
	}
	return func() []time.Time {
		all.Wait()
		return ends
	}
}

// lockAndUnlock returns a call for startCallers that acquires a lock and releases it immediately.
func (c *client) lockAndUnlock(opts ...redlock.LockOption) func(name string) error {
	return func(name string) error {
		return c.Do(background, name, doNothing, opts...)
	}
}

func (c *client) lockAndKeep(name string) error { return c.keepIfAcquired(c.Lock(background, name)) }

// acquireAndKeep returns a call for startCallers that acquires a lock and holds it until the test ends.
func (c *client) acquireAndKeep(acquire acquireFunc) func(name string) error {
	return func(string) error { return c.keepIfAcquired(acquire(c, background)) }
}

// keepIfAcquired takes the results of an acquisition. It returns an error if that has failed or the lock is lost.
func (c *client) keepIfAcquired(lock *redlock.Lock, err error) error {
	if err != nil {
		return err
	}
	c.keep(lock)
	return lock.Err()
}

// expectError returns nil if err matches expected, and a non-nil error otherwise.
func expectError(expected, err error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return cmp.Or(err, errors.New("no error"))
}

func latestTime(times []time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// acquireAndHold returns a call for startCallers that holds "x" for d.
func (c *client) acquireAndHold(acquire acquireFunc, d time.Duration, opts ...redlock.LockOption) func(string) error {
	return func(string) error {
		lock, err := acquire(c, background, opts...)
		if err != nil {
			return err
		}
		c.keep(lock)
		time.Sleep(d)
		return lock.Unlock(background)
	}
}

// mustLockMany acquires n locks.
func (c *client) mustLockMany(n int, opts ...redlock.LockOption) {
	for i := range n {
		c.mustLock(c.TryLock(background, fmt.Sprint(i), opts...))
	}
}

// startLockLoops starts callers that repeatedly acquire, hold and release a lock. The returned function stops them and
// waits until they exit.
func (f *fleet) startLockLoops(lockers []*client, callers int, acquire acquireFunc, hold func()) (stop func()) {
	ctx, cancel := context.WithCancel(background)
	var all sync.WaitGroup
	for i := range callers {
		all.Go(func() {
			for ctx.Err() == nil {
				if lock, err := acquire(lockers[i%len(lockers)], ctx); err == nil {
					hold()
					f.unlock(lock)
				}
			}
		})
		time.Sleep(1300 * time.Microsecond)
	}
	return func() {
		cancel()
		all.Wait()
	}
}

func holdFor(d time.Duration) func() { return func() { time.Sleep(d) } }

func (f *fleet) newDirectClients(n int) (all []*client) {
	for range n {
		all = append(all, f.newDirectClient(withoutObserver))
	}
	return all
}

// lockedRand is a seeded random source that is safe for concurrent use.
type lockedRand struct {
	mu  sync.Mutex
	rng *rand.Rand
}

func newLockedRand(seed uint64) *lockedRand { return &lockedRand{rng: rand.New(rand.NewPCG(seed, 1))} }

// upTo returns a random duration in (0, most]. Values rarely repeat, so the order of events depends only on the seed.
func (d *lockedRand) upTo(most time.Duration) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Duration(d.rng.Int64N(int64(most)) + 1)
}

func (d *lockedRand) chance(p float64) bool { return d.upTo(sec).Seconds() <= p }
