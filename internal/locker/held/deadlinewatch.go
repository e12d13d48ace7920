package held

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/locker/waiting"
)

// deadlineWatch collects evidence that a call's deadline has ended the work under its lock, which is a sign of overload
// (R13). Only a call that has acquired in the second half of its time limit has one.
type deadlineWatch struct {
	deadline *waiting.WorkDeadline
	// wasCancelled is true if the call's context was cancelled well before its deadline. It then limited only the wait,
	// and a release at the time of the deadline is a coincidence.
	wasCancelled atomic.Bool
	// workHasFailed is true if a function that ran under the lock and the call's context has returned an error.
	workHasFailed atomic.Bool
}

// newDeadlineWatch returns nil if deadline is nil. ctx is the context of the call.
func newDeadlineWatch(ctx context.Context, deadline *waiting.WorkDeadline) *deadlineWatch {
	if deadline == nil {
		return nil
	}
	w := &deadlineWatch{deadline: deadline}
	// The application may reuse ctx once the call has returned, so only its channel is kept.
	done := ctx.Done()
	end, _ := ctx.Deadline()
	time.AfterFunc(time.Until(end)/2, func() {
		select {
		case <-done:
			w.wasCancelled.Store(true)
		default:
		}
	})
	return w
}

// recordFailedWork records that the function of a Do has returned an error.
func (l *Lock) recordFailedWork() {
	if l.deadlineWatch != nil {
		l.deadlineWatch.workHasFailed.Store(true)
	}
}

// reportReleaseToWaiters lets the waiters decide whether the release shows an overload.
func (l *Lock) reportReleaseToWaiters() {
	w := l.deadlineWatch
	if w != nil && !w.wasCancelled.Load() {
		l.table.waiters.HolderReleased(w.deadline, w.workHasFailed.Load())
	}
}
