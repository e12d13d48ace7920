// Package programs_test tests the library and its add-on modules among what real programs use: web frameworks that
// reuse their buffers and contexts, tracing, and a detector of leaked goroutines.
package programs_test

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// workFor returns a function for Do that takes the time d.
func workFor(d time.Duration) func(context.Context, *redlock.Lock) error {
	return func(context.Context, *redlock.Lock) error {
		time.Sleep(d)
		return nil
	}
}

// endingAfter returns a context that ends after the time d.
func endingAfter(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}
