package waiting

import (
	"slices"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/waiting/slotlist"
	"github.com/quorumlock/redlock/internal/protocol"
)

// round tries to acquire the call's locks, the given slot, or the lowest free slots.
func (c *caller) round(slot int, standing protocol.Standing) {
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
	var entries []protocol.Entry
	var singly []protocol.Request
	for _, key := range keys {
		e := protocol.Entry{Key: key, Value: c.newValue()}
		entries = append(entries, e)
		singly = append(singly, protocol.Request{Op: protocol.OpAcquire, Key: e.Key, Value: e.Value, Standing: standing})
	}
	if c.Kind != Set || topic.Slots > 0 && standing == protocol.InTurn && !c.majorityHasAllFree(keys) {
		c.bid(entries, singly...)
	} else {
		c.bid(entries, protocol.Request{Op: protocol.OpAcquireAll, All: entries, Standing: standing})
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
	for i, conn := range c.locker.links {
		if !conn.partitioned {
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
func (c *caller) bid(entries []protocol.Entry, requests ...protocol.Request) {
	c.entries = entries
	for _, e := range entries {
		c.locker.claims[e.Value] = new([nodes]string)
	}
	c.until = c.w.now.Add(c.TTL)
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
			c.conclude(granted)
		})
	}
}

// adopt keeps a grant that is usable and recent, and otherwise replaces the grant's value in a round.
func (c *caller) adopt(g *Grant) {
	if !g.UsableUnchanged || c.w.now.Sub(g.ValidFrom) > c.TTL/4 {
		c.replaced = g
		e := protocol.Entry{Key: g.Key, Value: c.newValue()}
		c.bid([]protocol.Entry{e}, protocol.Request{Op: protocol.OpResume, Key: e.Key, Value: e.Value, OldValue: g.Value})
		return
	}
	c.entries = []protocol.Entry{{Key: g.Key, Value: g.Value}}
	c.until = g.ValidFrom.Add(c.TTL)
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
	fence := protocol.Request{Op: protocol.OpFence, Key: c.entries[0].Key, Value: c.entries[0].Value, Token: c.token}
	c.locker.broadcast(fence, func(fenced []uint64) {
		c.conclude(slices.Repeat([]uint64{fence.Token}, len(fenced)))
	})
}

func (c *caller) win() {
	c.releaseReplaced()
	c.logEvent("acquires %s", shortKeys(c.entries))
	if log := c.w.log; log != nil {
		log.acquired = append(log.acquired, c.name)
	}
	c.w.checker.checkAcquisition(c)
	c.workDeadline = c.WorkDeadline(c.w.now, c.Topics[0])
	c.depart(holding)
	if c.hold == 0 {
		return
	}
	work := c.hold
	if c.DeadlineCoversWork {
		work = min(work, c.Deadline.Sub(c.w.now))
	}
	if work == c.hold {
		c.finishesAt = c.w.now.Add(work)
	}
	c.w.after(work, func() { c.unlock(handOffWithNewSuffix) })
}

func (c *caller) lose() {
	c.logEvent("loses its round")
	c.rollBack()
	if c.phase == firstAttempt {
		c.arrive()
		return
	}
	c.record.woken = false
	c.locker.machine.AttemptFailed(c.w.now, &c.Call)
	c.locker.applyEffects()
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
		c.locker.release(protocol.Entry{Key: g.Key, Value: g.Value})
	}
	c.replaced = nil
}
