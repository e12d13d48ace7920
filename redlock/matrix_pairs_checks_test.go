package redlock_test

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/holders"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// This file checks the documented guarantees of the API for TestConcurrentCallPairs.

// callOutcome is the result of a call, and the state of the test when it returned.
type callOutcome struct {
	pairCall
	err            error
	took           time.Duration
	held           bool            // The handle under test is held.
	partlyHeld     bool            // At least one of its locks is held.
	acquired       []*redlock.Lock // The call acquired these locks.
	othersHold     bool            // Another handle is held.
	otherValueHeld bool            // Another handle with a different value is held.
	released       bool            // Another call that releases the handle has started.
	started        trait           // These are the traits of all calls started so far.
}

// lostItsContext reports whether the call used the handle's context, and the handle is no longer held.
func (outcome *callOutcome) lostItsContext() bool {
	return outcome.traits&acquiresNested != 0 && !outcome.held
}

// mayHaveExpired reports whether a handle with a limited lifetime has passed its initial Until.
func (fx *pairFixture) mayHaveExpired() bool {
	return fx.traits&limitedLifetime != 0 && !time.Now().Before(fx.subject.initialUntil)
}

// errorConditions lists the conditions under which each error is justified.
var errorConditions = []struct {
	err         error
	isJustified func(fx *pairFixture, outcome *callOutcome) bool
}{
	{redlock.ErrHeld, func(fx *pairFixture, outcome *callOutcome) bool {
		// A lease leaves its keys, which outlive it by the allowance for drift.
		hasJustLapsed := fx.mayHaveExpired() && time.Since(fx.subject.firstLock.Until()) < defaultTTL/50
		return hasJustLapsed || outcome.partlyHeld || outcome.othersHold || outcome.took < time.Second ||
			outcome.started&mayLoseLock != 0 || fx.hadOutage || len(fx.detached) > 0 || fx.traits&hasMinHold != 0
	}},
	{redlock.ErrNoQuorum, func(fx *pairFixture, outcome *callOutcome) bool {
		// A renewal holds the first call back for a round trip. So may Close's release of another lock of a multi-lock.
		heldBack := fx.traits&renewsImmediately != 0 || fx.traits&composite != 0 && fx.first.traits&closesLocker != 0
		together := fx.delay == 0 || heldBack && fx.delay > 0 && fx.delay < 6*ms

		// Each of two calls is first on one node, and the third node is unavailable.
		split := fx.state > 0 && together && outcome.started&mayLoseLock != 0
		// The MinHold reaches only one node.
		minority := fx.traits&bareMajority != 0 && fx.state > 0
		// Only one call at a time can replace a value.
		bothReplace := outcome.traits&mayLoseLock != 0 && fx.first.traits&(mayLoseLock|downgrades) != 0
		return split || minority || fx.hadOutage || outcome.traits&ctxExpires != 0 || bothReplace
	}},
	{redlock.ErrLost, func(fx *pairFixture, outcome *callOutcome) bool {
		return outcome.started&mayLoseLock != 0 || fx.hadOutage || fx.mayHaveExpired()
	}},
	{redlock.ErrReleased, func(fx *pairFixture, outcome *callOutcome) bool { return outcome.released }},
	{redlock.ErrClosed, func(fx *pairFixture, outcome *callOutcome) bool { return outcome.started&closesLocker != 0 }},
	{redlock.ErrConfig, func(fx *pairFixture, outcome *callOutcome) bool {
		return fx.traits&composite != 0 || outcome.started&(acquiresNested|downgrades) != 0
	}},
	{context.Canceled, func(fx *pairFixture, outcome *callOutcome) bool { return outcome.lostItsContext() }},
	{context.DeadlineExceeded, func(fx *pairFixture, outcome *callOutcome) bool { return outcome.traits&ctxExpires != 0 }},
}

// checkOutcome checks the error and the duration of a call against the documentation.
func (fx *pairFixture) checkOutcome(outcome *callOutcome) {
	known := outcome.err == nil
	for _, r := range errorConditions {
		// An ErrLost may wrap other sentinels as its reason.
		if !errors.Is(outcome.err, r.err) || r.err != redlock.ErrLost && errors.Is(outcome.err, redlock.ErrLost) {
			continue
		}
		known = true
		fx.failIf(!outcome.lostItsContext() && outcome.traits&ctxExpires == 0 &&
			!slices.Contains(outcome.documentedErrs, r.err), "%s: the docs do not name this error: %v", outcome.name, outcome.err)
		fx.failIf(!r.isJustified(fx, outcome), "%s: unjustified error: %v", outcome.name, outcome.err)
	}
	fx.failIf(!known, "%s: the error matches no sentinel: %v", outcome.name, outcome.err)
	fx.failIf(outcome.started&downgrades == 0 && strings.HasPrefix(outcome.name, "Lock") && outcome.acquired != nil &&
		protocol.IsReader(outcome.acquired[0].Value()), "%s: returned a read lock", outcome.name)
	fx.failIf(outcome.err == nil && outcome.held && outcome.traits&downgrades != 0 &&
		(fx.traits&isPermit != 0 || fx.traits&(isNested|isReader) == isNested && fx.others[0].held()),
		"%s: want ErrConfig for a permit or nested handle", outcome.name)
	fx.failIf(outcome.traits&acquiresNested != 0 && outcome.held && !outcome.otherValueHeld && outcome.took > time.Second &&
		!fx.hadOutage, "%s: waits for itself", outcome.name)
	limit := 600 * ms
	if fx.hadOutage {
		limit = 6 * time.Second
	} else if outcome.traits&(acquiresNested|acquiresSeparately) != 0 {
		limit = 3 * time.Second
	} else if fx.mayWaitOutStall(outcome) || outcome.traits&extendsLock != 0 && fx.repairMayBeBlocked(outcome.started) {
		limit += 3 * time.Second
	} else if outcome.traits&closesLocker != 0 && fleetStates[fx.state].unresponsiveMinority && fx.delay >= 0 {
		limit += nodeTimeout // Close may take a third node timeout while another call is in progress.
	}
	if outcome.traits&forceUnlocks != 0 {
		limit += 2 * nodeTimeout // Each of its two calls waits for an unresponsive node once more, to read the holders.
	}
	fx.failIf(outcome.took > limit, "%s: took %v", outcome.name, outcome.took.Round(time.Second))
}

// mayWaitOutStall reports whether a Downgrade and a Resume may have met while a node is unresponsive. A node at which
// one of them is in progress does not vote for the other (R7). That lasts until its final release, a moment after it
// has returned.
func (fx *pairFixture) mayWaitOutStall(outcome *callOutcome) bool {
	isOneOfThem := outcome.traits&(downgrades|resumes) != 0 && outcome.traits&ctxExpires == 0
	haveMet := outcome.started&downgrades != 0 && outcome.started&resumes != 0 && fx.delay != beforeEachRenewal
	return fleetStates[fx.state].unresponsiveMinority && isOneOfThem && haveMet
}

// repairMayBeBlocked reports whether an extension may have tried to repair a value that another call has replaced, while
// a node is unresponsive. A blocked repair is not a vote (R12), so the extension then waits for that node (R7).
func (fx *pairFixture) repairMayBeBlocked(started trait) bool {
	renewalWasInFlight := fx.traits&renewsImmediately != 0
	extendsReplacedValue := started&extendsLock != 0 && started&(downgrades|resumes) != 0
	return fleetStates[fx.state].unresponsiveMinority && renewalWasInFlight && extendsReplacedValue
}

// runCall makes a call and checks its outcome.
func (fx *pairFixture) runCall(c pairCall) {
	fx.mu.Lock()
	fx.started |= c.traits
	if c.traits&releasesLock != 0 {
		fx.releaseCalls++
	}
	fx.mu.Unlock()
	began := time.Now()
	outcome := &callOutcome{pairCall: c, err: c.do(fx, fx.subject)}
	outcome.took = time.Since(began)
	outcome.held = fx.subject.held()
	outcome.partlyHeld = slices.ContainsFunc(fx.subject.locks(), func(h *redlock.Lock) bool { return h.Err() == nil })

	fx.mu.Lock()
	others := slices.Clone(fx.others)
	if outcome.err == nil {
		fx.succeeded |= c.traits
		if c.traits&(acquiresNested|acquiresSeparately) != 0 {
			outcome.acquired = others[len(others)-1].locks()
			others = others[:len(others)-1] // This call has just acquired the last handle.
		}
	}
	outcome.started, outcome.released = fx.started, fx.releaseCalls > 1 || c.traits&releasesLock == 0 && fx.releaseCalls > 0
	fx.mu.Unlock()
	for _, h := range others {
		if h.held() {
			outcome.othersHold = true
			outcome.otherValueHeld = outcome.otherValueHeld || h.locks()[0].Value() != fx.subject.firstLock.Value()
		}
	}
	fx.checkOutcome(outcome)
}

// unlock calls Unlock and records what the result guarantees about the MinHold.
func (fx *pairFixture) unlock(ctx context.Context, h *subjectHandle) error {
	err := h.Unlock(ctx)
	fx.mu.Lock()
	defer fx.mu.Unlock()
	fx.minHoldConfirmed = fx.minHoldConfirmed || fx.traits&hasMinHold != 0 && err == nil
	// A second call may have kept part of the MinHold.
	fx.minHoldDropped = fx.minHoldDropped || errors.Is(err, redlock.ErrLost) && fx.releaseCalls <= 1
	return err
}

// closeOwner closes the Locker of the handle, whose holders stop immediately. Close fails only if it cannot release a
// long lock, and then names it.
func (fx *pairFixture) closeOwner() error {
	go holders.ReleaseOnClose(fx.owner)
	err := fx.owner.Close()
	if err == nil {
		return nil
	}
	fx.failIf(fx.traits&longLease == 0 || fx.state == 0, "Close: unjustified error: %v", err)
	fx.failIf(!namesLock(err), "Close: the error does not name the lock: %v", err)
	fx.mu.Lock()
	defer fx.mu.Unlock()
	fx.closeFailed = true
	return nil
}

var lockNamePattern = regexp.MustCompile(`\b[xy]\b`)

// namesLock reports whether err mentions the lock "x" or "y".
func namesLock(err error) bool { return err != nil && lockNamePattern.MatchString(err.Error()) }

// checkMinHold sleeps past the end of the MinHold. If Unlock confirmed it, the lock must be unavailable until then. A
// lost lock must leave no placeholder.
func (fx *pairFixture) checkMinHold() {
	ends := fx.subject.began.Add(pairMinHold)
	defer func() { time.Sleep(time.Until(ends) + time.Second) }()
	if time.Until(ends) < defaultTTL { // The keys of the lock itself may last for as long.
		return
	}
	time.Sleep(time.Until(ends) - 20*ms)
	for _, m := range fx.models {
		fx.failIf(fx.minHoldDropped && len(m.keysWithValuePrefix("")) > 0, "lost, and the MinHold is left: %v", m.keysWithValuePrefix(""))
	}
	if fx.minHoldConfirmed && fx.started&forceUnlocks == 0 {
		h, err := fx.peer.TryLock(background, "x")
		fx.failIf(!errors.Is(err, redlock.ErrHeld), "Unlock has confirmed the MinHold, and before its end TryLock returned: %v", err)
		_ = h.Unlock(background)
	}
}

// recordLock and recordPermit record an acquired handle and check mutual exclusion.
func (fx *pairFixture) recordLock(h handle, err error) error {
	return fx.recordHandle(trackedHandle{h, false}, err)
}
func (fx *pairFixture) recordPermit(h handle, err error) error {
	return fx.recordHandle(trackedHandle{h, true}, err)
}

func (fx *pairFixture) recordHandle(h trackedHandle, err error) error {
	if err != nil {
		return err
	}
	fx.mu.Lock()
	held := append(slices.Clone(fx.others), fx.subject.trackedHandle)
	fx.others = append(fx.others, h)
	mayBeLost, reads := fx.started&mayLoseLock != 0, fx.started&downgrades != 0
	fx.mu.Unlock()
	values := map[string]bool{}
	for _, added := range h.locks() {
		values[added.Value()] = true
		for _, other := range held {
			for _, old := range other.locks() {
				same := old.Value() == added.Value()
				if old.Err() != nil || mayBeLost {
					continue
				}
				fx.failIf(same && other.permit != h.permit, "two holders: a permit and a lock share a value")
				if h.permit && other.permit {
					values[old.Value()] = true
				} else if !h.permit && !other.permit && !same && old.Name() == added.Name() {
					fx.failIf(!protocol.IsReader(added.Value()) || !protocol.IsReader(old.Value()) && !reads, "two holders")
				}
			}
		}
	}
	fx.failIf(h.permit && len(values) > pairPermits, "too many holders of permits")
	return nil
}

// checkAfterCalls checks the state of the handles after both calls, and that held locks are still renewed.
func (fx *pairFixture) checkAfterCalls() {
	time.Sleep(50 * ms)
	if fx.hadOutage {
		time.Sleep(5 * time.Second) // Wait until the nodes have recovered.
	}
	mayBeLost, swapped := fx.started&mayLoseLock != 0, fx.started&downgrades != 0 && fx.hadOutage
	for _, value := range fx.detached {
		if value != "" && time.Now().Before(fx.subject.firstLock.Until()) {
			err := fx.recordLock(fx.peer.Resume(background, "x", value))
			fx.failIf(err != nil && !mayBeLost, "detached, and Resume returned: %v", err)
		}
	}
	fx.checkConsistency(fx.subject.trackedHandle)
	err := fx.subject.Err()
	lapsed := fx.mayHaveExpired()
	fx.failIf(fx.succeeded&releasesLock != 0 && !errors.Is(err, redlock.ErrReleased) && !mayBeLost && !swapped,
		"was released, and Err returned: %v", err)
	fx.failIf(fx.started&releasesLock == 0 && err != nil && !mayBeLost && !swapped && !lapsed,
		"the lock was lost without a fault")
	if fx.succeeded&forceUnlocks != 0 && fx.traits&(limitedLifetime|longLease) == 0 && !fx.hadOutage {
		notice := defaultTTL/3 + 300*ms
		if fx.traits&renewsImmediately != 0 && fx.state > 0 && fx.first.traits&fx.second.traits&mayLoseLock != 0 {
			notice = time.Until(fx.subject.Until()) // One node is repaired, as it missed that renewal, and one is down.
		}
		time.Sleep(notice)
		fx.failIf(fx.subject.held(), "ForceUnlock: the next renewal has not noticed it")
	}
	live := slices.DeleteFunc(append(slices.Clone(fx.others), fx.subject.trackedHandle), func(h trackedHandle) bool {
		return !h.held()
	})
	if len(live) > 0 && (fx.delay == beforeEachRenewal || fx.traits&limitedLifetime != 0) {
		time.Sleep(10 * defaultTTL)
	} else if len(live) > 0 {
		time.Sleep(defaultTTL * 6 / 5) // The lock survives this only if it is renewed.
	}
	for _, h := range live {
		fx.checkConsistency(h)
		fx.failIf(!h.held() && !mayBeLost && fx.traits&limitedLifetime == 0, "the lock was lost without a fault")
	}
	fx.failIf(fx.traits&limitedLifetime != 0 && fx.subject.held(), "the lock never expires")
}

// checkConsistency checks that the accessors of a handle agree with each other and with the nodes.
func (fx *pairFixture) checkConsistency(h trackedHandle) {
	err := h.Err()
	ctx := h.Context()
	left := time.Until(h.Until())
	fx.failIf((err == nil) != (ctx.Err() == nil), "Err is %v, the Context returned %v", err, context.Cause(ctx))
	fx.failIf(err != nil && !errors.Is(err, context.Cause(ctx)), "Err is %v, the Context returned %v", err, context.Cause(ctx))
	fx.failIf(err == nil && left <= 0 || errors.Is(err, redlock.ErrLost) && left > 0, "Err is %v, and Until says otherwise", err)
	fx.failIf(err != nil && !errors.Is(h.Reason(), context.Cause(ctx)), "Err is %v, and Reason %v", err, h.Reason())
	fx.failIf(h.Token() == 0 && fx.traits&unfenced == 0, "the token is 0")
	for _, lock := range h.locks() {
		nodeCount := 0
		for _, m := range fx.models {
			nodeCount += min(1, len(m.keysWithValuePrefix(lock.Value())))
		}
		fx.failIf(err == nil && nodeCount < 2 && fx.started&mayLoseLock == 0, "held, and on %d nodes", nodeCount)
	}
}

// unlockAllAndCheck unlocks every handle, and checks that the lock and all permits are available and no key is left.
func (fx *pairFixture) unlockAllAndCheck() {
	for _, m := range fx.models {
		m.setLoss(delivered)
	}
	var token uint64
	for _, h := range append(slices.Clone(fx.others), fx.subject.trackedHandle) {
		before := h.Err()
		var err error
		if h == fx.subject.trackedHandle {
			err = fx.unlock(background, fx.subject)
		} else {
			err = h.Unlock(background)
		}
		fx.failIf(err != nil && before == nil && fx.started&mayLoseLock == 0, "Unlock at the end: %v", err)
		if !h.permit {
			token = max(token, h.Token())
		}
	}
	if fx.traits&unlocksEarly != 0 || fx.started&^releasesLock != 0 {
		time.Sleep(20 * ms) // Some releases finish in the background.
	}
	if fx.repairMayBeBlocked(fx.started) {
		time.Sleep(500 * ms) // The node refuses new callers while it expects the repair to be retried (R12).
	}
	if fx.hadOutage {
		time.Sleep(2 * defaultTTL) // Keys that could not be released expire.
	}
	if fx.traits&hasMinHold != 0 {
		fx.checkMinHold()
	}
	if fx.closeFailed { // An operator removes the locks that Close could not release.
		_ = fx.peer.ForceUnlock(background, "x")
		_ = fx.peer.ForceUnlock(background, "y")
		_ = fx.peer.Semaphore("x", pairPermits).ForceUnlock(background)
	}
	h, err := fx.peer.TryLock(background, "x")
	fx.failIf(err != nil, "all is unlocked, and TryLock returned: %v", err)
	fx.failIf(err == nil && h.Token() <= token, "a later lock has a smaller token")
	all, err := multilock.Permits(fx.peer.Semaphore("x", pairPermits), pairPermits).TryLock(background)
	fx.failIf(err != nil, "all is unlocked, and for all permits TryLock returned: %v", err)
	_, _ = h.Unlock(background), all.Unlock(background)
	time.Sleep(time.Second)
	if fx.state > 0 {
		time.Sleep(2 * defaultTTL) // Keys expire on a node that missed the release.
	}
	for i, m := range fx.models {
		left := m.keysWithValuePrefix("")
		if i == 0 {
			left = slices.DeleteFunc(left, fx.unresponsiveNodeMayKeep)
		}
		fx.failIf(len(left) > 0, "left behind: %v", left)
	}
}

// unresponsiveNodeMayKeep reports whether a key may stay on the first node, since that node was unresponsive and nobody
// is left to release a long lock there. A closed Locker cannot. A detached lock has no holder, and ForceUnlock is never
// repeated.
func (fx *pairFixture) unresponsiveNodeMayKeep(key string) bool {
	if fx.traits&longLease == 0 || !fleetStates[fx.state].unresponsiveMinority {
		return false
	}
	detached := slices.ContainsFunc(fx.detached, func(value string) bool { return value != "" })
	return fx.started&closesLocker != 0 || key == "x" && detached && fx.succeeded&forceUnlocks != 0
}
