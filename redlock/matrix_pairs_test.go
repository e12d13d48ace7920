package redlock_test

import (
	"cmp"
	"context"
	"errors"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// TestConcurrentCallPairs runs every pair of calls on every kind of handle, starts the second call at every step of the
// first, and checks the documented guarantees. A new row in handleKinds or pairCalls is combined with all other rows,
// so bugs in the interaction of two features are found without a dedicated test.
//
// By default, it runs a sample of the cases. To select others, set one of these environment variables:
//
//	TABLE='permit/Extend/*/*/healthy'  cases that match kind/first call/delay/second call/fleet state
//	TABLE=usual                        all cases from which the default sample is taken (2 minutes)
//	REDLOCK_TEST_LONG=1                all cases (80 minutes), or a thirteenth of them with -day N
//
// In a case name, the delay is a duration, "afterwards" (afterFirstReturns) or "often" (beforeEachRenewal).
func TestConcurrentCallPairs(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	var mu sync.Mutex
	found := make(violationReport)
	cases := 0
	t.Run("kinds", func(t *testing.T) {
		for i, kind := range handleKinds {
			t.Run(kind.name, func(t *testing.T) {
				t.Parallel()
				for _, c := range sampleOf(pairCasesFor(kind), rankOfKind(i)) {
					violations := c.run(t)
					mu.Lock()
					cases++
					found.add(c.String(), violations)
					mu.Unlock()
				}
			})
		}
	})
	t.Logf("%d cases", cases)
	if cases == 0 {
		t.Error("no case was run: check TABLE, -day and -run")
	}
	found.report(t)
}

// An application may keep only the Done channel of a lock's context. The lock must still be renewed after garbage
// collection.
func TestDoneChannelKeepsEveryKindOfLockAlive(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	for _, kind := range handleKinds {
		for _, f := range (pairCase{handleKind: kind}).withFixture(t, func(fx *pairFixture) {
			done := func() <-chan struct{} { return fx.mustAcquireSubject().Context().Done() }()
			for range 5 {
				runtime.GC()
				time.Sleep(defaultTTL)
			}
			fx.mu.Lock()
			lost := fx.events[redlock.LockLost]
			fx.mu.Unlock()
			fx.failIf(lost > 0 && kind.traits&limitedLifetime == 0, "lost")
			runtime.KeepAlive(done)
		}) {
			t.Errorf("%s, of which only Context().Done() is kept: %s", kind.name, f)
		}
	}
}

// trait is a set of flags that tell the checks what to expect of a handle kind or a call.
type trait int

const (
	// These traits describe handle kinds.
	baseKind          trait = 1 << iota // Other kinds differ from a base kind only before and after calls.
	limitedLifetime                     // The lock is not renewed indefinitely.
	isPermit                            // The handle holds semaphore permits.
	composite                           // It is a permit, multi-lock or nested handle, so some calls return ErrConfig.
	isNested                            // It is the inner of two reentrant handles.
	isReader                            // It is a read lock.
	unlocksEarly                        // Unlock does not wait for replies.
	renewsImmediately                   // A renewal is in flight when the calls start.
	unfenced                            // The lock has no fencing token.
	hasMinHold                          // The lock stays unavailable for a MinHold.
	bareMajority                        // The third node refused the lock.
	longLease                           // It is a one-hour lease, far above the MaxTTL.

	// These traits describe calls.
	releasesLock       // The call releases the handle.
	extendsLock        // It extends the lock.
	closesLocker       // It closes the handle's Locker.
	mayLoseLock        // It may cause the lock to be lost.
	forceUnlocks       // It deletes the lock, which the next renewal detects.
	downgrades         // It lets other readers in.
	resumes            // Another Locker takes the lock over.
	acquiresNested     // It acquires a lock with the handle's context.
	acquiresSeparately // It acquires a lock with an unrelated context.
	ctxExpires         // Its context expires before or during the call.
)

// handle is the interface that redlock.Lock and multilock.Lock share.
type handle interface {
	Err() error
	Reason() error
	Context() context.Context
	Until() time.Time
	Token() uint64
	Extend(context.Context) error
	ExtendFor(context.Context, time.Duration) error
	Unlock(context.Context) error
}

type handleKind struct {
	name    string
	traits  trait
	acquire func(fx *pairFixture) (handle, error)
	opts    []redlock.Option // These configure the handle's Locker.
}

var handleKinds = []handleKind{
	{"Lock", baseKind, singleLock(), nil},
	{"TryLock", 0, func(fx *pairFixture) (handle, error) { return fx.owner.TryLock(background, "x") }, nil},
	{"Do", 0, acquireInDo, nil},
	{"Lease", limitedLifetime, singleLock(redlock.Lease(defaultTTL)), nil},
	{"TTL", 0, singleLock(redlock.TTL(6 * time.Second)), nil},
	{"MaxHold", limitedLifetime, singleLock(redlock.MaxHold(15 * time.Second)), nil},
	{"MinHold", baseKind | hasMinHold, singleLock(redlock.MinHold(pairMinHold)), nil},
	{
		"MinHold, early",
		hasMinHold | unlocksEarly,
		singleLock(redlock.MinHold(pairMinHold)),
		[]redlock.Option{redlock.WithEarlyUnlock()},
	},
	{"MinHold, bare majority", hasMinHold | bareMajority, func(fx *pairFixture) (handle, error) {
		fx.models[2].put("x", foreignValue, 10*ms)
		return singleLock(redlock.MinHold(pairMinHold))(fx)
	}, nil},
	{"MinHold of a multi-lock", hasMinHold | composite, func(fx *pairFixture) (handle, error) {
		return multilock.New(fx.owner, "x", "y").Lock(background, redlock.MinHold(pairMinHold))
	}, nil},
	{"Fair", 0, singleLock(redlock.Fair()), nil},
	{"early", unlocksEarly, singleLock(), []redlock.Option{redlock.WithEarlyUnlock()}},
	{"revocation", renewsImmediately, singleLock(), []redlock.Option{redlock.WithRevocation()}},
	{"unfenced", unfenced, singleLock(), []redlock.Option{redlock.WithoutFencing()}},
	{"handed", baseKind, func(fx *pairFixture) (handle, error) { return fx.acquireByHandoff(fx.peer) }, nil},
	{"handed unfenced", 0, func(fx *pairFixture) (handle, error) {
		return fx.acquireByHandoff(fx.newLocker(redlock.WithoutFencing()))
	}, nil},
	{"resumed", 0, func(fx *pairFixture) (handle, error) {
		lock, _ := fx.peer.Lock(background, "x")
		value, err := lock.Detach()
		if err != nil {
			return nil, err
		}
		return fx.owner.Resume(background, "x", value)
	}, nil},
	{"shared", baseKind | isReader, func(fx *pairFixture) (handle, error) { return fx.owner.RLock(background, "x") }, nil},
	{"downgraded", isReader, func(fx *pairFixture) (handle, error) {
		lock, err := fx.owner.Lock(background, "x")
		return lock, errors.Join(err, lock.Downgrade(background))
	}, nil},
	{"permit", baseKind | isPermit | composite, func(fx *pairFixture) (handle, error) {
		return fx.owner.Semaphore("x", pairPermits).Acquire(background)
	}, nil},
	{"multi-lock", baseKind | composite, func(fx *pairFixture) (handle, error) {
		return multilock.New(fx.owner, "x", "y").Lock(background)
	}, nil},
	{"permits", isPermit | composite, func(fx *pairFixture) (handle, error) {
		return multilock.Permits(fx.owner.Semaphore("x", pairPermits), 2).Lock(background)
	}, nil},
	{"nested", baseKind | isNested | composite, func(fx *pairFixture) (handle, error) {
		return fx.acquireNested(fx.owner.Lock(background, "x"))
	}, nil},
	{"nested reader", isReader | isNested | composite, func(fx *pairFixture) (handle, error) {
		return fx.acquireNested(fx.owner.RLock(background, "x"))
	}, nil},
	{"nested in a multi-lock", isNested | composite, func(fx *pairFixture) (handle, error) {
		return fx.acquireNested(multilock.New(fx.owner, "x", "y").Lock(background))
	}, nil},
	{"long lease", longLease, singleLock(hourLease), nil},
	{"long lease, handed", longLease, func(fx *pairFixture) (handle, error) {
		return fx.acquireByHandoff(fx.peer, hourLease)
	}, nil},
	{"long shared", longLease | isReader, func(fx *pairFixture) (handle, error) {
		return fx.owner.RLock(background, "x", hourLease)
	}, nil},
	{"long permit", longLease | isPermit | composite, func(fx *pairFixture) (handle, error) {
		return fx.owner.Semaphore("x", pairPermits).Acquire(background, hourLease)
	}, nil},
	{"long multi-lock", longLease | composite, func(fx *pairFixture) (handle, error) {
		return multilock.New(fx.owner, "x", "y").Lock(background, hourLease)
	}, nil},
}

const pairPermits = 3

var hourLease = redlock.Lease(time.Hour)

// pairMinHold is long enough that most cases unlock more than a TTL before it ends.
const pairMinHold = 4 * defaultTTL

func singleLock(opts ...redlock.LockOption) func(fx *pairFixture) (handle, error) {
	return func(fx *pairFixture) (handle, error) { return fx.owner.Lock(background, "x", opts...) }
}

// lockInDo is a lock as the function of Do sees it.
type lockInDo struct {
	*redlock.Lock
	ctx context.Context
}

func (d lockInDo) Context() context.Context { return d.ctx }

func acquireInDo(fx *pairFixture) (handle, error) {
	got := make(chan handle, 1)
	go fx.owner.Do(background, "x", func(ctx context.Context, lock *redlock.Lock) error {
		got <- lockInDo{lock, ctx}
		<-ctx.Done()
		return nil
	})
	return <-got, nil
}

func (fx *pairFixture) acquireNested(outer handle, err error) (handle, error) {
	fx.others = append(fx.others, trackedHandle{outer, false})
	if fx.traits&isReader != 0 {
		return fx.owner.RLock(outer.Context(), "x", redlock.Reentrant())
	}
	return fx.owner.Lock(outer.Context(), "x", redlock.Reentrant())
}

// acquireByHandoff waits for a lock until another Locker hands it off.
func (fx *pairFixture) acquireByHandoff(from *redlock.Locker, opts ...redlock.LockOption) (lock *redlock.Lock, err error) {
	for _, locker := range []*redlock.Locker{fx.owner, from, fx.owner} { // The second holder has waited, so it is subscribed.
		last := lock
		got := make(chan struct{})
		go func() {
			defer close(got)
			lock, err = locker.Lock(background, "x", opts...)
		}()
		time.Sleep(100 * ms)
		_ = last.Unlock(background)
		<-got
	}
	return lock, err
}

type pairCall struct {
	name           string
	traits         trait
	documentedErrs []error
	do             func(fx *pairFixture, h *subjectHandle) error
}

var (
	heldLockErrs    = []error{redlock.ErrLost, redlock.ErrReleased, redlock.ErrClosed, redlock.ErrNoQuorum}
	conversionErrs  = []error{redlock.ErrLost, redlock.ErrReleased, redlock.ErrClosed, redlock.ErrConfig}
	acquireErrs     = []error{redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrClosed}
	waitTwoSeconds  = redlock.Wait(2 * time.Second)
	reentrantOption = redlock.Reentrant()
)

// shortDeadline returns a context that expires after d, which must not exceed a second.
func shortDeadline(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(background, d)
	time.AfterFunc(time.Second, cancel)
	return ctx
}

var pairCalls = []pairCall{
	{"nothing", 0, nil, func(fx *pairFixture, h *subjectHandle) error { return nil }},
	{"Extend", extendsLock, heldLockErrs, func(fx *pairFixture, h *subjectHandle) error { return h.Extend(background) }},
	{"Extend, given up", extendsLock | ctxExpires, heldLockErrs, func(fx *pairFixture, h *subjectHandle) error {
		return h.Extend(shortDeadline(3 * ms))
	}},
	{"ExtendFor shorter", extendsLock, heldLockErrs, func(fx *pairFixture, h *subjectHandle) error { return fx.extend(h, time.Second) }},
	{"ExtendFor longer", extendsLock, heldLockErrs, func(fx *pairFixture, h *subjectHandle) error { return fx.extend(h, 2*defaultTTL) }},
	{"Unlock", releasesLock, heldLockErrs, func(fx *pairFixture, h *subjectHandle) error { return fx.unlock(background, h) }},
	{"Unlock, ended ctx", releasesLock | ctxExpires, heldLockErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.unlock(shortDeadline(0), h)
	}},
	{"Unlock one", releasesLock, heldLockErrs, func(fx *pairFixture, h *subjectHandle) error {
		return h.firstLock.Unlock(background)
	}},
	{"Detach", releasesLock, conversionErrs, func(fx *pairFixture, h *subjectHandle) error {
		value, err := h.firstLock.Detach()
		fx.detached = append(fx.detached, value)
		fx.failIf((err == nil) != (value != ""), "Detach returns %q and %v", value, err)
		fx.failIf(err == nil && h.firstLock.Err() == nil, "Detach has not given the lock up")
		return err
	}},
	{"Downgrade", downgrades, conversionErrs, func(fx *pairFixture, h *subjectHandle) error {
		return h.firstLock.Downgrade(background)
	}},
	{"Downgrade, ended ctx", ctxExpires, conversionErrs, func(fx *pairFixture, h *subjectHandle) error {
		return h.firstLock.Downgrade(shortDeadline(0))
	}},
	{"Downgrade, given up", mayLoseLock | downgrades | ctxExpires, conversionErrs, func(fx *pairFixture, h *subjectHandle) error {
		return h.firstLock.Downgrade(shortDeadline(3 * ms))
	}},
	{"Released", 0, []error{redlock.ErrNoQuorum, redlock.ErrClosed}, func(fx *pairFixture, h *subjectHandle) error {
		free, err := h.firstLock.Released(background)
		fx.failIf(free && h.firstLock.Err() == nil, "Released returned true while the lock is held")
		return err
	}},
	{"Lock nested", acquiresNested, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordLock(fx.owner.Lock(h.Context(), "x", waitTwoSeconds))
	}},
	{"Lock nested, Reentrant", acquiresNested, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordLock(fx.owner.Lock(h.Context(), "x", waitTwoSeconds, reentrantOption))
	}},
	{"RLock nested", acquiresNested, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordLock(fx.owner.RLock(h.Context(), "x", waitTwoSeconds))
	}},
	{"RLock nested, Reentrant", acquiresNested, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordLock(fx.owner.RLock(h.Context(), "x", waitTwoSeconds, reentrantOption))
	}},
	{"Acquire nested", acquiresNested, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordPermit(fx.owner.Semaphore("x", pairPermits).Acquire(h.Context(), waitTwoSeconds))
	}},
	{"multi-lock nested", acquiresNested, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordLock(multilock.New(fx.owner, "y", "x").Lock(h.Context(), waitTwoSeconds))
	}},
	{"permits nested", acquiresNested, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordPermit(multilock.Permits(fx.owner.Semaphore("x", pairPermits), 2).Lock(h.Context(), waitTwoSeconds))
	}},
	{"Lock by the same Locker", acquiresSeparately, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordLock(fx.owner.Lock(background, "x", waitTwoSeconds))
	}},
	{"Lock by another Locker", acquiresSeparately, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordLock(fx.peer.Lock(background, "x", waitTwoSeconds))
	}},
	{"Lock by another Locker, given up", acquiresSeparately | ctxExpires, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordLock(fx.peer.Lock(shortDeadline(3*ms), "x", waitTwoSeconds))
	}},
	{"Fair by another Locker", acquiresSeparately, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordLock(fx.peer.Lock(background, "x", waitTwoSeconds, redlock.Fair()))
	}},
	{"RLock by another Locker", acquiresSeparately, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordLock(fx.peer.RLock(background, "x", waitTwoSeconds))
	}},
	{"multi-lock by another Locker", acquiresSeparately, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordLock(multilock.New(fx.peer, "x", "y").Lock(background, waitTwoSeconds))
	}},
	{"Acquire by another Locker", acquiresSeparately, acquireErrs, func(fx *pairFixture, h *subjectHandle) error {
		return fx.recordPermit(fx.peer.Semaphore("x", pairPermits).Acquire(background, waitTwoSeconds))
	}},
	{"ForceUnlock", mayLoseLock | forceUnlocks, []error{redlock.ErrNoQuorum}, func(fx *pairFixture, h *subjectHandle) error {
		return errors.Join(fx.peer.ForceUnlock(background, "x"), fx.peer.Semaphore("x", pairPermits).ForceUnlock(background))
	}},
	{"Resume elsewhere", mayLoseLock | resumes, []error{redlock.ErrNoQuorum, redlock.ErrLost},
		func(fx *pairFixture, h *subjectHandle) error {
			return fx.recordLock(fx.peer.Resume(background, "x", h.value))
		}},
	{"Close", releasesLock | closesLocker, nil, func(fx *pairFixture, h *subjectHandle) error { return fx.closeOwner() }},
}

func (fx *pairFixture) extend(h *subjectHandle, d time.Duration) error {
	until := h.Until()
	err := h.ExtendFor(background, d)
	fx.failIf(h.Err() == nil && h.Until().Before(until), "ExtendFor has shortened the time that is left")
	return err
}

// secondCallDelays lists when the second call starts, relative to the first. The nodes are 1, 2 and 3 ms away.
var secondCallDelays = []time.Duration{
	afterFirstReturns,
	beforeEachRenewal,
	whileFirstWaits,
	3 * ms / 2,
	5 * ms / 2,
	5 * ms,
	0,
	ms / 2,
	7 * ms / 2,
	7 * ms,
}

const (
	whileFirstWaits   = 500 * ms // The first call is waiting for a lock.
	afterFirstReturns = -1       // The first call has returned.
	beforeEachRenewal = -2       // The second call runs three times, each before a renewal is due.
)

var fleetStates = []struct {
	name                 string
	unresponsiveMinority bool // The first node is unresponsive, and the others work.
	apply                func(fx *pairFixture)
}{
	{name: "healthy", apply: func(fx *pairFixture) {}},
	{name: "one unresponsive", unresponsiveMinority: true, apply: func(fx *pairFixture) { fx.models[0].setLoss(lostRequest) }},
	{name: "one marked down", unresponsiveMinority: true, apply: func(fx *pairFixture) {
		fx.models[0].setLoss(lostRequest)
		time.Sleep(defaultTTL / 2)
	}},
	{name: "one restarted empty", apply: func(fx *pairFixture) { fx.models[1].restartEmpty() }},
	{name: "two unresponsive for 2 s", apply: func(fx *pairFixture) { fx.startOutage(lostRequest) }},
	{name: "replies of two lost for 2 s", apply: func(fx *pairFixture) { fx.startOutage(lostReply) }},
}

func (fx *pairFixture) startOutage(of packetLoss) {
	fx.hadOutage = true
	for _, m := range fx.models[:2] {
		m.setLoss(of)
		time.AfterFunc(2*time.Second, func() { m.setLoss(delivered) })
	}
}

// pairCase is one case of TestConcurrentCallPairs.
type pairCase struct {
	handleKind
	first, second pairCall
	delay         time.Duration
	state         int // This is an index into fleetStates, where 0 is healthy.
}

func (c pairCase) String() string {
	delay := map[time.Duration]string{afterFirstReturns: "afterwards", beforeEachRenewal: "often"}[c.delay]
	return strings.Join([]string{
		c.name,
		c.first.name,
		cmp.Or(delay, c.delay.String()),
		c.second.name,
		fleetStates[c.state].name,
	}, "/")
}

// pairCasesFor returns the cases that the environment selects. By default these are the usual cases, which most runs
// then sample.
func pairCasesFor(kind handleKind) (cases []pairCase) {
	pattern := os.Getenv("TABLE")
	all := os.Getenv("REDLOCK_TEST_LONG") != ""
	if pattern == "usual" {
		pattern, all = "", false
	}
	for _, first := range pairCalls {
		for _, second := range pairCalls {
			for i, delay := range secondCallDelays {
				for state := range fleetStates {
					c := pairCase{kind, first, second, delay, state}
					alone, acquires := first.name == "nothing", acquiresNested|acquiresSeparately
					usual := alone ||
						state == 0 && kind.traits&baseKind != 0 && delay != beforeEachRenewal && i < 6 &&
							(delay < 0 || first.traits&second.traits&acquires == 0)

						// Few nodes can report this loss.
					usual = usual ||
						state == 1 && kind.traits&baseKind != 0 && delay == afterFirstReturns && first.traits&mayLoseLock != 0
					if alone && delay >= 0 || delay == whileFirstWaits && first.traits&acquires == 0 {
						continue // The calls would not overlap.
					}
					if kind.traits&longLease != 0 && delay == beforeEachRenewal {
						continue // A lease has no renewals.
					}
					if kind.traits&bareMajority != 0 && !(alone && strings.HasPrefix(second.name, "Unlock")) {
						continue // One failed node leaves no majority for calls that do not repair.
					}
					if pattern == "" && (usual || all) || pattern != "" && matchesCasePattern(pattern, c.String()) {
						cases = append(cases, c)
					}
				}
			}
		}
	}
	return cases
}

func matchesCasePattern(pattern, name string) bool {
	parts := strings.Split(name, "/")
	for i, p := range strings.Split(pattern, "/") {
		if p != "*" && (i >= len(parts) || p != parts[i]) {
			return false
		}
	}
	return true
}
