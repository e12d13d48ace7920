package driver

import "context"

// Hooked is a Client whose commands may pass through hooks of the application, which can trace or change them.
type Hooked interface {
	// HasHooks returns false only if nothing keeps a command after its pipeline, so that its memory can be reused.
	HasHooks() bool
}

// HookSkipper is a Conn that may be able to send a pipeline past the hooks.
type HookSkipper interface {
	CanSkipHooks() bool
}

// WithoutHooks marks the context of a pipeline that the application's hooks are not to see. It is only for a
// [HookSkipper] that can skip them. A dial with such a context avoids the hooks if it can.
func WithoutHooks(ctx context.Context) context.Context {
	return context.WithValue(ctx, noHooksContextKey{}, true)
}

// SkipsHooks reports whether ctx descends from the result of [WithoutHooks].
func SkipsHooks(ctx context.Context) bool { return ctx.Value(noHooksContextKey{}) != nil }

type noHooksContextKey struct{}
