package redlock_test

import (
	"fmt"
	"log"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// lazyLocker makes its Locker when that is first needed.
type lazyLocker struct {
	client redis.UniversalClient

	mu     sync.Mutex
	locker *redlock.Locker
}

// get returns the shared Locker. After an error, the next call tries again.
func (l *lazyLocker) get() (*redlock.Locker, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var err error
	if l.locker == nil {
		l.locker, err = redlock.NewUniversal(l.client)
	}
	return l.locker, err
}

// To connect only at the first lock, keep the Locker but not the error. A server may be a replica for a moment during a
// failover, and sync.OnceValues would return that error for ever.
func ExampleNewUniversal_lazy() {
	fleet, err := redlocktest.Start(1)
	if err != nil {
		log.Fatal(err)
	}
	defer fleet.Close()
	lazy := &lazyLocker{client: fleet.Node(0).Client()}

	locker, err := lazy.get()
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close() // A program does this once, when it ends.

	again, err := lazy.get()
	fmt.Println(again == locker, err)
	// Output: true <nil>
}
