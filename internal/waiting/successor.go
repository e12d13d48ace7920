package waiting

import (
	"time"

	"github.com/quorumlock/redlock/node"
)

// Successor is the event that this Locker releases a permit. It returns the waiter that is to get it,
// or "" to let each node take its first.
//
// While permits are released one at a time, the nodes take the same waiter, in exact order. But they
// hear of the releases of different Lockers in different orders. If many are under way, each node
// would give a slot to another Locker, and none would have a majority. So a busy agent names the
// waiter. It does no harm if two agents name the same: its Locker serves its next call.
func (m *Machine) Successor(now time.Time, topic Topic, slot int) string {
	m.now = now
	a := m.agents[topic]
	if a == nil || a.state != standing || a.calls == 0 {
		return ""
	}
	if topic.Slots == 1 {
		return "" // The hand-overs of a single permit cannot overlap.
	}
	busy := a.busy()
	a.lastRelease = now
	if !busy {
		return ""
	}

	// The next poll must not leave before this release, which would have to wait for it.
	view := a.newestView()
	viewAge := now.Sub(view.sighting.began)
	a.pollBy(now.Add(max(3*a.grace()/2-viewAge, time.Millisecond)))
	if viewAge > 3*a.grace() {
		return ""
	}

	candidates := a.firstOfEachLocker(view, slot)
	for own := range a.foremost(&a.writers, 1) {
		if !own.polled || !a.enrolled {
			break // Nodes would hand it nothing, or it could not keep the token.
		}
		// The first places of the view have been served since, or will be in a moment.
		entry := own.entry()
		entry.Ticket -= uint64((viewAge + a.roundTrip).Microseconds())
		candidates = append(candidates, entry)
	}
	return a.nameOneOf(candidates)
}

// busy reports whether the Locker has released a permit so recently that hand-overs may overlap.
func (a *agent) busy() bool { return a.m.now.Sub(a.lastRelease) < 2*a.grace() }

// nameOneOf returns one of the earliest places, and notes that a permit is on its way to it. It
// returns "" if there is none, or if the earliest is that of a set, which is handed nothing.
//
// To take the very first would be wrong. All agents act on views that are some round trips old, so
// all would give every permit to the same Locker until it has far too many. A random delay of each
// ticket spreads them, and still gives the more to a Locker the further it has fallen behind.
func (a *agent) nameOneOf(candidates []node.QueueEntry) string {
	spread := uint64(min(5*a.roundTrip, overtakingBound).Microseconds()) + 1
	var earliest, chosen node.QueueEntry
	for _, p := range candidates {
		if earliest.Waiter == "" || p.Before(earliest) {
			earliest = p
		}
		p.Ticket += a.m.random.Uint64N(spread)
		if node.SetSize(p.Value()) == 0 && (chosen.Waiter == "" || p.Before(chosen)) {
			chosen = p
		}
	}
	if chosen.Waiter == "" || node.SetSize(earliest.Value()) > 0 {
		return ""
	}
	a.named[chosen.Waiter] = a.m.now
	return chosen.Waiter
}

// isNamed reports whether a hand-over to this waiter may be under way.
func (a *agent) isNamed(waiter string) bool {
	at, named := a.named[waiter]
	return named && a.m.now.Sub(at) < a.grace()
}

func (a *agent) newestView() *view {
	newest := &a.views[0]
	for i := range a.views {
		if a.views[i].sighting.began.After(newest.sighting.began) {
			newest = &a.views[i]
		}
	}
	return newest
}

// firstOfEachLocker returns the first place of each other Locker that can use a slot, and has not
// been named.
func (a *agent) firstOfEachLocker(v *view, slot int) (firsts []node.QueueEntry) {
	seen := make(map[string]bool)
	for _, other := range v.others {
		value := other.Value()
		locker := value[:min(len(value), node.LockerID)]
		room := node.Room(value)
		if !seen[locker] && (room == 0 || slot < room) && !a.isNamed(other.Waiter) {
			seen[locker] = true
			firsts = append(firsts, other)
		}
	}
	return firsts
}
