package main

import "time"

// alarm wakes a supervisor at a deadline. It may also ring without a reason.
type alarm struct {
	rings chan struct{}
	timer *time.Timer
	// setBootTimer, if there is one, sets a second timer, which counts the time for which the
	// machine is suspended. Those of Go do not.
	setBootTimer func(deadline time.Duration)
}

func newAlarm() *alarm {
	a := &alarm{rings: make(chan struct{}, 1)}
	a.timer = time.AfterFunc(0, a.ring)
	return a
}

// set replaces the deadline. Both arguments are readings of the supervisor's clock.
func (a *alarm) set(deadline, now time.Duration) {
	a.timer.Reset(deadline - now)
	if a.setBootTimer != nil {
		a.setBootTimer(deadline)
	}
}

func (a *alarm) ring() { offer(a.rings, struct{}{}) }
