package acquire

import (
	"time"

	"github.com/quorumlock/redlock/internal/event"
)

// emit emits an event about one target of the call.
func (c *call) emit(t *target, e event.Event) {
	e.ID = t.eventID
	e.Name = t.name
	c.settings().Events.Emit(c.ctx, e)
}

// emitStart gives each target its event ID, and emits AcquireStarted.
func (c *call) emitStart() {
	if c.settings().Events.Observer == nil {
		return
	}
	for i := range c.targets {
		t := &c.targets[i]
		t.eventID = event.NewID()
		c.emit(t, event.Event{Kind: event.AcquireStarted})
	}
}

// emitWaitStarted is called whenever the call has to wait. Only the first call emits events.
func (c *call) emitWaitStarted() {
	if !c.waitBegan.IsZero() {
		return
	}
	c.waitBegan = time.Now()
	for i := range c.targets {
		c.emit(&c.targets[i], event.Event{Kind: event.WaitStarted, Err: c.lastResult})
	}
}

// emitEnd emits the result of the call for each target.
func (c *call) emitEnd(err error) {
	if c.settings().Events.Observer == nil {
		return
	}
	for i := range c.targets {
		t := &c.targets[i]
		if !c.waitBegan.IsZero() {
			c.emit(t, event.Event{Kind: event.WaitEnded, Rounds: t.rounds, Duration: time.Since(c.waitBegan), Err: err})
		}
		ended := event.Event{Kind: event.AcquireEnded, Rounds: t.rounds, Duration: time.Since(c.began), Err: err}
		if err != nil {
			c.emit(t, ended)
			continue
		}
		lock := t.handle.Lock()
		ended.Token = lock.Claim().Token()
		ended.Handed = lock.Claim().HandedOver()
		c.emit(t, ended)
		lock.Announce()
	}
}
