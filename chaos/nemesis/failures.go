package nemesis

import "context"

type failureHandlerKey struct{}

// WithFailureHandler returns a context with which [Run] passes each error to handle as soon as it occurs, possibly from
// several goroutines, and then to any handler that ctx already has. The handler travels in the context so that it works
// on tiers that other packages register.
func WithFailureHandler(ctx context.Context, handle func(error)) context.Context {
	return context.WithValue(ctx, failureHandlerKey{}, func(err error) {
		handle(err)
		reportFailure(ctx, err)
	})
}

// reportFailure passes err to the failure handler of ctx, if it has one.
func reportFailure(ctx context.Context, err error) {
	if handle, ok := ctx.Value(failureHandlerKey{}).(func(error)); ok {
		handle(err)
	}
}
