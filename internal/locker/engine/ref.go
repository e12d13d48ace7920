package engine

import (
	"runtime"
	"sync/atomic"

	"github.com/quorumlock/redlock/internal/locker/acquire"
	"github.com/quorumlock/redlock/internal/locker/held"
)

// Ref is an application's reference to an Engine. The public type redlock.Locker contains one. Copies of a Ref share
// its Anchor, so each of them keeps the Engine open.
//
// An Engine is never garbage while its timers run, so its [held.Anchor] stands in for it. Semaphores, sets and calls
// that take locks reach the Anchor through the Acquirer of the Ref, and handles refer to it directly. A method that
// waits for the nodes without that Acquirer must end with runtime.KeepAlive of its receiver. Otherwise the Anchor could
// be collected, and the Engine closed, in the middle of the call.
type Ref struct {
	engine *Engine

	// acquirer equals Engine.parts, except that it has the Anchor.
	acquirer acquire.Acquirer
}

// newRef makes the Ref of an Engine, and starts to watch whether the Engine is still used. It is called only once.
func (e *Engine) newRef() Ref {
	r := Ref{engine: e, acquirer: e.parts}
	r.acquirer.Anchor = new(held.Anchor)
	// The clean-up only sets a flag. It runs outside any bubble of package synctest, where touching a channel or timer
	// of the Engine would be fatal. And its argument must not lead to the observer, which may refer to the Ref.
	e.idle.isDropped = new(atomic.Bool)
	runtime.AddCleanup(r.acquirer.Anchor, func(flag *atomic.Bool) { flag.Store(true) }, e.idle.isDropped)
	e.scheduleIdleCheck()
	return r
}

// Engine returns the Engine to which r refers.
func (r *Ref) Engine() *Engine { return r.engine }

// Acquirer returns the component that takes locks. Its fields give access to the other components. The result
// is nil for a nil Ref.
func (r *Ref) Acquirer() *acquire.Acquirer {
	if r == nil {
		return nil
	}
	return &r.acquirer
}
