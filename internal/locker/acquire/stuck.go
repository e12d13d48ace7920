package acquire

import (
	"cmp"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/quorum"
)

// This file tells package stuck which locks a call waits for.

// watchHolders makes the Locker log a holder that keeps the call waiting for a long time. A semaphore is left out,
// because it has no single holder.
func (c *call) watchHolders() {
	if c.watchesHolders || c.semaphore != nil || c.options.Standby || !c.Stuck.HasLogger() {
		return
	}
	c.watchesHolders = true
	for i := range c.targets {
		c.Stuck.Watch(c.targets[i].key)
	}
}

func (c *call) unwatchHolders() {
	if !c.watchesHolders {
		return
	}
	for i := range c.targets {
		c.Stuck.Unwatch(c.targets[i].key)
	}
}

// observeHolders registers a call that waits by retrying, and passes its replies to the detector. A call in the queues
// needs only watchHolders, because the polls show the holders.
func (c *call) observeHolders(refusal *claim.Refusal) {
	c.watchHolders()
	if !c.watchesHolders || refusal.Bid == nil {
		return
	}
	for i, reply := range refusal.Bid.Tally().Replies {
		if reply.Vote == quorum.Refused {
			key := cmp.Or(reply.Key, refusal.Bid.Request.Key) // Only the reply about a set names its key.
			c.Stuck.Observe(key, i, &reply)
		}
	}
}
