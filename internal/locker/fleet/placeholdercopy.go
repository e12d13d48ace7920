package fleet

// This file performs one copy of placeholders (R11).

import (
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

var errPlaceholderUnchecked = errors.New("a node did not report the holder of a placeholder's key")

// placeholderPlan has the roles of the nodes in a copy of placeholders.
type placeholderPlan struct {
	// target is the node that gets the placeholders.
	target int

	// sources are the nodes that list placeholders. If the target is one, it comes first.
	sources []int

	// witnesses are the responding nodes other than the target. They are asked whether a placeholder is stale.
	witnesses []int

	// voters are the witnesses that vote. The others may lack a placeholder only because they have lost data.
	voters []int

	// isFinal is true if the target's quarantine is over, so that no later copy may follow.
	isFinal bool
}

// newPlaceholderPlan takes the state of each node, and the indexes of the nodes that have answered.
func newPlaceholderPlan(target int, marks []protocol.MarkReply, answering []int) placeholderPlan {
	plan := placeholderPlan{target: target}
	if marks[target].HasPlaceholders {
		// The target may list placeholders that it has evicted, or whose ForceUnlock it has missed.
		plan.sources = append(plan.sources, target)
	}
	for _, i := range answering {
		if i == target {
			continue
		}
		plan.witnesses = append(plan.witnesses, i)
		if marks[i].HasPlaceholders {
			plan.sources = append(plan.sources, i)
		}
		if marks[i].CaughtUp {
			plan.voters = append(plan.voters, i)
		}
	}
	return plan
}

// placeholderCopy is one attempt to carry out a placeholderPlan.
type placeholderCopy struct {
	placeholderPlan
	admin *Admin

	// request has the fields that all requests to the target share.
	request protocol.CopyPlaceholders

	// ignoresTurnUntil is the time until which the copy continues even if another copy has the turn.
	ignoresTurnUntil time.Time

	// seen has the placeholders that the copy has dealt with, because most are on several sources.
	seen map[protocol.Entry]bool

	// failure is the latest error that has not stopped the copy.
	failure error
}

// copyPlaceholders copies the placeholders of the sources to the target.
//
// Clients take turns, so that many of them do not overload the nodes. But the client that has the turn may have exited,
// or may lack permissions that this one has. A final copy therefore ignores the turn while the catch-up waits for it.
func (a *Admin) copyPlaceholders(plan placeholderPlan) error {
	c := &placeholderCopy{
		placeholderPlan: plan,
		admin:           a,
		request:         protocol.CopyPlaceholders{Copier: rand.Text(), Turn: a.copyTurn()},
		seen:            make(map[protocol.Entry]bool),
	}
	if plan.isFinal {
		c.ignoresTurnUntil = time.Now().Add(a.group.Settings.NodeTimeout)
	} else if err := c.write(nil); err != nil {
		return err
	}
	defer c.endTurn()
	for _, source := range plan.sources {
		if err := c.copyFrom(source); err != nil {
			return err
		}
	}
	return c.failure
}

func (c *placeholderCopy) endTurn() {
	req := c.request
	req.Turn = 0
	c.admin.askNode(c.target, req.Request())
}

// copyFrom copies page by page, so that the work is not wasted if the client exits. It returns an error only if the
// target fails or the turn is lost.
func (c *placeholderCopy) copyFrom(source int) error {
	for page, err := range c.admin.listPages(source, protocol.ReadLongLocks{Placeholders: true}) {
		if err != nil {
			c.failure = err
			break
		}
		var placeholders []protocol.LongLock
		var entries []protocol.Entry
		for _, placeholder := range page.Locks {
			if placeholder.Left > 0 && !c.seen[placeholder.Entry] {
				c.seen[placeholder.Entry] = true
				placeholders = append(placeholders, placeholder)
				entries = append(entries, placeholder.Entry)
			}
		}
		// The target's own placeholders need no check, because restoring them spreads nothing.
		if source != c.target {
			placeholders = c.withoutStale(placeholders)
		}
		if err := c.write(placeholders); err != nil {
			return err
		}
		// The tombstones are read after the write, so that they also show a ForceUnlock that has overtaken it.
		c.admin.releaseEnded(entries)
	}
	return nil
}

// withoutStale removes the placeholders whose MinHold may have ended on the other nodes. A copy of such a placeholder
// would keep the next holder from repairing its lock on the target, and a rolling restart would then cost it the lock.
//
// The check may be outdated when the copy arrives, even after the target has resumed voting. A holder that has acquired
// the lock in between keeps all its nodes, because the copy takes no key that is in use.
func (c *placeholderCopy) withoutStale(placeholders []protocol.LongLock) []protocol.LongLock {
	holdersByKey := c.readHolders(placeholders)
	return slices.DeleteFunc(placeholders, func(placeholder protocol.LongLock) bool {
		return c.mayBeStale(placeholder.Value, holdersByKey[placeholder.Key])
	})
}

// readHolders asks the witnesses about the key of each placeholder.
func (c *placeholderCopy) readHolders(placeholders []protocol.LongLock) map[string]broadcast.Tally {
	skip := slices.Repeat([]quorum.Vote{quorum.Unknown}, c.admin.group.Size())
	for _, i := range c.witnesses {
		skip[i] = quorum.Pending
	}
	gatherByKey := make(map[string]*broadcast.Broadcast)
	for _, placeholder := range placeholders {
		if gatherByKey[placeholder.Key] == nil {
			gather := c.admin.group.NewGather(protocol.Inspect{Key: placeholder.Key, ListsAll: true}.Request())
			gather.SendWith(broadcast.Delivery{KnownVotes: skip})
			gatherByKey[placeholder.Key] = gather
		}
	}
	holdersByKey := make(map[string]broadcast.Tally)
	for key, gather := range gatherByKey {
		<-gather.Complete()
		holdersByKey[key] = gather.Tally()
	}
	return holdersByKey
}

// mayBeStale reports whether a witness has another holder, or so many voters lack the placeholder that it cannot be on a
// majority. If a voter does not answer, the placeholder is left to a later copy.
func (c *placeholderCopy) mayBeStale(value string, holders broadcast.Tally) bool {
	lacking := 0
	for _, i := range c.witnesses {
		reply := &holders.Replies[i]
		isVoter := slices.Contains(c.voters, i)
		switch {
		case isVoter && holders.Votes[i] == quorum.Unknown:
			c.failure = errPlaceholderUnchecked
			return true
		case reply.Holder == value || slices.Contains(reply.Readers, value):
		case hasConflictingHolder(reply, value):
			return true
		case isVoter:
			lacking++
		}
	}
	return !c.admin.hasMajorityWithout(lacking)
}

// hasConflictingHolder takes the reply to an Inspect that lacks the value, and reports whether the key has a holder
// that cannot share it with the value.
func hasConflictingHolder(reply *node.Reply, value string) bool {
	canShare := protocol.IsReader(value) && protocol.IsReadersMarker(reply.Holder)
	return reply.Holder != "" && !canShare
}

// write sends placeholders to the target. It sends at least one request, which takes or renews the turn.
func (c *placeholderCopy) write(placeholders []protocol.LongLock) error {
	for {
		count := countForPage(placeholders)
		req := c.request
		req.Placeholders = placeholders[:count]
		reply, err := c.admin.askAboutLongLocks(c.target, req.Request())
		if err != nil {
			return err
		}
		if reply.Vote != quorum.Granted && !time.Now().Before(c.ignoresTurnUntil) {
			return errCopyRefused
		}
		placeholders = placeholders[count:]
		if len(placeholders) == 0 {
			return nil
		}
	}
}
