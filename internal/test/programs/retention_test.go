package programs_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"
	"unsafe"
	"weak"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// retentionFixture acts as a caller whose strings and slices are valid only until a call returns. It uses the garbage
// collector to detect whether the library still refers to them. Overwriting them would reveal only the uses that a test
// happens to trigger.
type retentionFixture struct {
	*testing.T
	fleet       *redlocktest.Fleet
	locker      *redlock.Locker
	allocations []allocation
}

// allocation is the memory behind one string or slice.
type allocation struct {
	description string
	isReachable func() bool
}

// newRetentionFixture creates a Locker with a paused node, so that requests are still in flight when a call returns.
func newRetentionFixture(t *testing.T) *retentionFixture {
	fleet := redlocktest.New(t, 3, redlocktest.Piped())
	locker := fleet.Locker(t, redlock.WithNodeTimeout(time.Second))
	fleet.Node(2).Pause()
	t.Cleanup(fleet.Node(2).Resume)
	return &retentionFixture{T: t, fleet: fleet, locker: locker}
}

// track returns a copy of text that the library must not keep.
func (f *retentionFixture) track(text string) string {
	buffer := trackSlice(f, []byte(text)...)
	f.allocations[len(f.allocations)-1].description = fmt.Sprintf("the string %q", text)
	return unsafe.String(&buffer[0], len(buffer))
}

// trackSlice returns a slice that the library must not keep.
func trackSlice[E any](f *retentionFixture, elements ...E) []E {
	const padding = 16 // The runtime may put smaller objects into one allocation.
	slice := make([]E, len(elements), len(elements)+padding)
	copy(slice, elements)
	pointer := weak.Make(&slice[0])
	f.allocations = append(f.allocations, allocation{
		description: fmt.Sprintf("a %T", slice),
		isReachable: func() bool { return pointer.Value() != nil },
	})
	return slice
}

func (f *retentionFixture) trackAll(texts ...string) []string {
	slice := trackSlice(f, texts...)
	for i, text := range texts {
		slice[i] = f.track(text)
	}
	return slice
}

func (f *retentionFixture) trackedLockOptions() []redlock.LockOption {
	return trackSlice(f, redlock.Meta(f.track("meta")))
}

func (f *retentionFixture) trackedOptions() []redlock.Option {
	return trackSlice(f, redlock.WithKeyPrefix(f.track("prefix:")), redlock.WithNamespace(f.track("namespace")))
}

// mustKeep keeps the results of a call reachable until the test ends, and then closes them. An error among them fails
// the test, because a rejected call would retain nothing.
func (f *retentionFixture) mustKeep(results ...any) {
	f.Helper()
	for _, result := range results {
		switch result := result.(type) {
		case error:
			f.Fatal(result)
		case interface{ Close() error }:
			f.Cleanup(func() { _ = result.Close() })
		case interface{ Close() }:
			f.Cleanup(result.Close)
		}
	}
	f.Cleanup(func() { runtime.KeepAlive(results) })
}

// mustFailAndKeep keeps the results of a call reachable until the test ends. The last result must be an error.
func (f *retentionFixture) mustFailAndKeep(results ...any) {
	f.Helper()
	if results[len(results)-1] == nil {
		f.Fatal("the call has succeeded, want an error")
	}
	f.Cleanup(func() { runtime.KeepAlive(results) })
}

func (f *retentionFixture) assertNothingRetained() {
	runtime.GC()
	for _, tracked := range f.allocations {
		if tracked.isReachable() {
			f.Errorf("the library still refers to %s of its caller", tracked.description)
		}
	}
}
