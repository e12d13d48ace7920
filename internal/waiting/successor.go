package waiting

import (
	"time"

	"github.com/quorumlock/redlock/node"
)

// Successor returns the waiter that is to get a permit which this Locker releases, or "" to let
// each node take its first.
//
// Nodes hear of the releases of different Lockers in different orders. If many are under way, they
// would give each slot to different Lockers, and none would have a majority. So an agent names the
// waiter. It prefers its own calls, unless another came some round trips earlier: other agents name
// from the same queue at the same time, and only the own calls are not named twice.
func (m *Machine) Successor(now time.Time, topic Topic, slot int) string {
	m.now = now
	a := m.agents[topic]
	if a == nil || a.state != standing {
		return ""
	}
	view := a.newestView()
	if now.Sub(view.lookBegan) > a.grace() {
		return "" // Little happens here, and the nodes know better who waits by now.
	}
	own := a.firstUnnamed()
	other := a.firstOtherUnnamed(view, slot)
	ownFirst := own != nil && (other.Waiter == "" || own.call.ticket <= other.Ticket+a.preference(own))
	switch {
	case ownFirst && own.looked && own.call.Kind == Single:
		a.named[own.waiter] = now
		return own.waiter
	case ownFirst || other.Waiter == "" || node.SetSize(other.Value()) > 0:
		return ""
	}
	a.named[other.Waiter] = now
	return other.Waiter
}

// preference is by how many µs an own call may have come later, and still be named first.
func (a *agent) preference(p *place) uint64 {
	if p.call.Fair {
		return 0
	}
	return uint64(max(3*a.roundTrip, 2*time.Millisecond).Microseconds())
}

// isNamed reports whether a hand-over to this waiter may be under way.
func (a *agent) isNamed(waiter string) bool {
	at, named := a.named[waiter]
	return named && a.m.now.Sub(at) < a.grace()
}

func (a *agent) firstUnnamed() *place {
	for p := range a.foremost(&a.writers, 1) {
		return p
	}
	return nil
}

func (a *agent) newestView() *view {
	newest := &a.views[0]
	for i := range a.views {
		if a.views[i].lookBegan.After(newest.lookBegan) {
			newest = &a.views[i]
		}
	}
	return newest
}

// firstOtherUnnamed returns the first place of another agent that can use a slot, or the zero Place.
func (a *agent) firstOtherUnnamed(v *view, slot int) node.Place {
	for _, other := range v.others {
		room := node.Room(other.Value())
		if (room == 0 || slot < room) && !a.isNamed(other.Waiter) {
			return other
		}
	}
	return node.Place{}
}
