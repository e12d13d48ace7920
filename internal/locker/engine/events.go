package engine

// This file turns the changes of nodes and of the load into events.

import (
	"context"
	"errors"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/internal/nodeerror"
)

func (e *Engine) onNodeStateChange(i int, addr string, err error) {
	switch {
	case err == nil:
		e.group.Admission.RecordNodeReturn()
		e.emitNodeEvent(event.NodeUp, addr, nil)
		e.warnIfGuardIsBypassed(i)
	case errors.Is(err, nodeerror.ErrQuarantine):
		e.emitNodeEvent(event.NodeQuarantined, addr, err)
	default:
		e.emitNodeEvent(event.NodeDown, addr, err)
	}
	e.explainWaitIfAllNodesAreNew(i, err)
}

// setOverloaded stops or resumes the admission of new locks (R12). Its caller sends the renewals that are late already,
// and so must not wait for the observer.
func (e *Engine) setOverloaded(overloaded bool) {
	e.group.Admission.SetOverloaded(overloaded)
	if overloaded {
		e.emitInBackground(event.Event{Kind: event.OverloadStarted, Err: errs.ErrRenewalsLate})
	} else {
		e.emitInBackground(event.Event{Kind: event.OverloadEnded})
	}
}

func (e *Engine) emitNodeEvent(kind event.Kind, addr string, err error) {
	e.settings.Events.Emit(context.Background(), event.Event{Kind: kind, Node: addr, Err: err})
}

// emitInBackground emits an event for a caller that must not wait for the observer.
func (e *Engine) emitInBackground(happened event.Event) {
	e.backgroundEvents.Add(func() { e.settings.Events.Emit(context.Background(), happened) })
}
