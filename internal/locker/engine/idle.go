package engine

import (
	"sync"
	"sync/atomic"
	"time"
)

// Many applications never close a Locker, and some make one for each request. So an Engine that is idle lets each node
// rest whose client the application has closed, and closes itself if the application has dropped the Locker (ref.go).
//
// Neither go-redis nor the garbage collector can wake the Engine, so a timer looks at their flags. It sends nothing.
// It stops when all nodes rest, and an Engine that is dropped after that is ordinary garbage.

// idleCheckInterval is the time between two runs of checkIdle.
const idleCheckInterval = time.Second

// idleChecks is the state of the timer that runs checkIdle.
type idleChecks struct {
	// isDropped is set when the application has no way left to use the Engine.
	isDropped *atomic.Bool

	// mu guards timer. It may be taken while the mutex of a node is held.
	mu    sync.Mutex
	timer *time.Timer
}

func (e *Engine) scheduleIdleCheck() {
	e.idle.mu.Lock()
	defer e.idle.mu.Unlock()
	switch {
	case e.group.Closed():
	case e.idle.timer == nil:
		e.idle.timer = time.AfterFunc(idleCheckInterval, e.checkIdle)
	default:
		e.idle.timer.Reset(idleCheckInterval)
	}
}

// stopIdleChecks must be called after the Engine was marked as closed.
func (e *Engine) stopIdleChecks() {
	e.idle.mu.Lock()
	defer e.idle.mu.Unlock()
	if e.idle.timer != nil {
		e.idle.timer.Stop()
	}
}

func (e *Engine) checkIdle() {
	isDropped := e.idle.isDropped.Load()
	if isDropped {
		e.parts.Fleet.Wait() // This may be the only client that brings a node back after its quarantine.
	}
	allRest := true
	for _, n := range e.group.Nodes {
		isUnused := isDropped || n.ClientClosed()
		rests := isUnused && e.isIdle() && n.Rest(e.scheduleIdleCheck)
		allRest = allRest && rests
	}
	switch {
	case !allRest:
		e.scheduleIdleCheck()
	case isDropped:
		_ = e.Close() // Nothing is left to release, and nobody could take an error.
	}
}

// isIdle reports whether the Engine holds no lock, waits for none and owes no release. A lock may need the connection
// that is open, because a closed client may be unable to make another.
func (e *Engine) isIdle() bool {
	p := &e.parts
	// Scheduled comes first because it is cheap, however many locks are held. The rest follows the life of a value.
	return p.Held.Scheduled() == 0 && !p.Subscriptions.Subscribed() && len(p.Claims.Tracked()) == 0 && !e.owesReleases()
}
