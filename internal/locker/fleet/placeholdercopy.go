package fleet

// This file performs one copy of placeholders (R11).

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// maxPlaceholderAttempts is how often one copy tries a placeholder whose key has another value on some node.
const maxPlaceholderAttempts = 4

var (
	errPlaceholderUnchecked = errors.New("a node did not report the holder of a placeholder's key")
	errPlaceholderContested = errors.New("a node has another value in a placeholder's key")
)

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
func newPlaceholderPlan(target int, marks []protocol.EpochStatus, answering []int) placeholderPlan {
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
		if marks[i].Votes {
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
	}
	err := c.run()
	if plan.isFinal {
		a.warnOfFailedCopy(plan.target, holdsNotRestored, err)
	}
	return err
}

func (c *placeholderCopy) run() error {
	// An empty write finds out whether the turn is free, and whether a target that lists placeholders is too full. Such a
	// target could evict keys just to make room for the buffers of a page.
	if !c.isFinal || slices.Contains(c.sources, c.target) {
		if err := c.write(nil); err != nil {
			return err
		}
	}
	defer c.endTurn()
	for _, source := range c.sources {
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
// target fails or is too full, or if the turn is lost.
func (c *placeholderCopy) copyFrom(source int) error {
	for page, err := range c.admin.listPages(source, protocol.ReadLongLocks{Placeholders: true}) {
		if err != nil {
			c.failure = err
			break
		}
		var placeholders []protocol.LongLock
		for _, placeholder := range page.Locks {
			if placeholder.Left > 0 && !c.seen[placeholder.Entry] {
				c.seen[placeholder.Entry] = true
				placeholders = append(placeholders, placeholder)
			}
		}
		if source == c.target {
			// The target's own placeholders need no check, because restoring them spreads nothing.
			err = c.write(placeholders)
		} else {
			err = c.checkAndWrite(placeholders)
		}
		if err != nil {
			return err
		}
		// The tombstones are read after the write, so that they also show a ForceUnlock that has overtaken it.
		c.admin.releaseEnded(placeholders)
	}
	return nil
}

// checkAndWrite copies the placeholders, except those whose MinHold may have ended on the other nodes. A copy of such a
// placeholder would keep the next holder from repairing its lock on the target, and a rolling restart would then cost it
// the lock. A failing TryLock briefly stores its value on every node that lacks the placeholder, so a placeholder that
// meets another value on a witness or on the target is tried again.
//
// The check may be outdated when the copy arrives, even after the target has resumed voting. A holder that has acquired
// the lock in between keeps all its nodes, because the copy takes no key that is in use.
func (c *placeholderCopy) checkAndWrite(placeholders []protocol.LongLock) error {
	first := c.readHolders(placeholders, c.witnesses)
	latest := first
	for attempt := 1; ; attempt++ {
		var current, contested []protocol.LongLock
		for _, placeholder := range placeholders {
			switch c.classify(placeholder.Value, first[placeholder.Key], latest[placeholder.Key]) {
			case placeholderCurrent:
				current = append(current, placeholder)
			case placeholderContested:
				contested = append(contested, placeholder)
			case placeholderUnchecked:
				c.failure = errPlaceholderUnchecked
			case placeholderStale:
			}
		}
		if err := c.write(current); err != nil {
			return err
		}
		placeholders = append(contested, c.missingOnTarget(current)...)
		if len(placeholders) == 0 {
			return nil
		}
		if attempt == maxPlaceholderAttempts {
			c.failure = cmp.Or(c.failure, errPlaceholderContested)
			return nil
		}
		// The pauses leave half of the time that the catch-up waits for the requests.
		pause := c.admin.group.Settings.NodeTimeout / (2 * maxPlaceholderAttempts)
		if c.admin.group.Sleep(context.Background(), pause) != nil {
			return nil // The Locker is closing, but the caller still has to check the tombstones.
		}
		latest = c.readHolders(placeholders, c.witnesses)
	}
}

// missingOnTarget returns the placeholders that the target reports not to have.
func (c *placeholderCopy) missingOnTarget(placeholders []protocol.LongLock) []protocol.LongLock {
	holdersByKey := c.readHolders(placeholders, []int{c.target})
	return slices.DeleteFunc(placeholders, func(placeholder protocol.LongLock) bool {
		holders := holdersByKey[placeholder.Key]
		return holders.Votes[c.target] == quorum.Unknown || hasValue(&holders.Replies[c.target], placeholder.Value)
	})
}

// readHolders asks the given nodes about the key of each placeholder.
func (c *placeholderCopy) readHolders(placeholders []protocol.LongLock, nodes []int) map[string]broadcast.Tally {
	skip := slices.Repeat([]quorum.Vote{quorum.Unknown}, c.admin.group.Size())
	for _, i := range nodes {
		skip[i] = quorum.Pending
	}
	// The readers of a key have a placeholder each.
	byKey := func(a, b protocol.LongLock) int { return cmp.Compare(a.Key, b.Key) }
	haveSameKey := func(a, b protocol.LongLock) bool { return a.Key == b.Key }
	onePerKey := slices.CompactFunc(slices.SortedFunc(slices.Values(placeholders), byKey), haveSameKey)
	tallies := c.admin.askAboutEach(onePerKey, protocol.OpInspect, skip, func(entry protocol.Entry) protocol.Request {
		return protocol.Inspect{Key: entry.Key, ListsAll: true, CutsValue: true}.Request()
	})
	holdersByKey := make(map[string]broadcast.Tally)
	for k, placeholder := range onePerKey {
		holdersByKey[placeholder.Key] = tallies[k]
	}
	return holdersByKey
}

// placeholderStatus is what the replies of the witnesses show about a placeholder.
type placeholderStatus int

const (
	// placeholderCurrent means that a majority has the placeholder, or that nothing shows it to be stale.
	placeholderCurrent placeholderStatus = iota
	// placeholderUnchecked means that a voter has not answered, so that the placeholder is left to a later copy.
	placeholderUnchecked
	// placeholderStale means that so many voters lack the placeholder that it cannot be on a majority.
	placeholderStale
	// placeholderContested means that a witness has had the same conflicting holder since the first inspection.
	placeholderContested
)

// classify takes the first and the latest inspection of a placeholder's key, which may be the same.
func (c *placeholderCopy) classify(value string, first, latest broadcast.Tally) placeholderStatus {
	var having, lacking int
	var isUnchecked, isContested bool
	for _, i := range c.witnesses {
		reply := &latest.Replies[i]
		isVoter := slices.Contains(c.voters, i)
		switch {
		case hasValue(reply, value):
			having++
			continue
		case isVoter && latest.Votes[i] == quorum.Unknown:
			isUnchecked = true
		case isVoter:
			lacking++
		}
		mayHavePersisted := first.Votes[i] == quorum.Unknown || first.Replies[i].Holder == reply.Holder
		if mayHavePersisted && hasConflictingHolder(reply, value) {
			isContested = true
		}
	}
	switch {
	case having >= c.admin.group.Majority():
		return placeholderCurrent
	case isUnchecked:
		return placeholderUnchecked
	case !c.admin.hasMajorityWithout(lacking):
		return placeholderStale
	case isContested:
		return placeholderContested
	default:
		return placeholderCurrent
	}
}

// hasValue reports whether the reply to an Inspect shows the value as a holder of the key.
func hasValue(reply *protocol.Reply, value string) bool {
	return reply.Holder == value || slices.Contains(reply.Readers, value)
}

// hasConflictingHolder takes the reply to an Inspect that lacks the value, and reports whether the key has a holder
// that cannot share it with the value.
func hasConflictingHolder(reply *protocol.Reply, value string) bool {
	canShare := protocol.IsReader(value) && protocol.IsReadersMarker(reply.Holder)
	return reply.Holder != "" && !canShare
}

// write sends placeholders to the target. It sends at least one request, which takes or renews the turn.
func (c *placeholderCopy) write(placeholders []protocol.LongLock) error {
	if len(placeholders) == 0 {
		return c.writePage(nil)
	}
	for page := range c.admin.pageSizerFor(c.target, protocol.OpCopyPlaceholders).pages(placeholders, 1) {
		if err := c.writePage(page); err != nil {
			return err
		}
	}
	return nil
}

func (c *placeholderCopy) writePage(placeholders []protocol.LongLock) error {
	req := c.request
	req.Placeholders = placeholders
	reply, err := c.admin.askAboutLongLocks(c.target, req.Request())
	if err == nil && reply.Vote != quorum.Granted && !time.Now().Before(c.ignoresTurnUntil) {
		return errCopyRefused
	}
	return err
}
