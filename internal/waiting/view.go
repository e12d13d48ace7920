package waiting

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// view is what an agent knows of one node: the last answer to a poll, and the offers since. An
// offer is a message that says that a key is free, and that it is the turn of one of the places.
type view struct {
	poll     int // the number of the poll
	sighting sighting

	free    []int             // slots
	shared  bool              // whether readers have the name
	others  []node.QueueEntry // the first places that are not this agent's
	expires time.Time         // when a held slot may expire; zero if none will

	offerClock uint64          // the node's time in the last offer; 0 if there was none since the poll
	offerHeard time.Time       // when that offer arrived
	offerPlace node.QueueEntry // the place that it was made to
	// writersUnknown says that an offer has shown the first other writer to be gone. A poll lists no
	// more than that one, so another may wait anywhere behind offerPlace.
	writersUnknown bool
}

// updateView takes the reply of node i to a poll.
func (a *agent) updateView(poll *Poll, i int, reply node.Reply) {
	v := &a.views[i]
	if poll.number < v.poll {
		return
	}
	if reply.Vote != quorum.Granted {
		if reply.Err != node.ErrWithdrawn {
			*v = view{poll: poll.number, sighting: v.sighting}
		}
		return
	}
	old := *v
	*v = view{
		poll:     poll.number,
		sighting: a.nextSighting(old.sighting, poll, reply),
		free:     slices.Clone(reply.Free),
		shared:   reply.Holder == node.ReadersHold,
		others:   a.othersAmong(reply.QueueEntries),
	}
	nameIsFree := a.topic.Slots == 0 && len(reply.Free) > 0
	if reply.Left >= 0 && !nameIsFree {
		v.expires = a.m.now.Add(reply.Left + time.Millisecond) // The time left was rounded down.
	}
	for slot, lastMissing := range a.triedSlots {
		if poll.number <= lastMissing {
			v.take(slot, false)
		}
	}

	// Offers come over another connection, and may overtake the answer to an earlier poll.
	if old.offerClock >= reply.Now && !old.offerHeard.Before(poll.began) {
		for _, slot := range old.free {
			v.offer(slot, old.offerPlace)
		}
	}
}

// othersAmong returns the places that are not the agent's. If one of its own should have left the
// queue, the node has missed that, and is told again.
func (a *agent) othersAmong(places []node.QueueEntry) (others []node.QueueEntry) {
	for _, entry := range places {
		p := a.m.places[node.Stem(entry.Value())]
		switch {
		case p == nil || p.agent != a:
			others = append(others, entry)
		case !p.entered || p.waiter != entry.Waiter:
			a.leaveAgain(entry.Waiter)
		}
	}
	return others
}

func (a *agent) leaveAgain(waiter string) {
	if !slices.Contains(a.leaving, waiter) {
		a.leaving = append(a.leaving, waiter)
	}
	a.pollBy(a.m.now.Add(a.grace()))
}

// offered takes the offer of node i to a place.
func (a *agent) offered(i int, p *place, msg node.Message) {
	v := &a.views[i]
	slot, known := a.topic.slotOf(msg.Key)
	switch {
	case msg.At < v.sighting.clock:
		return // The node has answered a poll since.
	case !known || !p.entered:
		// Older clients do not always name the slot. A place that has left passes the offer on.
		a.wakeOthers = true
		if !p.entered {
			a.leaveAgain(p.waiter)
		}
		a.pollNow()
		return
	case a.triedSlots[slot] == underWay || a.triedSlots[wholeTopic] == underWay:
		return // A poll follows the attempt.
	}
	if v.offerClock == 0 {
		v.free = nil // What the poll found may have gone to others since.
	}
	v.offerClock = msg.At
	v.offerHeard = a.m.now
	v.offer(slot, p.entry())
	a.serve()

	switch {
	case a.topic.Slots > 0 && slices.ContainsFunc(a.freeSlots(), a.isNewlyFree):
		// Each release tells only the first waiter, which is not to take them all. Only news is
		// passed on: the poll causes offers too, and agents would answer each other without end.
		a.wakeOthers = true
		a.pollNow()
	case v.writersUnknown && !p.inLine() && a.readers.first() != nil:
		a.pollNow()
	case p.inLine() && p.prospect != canTake:
		a.pollBy(a.m.now.Add(a.grace())) // The offers of the other nodes may be lost.
	}
}

func (a *agent) isNewlyFree(slot int) bool { return !slices.Contains(a.leftFree, slot) }

// offer notes that a slot is free, and that nobody who can use it waits before this place.
func (v *view) offer(slot int, to node.QueueEntry) {
	if at, found := slices.BinarySearch(v.free, slot); !found {
		v.free = slices.Insert(v.free, at, slot)
	}
	v.offerPlace = to
	for len(v.others) > 0 && v.others[0].Before(to) {
		v.writersUnknown = v.writersUnknown || !node.Reader(v.others[0].Value())
		v.others = v.others[1:]
	}
}

// take notes that an own call is about to take a slot, or to share the name. After a reader the name
// stays open to other readers.
func (v *view) take(slot int, reads bool) {
	v.shared = reads && v.open()
	if slot == wholeTopic {
		v.free = nil
	} else {
		v.free = slices.DeleteFunc(v.free, func(free int) bool { return free == slot })
	}
}

// open reports whether a reader could get the name.
func (v *view) open() bool { return v.shared || len(v.free) > 0 }

// slotsAhead is how many slots the others before a place need. A reader does not wait for readers.
func (v *view) slotsAhead(p *place) (slots int) {
	if p.call.Kind == Reader && v.writersUnknown && v.offerPlace.Before(p.entry()) {
		return 1
	}
	for _, other := range v.others {
		if !other.Before(p.entry()) {
			break
		}
		if p.call.Kind != Reader || !node.Reader(other.Value()) {
			slots += max(1, node.SetSize(other.Value()))
		}
	}
	return slots
}

func (a *agent) countViews(is func(*view) bool) (n int) {
	for i := range a.views {
		if is(&a.views[i]) {
			n++
		}
	}
	return n
}

// nextExpiry is when so many keys may have expired that something is free on a majority.
func (a *agent) nextExpiry() (at time.Time, known bool) {
	missing := a.m.majority()
	if a.topic.Slots == 0 {
		missing -= a.countViews(func(v *view) bool { return len(v.free) > 0 })
	}
	var expiries []time.Time
	for _, v := range a.views {
		if v.expires.After(a.m.now) {
			expiries = append(expiries, v.expires)
		}
	}
	if missing < 1 || missing > len(expiries) {
		return time.Time{}, false
	}
	slices.SortFunc(expiries, time.Time.Compare)
	return expiries[missing-1], true
}
