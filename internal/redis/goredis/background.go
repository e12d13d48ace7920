package goredis

import (
	"context"
	"sync"
	"time"
)

// maxSetupTime limits a step of a connection's setup that no request waits for, such as a call of a credentials
// provider. A step that hangs would otherwise keep the next one from starting.
const maxSetupTime = time.Minute

// backgroundTask runs a slow step of a connection's setup apart from the request that needs it.
//
// A request gives up after a node timeout. If that cancelled the step, a step that takes longer would be started again
// and again, and never finish. So a run continues until it returns, maxSetupTime has passed, or the client is closed.
// There is one run at a time.
type backgroundTask struct {
	// untilClosed ends when the client is closed.
	untilClosed context.Context
	step        func(context.Context)

	// mu guards finished.
	mu sync.Mutex
	// finished is closed at the end of the run that is under way. It is nil between runs.
	finished chan struct{}
}

// start begins a run unless one is under way. It returns a channel that is closed at the end of that run.
func (t *backgroundTask) start() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.finished == nil {
		t.finished = make(chan struct{})
		go t.run()
	}
	return t.finished
}

func (t *backgroundTask) run() {
	ctx, cancel := context.WithTimeout(t.untilClosed, maxSetupTime)
	defer cancel()
	if ctx.Err() == nil {
		t.step(ctx)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	close(t.finished)
	t.finished = nil
}

func (t *backgroundTask) isRunning() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.finished != nil
}

// ranOutOfTime reports whether ctx has ended, or has a passive deadline that has passed.
func ranOutOfTime(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	return ctx.Err() != nil || (hasDeadline && !time.Now().Before(deadline))
}
