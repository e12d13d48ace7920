// Package background runs the slow steps of a connection's setup, so that they can outlast the request that needs them.
package background

import (
	"context"
	"sync"
	"time"
)

// MaxSetupTime limits a step of a connection's setup that no request waits for, such as a call of a credentials
// provider. A step that hangs would otherwise keep the next one from starting.
const MaxSetupTime = time.Minute

// Task runs a slow step of a connection's setup apart from the request that needs it.
//
// A request gives up after a node timeout. If that cancelled the step, a step that takes longer would be started again
// and again, and never finish. So a run continues until it returns, MaxSetupTime has passed, or the client is closed.
// There is one run at a time.
type Task struct {
	// UntilClosed ends when the client is closed.
	UntilClosed context.Context
	Step        func(context.Context)

	// mu guards finished.
	mu sync.Mutex
	// finished is closed at the end of the run that is under way. It is nil between runs.
	finished chan struct{}
}

// Start begins a run unless one is under way. It returns a channel that is closed at the end of that run.
func (t *Task) Start() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.finished == nil {
		t.finished = make(chan struct{})
		go t.run()
	}
	return t.finished
}

func (t *Task) run() {
	ctx, cancel := context.WithTimeout(t.UntilClosed, MaxSetupTime)
	defer cancel()
	if ctx.Err() == nil {
		t.Step(ctx)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	close(t.finished)
	t.finished = nil
}

// IsRunning reports whether a run is under way.
func (t *Task) IsRunning() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.finished != nil
}
