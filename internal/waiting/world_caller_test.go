package waiting

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/waiting/slotlist"
	"github.com/quorumlock/redlock/node"
)

// caller simulates one call and the lock that it acquires, as package redlock does around a Machine.
type caller struct {
	Call
	w      *world
	locker *locker
	name   string
	// text is the holder's text, with which the call's values end.
	text string
	// hold is how long the call holds its lock, or 0 if it holds until an action unlocks it.
	hold time.Duration

	phase phase
	// queued is true once the call has had to wait for others.
	queued bool
	// goroutine keeps the call's wake-ups in order.
	goroutine lane
	// deadline is the event at which the call gives up, or nil.
	deadline *event
	// inbox holds the wake-ups that the call has not handled yet.
	inbox []Wakeup
	// entries holds the keys and values that the call holds or is trying to acquire.
	entries []node.Entry
	// current is the call's latest attempt, or nil before the first.
	current *pendingAttempt
	// replaced is the grant whose value the current round replaces, or nil.
	replaced *Grant
	token    uint64
	// until is when the validity of the call's lock ends.
	until time.Time

	record record
}

// pendingAttempt is an attempt whose replies are on their way.
type pendingAttempt struct {
	// owner is the call that gets the replies. It changes if a call inherits the round.
	owner *caller
	// roundStart is when the round began. It is zero if the call keeps a grant without a round.
	roundStart time.Time
}

// phase is the stage of a caller's life.
type phase int

const (
	pushing phase = iota // The call makes a first round before it waits.
	waiting
	holding
	done
)

func (c *caller) waits() bool { return c.phase <= waiting }

// wants reports whether the call competes for a topic. The number of permits is ignored, because all
// calls for a semaphore share its slots.
func (c *caller) wants(topic Topic) bool {
	return slices.ContainsFunc(c.Topics, func(own Topic) bool { return own.Key == topic.Key })
}

func (c *caller) newValue() string {
	start := c.locker.id
	if c.Kind == Reader {
		start += protocol.ReaderMark
	}
	value := start + c.w.unique(protocol.StemLength-len(start)) + "--------" + c.text
	c.w.byStem[protocol.Stem(value)] = c
	return value
}

// begin starts the call. A newcomer first makes a round for slot 0, or for its names.
func (c *caller) begin(newcomer bool) {
	c.w.judge.began(c, newcomer)
	if !c.Deadline.IsZero() {
		c.deadline = c.w.after(c.Deadline.Sub(c.w.now), c.giveUp)
	}
	if newcomer {
		c.round(0, node.Newcomer)
	} else {
		c.arrive()
	}
}

func (c *caller) arrive() {
	c.phase = waiting
	c.Owner = c
	for range c.Topics {
		c.Values = append(c.Values, c.newValue())
	}
	c.locker.machine.Arrive(c.w.now, &c.Call)
	c.locker.carryOut()
}

// deliver puts a wake-up into the channel of the call.
func (c *caller) deliver(wakeup Wakeup) {
	c.w.judge.woken(c, wakeup)
	if g := wakeup.Grant; g != nil {
		next := new([nodes]string)
		for i, n := range g.Nodes {
			next[i] = n.Next
		}
		c.locker.claims[g.Value] = next
	}
	c.inbox = append(c.inbox, wakeup)
	c.w.plan(0, &event{lane: &c.goroutine, kind: workEvent, do: c.wake, what: func() string { return "wake-up of " + c.name }})
}

func (c *caller) wake() {
	if !c.waits() {
		return
	}
	wakeup := c.inbox[0]
	c.inbox = c.inbox[1:]
	c.w.noteWakeup(c, wakeup)
	switch wakeup.Reason {
	case Blocked:
		c.queued = true
	case Turn:
		c.round(wakeup.Slot, node.InTurn)
	case Handed:
		c.queued = true
		c.adopt(wakeup.Grant)
	case PollsUnsupported, PollsUnanswered:
		c.depart(done)
	}
}

// round asks for the names of the call, for a slot, or for the lowest free slots.
func (c *caller) round(slot int, standing node.Standing) {
	topic := c.Topics[0]
	var keys []string
	switch {
	case topic.Slots == 0:
		for _, topic := range c.Topics {
			keys = append(keys, topic.Key)
		}
	case c.Kind == Single:
		keys = []string{keyspace.Slot(topic.Key, slot)}
	default:
		keys = c.lowestSlots(topic)
	}
	var entries []node.Entry
	var singly []node.Request
	for _, key := range keys {
		e := node.Entry{Key: key, Value: c.newValue()}
		entries = append(entries, e)
		singly = append(singly, node.Request{Op: node.Acquire, Key: e.Key, Value: e.Value, Standing: standing})
	}
	if c.Kind != Set || topic.Slots > 0 && standing == node.InTurn && !c.majorityHasAllFree(keys) {
		c.bid(entries, singly...)
	} else {
		c.bid(entries, node.Request{Op: node.AcquireAll, All: entries, Standing: standing})
	}
}

// majorityHasAllFree reports whether one request can get all these slots on a majority of the nodes.
func (c *caller) majorityHasAllFree(keys []string) bool {
	agreeing := 0
	for _, s := range c.w.servers {
		if !slices.ContainsFunc(s.Held(""), func(key string) bool { return slices.Contains(keys, key) }) {
			agreeing++
		}
	}
	return agreeing >= majority
}

// lowestSlots returns keys for a set of permits: free ones, as far as there are any.
func (c *caller) lowestSlots(topic Topic) (keys []string) {
	var lists [][]int
	for i, k := range c.locker.links {
		if !k.cut {
			lists = append(lists, c.w.allFreeSlots(i, topic))
		}
	}
	slots := slotlist.Free(lists, majority)
	for slot := 0; len(slots) < c.Size; slot++ {
		if !slices.Contains(slots, slot) {
			slots = append(slots, slot)
		}
	}
	for _, slot := range slots[:c.Size] {
		keys = append(keys, keyspace.Slot(topic.Key, slot))
	}
	return keys
}

// bid makes a round that is won if a majority grants each of the requests.
func (c *caller) bid(entries []node.Entry, requests ...node.Request) {
	c.entries = entries
	for _, e := range entries {
		c.locker.claims[e.Value] = new([nodes]string)
	}
	c.until = c.w.now.Add(c.TTL)
	current := &pendingAttempt{owner: c, roundStart: c.w.now}
	c.current = current
	var granted []uint64
	undecided := len(requests)
	for _, req := range requests {
		req.TTL = c.TTL
		req.Token = c.locker.highestToken + 1
		c.locker.broadcast(req, func(tokens []uint64) {
			granted = append(granted, tokens...)
			undecided--
			if undecided > 0 {
				return
			}
			if len(granted) < majority*len(requests) {
				granted = nil
			}
			current.owner.conclude(granted)
		})
	}
}

// adopt keeps a grant that fits and is recent, and otherwise replaces the grant's value in a round.
func (c *caller) adopt(g *Grant) {
	if !g.UsableUnchanged || c.w.now.Sub(g.ValidFrom) > c.TTL/4 {
		c.replaced = g
		e := node.Entry{Key: g.Key, Value: c.newValue()}
		c.bid([]node.Entry{e}, node.Request{Op: node.Resume, Key: e.Key, Value: e.Value, Other: g.Value})
		return
	}
	c.entries = []node.Entry{{Key: g.Key, Value: g.Value}}
	c.until = g.ValidFrom.Add(c.TTL)
	c.current = &pendingAttempt{owner: c}
	c.conclude(tokensOf(g))
}

func tokensOf(g *Grant) (tokens []uint64) {
	for _, n := range g.Nodes {
		if n.MessageReceived {
			tokens = append(tokens, n.Token)
		}
	}
	return tokens
}

// conclude ends an attempt. If the nodes disagree on the token, a majority must get the highest first.
func (c *caller) conclude(tokens []uint64) {
	if !c.waits() {
		return
	}
	if len(tokens) < majority {
		c.lose()
		return
	}
	c.token = slices.Max(tokens)
	c.locker.observeToken(c.token)
	if slices.Min(tokens) == c.token {
		c.win()
		return
	}
	fence := node.Request{Op: node.Fence, Key: c.entries[0].Key, Value: c.entries[0].Value, Token: c.token}
	current := c.current
	c.locker.broadcast(fence, func(fenced []uint64) {
		current.owner.conclude(slices.Repeat([]uint64{fence.Token}, len(fenced)))
	})
}

func (c *caller) win() {
	c.releaseReplaced()
	c.note("acquires %s", shortKeys(c.entries))
	if log := c.w.log; log != nil {
		log.acquired = append(log.acquired, c.name)
	}
	c.w.judge.won(c)
	c.depart(holding)
	if c.hold > 0 {
		c.w.after(c.hold, func() { c.unlock(newSuffix) })
	}
}

func (c *caller) lose() {
	c.note("loses its round")
	c.rollBack()
	if c.phase == pushing {
		c.arrive()
		return
	}
	c.record.woken = false
	c.locker.machine.AttemptFailed(c.w.now, &c.Call)
	c.locker.carryOut()
}

func (c *caller) rollBack() {
	for _, e := range c.entries {
		c.locker.release(e)
	}
	c.entries = nil
	c.releaseReplaced()
}

// releaseReplaced removes a grant from the nodes on which the round did not replace it.
func (c *caller) releaseReplaced() {
	if g := c.replaced; g != nil {
		c.locker.release(node.Entry{Key: g.Key, Value: g.Value})
	}
	c.replaced = nil
}

func (c *caller) giveUp() {
	c.note("gives up")
	if !c.passOnRound() {
		c.rollBack()
	}
	c.depart(done)
}

// passOnRound lets the next call of the Locker inherit the round that this call is in, if the Machine agrees.
func (c *caller) passOnRound() bool {
	m := c.locker.machine
	if c.phase != waiting || c.entries == nil || c.current.roundStart.IsZero() {
		return false
	}
	if !m.DepartAndPassOnRound(c.w.now, &c.Call, c.current.roundStart) {
		return false
	}
	wakeups := m.pendingEffects.Wakeups
	heir := wakeups[len(wakeups)-1].Call.Owner.(*caller)
	heir.queued = true
	heir.entries = c.entries
	heir.until = c.until
	heir.replaced = c.replaced
	heir.current = c.current
	heir.current.owner = heir
	heir.note("inherits the round of %s", c.name)
	return true
}

// depart ends the wait, and gives back a grant that the call has not seen.
func (c *caller) depart(next phase) {
	arrived := c.phase == waiting
	c.phase = next
	c.Acquired = next == holding
	c.deadline.cancel()
	c.w.judge.progress()
	if arrived {
		c.locker.machine.Depart(c.w.now, &c.Call)
		c.locker.carryOut()
	}
	for _, wakeup := range c.inbox {
		if g := wakeup.Grant; g != nil {
			c.locker.release(node.Entry{Key: g.Key, Value: g.Value})
		}
	}
}

// passing is how a holder hands its key over.
type passing int

const (
	newSuffix   passing = iota // The value gets a new suffix, and goes to the agent of the waiter.
	olderClient                // The key gets the value of the waiter's queue entry.
	plainly                    // The key is released, even if somebody waits.
)

// unlock ends the call's lock, and does nothing if the call holds none.
func (c *caller) unlock(how passing) {
	if c.phase != holding {
		return
	}
	c.phase = done
	c.w.judge.progress()
	for _, e := range c.entries {
		req := node.Request{Op: node.Release, Key: e.Key, Value: e.Value}
		if next, passes := c.successor(e); passes && how != plainly {
			req = c.locker.passTo(next, c.Topics[0], req)
		}
		if how == olderClient {
			req.Suffix = ""
		}
		c.note("%s", c.w.describeRelease(req))
		c.locker.end(req)
	}
}

// successor returns the waiter that is to get a key, and whether to hand it over at all.
func (c *caller) successor(e node.Entry) (waiter string, passes bool) {
	if _, slot, isPermit := keyspace.ParseSlot(e.Key); isPermit {
		waiter = c.locker.machine.ChooseSuccessor(c.w.now, c.Topics[0], slot)
		c.locker.carryOut()
		return waiter, true
	}
	next := c.locker.claims[e.Value]
	if next[1] != "" && next[1] == next[2] {
		return next[1], true
	}
	for _, waiter := range next {
		if waiter != "" {
			return waiter, true
		}
	}
	return "", c.queued && c.Kind != Reader
}
