package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/holders"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// TestInterruptedLeaseWaiters makes every kind of call wait for a one-hour lock, and interrupts the waiting application
// in every way at every step of the holder's release. A key that no caller received must expire within the MaxTTL
// unless the application is notified, and locks that were unlocked or closed must be gone.
//
//	TABLE='permit/killed' go test ./redlock -run TestInterruptedLeaseWaiters  # matching call/interruption/time
//	TABLE='*'             go test ./redlock -run TestInterruptedLeaseWaiters  # all cases, as in the long run
func TestInterruptedLeaseWaiters(t *testing.T) {
	pattern := os.Getenv("TABLE")
	cases := leaseCases()
	if pattern != "" {
		cases = slices.DeleteFunc(cases, func(c leaseCase) bool { return !matchesCasePattern(pattern, c.String()) })
	}
	if len(cases) == 0 {
		t.Fatal("TABLE matches no case of this test: correct it, or use -run TestConcurrentCallPairs")
	}
	found := make(violationReport)
	for _, c := range sampleOf(cases, 0) {
		found.add(c.String(), c.run(t))
	}
	found.report(t)
}

// waitingCall waits for all or a part of what its blocker holds.
type waitingCall struct {
	name    string
	acquire acquireHandleFunc
	blocker acquireHandleFunc
	opts    []redlock.Option // These configure the waiter's Locker.
}

type acquireHandleFunc func(ctx context.Context, locker *redlock.Locker) (handle, error)

func lockWith(opts ...redlock.LockOption) acquireHandleFunc {
	return func(ctx context.Context, locker *redlock.Locker) (handle, error) {
		return locker.Lock(ctx, "x", opts...)
	}
}

func leaseReadLock(ctx context.Context, locker *redlock.Locker) (handle, error) {
	return locker.RLock(ctx, "x", hourLease)
}

// leasePermit acquires the only permit of a semaphore, so that it is handed off.
func leasePermit(ctx context.Context, locker *redlock.Locker) (handle, error) {
	return locker.Semaphore("x", 1).Acquire(ctx, hourLease)
}

func leaseOneOfTwo(ctx context.Context, locker *redlock.Locker) (handle, error) {
	return locker.Semaphore("x", 2).Acquire(ctx, hourLease)
}

func leaseBothPermits(ctx context.Context, locker *redlock.Locker) (handle, error) {
	return multilock.Permits(locker.Semaphore("x", 2), 2).Lock(ctx, hourLease)
}

func leaseMultiLock(ctx context.Context, locker *redlock.Locker) (handle, error) {
	return multilock.New(locker, "x", "y").Lock(ctx, hourLease)
}

// leaseInDo returns the lock of a function that runs until its lock ends.
func leaseInDo(ctx context.Context, locker *redlock.Locker) (handle, error) {
	got := make(chan handle, 1)
	failed := make(chan error, 1)
	go func() {
		failed <- locker.Do(ctx, "x", func(_ context.Context, lock *redlock.Lock) error {
			got <- lock
			<-lock.Context().Done()
			return nil
		}, hourLease)
	}()
	select {
	case lock := <-got:
		return lock, nil
	case err := <-failed:
		return nil, err
	}
}

var leaseLock = lockWith(hourLease)

var waitingCalls = []waitingCall{
	{"Lock", leaseLock, leaseLock, nil},
	{"TTL", lockWith(redlock.TTL(time.Hour)), leaseLock, nil},
	{"Fair", lockWith(hourLease, redlock.Fair()), leaseLock, nil},
	{"Do", leaseInDo, leaseLock, nil},
	{"early", leaseLock, leaseLock, []redlock.Option{redlock.WithEarlyUnlock()}},
	{"unfenced", leaseLock, leaseLock, []redlock.Option{redlock.WithoutFencing()}},
	{"after a short lock", leaseLock, lockWith(), nil},
	{"after a reader", leaseLock, leaseReadLock, nil},
	{"shared", leaseReadLock, leaseLock, nil},
	{"permit", leasePermit, leasePermit, nil},
	{"one of two permits", leaseOneOfTwo, leaseBothPermits, nil},
	{"permits", leaseBothPermits, leaseBothPermits, nil},
	{"multi-lock", leaseMultiLock, leaseLock, nil},
}

// waitingApp is the application that waits for the lock.
type waitingApp struct {
	host   *clientHost
	locker *redlock.Locker
	giveUp context.CancelFunc

	mu       sync.Mutex
	acquired handle // This is nil unless the call has returned a lock.
	notified bool   // Close has returned an error that names the lock.
}

func (app *waitingApp) close() {
	go holders.ReleaseOnClose(app.locker)
	err := app.locker.Close()
	app.mu.Lock()
	defer app.mu.Unlock()
	app.notified = app.notified || namesLock(err)
}

// interruption is something that happens to the waiting application.
type interruption struct {
	name            string
	dies            bool // The process dies, so it cannot be notified.
	outage          bool // Close may fail.
	missesFirstNode bool // The first node misses the releases. It may keep a key, which a restart must not spread.
	apply           func(app *waitingApp)
}

var interruptions = []interruption{
	{name: "killed", dies: true, apply: func(app *waitingApp) { app.host.kill() }},
	{name: "unresponsive", dies: true, apply: func(app *waitingApp) {
		app.host.partitionFromFirst(3)
		app.host.kill()
	}},
	{name: "gives up", apply: func(app *waitingApp) { app.giveUp() }},
	{name: "gives up, partitioned for 5 s", apply: func(app *waitingApp) {
		app.host.partitionFromFirst(3)
		app.giveUp()
		time.Sleep(5 * time.Second)
		app.host.partitionFromFirst(0)
	}},
	{name: "closes and exits", apply: closeAndExit},
	{name: "gives up, closes and exits", apply: func(app *waitingApp) {
		app.giveUp()
		time.Sleep(ms / 4)
		closeAndExit(app)
	}},
	{name: "closes twice and exits", apply: func(app *waitingApp) {
		go app.close() // This simulates a signal handler that races with a deferred Close.
		time.Sleep(ms / 4)
		closeAndExit(app)
	}},
	{name: "closes without one node", missesFirstNode: true, apply: func(app *waitingApp) {
		app.host.partitionFromFirst(1)
		closeAndExit(app)
	}},
	{name: "closes without a majority", outage: true, apply: func(app *waitingApp) {
		app.host.partitionFromFirst(2)
		closeAndExit(app)
	}},
}

func closeAndExit(app *waitingApp) {
	app.close()
	app.host.kill()
}

// interruptionTimes are relative to the start of the holder's release. With latencies of 1, 2 and 3 ms, they cover
// waiting, a handoff or acquire in flight, and holding the lock.
var interruptionTimes = []time.Duration{
	-500 * ms, -5 * ms / 2, -ms / 2, 3 * ms / 2, 5 * ms / 2, 7 * ms / 2, 9 * ms / 2, 13 * ms / 2, 17 * ms / 2, 23 * ms / 2,
	33 * ms / 2, 500 * ms,
}

type leaseCase struct {
	call         waitingCall
	interruption interruption
	moment       time.Duration
}

func (c leaseCase) String() string {
	return fmt.Sprintf("%s/%s/%v", c.call.name, c.interruption.name, c.moment)
}

func leaseCases() (cases []leaseCase) {
	for _, call := range waitingCalls {
		for _, interruption := range interruptions {
			for _, moment := range interruptionTimes {
				cases = append(cases, leaseCase{call, interruption, moment})
			}
		}
	}
	return cases
}

// run runs the case and returns the violations that it found.
func (c leaseCase) run(t *testing.T) []string {
	return pairCase{handleKind: handleKind{name: c.String(), traits: longLease}}.withFixture(t, func(fx *pairFixture) {
		ended, end := context.WithCancel(background)
		defer end()
		held := fx.acquireAfterWaiting(c.call.blocker)
		app := &waitingApp{host: newClientHost(ended)}
		app.locker = fx.newLockerOn(app.host.clients(fx.models), c.call.opts...)
		var ctx context.Context
		ctx, app.giveUp = context.WithCancel(ended)
		go func() {
			if lock, err := c.call.acquire(ctx, app.locker); err == nil {
				app.mu.Lock()
				defer app.mu.Unlock()
				app.acquired = lock
			}
		}()

		const queued = 1200 * ms // The waiter has polled, so the holder has heard of it.
		var interrupted sync.WaitGroup
		interrupted.Go(func() {
			time.Sleep(queued + c.moment)
			c.interruption.apply(app)
		})
		time.Sleep(queued)
		fx.failIf(held.Unlock(background) != nil, "the holder's Unlock fails")
		interrupted.Wait()
		time.Sleep(time.Second)
		c.checkLeftoverKeys(fx, app)
	})
}

// acquireAfterWaiting acquires a lock after waiting for it. Only a Locker that has waited is subscribed and hands off.
func (fx *pairFixture) acquireAfterWaiting(acquire acquireHandleFunc) handle {
	first, err := acquire(background, fx.owner)
	if err != nil {
		panic(fx.String() + ": " + err.Error())
	}
	time.AfterFunc(100*ms, func() { _ = first.Unlock(background) })
	second, err := acquire(background, fx.peer)
	if err != nil {
		panic(fx.String() + ": " + err.Error())
	}
	time.Sleep(100 * ms)
	return second
}

// checkLeftoverKeys checks that the keys that the application left behind are either allowed to stay or gone after the
// MaxTTL.
func (c leaseCase) checkLeftoverKeys(fx *pairFixture, app *waitingApp) {
	app.mu.Lock()
	got, notified := app.acquired, app.notified
	app.mu.Unlock()
	fx.failIf(notified && !c.interruption.outage, "Close fails though a majority answers")

	var allowed []string // These values may stay.
	if got != nil && c.interruption.dies {
		for _, lock := range (trackedHandle{handle: got}).locks() {
			allowed = append(allowed, lock.Value())
		}
	} else if got != nil {
		err := got.Unlock(background)
		fx.failIf(err != nil && !errors.Is(err, redlock.ErrReleased), "Unlock: %v", err)
	}
	time.Sleep(matrixMaxTTL)
	if notified {
		return
	}

	app.host.mu.Lock()
	lockerID := app.host.lockerID
	requestedOnThirdNode := app.host.requestedOnThirdNode
	for value, requested := range app.host.requested {
		if requested && c.interruption.dies { // Its own request was in flight.
			allowed = append(allowed, value)
		}
	}
	app.host.mu.Unlock()
	masters := fx.models
	if c.interruption.missesFirstNode {
		masters = masters[1:]
		keepsKey := len(fx.models[0].keysWithValuePrefix(lockerID)) > 0
		fx.mu.Lock()
		abandoned := fx.events[redlock.ReleaseAbandoned]
		fx.mu.Unlock()
		fx.failIf(keepsKey && abandoned == 0, "%s: a node keeps a key, and no event says so", c.interruption.name)
		// The second node restarts empty. So only a tombstone on the third can keep the value from spreading.
		isKept := func(value string) bool { return len(fx.models[0].keysWithValuePrefix(value)) > 0 }
		if slices.ContainsFunc(requestedOnThirdNode, isKept) {
			fx.restartAndCatchUp(masters[0])
		}
	}
	isBlocked := false
	for _, m := range masters {
		left := m.keysWithValuePrefix(lockerID)
		isBlocked = isBlocked || len(left) > 0
		for _, value := range allowed {
			left = slices.DeleteFunc(left, func(key string) bool { return slices.Contains(m.keysWithValuePrefix(value), key) })
		}
		fx.failIf(len(left) > 0 && got == nil, "%s: no caller got a key, and it outlives the MaxTTL without being reported",
			c.interruption.name)
		fx.failIf(len(left) > 0 && got != nil, "%s: a key was given up, and it outlives the MaxTTL without being reported",
			c.interruption.name)
	}
	if !isBlocked {
		_, err := c.call.acquire(shortDeadline(time.Second), fx.owner)
		fx.failIf(err != nil, "%s: the waiter has left no key, and the next caller gets: %v", c.interruption.name, err)
	}
}

// restartAndCatchUp restarts a master without its data, and waits until it votes and what it has pruned is gone.
func (fx *pairFixture) restartAndCatchUp(m *modelServer) {
	m.restartEmpty()
	for range 3 { // A Locker notices the restart, and then the end of the quarantine, when it uses the nodes.
		lock, _ := fx.owner.TryLock(background, "another name")
		_ = lock.Unlock(background)
		time.Sleep(matrixMaxTTL + time.Second)
	}
}
