package supervisor

import (
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/chans"
)

// alarm wakes a supervisor at a deadline. An alarm may also ring early, so the supervisor checks the time itself.
type alarm struct {
	// rings receives a value each time the alarm rings.
	rings chan struct{}
	timer *time.Timer
	// setBootTimer sets a second timer that, unlike Go's timers, keeps counting while the machine is
	// suspended. The field is nil if the system has no such timer.
	setBootTimer func(deadline time.Duration)
}

// newAlarm returns an alarm that rings once immediately.
func newAlarm() *alarm {
	a := &alarm{rings: make(chan struct{}, 1)}
	a.timer = time.AfterFunc(0, a.ring)
	return a
}

// set replaces the deadline of the alarm. Both arguments are readings of the supervisor's clock.
func (a *alarm) set(deadline, now time.Duration) {
	a.timer.Reset(deadline - now)
	if a.setBootTimer != nil {
		a.setBootTimer(deadline)
	}
}

func (a *alarm) ring() { chans.TrySend(a.rings, struct{}{}) }
