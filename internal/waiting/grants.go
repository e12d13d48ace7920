package waiting

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/node"
)

// A holder hands its key over when it unlocks: each node replaces the holder's value by a new one
// and tells the waiter's Locker. If a majority does so, that Locker has the lock. These grants are
// as good as those of a round, since they are made under the same guard and with tokens.
//
// Two things keep this safe:
//
//   - A value is given out once. Its stem names the place that it was meant for, and that place
//     remembers it. A message about a place that is forgotten makes no grant.
//   - Validity does not count from the arrival of a message, which may be late: see validity.go.

// Grant is a key that a majority of the nodes has handed over.
type Grant struct {
	Key, Value string
	// Nodes has what each node has said.
	Nodes []NodeGrant
	// Since is when the validity begins. The keys of a majority live for a TTL from then on. It is
	// zero if that is not known, and Fits is then false.
	Since time.Time
	// Fits says that the grant can be the call's lock as it is. Otherwise the call must replace
	// the value in a round, which gives it a TTL, a text and a token of its own.
	Fits bool
}

// NodeGrant is what one node has said about a Grant.
type NodeGrant struct {
	Told  bool // whether it has sent its message
	Token uint64
	Next  string // the waiter that comes next, or ""

	found bool // whether a poll has found the value there
	since time.Time
	clock uint64 // the node's time in its message
	rival uint64 // see node.Message
}

// grant is a Grant from the first word of a node until it is given out or given back.
type grant struct {
	Grant
	place     *place // that it was meant for
	settled   bool
	givenBack bool
	timer     timer // ends the wait for a majority
}

// granted takes the message of node i that it has handed a key over. It returns false if the
// value is settled or of no use. That value is then a lock already, or must be released on this node.
func (a *agent) granted(i int, named *place, msg node.Message) bool {
	g := a.openGrant(named, node.Entry{Key: msg.Key, Value: msg.Value})
	if g == nil {
		if old := named.grants[msg.Value]; old == nil || old.givenBack {
			a.m.strayGrant(msg.Key)
		}
		return false
	}
	if g.Nodes[i].Told {
		return true
	}
	g.Nodes[i] = NodeGrant{
		Told:  true,
		Token: msg.Token,
		Next:  msg.Next,
		since: a.grantedSince(a.views[i].sighting, named, msg),
		clock: msg.At,
		rival: msg.Rival,
	}
	if g.told() >= a.m.majority() || a.m.closed {
		a.giveOut(g)
	}
	return true
}

// strayGrant is for a hand-over that serves no call. The node has still taken the first place of the
// agent out of its queue.
func (m *Machine) strayGrant(key string) {
	topics := []Topic{{Key: key}}
	if family, _, isSlot := node.ParseSlot(key); isSlot {
		for topic := range m.agents {
			if topic.Key == family && topic.Slots > 0 {
				topics = append(topics, topic)
			}
		}
		slices.SortFunc(topics, func(a, b Topic) int { return a.Slots - b.Slots }) // so that a simulation replays
	}
	for _, topic := range topics {
		if m.Waits(topic) {
			m.agents[topic].pollSoon()
		}
	}
}

// foundHanded takes the grants that a poll has found on node i. Their messages may be on their way,
// or lost.
func (a *agent) foundHanded(i int, handed []node.Entry) {
	for _, entry := range handed {
		p := a.m.places[node.Stem(entry.Value)]
		if p == nil || p.agent != a {
			continue
		}
		if g := a.openGrant(p, entry); g != nil {
			g.Nodes[i].found = true
		}
	}
}

// noteSuccessor takes a message about who waits for a key that is being handed over.
func (p *place) noteSuccessor(i int, msg node.Message) bool {
	g := p.grants[msg.Value]
	if g == nil || g.settled {
		return false
	}
	g.Nodes[i].Next = msg.Next
	return true
}

// openGrant returns the grant of a value, which it makes if need be. It returns nil if that is
// settled, or is about another key: older clients have one queue for a name with braces and the same
// name without, and may hand over either.
func (a *agent) openGrant(p *place, entry node.Entry) *grant {
	if g := p.grants[entry.Value]; g != nil {
		if g.settled || g.Key != entry.Key {
			return nil
		}
		return g
	}
	if _, ours := a.topic.slotOf(entry.Key); !ours {
		return nil
	}
	g := &grant{Grant: Grant{Key: entry.Key, Value: entry.Value, Nodes: make([]NodeGrant, a.m.cfg.Nodes)}, place: p}
	g.timer.fire = func() { a.giveOut(g) }
	a.m.timers.set(&g.timer, a.m.now.Add(a.patienceForGrant()))
	if p.grants == nil {
		p.grants = make(map[string]*grant)
	}
	p.grants[entry.Value] = g
	a.openGrants = append(a.openGrants, g)
	return g
}

// patienceForGrant is how long the grants of a minority are kept. A busy agent waits longer. Its
// hand-overs are named and seldom split, and under load it would give back many that are only late.
func (a *agent) patienceForGrant() time.Duration {
	if a.busy() {
		return min(2*a.grace(), a.m.cfg.NodeTimeout)
	}
	return a.grace()
}

// told is how many nodes have sent their message.
func (g *grant) told() int { return g.count(func(n NodeGrant) bool { return n.Told }) }

func (g *grant) count(is func(NodeGrant) bool) (n int) {
	for _, each := range g.Nodes {
		if is(each) {
			n++
		}
	}
	return n
}

// giveOut wakes the call that is to have a grant. If there is none, or too few nodes have the
// value, it gives the grant back.
//
// A node on which only a poll has found the value counts here, but never toward Fits. The call then
// replaces the value in a round, which is safe whatever has become of it.
func (a *agent) giveOut(g *grant) {
	p := a.recipient(g)
	if p == nil || g.count(func(n NodeGrant) bool { return n.Told || n.found }) < a.m.majority() {
		a.giveBack(g)
		return
	}
	var since []time.Time
	for _, n := range g.Nodes {
		if n.Told {
			since = append(since, n.since)
		}
	}
	if len(since) >= a.m.majority() {
		slices.SortFunc(since, time.Time.Compare)
		g.Since = since[len(since)-a.m.majority()]
		g.Fits = !g.Since.IsZero() && a.fits(g, p)
	}

	// A hand-over takes the agent's first place out of the queues. If a poll has put it back, it draws
	// the next hand-over of a name too, which serves the next call or is passed on.
	p.canLeaveLater = !a.mayHaveReentered(g) || a.topic.Slots == 0 && a.calls > 1
	a.settle(g)

	slot := wholeTopic
	if a.topic.Slots > 0 {
		slot, _ = a.topic.slotOf(g.Key)
	}
	a.m.attempt(Wakeup{Call: p.call, Reason: Handed, Grant: &g.Grant}, slot)
	if g.place.inLine() && !p.entered {
		a.pollSoon() // The hand-over has taken another place out of the queues.
	}
}

// recipient returns the place that is to have a grant, or nil. That is the first in line, even if
// the grant was meant for another: under overload, that one has mostly just given up.
func (a *agent) recipient(g *grant) *place {
	if a.isAttempted(g.Key) {
		return nil // A poll follows the round: see lost and holdsOthersUp.
	}
	for p := range a.writers.all {
		if p != g.place && a.isNamed(p.waiter) {
			continue // Another permit is on its way to it.
		}
		if a.timeLeft(p) <= 0 {
			continue // Its place has lapsed, so the nodes have removed that of a later call.
		}
		reader := a.readers.first()
		if p.call.Kind == Set || reader != nil && reader.before(p) || a.overtakesRival(g, p) {
			return nil
		}
		return p
	}
	return nil
}

// isAttempted reports whether an own round for a key is under way.
func (a *agent) isAttempted(key string) bool {
	slot, _ := a.topic.slotOf(key)
	return a.triedSlots[slot] == underWay || a.triedSlots[wholeTopic] == underWay
}

// overtakingBound is how much later than a waiter of another Locker a call may have come, and still
// be handed a key before it. Round trips are added, since a place outlives its hand-over by a few.
const overtakingBound = 50 * time.Millisecond

// overtakesRival reports whether a waiter of another Locker has a better right to a grant.
func (a *agent) overtakesRival(g *grant, p *place) bool {
	bound := overtakingBound + 8*a.roundTrip
	if p.call.Fair && !g.place.inLine() && !a.busy() {
		bound = 0
	}
	a.m.clocks.updateTicket(p.call, a.m.now)
	objections := g.count(func(n NodeGrant) bool {
		return n.rival > 0 && n.rival+uint64(bound.Microseconds()) < p.call.ticket
	})
	return objections >= a.m.majority()
}

// fits reports whether a grant has the TTL, the text and the token that a call needs.
func (a *agent) fits(g *grant, p *place) bool {
	if g.place.call.TTL != p.call.TTL || g.place.call.Kind != Single || holderText(g.Value) != holderText(p.value) {
		return false
	}
	if a.topic.Slots == 0 {
		return true
	}
	// The token of a permit may be the proposal of the last holder, whatever the counters were. It
	// must exceed those of all permits from before the call began. One node is enough, since the lock
	// gets the largest token of all. (R15)
	aboveFloor := g.count(func(n NodeGrant) bool { return n.Token > p.tokenFloor })
	return p.hasFloor && (p.tokenFloor == 0 || aboveFloor > 0)
}

func holderText(value string) string {
	_, text, _ := strings.Cut(value, ":")
	return text
}

// mayHaveReentered reports whether a poll may have put a place back after a hand-over removed it.
func (a *agent) mayHaveReentered(g *grant) bool {
	for i, n := range g.Nodes {
		if n.Told && a.views[i].sighting.clock >= n.clock {
			return true
		}
	}
	return a.pollState == sent
}

// giveBack has a grant released, or handed to the next waiter.
func (a *agent) giveBack(g *grant) {
	a.settle(g)
	g.givenBack = true

	// A key that is passed on during an own round would come back for the next own place, again and again.
	passOn := g.told() >= a.m.majority() && !a.isAttempted(g.Key)
	returned := Return{Topic: a.topic, Grant: &g.Grant, PassOn: passOn}
	if returned.PassOn && a.busy() {
		slot, _ := a.topic.slotOf(g.Key)
		returned.Next = a.nameOneOf(a.firstOfEachLocker(a.newestView(), slot))
	}
	a.m.effects.Returns = append(a.m.effects.Returns, returned)
	if a.calls > 0 {
		a.pollSoon() // The hand-over has taken a place out of the queues.
	} else {
		a.windDown(a.m.now.Add(a.grace()))
	}
}

func (a *agent) settle(g *grant) {
	g.settled = true
	a.m.timers.stop(&g.timer)
	a.openGrants = slices.DeleteFunc(a.openGrants, func(open *grant) bool { return open == g })

	// An older client hands over the very value of the place. That value is used up now.
	p := g.place
	delete(a.named, p.waiter)
	if g.Value == p.value {
		a.leaveQueues(p)
		rest := p.value[node.StemLength+node.SuffixLength:]
		p.setValue(node.Stem(p.value) + a.m.cfg.NewSuffix() + rest)
	}
}
