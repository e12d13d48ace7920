package held

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/locker/waiting"
)

// deadlineWatch collects evidence that a call's deadline has ended the work under its lock, which is a sign of overload
// (R13).
type deadlineWatch struct {
	// deadline is nil unless the call has acquired in the second half of its time limit. The pointer never changes.
	deadline *waiting.WorkDeadline
	// wasCancelled is true if the call's context was cancelled well before its deadline. It then limited only the wait,
	// and a release at the time of the deadline is a coincidence.
	wasCancelled atomic.Bool
	// workHasFailed is true if the function of a Do has returned an error.
	workHasFailed atomic.Bool
}

// start begins to watch the context of the call.
func (w *deadlineWatch) start(ctx context.Context, deadline *waiting.WorkDeadline) {
	w.deadline = deadline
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
}
