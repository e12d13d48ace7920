package acquire

import (
	"cmp"
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/admission"
	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/held"
	"github.com/quorumlock/redlock/internal/settings"
	"github.com/quorumlock/redlock/internal/waiting"
)

// errNeverAttempted is the result of a call whose Wait ended before any attempt or poll had a result.
var errNeverAttempted = errs.Because(errs.ErrNoQuorum, "the nodes did not answer while it waited, or had too many other calls to serve")

// call is the state of one call that takes locks. Only the caller's goroutine uses it.
type call struct {
	*Acquirer
	ctx     context.Context
	options settings.Lock
	targets []target

	// semaphore is nil if the call takes names.
	semaphore *Semaphore

	// topics are the queues in which the call may wait. Without topics it can only back off and retry.
	topics []waiting.Topic

	// began is when the call began, on Go's clock. The Wait and the durations of events count from it.
	began time.Time

	// arrival is when the call began, on the Locker's clock. The call's ticket in the queues is derived from it.
	arrival time.Time

	// waitBegan is when WaitStarted was emitted. It is zero until then.
	waitBegan time.Time

	// lastResult is the error that the latest attempt or poll has found.
	lastResult error

	// lane is the lane in which the call's next broadcast waits for admission.
	lane admission.Lane

	// backoff is the pause that the function of WithRetry last returned for this call.
	backoff time.Duration

	// attempted is true once the first attempt is over.
	attempted bool

	// queued is true if the call has had to wait in the queues.
	queued bool

	// inTurn is true while the call asks for a key that no earlier waiter needs, so that the nodes do not
	// make it give way to their queues.
	inTurn bool

	// turnSlot is the slot to ask for when it is the call's turn for a permit.
	turnSlot int

	// retainsSubscriptions is true from the call's first time in the queues until its wait ends.
	retainsSubscriptions bool

	// resumedValue is the value that the next round replaces. It is empty unless that round is a Resume.
	resumedValue string
}

// target is one of the locks that a call takes.
type target struct {
	name string
	key  string

	// eventID is the ID of the lock's events. It is 0 if the Locker has no observer.
	eventID uint64

	// rounds counts the rounds that have asked for this lock.
	rounds int

	// handle is set when the lock has been acquired.
	handle *held.Handle
}

// newCall makes a call for the given names, and emits its AcquireStarted.
func (a *Acquirer) newCall(ctx context.Context, options settings.Lock, names ...string) call {
	now := a.Group.Clock.Now()
	c := call{
		Acquirer: a,
		ctx:      ctx,
		options:  options,
		targets:  make([]target, len(names)),
		began:    a.Group.Clock.ToGoTime(now),
		arrival:  now,
		lane:     admission.LanePrompt,
	}
	for i, name := range names {
		c.targets[i] = target{name: name, key: a.Group.Settings.Keys.Key(name)}
	}
	c.emitStart()
	return c
}

// end turns the internal result of the call into the error for the user, and emits its AcquireEnded.
func (c *call) end(err error) error {
	if refusal := claim.AsRefusal(err); refusal != nil {
		err = refusal.Err
	} else if err == errs.ErrWaitOver {
		err = cmp.Or(c.lastResult, errNeverAttempted)
	}
	err = errs.OrGaveUp(c.ctx, err, c.lastResult)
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
