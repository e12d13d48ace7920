package waiting

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
)

// judge checks the promises of the Machine in every run. It knows what happens in the world, and
// reads nothing from within a Machine until the end.
type judge struct {
	w *world
	// harm is the worst disturbance so far.
	harm harm
	// lostGrant is true if a message about a hand-over was lost.
	lostGrant bool
	// strangerLeaves is when the last key or queue entry expires that no Locker of the world owns.
	strangerLeaves time.Time
	// fates records whether each granted value was given out or given back.
	fates map[node.Entry]string
	// highestToken holds the highest token that any lock has had at each topic.
	highestToken map[Topic]uint64

	// quietSince is the time of the last progress or disturbance.
	quietSince time.Time
	// events counts the events since quietSince.
	events int
	// polls counts the polls of each Locker since quietSince.
	polls map[*locker]int
}

// record is what the judge knows about a call.
type record struct {
	// blocked is true once the call has had its Blocked wake-up.
	blocked bool
	// woken is true from any other wake-up until the call reports AttemptFailed.
	woken bool
	// tokenFloor is the highest token of a lock that was held before the call began.
	tokenFloor uint64
	// behind lists the calls that this call must not overtake.
	behind []*caller
}

// harm is how bad a disturbance is. The worse it is, the less is promised.
type harm int

const (
	none     harm = iota
	reorders      // Events are reordered, or a call gives up.
	delays        // Something takes longer than an agent waits for it.
	loses         // A request, a reply or a message is lost.
	cutsOff       // A Locker reaches no majority.
)

func newJudge(w *world) judge {
	return judge{
		w:            w,
		quietSince:   w.now,
		fates:        make(map[node.Entry]string),
		highestToken: make(map[Topic]uint64),
		polls:        make(map[*locker]int),
	}
}

func (j *judge) progress() {
	j.quietSince = j.w.now
	j.events = 0
	clear(j.polls)
}

func (j *judge) disturbed(harm harm) {
	j.harm = max(j.harm, harm)
	j.progress()
}

func (j *judge) strangerStays(d time.Duration) {
	if leaves := j.w.now.Add(d); leaves.After(j.strangerLeaves) {
		j.strangerLeaves = leaves
	}
}

func (j *judge) lostMessage(msg node.Message) {
	j.lostGrant = j.lostGrant || msg.Kind == node.Granted
}

// beforeEvent checks that the run gets somewhere.
func (j *judge) beforeEvent() {
	w := j.w
	j.events++
	if j.events > 20_000 {
		w.fail("the run does not end")
	}
	quiet := min(w.now.Sub(j.quietSince), w.now.Sub(j.strangerLeaves))
	if quiet <= shortestPatience || j.faultsLast() {
		return
	}
	for _, c := range w.callers {
		if c.waits() && quiet > j.patience(c) && j.couldBeServed(c) {
			w.fail("%s has waited for %v although nothing is in its way", c.name, quiet)
		}
	}
}

// shortestPatience covers a split hand-over, which an agent keeps for up to a node timeout. It is too
// short for a call that is only served by a periodic poll.
const shortestPatience = 2 * nodeTimeout

// patience is how long a call may wait for something that nobody holds.
func (j *judge) patience(c *caller) time.Duration {
	switch {
	case j.lostGrant:
		return 2*ttl + 2*heartbeat // The key may have gone to a call that has left, and that had twice the TTL.
	case j.harm >= loses:
		return 5 * heartbeat
	}
	return shortestPatience
}

func (j *judge) faultsLast() bool {
	return slices.ContainsFunc(j.w.lockers, func(l *locker) bool {
		return slices.ContainsFunc(l.links[:], (*link).isFaulty)
	})
}

// couldBeServed reports whether enough is free for a call, and no other call has a right to be first.
// Tickets are not exact, so a call that came a little later may be first too, while it has to wait.
func (j *judge) couldBeServed(c *caller) bool {
	earlier := true
	for _, other := range j.w.callers {
		earlier = earlier && other != c
		if other == c || !other.waits() || !slices.ContainsFunc(c.Topics, other.wants) {
			continue
		}
		if earlier || other.StartedAt.Sub(c.StartedAt) < maxOvertakingTime && !j.enoughIsFree(other) {
			return false
		}
	}
	return j.enoughIsFree(c)
}

func (j *judge) enoughIsFree(c *caller) bool {
	for _, topic := range c.Topics {
		free := max(topic.Slots, 1)
		for _, other := range j.w.callers {
			if other.phase == holding && other.wants(topic) && (c.Kind != Reader || other.Kind != Reader) {
				free -= other.Size
			}
		}
		if free < c.Size {
			return false
		}
	}
	return true
}

// polled checks that polls are few and short.
func (j *judge) polled(l *locker, req node.Request) {
	j.polls[l]++
	quiet := j.w.now.Sub(j.quietSince)
	if j.polls[l] > 24+int(12*quiet/heartbeat) {
		j.w.fail("%s has polled %d times in %v, and nothing has happened", l.name, j.polls[l], quiet)
	}
	kept := 0
	for _, p := range req.QueueEntries {
		if p.Live > 0 {
			kept++
		}
		if p.Live < 0 {
			j.w.fail("a poll of %s has an entry that has expired", l.name)
		}
	}
	if kept > 4*maxEntriesOnNodesPerQueue {
		j.w.fail("a poll of %s keeps %d queue entries", l.name, kept)
	}
}

func (j *judge) began(c *caller, newcomer bool) {
	j.progress()
	c.record.tokenFloor = j.highestToken[c.Topics[0]]
	lead := maxOvertakingTime + 60*time.Millisecond // The bound includes eight round trips, which may be slow.
	if c.Fair && c.Topics[0].Slots <= 1 {
		lead = 10 * time.Millisecond // That is enough to get into the queues.
	}
	for _, other := range j.w.callers {
		// A reader that comes new joins the readers that are first in the queue, whoever waits behind them.
		shares := c.Kind == Reader && (other.Kind == Reader || newcomer)
		if other.Kind != Set && !shares && c.StartedAt.Sub(other.StartedAt) >= lead && slices.Equal(other.Topics, c.Topics) {
			c.record.behind = append(c.record.behind, other)
		}
	}
}

// woken checks a wake-up when the Machine gives it out.
func (j *judge) woken(c *caller, wakeup Wakeup) {
	had := &c.record.woken
	if wakeup.Reason == Blocked {
		had = &c.record.blocked
	}
	if *had || c.phase != waiting {
		j.w.fail("%s gets a wake-up too many", c.name)
	}
	*had = true
	if g := wakeup.Grant; g != nil {
		j.settled(node.Entry{Key: g.Key, Value: g.Value}, "given out")
		if g.UsableUnchanged {
			j.checkFit(c, g)
		}
	}
}

// settled checks that a value is given out or given back only once.
func (j *judge) settled(grant node.Entry, fate string) {
	if earlier, known := j.fates[grant]; known {
		j.w.fail("a value that was %s is %s", earlier, fate)
	}
	j.fates[grant] = fate
}

// checkFit checks a grant that a call may keep as its lock.
func (j *judge) checkFit(c *caller, g *Grant) {
	w := j.w
	until := g.ValidFrom.Add(c.TTL)
	living := 0
	for _, s := range w.servers {
		value, left := s.Get(g.Key)
		if value == g.Value && w.now.Add(left+time.Millisecond).After(until) {
			living++
		}
	}
	if living < majority && until.After(w.now) {
		w.fail("only %d keys of the grant for %s live until %v", living, c.name, until.Sub(epoch))
	}
	if g.Value[protocol.StemLength+protocol.SuffixLength:] != c.text {
		w.fail("the grant for %s has the text of another call", c.name)
	}
	if token := slices.Max(tokensOf(g)); token <= c.record.tokenFloor {
		w.fail("the grant for %s has the token %d, but %d was held before it began", c.name, token, c.record.tokenFloor)
	}
}

// won checks exclusion and order.
func (j *judge) won(c *caller) {
	w := j.w
	for _, other := range w.callers {
		if other.phase != holding || !other.until.After(w.now) || c.Kind == Reader && other.Kind == Reader {
			continue
		}
		for _, e := range c.entries {
			if slices.ContainsFunc(other.entries, func(held node.Entry) bool { return held.Key == e.Key }) {
				w.fail("%s and %s both have %s", c.name, other.name, e.Key)
			}
		}
	}
	for _, earlier := range c.record.behind {
		if earlier.waits() && !earlier.record.woken && !j.isBeingHandedAPermit(earlier) && j.harm <= reorders {
			w.fail("%s is served before %s, which came %v earlier", c.name, earlier.name, c.StartedAt.Sub(earlier.StartedAt))
		}
	}
	for _, topic := range c.Topics {
		j.highestToken[topic] = max(j.highestToken[topic], c.token)
	}
}

// isBeingHandedAPermit reports whether a majority has handed the call a permit. Such a call has been served, although the
// news of a later call's permit may arrive first.
func (j *judge) isBeingHandedAPermit(c *caller) bool {
	topic := c.Topics[0]
	for slot := range topic.Slots {
		holding := 0
		for _, s := range j.w.servers {
			key := keyspace.Slot(topic.Key, slot)
			value, _ := s.Get(key)
			// A value names the call for which it was meant, even after another call has taken it.
			_, isSettled := j.fates[node.Entry{Key: key, Value: value}]
			if value != "" && !isSettled && j.w.nameOf(value) == c.name {
				holding++
			}
		}
		if holding >= majority {
			return true
		}
	}
	return false
}

// atEnd checks that all calls are over and have left nothing behind.
func (j *judge) atEnd() {
	w := j.w
	for _, l := range w.lockers {
		if m := l.machine; !m.Idle() || !m.NextTick().IsZero() || len(m.entriesByValuePrefix) > 0 {
			w.fail("%s is left with %d agents, %d queue entries and a tick at %v",
				l.name, len(m.agents), len(m.entriesByValuePrefix), m.NextTick())
		}
	}
	topics := make(map[Topic]bool)
	for _, c := range w.callers {
		if c.phase != done {
			w.fail("%s is never served", c.name)
		}
		for _, topic := range c.Topics {
			topics[topic] = true
		}
	}
	if j.harm >= loses {
		w.run(3 * heartbeat) // The queue entries whose removal was lost expire.
	}
	for i, s := range w.servers {
		for _, l := range w.lockers {
			if held := s.Held(l.id); len(held) > 0 && !j.lostGrant {
				w.fail("%s has left %v on node %d", l.name, held, i+1)
			}
		}
		for topic := range topics {
			if entries := w.peek(i, topic).QueueEntries; len(entries) > 0 && w.now.After(j.strangerLeaves) {
				w.fail("%s is left in the queue of node %d", w.nameOf(entries[0].Value()), i+1)
			}
		}
	}
}
