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

// lender is a caller whose strings and slices are only good until its call returns. It asks the garbage collector
// whether the library still refers to one. Overwriting them would only reveal the uses that a test happens to provoke.
type lender struct {
	*testing.T
	fleet  *redlocktest.Fleet
	locker *redlock.Locker
	loans  []loan
}

// loan is the memory behind one string or slice.
type loan struct {
	description string
	isReachable func() bool
}

// newLender makes a Locker with a silent node, so that requests are still in flight when a call returns.
func newLender(t *testing.T) *lender {
	fleet := redlocktest.New(t, 3, redlocktest.Piped())
	locker := fleet.Locker(t, redlock.WithNodeTimeout(time.Second))
	fleet.Node(2).Pause()
	t.Cleanup(fleet.Node(2).Resume)
	return &lender{T: t, fleet: fleet, locker: locker}
}

// lend returns a copy of text that the library must not keep.
func (l *lender) lend(text string) string {
	buffer := lendSlice(l, []byte(text)...)
	l.loans[len(l.loans)-1].description = fmt.Sprintf("the string %q", text)
	return unsafe.String(&buffer[0], len(buffer))
}

// lendSlice returns a slice that the library must not keep.
func lendSlice[E any](l *lender, elements ...E) []E {
	const padding = 16 // The runtime may put smaller objects into one allocation.
	slice := make([]E, len(elements), len(elements)+padding)
	copy(slice, elements)
	pointer := weak.Make(&slice[0])
	l.loans = append(l.loans, loan{
		description: fmt.Sprintf("a %T", slice),
		isReachable: func() bool { return pointer.Value() != nil },
	})
	return slice
}

func (l *lender) lendAll(texts ...string) []string {
	slice := lendSlice(l, texts...)
	for i, text := range texts {
		slice[i] = l.lend(text)
	}
	return slice
}

func (l *lender) lockOptions() []redlock.LockOption {
	return lendSlice(l, redlock.Meta(l.lend("meta")))
}

func (l *lender) options() []redlock.Option {
	return lendSlice(l, redlock.WithKeyPrefix(l.lend("prefix:")), redlock.WithNamespace(l.lend("namespace")))
}

// keep keeps the results of a call reachable until the test ends, and then closes them. An error among them fails the
// test, since a call that was refused would keep nothing.
func (l *lender) keep(results ...any) {
	l.Helper()
	for _, result := range results {
		switch result := result.(type) {
		case error:
			l.Fatal(result)
		case interface{ Close() error }:
			l.Cleanup(func() { _ = result.Close() })
		case interface{ Close() }:
			l.Cleanup(result.Close)
		}
	}
	l.Cleanup(func() { runtime.KeepAlive(results) })
}

// keepFailure is keep for a call whose last result must be an error.
func (l *lender) keepFailure(results ...any) {
	l.Helper()
	if results[len(results)-1] == nil {
		l.Fatal("the call has succeeded, want an error")
	}
	l.Cleanup(func() { runtime.KeepAlive(results) })
}

func (l *lender) checkNothingIsKept() {
	runtime.GC()
	for _, loan := range l.loans {
		if loan.isReachable() {
			l.Errorf("the library still refers to %s of its caller", loan.description)
		}
	}
}
