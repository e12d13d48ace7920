package compatibility_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/test/require"
)

const (
	// timeToQueue is the time that a blocked Lock call gets to join the nodes' wait queues.
	timeToQueue = 150 * time.Millisecond
	// maxAcquireDelay is shorter than the TTL, so a waiter that acquires the lock this quickly did not rely on expiry.
	maxAcquireDelay = 7 * time.Second
	// maxTurns limits how often the lock may change hands before both clients have received a handoff. An overloaded
	// machine may delay a waiter until the lock is already free, but not every time.
	maxTurns = 20
)

// scenario is an interaction of two clients on one lock name. It runs twice, with the release in either role.
type scenario struct {
	title string
	run   func(first, second *process, name string)
}

var scenarios = []scenario{
	{"exclusive locks", handOffBothWays(exclusive)},
	{"fair locks", handOffBothWays(lockKind{method: "Fair"})},
	{"a lease and a reentrant lock", takeTurns(lease(10*time.Second), lockKind{method: "Reentrant"})},
	{"a reader and a writer", takeTurns(shared, exclusive)},
	{"a downgraded lock and a writer", takeTurns(lockKind{method: "Downgraded"}, exclusive)},
	{"the only permit", takeTurns(permitOf(1), permitOf(1))},
	{"a multi-lock and one of its names", takeTurns(multiLock, exclusive)},
	{"multi-locks", takeTurns(multiLock, multiLock)},
	{"two readers", holdTogether(shared, shared, exclusive)},
	{"two permits", holdTogether(permitOf(2), permitOf(2), permitOf(2))},
	{"a detached lock", detachAndResume},
	{"a custom TTL", takeTurns(customTTL(9*time.Second), exclusive)},
	{"several permits and one permit", takeTurns(multiPermitOf(3), permitOf(3))},
	{"leaders", handOffBothWays(leadership)},
	{"a MinHold", waitOutMinHold},
	{"long locks", takeTurns(lease(time.Hour), customTTL(time.Minute))},
	{"more than 100 permits", holdTogether(multiPermitOf(101), permitOf(101), permitOf(101))},
}

// An application is upgraded one process at a time, so old and current clients share their nodes for a while. Every
// scenario must work between them.
func testSharing(t *testing.T, f fixture) {
	settings := Settings{URLs: f.urls}
	mustCall[Nothing](f.old.start(t, settings), "Bootstrap", Nothing{})
	for _, s := range scenarios {
		for _, roles := range [][2]version{{f.old, thisTree}, {thisTree, f.old}} {
			title := s.title + ", " + roles[0].name + " first"
			t.Run(title, func(t *testing.T) {
				s.run(roles[0].start(t, settings), roles[1].start(t, settings), allowedPrefix+strings.ReplaceAll(title, " ", "-"))
			})
		}
	}
	t.Run("a missed deadline", func(t *testing.T) { testMissedDeadline(t, f) })
}

// A current client that misses a deadline notifies the other waiters. The release must keep waiting as usual.
func testMissedDeadline(t *testing.T, f fixture) {
	const name = allowedPrefix + "missed-deadline"
	holder := thisTree.start(t, Settings{URLs: f.urls})
	held := holder.mustLock(exclusive, name)
	waiter := f.old.start(t, Settings{URLs: f.urls})
	waiting := waiter.startLock(exclusive, name)

	impatient, err := groups.Open(f.urls)
	require.NoError(t, err)
	defer impatient.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*timeToQueue)
	defer cancel()
	_, err = impatient.For(name).Lock(ctx, name)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	time.Sleep(timeToQueue)

	require.Equal(t, "the waiter has returned", waiting.hasReturned(), false)
	holder.mustUnlock(name)
	assertTokenIncreases(t, held.Token, waiting.waitForResult().Token)
	waiter.mustUnlock(name)
}

// A Fair call of the release queues immediately, whereas one of this tree makes an attempt first. They must still be
// served in arrival order.
func testFairOrder(t *testing.T, f fixture) {
	settings := Settings{URLs: f.urls}
	holder := f.old.start(t, settings)
	mustCall[Nothing](holder, "Bootstrap", Nothing{})
	for _, kind := range []lockKind{{method: "Fair"}, {method: "FairPermit", permits: 1}} {
		name := kind.method
		holder.mustLock(kind, name)
		var waiting []*pendingCall[Grant]
		for _, v := range []version{thisTree, f.old, thisTree, f.old} {
			waiting = append(waiting, v.start(t, settings).startLock(kind, name))
			time.Sleep(3 * timeToQueue) // A new process must also connect and subscribe.
		}
		holder.mustUnlock(name)
		for i, next := range waiting {
			require.Eventually(t, maxAcquireDelay, name+": a waiter acquires", func() bool {
				return slices.ContainsFunc(waiting[i:], (*pendingCall[Grant]).hasReturned)
			})
			if !next.hasReturned() {
				t.Fatalf("%s: waiter %d (%s) was overtaken", name, i, next.process.name)
			}
			next.waitForResult()
			next.process.mustUnlock(name)
		}
	}
}

// An application may be rolled back, so the release must work on nodes that this tree has bootstrapped.
func testRollback(t *testing.T, f fixture) {
	settings := Settings{URLs: f.urls}
	current := thisTree.start(t, settings)
	mustCall[Nothing](current, "Bootstrap", Nothing{})
	handOffBothWays(exclusive)(current, f.old.start(t, settings), "name")
}

// contender is a client with the kind of lock that it asks for.
type contender struct {
	*process
	kind lockKind
}

// mustTransferLock checks that waiter is blocked while holder has the lock, and acquires it promptly and with a higher
// token after holder unlocks. It returns the waiter's grant.
func mustTransferLock(holder, waiter contender, name string, held Grant) Grant {
	t := holder.t
	t.Helper()
	waiter.requireRefused(waiter.kind, name)
	waiting := waiter.startLock(waiter.kind, name)
	time.Sleep(timeToQueue)
	holder.mustExtend(name)
	if waiting.hasReturned() {
		t.Fatalf("two holders: %s has %+v, and %s is granted %+v", holder.name, held, waiter.name, waiting.waitForResult())
	}

	released := time.Now()
	holder.mustUnlock(name)
	next := waiting.waitForResult()
	if waited := time.Since(released); waited > maxAcquireDelay {
		t.Errorf("%s acquired the lock only %v after %s released it", waiter.name, waited, holder.name)
	}
	assertTokenIncreases(t, held.Token, next.Token)
	return next
}

// takeTurns returns a scenario that passes a lock back and forth between two mutually exclusive kinds.
func takeTurns(firstKind, secondKind lockKind) func(first, second *process, name string) {
	return func(first, second *process, name string) {
		a, b := contender{first, firstKind}, contender{second, secondKind}
		held := a.mustLock(a.kind, name)
		held = mustTransferLock(a, b, name, held)
		mustTransferLock(b, a, name, held)
		a.mustUnlock(name)
	}
}

// handOffBothWays is like takeTurns, but continues until each client has received the lock by a direct handoff.
func handOffBothWays(k lockKind) func(first, second *process, name string) {
	return func(first, second *process, name string) {
		a, b := contender{first, k}, contender{second, k}
		held := a.mustLock(k, name)
		for turns := 0; a.handoffs() == 0 || b.handoffs() == 0; turns += 2 {
			if turns == maxTurns {
				a.t.Fatalf("in %d turns, %s was handed the lock %d times, and %s %d times", turns, a.name, a.handoffs(), b.name, b.handoffs())
			}
			held = mustTransferLock(a, b, name, held)
			held = mustTransferLock(b, a, name, held)
		}
		a.mustUnlock(name)
	}
}

func (p contender) handoffs() int64 { return mustCall[int64](p.process, "Handoffs", Nothing{}) }

// holdTogether returns a scenario in which both clients hold the lock concurrently, and neither can acquire it as the
// excluded kind.
func holdTogether(firstKind, secondKind, excluded lockKind) func(first, second *process, name string) {
	return func(first, second *process, name string) {
		first.mustLock(firstKind, name)
		second.mustLock(secondKind, name)
		first.requireRefused(excluded, name)
		second.requireRefused(excluded, name)
		first.mustExtend(name)
		first.mustUnlock(name)
		second.mustExtend(name) // The first client's unlock must not affect the second client.
		second.mustUnlock(name)
	}
}

// detachAndResume checks that the second client can resume a lock that the first has detached.
func detachAndResume(first, second *process, name string) {
	detached := first.mustLock(exclusive, name)
	value := mustCall[string](first, "Detach", name)
	second.requireRefused(exclusive, name)

	resumed := mustCall[Grant](second, "Resume", Request{Name: name, Value: value})
	assertTokenIncreases(first.t, detached.Token, resumed.Token)
	mustTransferLock(contender{second, exclusive}, contender{first, exclusive}, name, resumed)
	first.mustUnlock(name)
}

// waitOutMinHold checks that an early unlock does not admit the second client before the MinHold has passed.
func waitOutMinHold(first, second *process, name string) {
	const duration = 2 * time.Second
	began := time.Now()
	held := first.mustLock(minHold(duration), name)
	waiting := second.startLock(exclusive, name)
	time.Sleep(timeToQueue)
	first.mustUnlock(name)

	next := waiting.waitForResult()
	if waited := time.Since(began); waited < duration {
		first.t.Errorf("%s acquired the lock %v after %s acquired it with a MinHold of %v", second.name, waited, first.name, duration)
	}
	assertTokenIncreases(first.t, held.Token, next.Token)
	second.mustUnlock(name)
}
