// Package holders stands in for the holders of a Locker's locks, so that a test can close the Locker without a wait.
// Its functions take a *redlock.Locker, a type that internal packages do not import.
package holders

import (
	"context"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/engine"
	"github.com/quorumlock/redlock/internal/opaque"
)

// observerWait limits the wait for an observer that blocks on the event of a release.
const observerWait = time.Second

// ReleaseOnClose waits until the Locker begins to close. It then releases all its locks, even if their holders are still
// working, and returns when the releases have ended.
func ReleaseOnClose[Locker any, P opaque.Public[Locker, engine.Ref]](locker P) {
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
func ReleaseAndClose[Locker any, P opaque.Public[Locker, engine.Ref]](locker P) {
	released := make(chan struct{})
	go func() {
		defer close(released)
		ReleaseOnClose(locker)
	}()
	_ = opaque.Pointer(locker).Engine().Close()
	select {
	case <-released:
	case <-time.After(observerWait):
	}
}
