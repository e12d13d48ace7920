// Package injection tells a run about a failed fault while the plan is still in progress. The handler travels in the
// context, so that it reaches package nemesis on every tier, including tiers that other packages register.
package injection

import "context"

type handlerKey struct{}

// WithFailureHandler returns a context for which [ReportFailure] calls handle, possibly from several goroutines.
func WithFailureHandler(ctx context.Context, handle func(error)) context.Context {
	return context.WithValue(ctx, handlerKey{}, handle)
}

// ReportFailure passes the error of a fault that could not be injected or healed to the handler of ctx, if it has one.
func ReportFailure(ctx context.Context, err error) {
	if handle, ok := ctx.Value(handlerKey{}).(func(error)); ok {
		handle(err)
	}
}
