package waitqueue

import (
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/admission"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/waiting"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// pollWhenAdmitted sends the next poll for a lock or semaphore as soon as the limit on concurrent requests allows.
// A poll that removes queue entries ignores the limit, as a release does. Those entries hold up the waiters of
// other Lockers until they are gone.
func (d *Driver) pollWhenAdmitted(topic waiting.Topic) {
	limiter := d.deps.Group.Admission
	d.mu.Lock()
	if d.machine.HasPendingRemovals(topic) {
		d.mu.Unlock()
		d.poll(topic, false)
		return
	}
	pending := limiter.Enqueue(admission.LaneWaiters, admission.OrdinaryCost, 0)
	if pending.Immediate() {
		d.mu.Unlock()
		d.poll(topic, true)
		return
	}
	expedite := make(chan struct{})
	d.expeditePollByTopic[topic] = expedite
	d.mu.Unlock()
	go func() {
		select {
		case <-pending.Ready():
			d.poll(topic, true)
		case <-expedite:
			limiter.Cancel(pending, admission.OrdinaryCost)
			d.poll(topic, false)
		}
	}()
}

// expeditePollIfItRemovesEntriesLocked sends a poll that the limit on concurrent requests holds back, if the poll now
// has queue entries to remove.
func (d *Driver) expeditePollIfItRemovesEntriesLocked(topic waiting.Topic) {
	expedite := d.expeditePollByTopic[topic]
	if expedite != nil && d.machine.HasPendingRemovals(topic) {
		close(expedite)
		delete(d.expeditePollByTopic, topic)
	}
}

// poll sends the next poll for a lock or semaphore. admitted is true if the poll counts toward the limit on
// concurrent requests.
func (d *Driver) poll(topic waiting.Topic, admitted bool) {
	group := d.deps.Group
	var poll *waiting.Poll
	d.runOnMachineAndApplyEffects(func(now time.Time) {
		delete(d.expeditePollByTopic, topic)
		poll = d.machine.StartPoll(now, topic)
	})
	b := group.New(poll.Request, group.Clock.Now(), new(sync.Mutex))
	b.Request.Prepare()
	if admitted {
		b.HoldAdmission()
	}
	handleReply := func(i int, reply protocol.Reply) {
		b.Record(i, reply)
		d.deps.Tokens.Observe(reply.Token)
		isLock := topic.Slots == 0
		// A waiting call makes no attempts, so only a poll shows that the holder has overwritten its lock with data.
		if isLock && (claim.ShowsDataKey(&reply) || reply.Err != nil) {
			d.deps.Claims.WarnOfDataKey(b.Tally(), topic.Key)
		}
		if isLock && reply.Vote == quorum.Granted {
			d.deps.Stuck.Observe(topic.Key, i, &reply)
		}
		if !isLock && reply.Vote == quorum.Granted {
			d.deps.Stuck.ObserveSemaphore(topic.Key, topic.Slots, i)
		}
		if reply.Behind {
			// The node must catch up with the others before it votes again. A request to acquire would start that,
			// but none is sent while each holder hands the lock directly to the next.
			d.deps.Fleet.CatchUp(i)
		}
		d.runOnMachineAndApplyEffects(func(now time.Time) { d.machine.HandlePollReply(now, poll, i, reply) })
	}
	b.SendWith(broadcast.Delivery{Handler: broadcast.ReplyHandlerFunc(handleReply)})
}
