package schedule

import "time"

// WithClock replaces the host's wall clock.
func WithClock(now func() time.Time) Option {
	return func(r *runner) { r.now = now }
}
