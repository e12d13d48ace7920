package waitqueue

import (
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/admission"
	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/waiting"
	"github.com/quorumlock/redlock/node"
)

// pollWhenAdmitted sends the next poll for a topic as soon as admission control allows. A poll that removes
// queue entries bypasses admission control, as a release does: while it waited behind a crowd, its entries
// would hold up the waiters of other Lockers.
func (d *Driver) pollWhenAdmitted(topic waiting.Topic) {
	limiter := d.deps.Group.Admission
	d.mu.Lock()
	if d.machine.HasPendingRemovals(topic) {
		d.mu.Unlock()
		d.poll(topic, false)
		return
	}
	pending := limiter.Enqueue(admission.LaneWaiters, 0)
	if pending.Immediate() {
		d.mu.Unlock()
		d.poll(topic, true)
		return
	}
	expedite := make(chan struct{})
	d.pendingPolls[topic] = expedite
	d.mu.Unlock()
	go func() {
		select {
		case <-pending.Ready():
			d.poll(topic, true)
		case <-expedite:
			limiter.Cancel(pending)
			d.poll(topic, false)
		}
	}()
}

// expediteRemovalLocked ends a poll's wait for admission if the poll now has queue entries to remove.
func (d *Driver) expediteRemovalLocked(topic waiting.Topic) {
	expedite := d.pendingPolls[topic]
	if expedite != nil && d.machine.HasPendingRemovals(topic) {
		close(expedite)
		delete(d.pendingPolls, topic)
	}
}

// poll sends the next poll for a topic. admitted says whether the poll holds an admission.
func (d *Driver) poll(topic waiting.Topic, admitted bool) {
	group := d.deps.Group
	var poll *waiting.Poll
	d.apply(func(now time.Time) {
		delete(d.pendingPolls, topic)
		poll = d.machine.StartPoll(now, topic)
	})
	b := group.New(poll.Request, group.Clock.Now(), new(sync.Mutex))
	b.Request.Prepare()
	if admitted {
		b.HoldAdmission()
	}
	handleReply := func(i int, reply node.Reply) {
		b.Record(i, reply)
		d.deps.Tokens.Observe(reply.Token)
		if reply.Behind {
			// While holders hand the lock on from one to the next, no round would start this catch-up.
			d.deps.Fleet.CatchUp(i)
		}
		d.apply(func(now time.Time) { d.machine.HandlePollReply(now, poll, i, reply) })
	}
	b.SendWith(broadcast.Delivery{Handler: broadcast.ReplyHandlerFunc(handleReply)})
}
