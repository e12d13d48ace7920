// Package programs_test tests the library and its add-on modules together with tools that applications use: web
// frameworks that reuse buffers and contexts, tracing, and a goroutine leak detector.
package programs_test

import (
	"context"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// workFor returns a callback for Do that sleeps for d.
func workFor(d time.Duration) func(context.Context, *redlock.Lock) error {
	return func(context.Context, *redlock.Lock) error {
		time.Sleep(d)
		return nil
	}
}

// timeoutCtx returns a context that expires after d.
func timeoutCtx(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}
