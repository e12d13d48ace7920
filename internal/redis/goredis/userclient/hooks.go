package userclient

import (
	"reflect"
	"slices"

	"github.com/redis/go-redis/v9"
)

// Hooks returns the hooks that a client has now, the outermost first. It returns none unless [CanReadHooks] is true.
func Hooks(client redis.UniversalClient) []redis.Hook {
	hooks, _ := hookListOf(client)
	return slices.Clone(hooks)
}

// CanReadHooks reports whether the hooks are in the unexported field where this package expects them.
func CanReadHooks(client redis.UniversalClient) bool {
	_, ok := hookListOf(client)
	return ok
}

// RemoveDialHooks leaves a client only its hooks for commands and pipelines. The library must be the client's only user.
func RemoveDialHooks(client *redis.Client) {
	hooks, _ := hookListOf(client)
	for i, hook := range hooks {
		hooks[i] = withoutDialHook{Hook: hook}
	}
	if len(hooks) > 0 {
		client.AddHook(NoHook{}) // This makes go-redis chain its list anew.
	}
}

// RemoveHooks is [RemoveDialHooks] for hooks of all kinds.
func RemoveHooks(client *redis.Client) {
	hooks, _ := hookListOf(client)
	for i := range hooks {
		hooks[i] = NoHook{}
	}
	RemoveDialHooks(client)
}

type withoutDialHook struct{ redis.Hook }

func (withoutDialHook) DialHook(next redis.DialHook) redis.DialHook { return next }

// NoHook is a redis.Hook that changes nothing. A hook embeds it in place of the methods that it does not need.
type NoHook struct{}

func (NoHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (NoHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (NoHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// hookListOf is [Hooks] without the copy.
func hookListOf(client redis.UniversalClient) (hooks []redis.Hook, ok bool) {
	owner := fieldOf(reflect.ValueOf(client), "hooksMixin")
	// Newer versions have the list behind an atomic.Pointer.
	if state := fieldOf(owner, "state"); state.Kind() == reflect.Pointer && !state.IsNil() {
		load := reflect.NewAt(state.Type().Elem(), state.UnsafePointer()).MethodByName("Load")
		if !load.IsValid() || load.Type().NumIn() != 0 || load.Type().NumOut() != 1 {
			return nil, false
		}
		owner = load.Call(nil)[0]
	}
	list := addressOfField[[]redis.Hook](owner, "slice")
	if list == nil {
		return nil, false
	}
	return *list, true
}
