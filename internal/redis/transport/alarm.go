package transport

import "time"

// alarm is a timer that can only be brought forward. Node.mu guards it.
type alarm struct {
	// ring runs on a goroutine of its own, and must set isRunning to false.
	ring      func()
	timer     *time.Timer
	isRunning bool
	// at is when timer fires, or was last due.
	at time.Time
}

// ringBy makes sure that the alarm rings no later than the given time. The zero time means never.
func (a *alarm) ringBy(at time.Time) {
	if at.IsZero() || a.isRunning && !at.Before(a.at) {
		return
	}
	a.isRunning = true
	a.at = at
	if a.timer == nil {
		a.timer = time.AfterFunc(time.Until(at), a.ring)
	} else {
		a.timer.Reset(time.Until(at))
	}
}
