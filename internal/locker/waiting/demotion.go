package waiting

import (
	"time"

	"github.com/quorumlock/redlock/internal/locker/waiting/timerheap"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
)

// A context's deadline usually also ends the work that follows the acquisition. If calls arrive faster than they are
// served, the first waiter has too little time left for that work, so every turn is wasted. Calls that have used half of
// their time are therefore demoted: they move behind all other waiters (R13). They stay in the queue, and so still
// acquire a lock that no other call wants.
//
// A long queue alone does not justify this, because its calls may all finish in time. Demotion starts only after a call
// has missed its deadline: it has timed out in the queue, or has waited so long that the deadline has ended its work.
// One of many processes has too few calls to see that, so the agent notifies the others.
//
// Demoted calls usually miss their deadlines too, which must not prolong the demotion period. Otherwise a single slow
// holder could make a queue demote its calls forever.

const (
	// demotionPeriodInLimits is the length of a demotion period, as a multiple of the time limit of the call that has
	// started it. If the overload lasts longer, a turn or two are wasted before the next period starts.
	demotionPeriodInLimits = 10
	// cancelledWorkDivisor determines how soon after its deadline a holder must release its lock, as a part of its time
	// limit, for the deadline to count as the cause. A later release suggests that the context limited only the wait.
	cancelledWorkDivisor = 50
	// demotionDelayDivisor determines the part of its time limit by which a call's demotion may be delayed, so that one
	// poll covers several demotions.
	demotionDelayDivisor = 16
)

// demotionPeriod is the time in which an agent demotes calls.
type demotionPeriod struct {
	// missedLimit is the time limit of the call that has started the period.
	missedLimit time.Duration
	// endsAt is when the period ends.
	endsAt time.Time
	// announcedAt is when the agent last sent or received a notice of a period.
	announcedAt time.Time
	// isAnnouncementDue is true if the next poll must notify the other Lockers.
	isAnnouncementDue bool
	// timer fires when the next calls are due to be demoted.
	timer timerheap.Timer
}

// timeLimit returns the time from the start of a call until its deadline. The call must have a deadline.
func (c *Call) timeLimit() time.Duration { return c.Deadline.Sub(c.StartedAt) }

// mayBeDemoted reports whether the call is of the kind that starts demotion periods and is demoted in them.
func (c *Call) mayBeDemoted() bool { return c.DeadlineCoversWork && !c.Fair }

// WorkDeadline is the deadline of a call that has acquired a lock or permit in the second half of its time limit.
type WorkDeadline struct {
	topic Topic
	at    time.Time
	limit time.Duration
}

// WorkDeadline returns what the holder must pass to [Machine.HolderReleased], or nil if its release shows nothing. The
// call must be acquiring the lock or permit of the topic.
func (c *Call) WorkDeadline(now time.Time, topic Topic) *WorkDeadline {
	if !c.mayBeDemoted() || c.isDemoted || c.Deadline.Sub(now) > c.timeLimit()/2 {
		return nil
	}
	return &WorkDeadline{topic: topic, at: c.Deadline, limit: c.timeLimit()}
}

// HolderReleased starts a demotion period if a deadline has just ended a holder's work. An overloaded queue may give no
// other sign, because each call can acquire shortly before its deadline when the previous holder is cancelled.
// workHasFailed is true if the work is known to have run under that deadline and to have failed. The holder may then
// have taken any time to clean up.
func (m *Machine) HolderReleased(now time.Time, deadline *WorkDeadline, workHasFailed bool) {
	m.now = now
	overrun := now.Sub(deadline.at)
	wasEndedByDeadline := overrun >= 0 && (workHasFailed || overrun <= deadline.limit/cancelledWorkDivisor)
	if m.closed || !wasEndedByDeadline {
		return
	}
	a := m.agentFor(deadline.topic)
	a.startDemotionPeriod(deadline.limit)
	a.announceDemotionPeriodIfDue()
	if a.callCount == 0 {
		a.shutDownBy(now.Add(a.propagationGracePeriod()))
	}
}

// recordTimeout starts a demotion period if a departing call has timed out. The timeout of a demoted call only repeats
// the notice, for Lockers that had no waiters when it was last sent.
func (a *agent) recordTimeout(c *Call) {
	if !c.mayBeDemoted() || !c.deadlinePassed(a.now()) || a.state != agentHasQuorum {
		return
	}
	if !c.isDemoted {
		a.startDemotionPeriod(c.timeLimit())
	}
	a.announceDemotionPeriodIfDue()
}

func (a *agent) startDemotionPeriod(missedLimit time.Duration) {
	a.extendDemotionPeriod(protocol.Overload{Limit: missedLimit, Left: demotionPeriodInLimits * missedLimit})
}

// announceDemotionPeriodIfDue notifies the other Lockers of the current period, unless some Locker has lately done so.
func (a *agent) announceDemotionPeriodIfDue() {
	period := &a.demotionPeriod
	interval := max(period.missedLimit/4, a.propagationGracePeriod())
	if a.now().Before(period.endsAt) && a.now().Sub(period.announcedAt) >= interval {
		period.announcedAt = a.now()
		period.isAnnouncementDue = true
		a.pollNow()
	}
}

// takeOverloadNotice returns the notice that a poll carries to the other Lockers, or "" if none is due.
func (a *agent) takeOverloadNotice() string {
	period := &a.demotionPeriod
	if !period.isAnnouncementDue {
		return ""
	}
	period.isAnnouncementDue = false
	return protocol.Overload{Limit: period.missedLimit, Left: period.endsAt.Sub(a.now())}.Text()
}

// handleOverloadMessage handles another Locker's notice of a demotion period.
func (a *agent) handleOverloadMessage(msg node.Message) {
	overload, ok := protocol.ParseOverload(msg.Next)
	if !ok || a.callCount == 0 {
		return
	}
	a.demotionPeriod.announcedAt = a.now()
	a.extendDemotionPeriod(overload)
}

// extendDemotionPeriod replaces the agent's demotion period, unless the current period lasts longer.
func (a *agent) extendDemotionPeriod(overload protocol.Overload) {
	period := &a.demotionPeriod
	endsAt := a.now().Add(overload.Left)
	if endsAt.After(period.endsAt) {
		period.endsAt = endsAt
		period.missedLimit = overload.Limit
		a.demoteDueCalls()
	}
}

// demotionTime returns when a call is to be demoted. The result ok is false if the current period does not affect it.
// A call with a longer time limit than the call that missed its deadline may well be served in time.
func (a *agent) demotionTime(c *Call) (at time.Time, ok bool) {
	period := &a.demotionPeriod
	if !c.mayBeDemoted() || c.isDemoted || !a.now().Before(period.endsAt) {
		return time.Time{}, false
	}
	// Requests with the same timeout reach the lock after slightly different times.
	longestLimit := period.missedLimit + period.missedLimit/8
	return c.StartedAt.Add(c.timeLimit() / 2), c.timeLimit() <= longestLimit
}

// scheduleDemotion makes sure that the timer fires soon after the call is due to be demoted.
func (a *agent) scheduleDemotion(c *Call) {
	at, ok := a.demotionTime(c)
	if !ok {
		return
	}
	latest := at.Add(max(c.timeLimit()/demotionDelayDivisor, a.propagationGracePeriod()))
	timer := &a.demotionPeriod.timer
	if !timer.IsSet() || latest.Before(timer.Deadline()) {
		a.machine.timers.Set(timer, latest)
	}
}

// demoteDueCalls demotes the queued calls whose time has come, and schedules the demotion of the others.
func (a *agent) demoteDueCalls() {
	var due []*Call
	for _, queue := range a.localQueues() {
		for entry := range queue.all {
			if at, ok := a.demotionTime(entry.call); ok && !at.After(a.now()) {
				due = append(due, entry.call)
			} else {
				a.scheduleDemotion(entry.call)
			}
		}
	}
	for _, c := range due {
		a.machine.demote(c)
	}
}

// demote moves a call to the back of all its queues. Its ticket becomes the time of its deadline, so calls that arrive
// later also go first.
//
// One poll removes the entries, and a later poll stores them again. Changing only their tickets would leave an entry at
// the front if too many local calls are now ahead of it for the poll to include it.
func (m *Machine) demote(c *Call) {
	queued := c.entriesWhere((*queueEntry).inLocalQueue)
	for _, entry := range queued {
		entry.agent.dequeueLocally(entry)
		entry.agent.scheduleRemovalFromNodes(entry)
	}
	c.isDemoted = true
	m.arrivalCount++
	c.arrivalNumber = m.arrivalCount
	c.ticket = 0
	m.updateTicket(c)
	for _, entry := range queued {
		entry.agent.enqueueLocally(entry)
		entry.agent.pollNow()
	}
}
