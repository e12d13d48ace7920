// Package holders stands in for the holders of a Locker's locks, so that a test can close the Locker without a wait.
package holders

import (
	"context"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/redlock"
)

// observerWait limits the wait for an observer that blocks on the event of a release.
const observerWait = time.Second

// ReleaseOnClose waits until the Locker begins to close. It then releases all its locks, even if their holders are still
// working, and returns when the releases have ended.
func ReleaseOnClose(locker *redlock.Locker) {
	parts := opaque.Pointer(locker).Acquirer()
	<-parts.Group.Closing
	parts.Held.Interrupt() // The contexts must be cancelled with ErrClosed, which Close may not have done yet.
	var releases sync.WaitGroup
	for _, lock := range parts.Held.Locks() {
		releases.Go(func() { _ = lock.ReleaseByValue(context.Background()) })
	}
	releases.Wait()
}

// ReleaseAndClose closes the Locker and releases its locks. It ignores the result, because Close cannot release locks on
// nodes that the test has made unavailable.
func ReleaseAndClose(locker *redlock.Locker) {
	released := make(chan struct{})
	go func() {
		defer close(released)
		ReleaseOnClose(locker)
	}()
	_ = locker.Close()
	select {
	case <-released:
	case <-time.After(observerWait):
	}
}
