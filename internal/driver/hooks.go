package driver

import "context"

// Hooked is a Client whose commands may pass through hooks of the program, which can trace or change them.
type Hooked interface {
	HasHooks() bool
}

// WithoutHooks marks the context of a pipeline that the program's hooks are not to see. A Client that is Pooled cannot
// avoid them.
func WithoutHooks(ctx context.Context) context.Context {
	return context.WithValue(ctx, noHooksContextKey{}, true)
}

// SkipsHooks reports whether ctx descends from the result of [WithoutHooks].
func SkipsHooks(ctx context.Context) bool { return ctx.Value(noHooksContextKey{}) != nil }

type noHooksContextKey struct{}
