package acquire

import (
	"cmp"
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/locker/admission"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/locker/waiting"
)

// errNeverAttempted is returned if the time of the option Wait runs out before the nodes have given any result.
var errNeverAttempted = errs.Because(errs.ErrNoQuorum, "the nodes did not respond while the call was waiting, "+
	"or were busy with other calls")

// call is the state of one call that takes locks. Only the caller's goroutine uses it.
type call struct {
	*Acquirer
	ctx     context.Context
	options settings.Lock
	targets []target

	// semaphore is the semaphore whose permits the call takes. It is nil if the call locks names.
	semaphore *Semaphore

	// queueTopics identifies the queues on the nodes in which the call may wait: one per name or semaphore. If
	// queueTopics is nil, the call waits by sleeping and retrying.
	queueTopics []waiting.Topic

	// began is when the call began, as time.Now counts. The option Wait and the durations in events count from it.
	began time.Time

	// beganOnLockerClock is when the call began, on the Locker's own clock. It determines the call's position in the
	// queues.
	beganOnLockerClock time.Time

	// sawQuarantineAt is when a non-blocking call last found that a quarantine prevents all clients from acquiring the
	// lock, on the Locker's clock. It is zero until then.
	sawQuarantineAt time.Time

	// waitBegan is when WaitStarted was emitted. It is zero until then.
	waitBegan time.Time

	// lastFailure says why the call has not got its lock so far. It comes from the latest attempt or queue poll.
	lastFailure error

	// late counts the rounds that were granted after their validity.
	late lateRounds

	// admissionLane selects the line in which the call's next request waits while the Locker has too many in flight.
	admissionLane admission.Lane

	// backoff is the call's latest pause between retries, as chosen by the function given to WithRetry.
	backoff time.Duration

	// firstAttemptDone is true once the first attempt is over.
	firstAttemptDone bool

	// waiter represents the call while it is in the queues, and is nil otherwise.
	waiter *waiting.Call

	// hasWaitedInQueues is true if the call has had to wait in the queues.
	hasWaitedInQueues bool

	// hasTurnInQueue is true while the call asks for a key that no earlier waiter needs. The nodes then grant the key
	// even if other calls are queued for it.
	hasTurnInQueue bool

	// slotAssignedByQueue is the semaphore slot to ask for when the call's turn in the queue has come.
	slotAssignedByQueue int

	// turnForbidsHandoff is true if the call's last turn came ahead of a waiter that may be dead.
	turnForbidsHandoff bool

	// isGuessing is true while the call asks for semaphore slots without knowing that they are free.
	isGuessing bool

	// lostSlotRound is the refusal of the last round for slots in the current search, or nil.
	lostSlotRound *claim.Refusal

	// firstSeenByValue maps each value that a non-blocking call has seen in a tie to the start of the first such round.
	firstSeenByValue map[string]time.Time

	// lastListing is the call's last listing of free slots, or nil.
	lastListing *slotListing

	// retainsSubscriptions is true if the call keeps the Locker subscribed to the nodes' messages. The call
	// does so from when it first joins a queue until it stops waiting.
	retainsSubscriptions bool

	// watchesHolders is true while the call's locks are registered with the Detector of stuck locks.
	watchesHolders bool

	// resumedValue is the old value of the lock that the call is taking over with a Resume request. It is empty
	// at all other times.
	resumedValue string

	// replacesGrant is true while resumedValue is that of a key that was handed off to this call.
	replacesGrant bool
}

// target is one of the locks that a call takes.
type target struct {
	name string
	key  string

	// eventID is the ID of the lock's events. It is 0 if the Locker has no observer.
	eventID uint64

	// roundCount counts how often the call has asked the nodes for this lock.
	roundCount int

	// handle is set when the lock has been acquired.
	handle *held.Handle
}

// newCall makes a call for the given names, and emits an AcquireStarted event for each.
func (a *Acquirer) newCall(ctx context.Context, options settings.Lock, names ...string) call {
	now := a.Group.Clock.Now()
	c := call{
		Acquirer:           a,
		ctx:                ctx,
		options:            options,
		targets:            make([]target, len(names)),
		began:              a.Group.Clock.ToGoTime(now),
		beganOnLockerClock: now,
		admissionLane:      admission.LanePrompt,
	}
	for i, name := range names {
		c.targets[i] = target{name: name, key: a.Group.Settings.Keys.Key(name)}
	}
	c.emitStart()
	return c
}

// emitEndAndConvertError converts the internal result of the call into the error for the user, and emits the
// AcquireEnded events.
func (c *call) emitEndAndConvertError(err error) error {
	if err != nil {
		c.lastFailure = errs.PreferWrongType(c.lastFailure)
		c.addOverloadToLastFailure()
	}
	if refusal := claim.AsRefusal(err); refusal != nil {
		err = refusal.Err
	} else if err == errs.ErrWaitOver {
		err = cmp.Or(c.lastFailure, errNeverAttempted)
	}
	err = errs.OrGaveUp(c.ctx, errs.PreferWrongType(err), c.lastFailure)
	c.emitEnd(err)
	return err
}

// handles returns the handle of each target, or nil for one that has not been acquired.
func (c *call) handles() []*held.Handle {
	handles := make([]*held.Handle, len(c.targets))
	for i := range c.targets {
		handles[i] = c.targets[i].handle
	}
	return handles
}

func (c *call) settings() *settings.Locker { return c.Group.Settings }
