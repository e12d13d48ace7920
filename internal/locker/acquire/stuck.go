package acquire

import (
	"cmp"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/quorum"
)

// This file tells package stuck which locks or semaphore a call waits for.

// watchHolders makes the Locker log a holder that keeps the call waiting for a long time.
func (c *call) watchHolders() {
	if c.watchesHolders || c.options.Standby || !c.Stuck.HasLogger() {
		return
	}
	c.watchesHolders = true
	for _, key := range c.awaitedKeys() {
		c.Stuck.Watch(key)
	}
}

// unwatchHolders ends watchHolders. A successful call shows that the previous holder has left, unless the call is for a
// shared lock, which it may have joined.
func (c *call) unwatchHolders(hasAcquired bool) {
	if !c.watchesHolders {
		return
	}
	for _, key := range c.awaitedKeys() {
		c.Stuck.Unwatch(key, hasAcquired && !c.options.Shared)
	}
}

// awaitedKeys returns the keys of the call's locks, or the family of its semaphore.
func (c *call) awaitedKeys() []string {
	if c.semaphore != nil {
		return []string{c.semaphore.slots.Family}
	}
	keys := make([]string, len(c.targets))
	for i := range c.targets {
		keys[i] = c.targets[i].key
	}
	return keys
}

// observeHolders registers a call that waits by retrying, and passes its replies to the detector. A call in the queues
// needs only watchHolders, because the polls show the holders.
func (c *call) observeHolders(refusal *claim.Refusal) {
	c.watchHolders()
	if !c.watchesHolders {
		return
	}
	if c.semaphore != nil {
		c.observeSemaphore(refusal.Tally)
	} else if refusal.Bid != nil {
		c.observeLocks(refusal.Bid)
	}
}

func (c *call) observeLocks(bid *claim.Bid) {
	for i, reply := range bid.Tally().Replies {
		if reply.Vote == quorum.Refused {
			key := cmp.Or(reply.Key, bid.Request.Key) // Only the reply about a set names its key.
			c.Stuck.Observe(key, i, &reply)
		}
	}
}

func (c *call) observeSemaphore(tally broadcast.Tally) {
	slots := c.semaphore.slots
	for i, vote := range tally.Votes {
		if vote == quorum.Granted || vote == quorum.Refused {
			c.Stuck.ObserveSemaphore(slots.Family, slots.Permits, i)
		}
	}
}
