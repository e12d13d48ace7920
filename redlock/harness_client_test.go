package redlock_test

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/redlock"
)

// client is a Locker under test, with its links to the nodes and the events that it has emitted.
type client struct {
	*redlock.Locker
	*fleet
	links []*link

	eventsMu sync.Mutex
	eventLog []redlock.Event
}

// contextKey is the key of the value that tests store in a context.
type contextKey struct{}

func ctxWithValue(caller string) context.Context {
	return context.WithValue(background, contextKey{}, caller)
}

// withoutObserver turns off the recording and auditing of a Locker's events.
var withoutObserver = removeObservers[redlock.Option]()

// removeObservers returns an option that undoes each earlier WithObserver. It is generic because the argument of an
// option has a private type.
func removeObservers[Option ~func(*Config), Config ~struct{ settings.Locker }]() Option {
	return func(config *Config) {
		changed := struct{ settings.Locker }(*config)
		changed.Events.Observer = nil
		*config = Config(changed)
	}
}

func retryEvery(d time.Duration) redlock.Option {
	return redlock.WithRetry(func(int) time.Duration { return d })
}

// withEventRecorder prepends an observer that audits and records every event.
func (c *client) withEventRecorder(opts []redlock.Option) []redlock.Option {
	return append([]redlock.Option{redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		c.auditEvent(e)
		c.eventsMu.Lock()
		defer c.eventsMu.Unlock()
		c.eventLog = append(c.eventLog, e)
	})}, opts...)
}

// events returns the recorded events of the given kinds, or all events if no kind is given.
func (c *client) events(kinds ...redlock.EventKind) []redlock.Event {
	c.eventsMu.Lock()
	defer c.eventsMu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.eventLog), func(e redlock.Event) bool {
		return kinds != nil && !slices.Contains(kinds, e.Kind)
	})
}

// lastEvent returns the latest event of these kinds, or the zero Event.
func (c *client) lastEvent(kinds ...redlock.EventKind) redlock.Event {
	events := c.events(kinds...)
	if len(events) == 0 {
		return redlock.Event{}
	}
	return events[len(events)-1]
}

// acquireFunc acquires a lock or permit with the Locker of c.
type acquireFunc func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error)

// acquireNamed returns an acquireFunc that calls a method such as Locker.Lock with the given lock name.
func acquireNamed(
	name string, method func(*redlock.Locker, context.Context, string, ...redlock.LockOption) (*redlock.Lock, error),
) acquireFunc {
	return func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
		return method(c.Locker, ctx, name, opts...)
	}
}

// These functions acquire the lock "x".
var (
	blockingLock   = acquireNamed("x", (*redlock.Locker).Lock)
	tryLock        = acquireNamed("x", (*redlock.Locker).TryLock)
	blockingRLock  = acquireNamed("x", (*redlock.Locker).RLock)
	tryRLock       = acquireNamed("x", (*redlock.Locker).TryRLock)
	fairLock       = blockingLock.with(redlock.Fair())
	lockAndTryLock = map[string]acquireFunc{"Lock": blockingLock, "TryLock": tryLock}
)

// acquirePermit waits for a permit of the semaphore "x", which has n permits.
func acquirePermit(n int) acquireFunc {
	return func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
		return c.Semaphore("x", n).Acquire(ctx, opts...)
	}
}

func tryAcquirePermit(n int) acquireFunc {
	return func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
		return c.Semaphore("x", n).TryAcquire(ctx, opts...)
	}
}

func (acquire acquireFunc) with(own ...redlock.LockOption) acquireFunc {
	return func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
		return acquire(c, ctx, slices.Concat(own, opts)...)
	}
}

// mustAcquire returns the acquired lock, or stops the test.
func (c *client) mustAcquire(acquire acquireFunc, opts ...redlock.LockOption) *redlock.Lock {
	c.Helper()
	return c.mustLock(acquire(c, background, opts...))
}

// acquireErr calls acquire and returns only its error.
func (c *client) acquireErr(acquire acquireFunc, opts ...redlock.LockOption) error {
	return errOf(acquire(c, background, opts...))
}

// mustTryLockAndSleep acquires "x" with TryLock, sleeps for 20 ms so that slower nodes can reply, and resets the
// stopwatch. It does not check which nodes granted the lock.
func (c *client) mustTryLockAndSleep(opts ...redlock.LockOption) *redlock.Lock {
	c.Helper()
	lock := c.mustAcquire(tryLock, opts...)
	time.Sleep(20 * ms)
	c.resetStopwatch()
	return lock
}

// waiter is an acquisition that runs in the background.
type waiter struct {
	*fleet
	cancel   context.CancelFunc
	returned chan struct{}
	lock     *redlock.Lock
	err      error
}

// startAcquire calls acquire in a new goroutine.
func (c *client) startAcquire(acquire acquireFunc, opts ...redlock.LockOption) *waiter {
	ctx, cancel := context.WithCancel(background)
	w := &waiter{fleet: c.fleet, cancel: cancel, returned: make(chan struct{})}
	go func() {
		defer close(w.returned)
		w.lock, w.err = acquire(c, ctx, opts...)
	}()
	return w
}

// enqueueWaiter is like startAcquire, but then sleeps for 100 ms so that the call can enter the wait queues.
func (c *client) enqueueWaiter(acquire acquireFunc, opts ...redlock.LockOption) *waiter {
	defer time.Sleep(100 * ms)
	return c.startAcquire(acquire, opts...)
}

// waitForResult waits until the call returns, and returns its error.
func (w *waiter) waitForResult() error {
	<-w.returned
	return w.err
}

func (w *waiter) waitForLock() *redlock.Lock {
	w.Helper()
	<-w.returned
	return w.mustLock(w.lock, w.err)
}

// requireWaiting stops the test if the call has returned.
func (w *waiter) requireWaiting() {
	w.Helper()
	select {
	case <-w.returned:
		w.Fatalf("the call has returned %v, %v", w.lock, w.err)
	default:
	}
}

// mustAcquireAfterUnlock checks that the call is still waiting, resets the stopwatch, unlocks lock, and returns the
// lock that the waiter then acquires.
func (w *waiter) mustAcquireAfterUnlock(lock *redlock.Lock) *redlock.Lock {
	w.Helper()
	w.requireWaiting()
	w.resetStopwatch()
	w.unlock(lock)
	return w.waitForLock()
}

// enqueueBehindHolder makes c wait for "x" behind a new client that will hand the lock off. Only a Locker that has
// waited is subscribed and learns of waiters, so the holder first waits for the lock itself.
func (c *client) enqueueBehindHolder(opts ...redlock.LockOption) (holder *client, held *redlock.Lock, pending *waiter) {
	c.Helper()
	first := c.mustAcquire(blockingLock)
	holder = c.newClient()
	held = holder.enqueueWaiter(blockingLock).mustAcquireAfterUnlock(first)
	return holder, held, c.enqueueWaiter(blockingLock, opts...)
}

// subscribeByWaiting makes the Locker wait briefly for "x", after which it stays subscribed for a while.
func (c *client) subscribeByWaiting() {
	c.Helper()
	c.plantForeignLock(100 * ms)
	c.unlock(c.mustAcquire(blockingLock))
	c.assertSubscriptions(1)
}

// startCall runs a call such as Extend in the background. The returned function waits for the result.
func startCall(call func(context.Context) error) func() error { return startCallAfter(0, call) }

func startCallAfter(d time.Duration, call func(context.Context) error) func() error {
	result := make(chan error, 1)
	time.AfterFunc(d, func() { result <- call(background) })
	return func() error { return <-result }
}

// setLinks applies change to the links to the given nodes.
func (c *client) setLinks(change linkFault, indexes ...int) {
	for _, n := range selectByIndex(c.links, indexes) {
		n.mu.Lock()
		change(&n.state)
		n.mu.Unlock()
	}
}

func (c *client) setLinksAfter(d time.Duration, change linkFault, indexes ...int) {
	time.AfterFunc(d, func() { c.setLinks(change, indexes...) })
}

// suspendHost simulates a suspension of the client's machine: the boot clock advances by d, but Go's clock does not.
func (c *client) suspendHost(d time.Duration) {
	c.setLinks(func(state *linkState) { state.suspended += d })
}

// requestsMatching returns the matching requests that were sent to the given nodes.
func (c *client) requestsMatching(match func(sentRequest) bool, indexes ...int) (found []sentRequest) {
	for _, n := range selectByIndex(c.links, indexes) {
		n.mu.Lock()
		for _, s := range n.requests {
			if match(s) {
				found = append(found, s)
			}
		}
		n.mu.Unlock()
	}
	return found
}

func (c *client) sentRequests(op protocol.Op, indexes ...int) []sentRequest {
	return c.requestsMatching(func(s sentRequest) bool { return s.Op == op }, indexes...)
}

// requestCount returns the total number of op requests that were sent to the given nodes.
func (c *client) requestCount(op protocol.Op, indexes ...int) int {
	return len(c.sentRequests(op, indexes...))
}

// broadcastCount counts the op requests to the first node, so that a request to all nodes counts once.
func (c *client) broadcastCount(op protocol.Op) int { return c.requestCount(op, node0) }

func (c *client) totalRequests() int {
	return len(c.requestsMatching(func(sentRequest) bool { return true }))
}

// sendTimes returns when requests were sent, on the stopwatch.
func (c *client) sendTimes(requests []sentRequest) (at []time.Duration) {
	for _, s := range requests {
		at = append(at, s.at.Sub(c.stopwatchStart))
	}
	return at
}

func (c *client) roundTimes() []time.Duration {
	return c.sendTimes(c.sentRequests(protocol.OpAcquire, node0))
}
func (c *client) renewalTimes() []time.Duration {
	return c.sendTimes(c.sentRequests(protocol.OpExtend, node0))
}
func (c *client) repairTimes(indexes ...int) []time.Duration {
	return c.sendTimes(c.requestsMatching(func(s sentRequest) bool { return s.Repair }, indexes...))
}

// assertNoRequestsFor sleeps for d and checks that c sends nothing in that time.
func (c *client) assertNoRequestsFor(d time.Duration) {
	c.Helper()
	before := c.totalRequests()
	time.Sleep(d)
	c.assertEqual("requests", c.totalRequests(), before)
}

// assertOnlyRelaysFor is like assertNoRequestsFor, but allows the relays of a release that has failed on a node (R13).
func (c *client) assertOnlyRelaysFor(d time.Duration) {
	c.Helper()
	others := func() int { return c.totalRequests() - c.requestCount(protocol.OpRelay) }
	before := others()
	time.Sleep(d)
	c.assertEqual("requests other than relays", others(), before)
}

// assertSubscriptions checks that c has n subscriptions on each node.
func (c *client) assertSubscriptions(n int) {
	c.Helper()
	c.setLinks(func(state *linkState) { c.assertEqual("subscriptions", state.subscriptions, n) })
}

// assertLockerIdle checks that the Locker has no lock, claim or timer left.
func (c *client) assertLockerIdle() {
	c.Helper()
	c.assertEqual("locks, claims and timers in the Locker", []int{
		c.HeldLockCount(),
		c.OpenClaimCount(),
		c.TimerCount(),
	}, "[0 0 0]")
}

// mustDetach detaches the lock, resets the stopwatch, and returns the value to pass to Resume.
func (c *client) mustDetach(lock *redlock.Lock) string {
	c.Helper()
	value, err := lock.Detach()
	c.assertNoError(err)
	c.assertEqual("value", value, lock.Value())
	c.resetStopwatch()
	return value
}

func resumeValue(value string) acquireFunc {
	return func(c *client, ctx context.Context, opts ...redlock.LockOption) (*redlock.Lock, error) {
		return c.Resume(ctx, "x", value, opts...)
	}
}
