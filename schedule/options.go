package schedule

import (
	"log/slog"
	"time"
)

// Option configures [Run].
type Option func(*runner)

// WithTimeout sets how long a run may take before its context is cancelled. The default is one hour.
//
// A job that has not returned 10 s later is abandoned: it is logged as failed and its lock is released, so that later
// runs can start. Go cannot stop its goroutine, so the timeout must exceed your longest healthy run.
func WithTimeout(d time.Duration) Option {
	return func(r *runner) { r.timeout = d }
}

// WithLogger sets the logger for failed and skipped runs. The default is [slog.Default].
func WithLogger(logger *slog.Logger) Option {
	return func(r *runner) { r.logger = logger }
}
