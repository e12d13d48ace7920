package compatibility_test

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/compatibility"
)

const (
	// timeToQueue lets a call that waits reach the queues of the nodes.
	timeToQueue = 150 * time.Millisecond
	// promptly is below the TTL, so a waiter that gets its lock in this time was not served by an expiry.
	promptly = 7 * time.Second
	// maxTurns limits the turns that may pass until each side was handed the lock. A busy machine may delay a
	// waiter until the name is free, but not every time.
	maxTurns = 20
)

// scene is something that two clients do with one name. It is played twice, with the release in either role.
type scene struct {
	title string
	// since is the first release that has all that the scene needs, or "" for all.
	since compatibility.Release
	play  func(first, second *process, name string)
}

var scenes = []scene{
	{"exclusive locks", "", handToEachOther(exclusive)},
	{"fair locks", "", handToEachOther(kind{method: "Fair"})},
	{"a lease and a reentrant lock", "", takeTurns(lease(10*time.Second), kind{method: "Reentrant"})},
	{"a reader and a writer", "", takeTurns(shared, exclusive)},
	{"a downgraded lock and a writer", "", takeTurns(kind{method: "Downgraded"}, exclusive)},
	{"the only permit", "", takeTurns(permitOf(1), permitOf(1))},
	{"a set and one of its names", "", takeTurns(set, exclusive)},
	{"sets", "", takeTurns(set, set)},
	{"two readers", "", holdTogether(shared, shared, exclusive)},
	{"two permits", "", holdTogether(permitOf(2), permitOf(2), permitOf(2))},
	{"a detached lock", "", passOnByValue},
	{"a TTL of its own", "965958b", takeTurns(ownTTL(9*time.Second), exclusive)},
	{"a set of permits and a permit", "965958b", takeTurns(permitSetOf(3), permitOf(3))},
	{"leaders", "965958b", handToEachOther(leading)},
	{"a MinHold", "cf9e098", waitOutMinHold},
	{"long locks", "85c2d61", takeTurns(lease(time.Hour), ownTTL(time.Minute))},
	{"more than 100 permits", "85c2d61", holdTogether(permitSetOf(101), permitOf(101), permitOf(101))},
}

// A program is upgraded one process at a time, so clients of a release and of this tree share their nodes for a while.
func testSharing(t *testing.T, b bed) {
	settings := Settings{URLs: b.urls}
	call[Nothing](b.old.start(t, settings), "Bootstrap", Nothing{})
	for _, s := range scenes {
		if !b.release.Includes(s.since) {
			continue
		}
		for _, roles := range [][2]version{{b.old, thisTree}, {thisTree, b.old}} {
			title := s.title + ", " + roles[0].name + " first"
			t.Run(title, func(t *testing.T) {
				s.play(roles[0].start(t, settings), roles[1].start(t, settings), allowedPrefix+strings.ReplaceAll(title, " ", "-"))
			})
		}
	}
}

// A program may be rolled back after this tree has prepared new nodes.
func testRollBack(t *testing.T, b bed) {
	settings := Settings{URLs: b.urls}
	current := thisTree.start(t, settings)
	call[Nothing](current, "Bootstrap", Nothing{})
	handToEachOther(exclusive)(current, b.old.start(t, settings), "name")
}

// party is a client with the kind of lock that it asks for.
type party struct {
	*process
	kind kind
}

// passTurn lets the rival wait for the name while the holder extends and releases it. It returns the rival's grant.
func passTurn(holder, rival party, name string, held Grant) Grant {
	t := holder.t
	t.Helper()
	rival.wantRefused(rival.kind, name)
	waiting := rival.beginToWait(rival.kind, name)
	time.Sleep(timeToQueue)
	holder.extend(name)
	if waiting.hasReturned() {
		t.Fatalf("two holders: %s has %+v, and %s is granted %+v", holder.name, held, rival.name, waiting.await())
	}

	released := time.Now()
	holder.unlock(name)
	next := waiting.await()
	if waited := time.Since(released); waited > promptly {
		t.Errorf("%s gets the name only %v after %s has released it", rival.name, waited, holder.name)
	}
	wantRising(t, held.Token, next.Token)
	return next
}

// takeTurns passes a name back and forth between two kinds that exclude each other.
func takeTurns(firstKind, secondKind kind) func(first, second *process, name string) {
	return func(first, second *process, name string) {
		a, b := party{first, firstKind}, party{second, secondKind}
		held := a.take(a.kind, name)
		held = passTurn(a, b, name, held)
		passTurn(b, a, name, held)
		a.unlock(name)
	}
}

// handToEachOther is like takeTurns, and each client must get the lock from the other without a round of its own.
func handToEachOther(k kind) func(first, second *process, name string) {
	return func(first, second *process, name string) {
		a, b := party{first, k}, party{second, k}
		held := a.take(k, name)
		for turns := 0; a.handOvers() == 0 || b.handOvers() == 0; turns += 2 {
			if turns == maxTurns {
				a.t.Fatalf("in %d turns, %s was handed the lock %d times, and %s %d times", turns, a.name, a.handOvers(), b.name, b.handOvers())
			}
			held = passTurn(a, b, name, held)
			held = passTurn(b, a, name, held)
		}
		a.unlock(name)
	}
}

func (p party) handOvers() int64 { return call[int64](p.process, "HandOvers", Nothing{}) }

// holdTogether lets both clients hold a name at once, which leaves no room for the excluded kind.
func holdTogether(firstKind, secondKind, excluded kind) func(first, second *process, name string) {
	return func(first, second *process, name string) {
		first.take(firstKind, name)
		second.take(secondKind, name)
		first.wantRefused(excluded, name)
		second.wantRefused(excluded, name)
		first.extend(name)
		first.unlock(name)
		second.extend(name) // The release of the other must have left this one alone.
		second.unlock(name)
	}
}

func passOnByValue(first, second *process, name string) {
	detached := first.take(exclusive, name)
	value := call[string](first, "Detach", name)
	second.wantRefused(exclusive, name)

	resumed := call[Grant](second, "Resume", Request{Name: name, Value: value})
	wantRising(first.t, detached.Token, resumed.Token)
	passTurn(party{second, exclusive}, party{first, exclusive}, name, resumed)
	first.unlock(name)
}

func waitOutMinHold(first, second *process, name string) {
	const duration = 2 * time.Second
	began := time.Now()
	held := first.take(minHold(duration), name)
	waiting := second.beginToWait(exclusive, name)
	time.Sleep(timeToQueue)
	first.unlock(name)

	next := waiting.await()
	if waited := time.Since(began); waited < duration {
		first.t.Errorf("%s gets the name %v after %s took it with a MinHold of %v", second.name, waited, first.name, duration)
	}
	wantRising(first.t, held.Token, next.Token)
	second.unlock(name)
}
