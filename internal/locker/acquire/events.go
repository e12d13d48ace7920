package acquire

import (
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/event"
)

// emit emits an event about t, one of the locks that the call takes.
func (c *call) emit(t *target, e event.Event) {
	e.ID = t.eventID
	e.Name = t.name
	c.settings().Events.Emit(c.ctx, e)
}

// emitStart assigns an event ID to each lock that the call takes, and emits AcquireStarted for it.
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

// emitWaitStarted emits WaitStarted for each lock of the call, unless it has done so before.
func (c *call) emitWaitStarted() { c.emitWaitStartedBecause(c.lastFailure) }

// emitWaitStartedBecause is emitWaitStarted with another reason than the call's last failure.
func (c *call) emitWaitStartedBecause(reason error) {
	if !c.waitBegan.IsZero() {
		return
	}
	c.waitBegan = time.Now()
	for i := range c.targets {
		c.emit(&c.targets[i], event.Event{Kind: event.WaitStarted, Err: reason})
	}
}

// emitTokenWriteBack emits TokenWrittenBack for each of the targets, if bid has needed that.
func (c *call) emitTokenWriteBack(targets []target, bid *claim.Bid) {
	if !bid.WroteTokenBack {
		return
	}
	for i := range targets {
		c.emit(&targets[i], event.Event{Kind: event.TokenWrittenBack, Token: bid.Claims[i].Token()})
	}
}

// emitEnd emits AcquireEnded for each lock of the call, preceded by WaitEnded if the call has waited.
func (c *call) emitEnd(err error) {
	if c.settings().Events.Observer == nil {
		return
	}
	for i := range c.targets {
		t := &c.targets[i]
		if !c.waitBegan.IsZero() {
			c.emit(t, event.Event{Kind: event.WaitEnded, Rounds: t.roundCount, Duration: time.Since(c.waitBegan), Err: err})
		}
		ended := event.Event{Kind: event.AcquireEnded, Rounds: t.roundCount, Duration: time.Since(c.began), Err: err}
		if err != nil {
			c.emit(t, ended)
			continue
		}
		lock := t.handle.Lock()
		ended.Token = lock.Claim().Token()
		ended.Handed = lock.Claim().HandedOff()
		c.emit(t, ended)
		lock.Announce()
	}
}
