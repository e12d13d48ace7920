// Package waitqueue performs the I/O for calls that wait in the nodes' queues (R13, R14).
//
// A [waiting.Machine], which does no I/O, makes every decision about waiting. The [Driver] passes events and the time
// to the machine, and executes its effects: it sends polls (poll.go), wakes calls, and returns grants that no call
// needs (handoff.go). The Driver has no goroutine of its own. The goroutine that delivers an event also does the
// resulting work. Package waiting defines the terms.
//
// A call joins with [Driver.Arrive], receives a [Wakeup] whenever it should act, and leaves with
// [Driver.Depart].
//
// # Locking
//
// The Driver acquires the mutexes of the subscriptions and the admission limiter while it holds its own. Callers must
// not hold a claim's mutex.
package waitqueue

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/fleet"
	"github.com/quorumlock/redlock/internal/locker/stuck"
	"github.com/quorumlock/redlock/internal/locker/subscriptions"
	"github.com/quorumlock/redlock/internal/locker/tokens"
	"github.com/quorumlock/redlock/internal/locker/waiting"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Dependencies are the parts of a Locker that a Driver uses.
type Dependencies struct {
	Group         *broadcast.Group
	Tokens        *tokens.Proposer
	Fleet         *fleet.Admin
	Subscriptions *subscriptions.Manager
	Claims        *claim.Registry
	Stuck         *stuck.Detector
}

// Driver runs the waiting.Machine of one Locker. It is safe for concurrent use.
type Driver struct {
	deps Dependencies

	mu      sync.Mutex
	machine *waiting.Machine

	// retainsSubscriptions is true while the machine is not idle, and so needs messages.
	retainsSubscriptions bool

	// callsGivenKeys holds the waiting calls that were sent a handoff.
	callsGivenKeys map[*waiting.Call]struct{}

	// tickTimer calls the machine's Tick at tickAt. tickAt is zero while the timer is not set.
	tickTimer *time.Timer
	tickAt    time.Time

	// expeditePollByTopic has a channel for each poll that the limit on concurrent requests holds back. Closing the
	// channel sends the poll at once.
	expeditePollByTopic map[waiting.Topic]chan struct{}

	// lastHandoffAtByTopic has, for each name, the time at which this Locker last handed it off to a waiter.
	lastHandoffAtByTopic map[waiting.Topic]time.Time
}

// Wakeup tells a waiting call to act.
type Wakeup struct {
	waiting.Wakeup

	// Claim tracks the key that was handed off to the call, and is nil if there is none. The call must turn the
	// Claim into a held lock or pass it to GiveBack.
	Claim *claim.Claim
}

// NewDriver makes a Driver without waiting calls.
func NewDriver(deps Dependencies) *Driver {
	s := deps.Group.Settings
	config := waiting.Config{
		Locker:      deps.Subscriptions.LockerID(),
		Namespace:   s.Keys.Namespace,
		Nodes:       deps.Group.Size(),
		Heartbeat:   s.Heartbeat(),
		NodeTimeout: s.NodeTimeout,
		TTL:         s.TTL,
		Drift:       s.DriftFactor,
		Backoff:     s.Backoff,
		NewSuffix:   claim.NewSuffix,
	}
	return &Driver{
		deps:                 deps,
		machine:              waiting.New(config, deps.Group.Clock.Now()),
		callsGivenKeys:       make(map[*waiting.Call]struct{}),
		expeditePollByTopic:  make(map[waiting.Topic]chan struct{}),
		lastHandoffAtByTopic: make(map[waiting.Topic]time.Time),
	}
}

// Arrive lets a call wait until Depart, and returns the channel on which the call is woken.
func (d *Driver) Arrive(call *waiting.Call) <-chan Wakeup {
	// The machine sends at most two wake-ups before the call reports back, so a send never blocks.
	wakeups := make(chan Wakeup, 2)
	call.Owner = wakeups
	d.runOnMachineAndApplyEffects(func(now time.Time) { d.machine.Arrive(now, call) })
	return wakeups
}

// AttemptFailed reports that a call was woken but has not got its lock, and continues to wait.
func (d *Driver) AttemptFailed(call *waiting.Call) {
	d.runOnMachineAndApplyEffects(func(now time.Time) { d.machine.AttemptFailed(now, call) })
}

// Depart ends the wait of a call. It releases any key that was given to the call but not picked up.
func (d *Driver) Depart(call *waiting.Call) {
	d.runOnMachineAndApplyEffects(func(now time.Time) {
		d.machine.Depart(now, call)
		for _, topic := range call.Topics {
			d.expeditePollIfItRemovesEntriesLocked(topic)
		}
		delete(d.callsGivenKeys, call)
	})
	d.releaseUnread(call)
}

// releaseUnread empties a call's channel of wake-ups, and releases the keys that come with them.
func (d *Driver) releaseUnread(call *waiting.Call) {
	for {
		select {
		case unread := <-call.Owner.(chan Wakeup):
			if unread.Claim != nil {
				d.GiveBack(unread.Claim)
			}
		default:
			return
		}
	}
}

// Obstacle returns why a call has to wait, and the replies to the poll that shows it.
func (d *Driver) Obstacle(call *waiting.Call) (waiting.Obstacle, []protocol.Reply) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return call.Obstacle()
}

// FirstPollInFlight reports whether a poll is in flight whose replies will give the call its first wake-up.
func (d *Driver) FirstPollInFlight(call *waiting.Call) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return call.FirstPollInFlight()
}

// HandleMessage gives the machine a message from node i, and reports whether the machine had a use for it.
func (d *Driver) HandleMessage(i int, message protocol.Message) (used bool) {
	d.runOnMachineAndApplyEffects(func(now time.Time) { used = d.machine.HandleMessage(now, i, message) })
	return used
}

// Close makes the machine remove its queue entries as soon as their calls have departed. It releases what calls have
// not picked up, because such a call may be the one whose observer is closing the Locker.
func (d *Driver) Close() {
	var calls []*waiting.Call
	d.runOnMachineAndApplyEffects(func(now time.Time) {
		d.machine.Close(now)
		calls = slices.Collect(maps.Keys(d.callsGivenKeys))
	})
	for _, call := range calls {
		d.releaseUnread(call)
	}
}

// runOnMachineAndApplyEffects runs event, which calls the machine, under the mutex. It then carries out the machine's
// effects.
func (d *Driver) runOnMachineAndApplyEffects(event func(now time.Time)) {
	d.mu.Lock()
	now := d.deps.Group.Clock.Now()
	event(now)
	effects := d.machine.TakeEffects()
	for _, wakeup := range effects.Wakeups {
		d.wakeLocked(wakeup)
	}
	for range effects.Returns {
		// broadcastGrantReturn releases the subscriptions when all nodes have answered, so Close waits for them.
		d.deps.Subscriptions.Retain()
	}
	d.scheduleTickLocked(now)
	d.setSubscriptionsRetainedLocked(!d.machine.Idle())
	d.mu.Unlock()

	// A node may reply before its Send returns, so nothing is sent while the mutex is held.
	//
	// A handed-off key that no call wants is sent first if possible, because a poll would delay it.
	for _, unwanted := range effects.Returns {
		if !unwanted.FollowsPoll {
			d.broadcastGrantReturn(d.requestToReturnGrant(unwanted), unwanted.MayBeOn)
		}
	}
	for _, topic := range effects.Polls {
		d.pollWhenAdmitted(topic)
	}
	for _, unwanted := range effects.Returns {
		if unwanted.FollowsPoll {
			d.broadcastGrantReturn(d.requestToReturnGrant(unwanted), unwanted.MayBeOn)
		}
	}
}

// wakeLocked wakes a call. If a key was handed off, the Claim that receives further messages about the key is
// made here, under the mutex. Otherwise such a message could find no receiver, and the key would be released.
func (d *Driver) wakeLocked(fromMachine waiting.Wakeup) {
	wakeup := Wakeup{Wakeup: fromMachine}
	if wakeup.Grant != nil {
		wakeup.Claim = d.deps.Claims.FromGrant(wakeup.Grant)
	}
	if wakeup.Claim != nil {
		d.callsGivenKeys[wakeup.Call] = struct{}{}
	}
	wakeup.Call.Owner.(chan Wakeup) <- wakeup
}

// scheduleTickLocked sets the timer to the time at which the machine next wants its Tick.
func (d *Driver) scheduleTickLocked(now time.Time) {
	at := d.machine.NextTick()
	if at.Equal(d.tickAt) {
		return
	}
	d.tickAt = at
	switch {
	case at.IsZero():
		d.tickTimer.Stop()
	case d.tickTimer == nil:
		d.tickTimer = time.AfterFunc(at.Sub(now), d.tick)
	default:
		d.tickTimer.Reset(at.Sub(now))
	}
}

func (d *Driver) tick() {
	d.runOnMachineAndApplyEffects(func(now time.Time) {
		d.tickAt = time.Time{}
		d.machine.Tick(now)
	})
}

func (d *Driver) setSubscriptionsRetainedLocked(needed bool) {
	if needed == d.retainsSubscriptions {
		return
	}
	d.retainsSubscriptions = needed
	if needed {
		d.deps.Subscriptions.Retain()
	} else {
		d.deps.Subscriptions.Release()
	}
}
