package transport

import "time"

// alarm is a timer that serves many deadlines: it rings once, at the earliest time requested. Node.mu guards it.
type alarm struct {
	// ring runs on its own goroutine. It must lock Node.mu and clear isRunning, or later deadlines would be ignored.
	ring      func()
	timer     *time.Timer
	isRunning bool
	// at is when timer fires, or was last due.
	at time.Time
}

// ringBy makes sure that the alarm rings no later than the given time. It ignores the zero time.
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
