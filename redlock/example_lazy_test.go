package redlock_test

import (
	"fmt"
	"log"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// lazyLocker creates a Locker on first use.
type lazyLocker struct {
	client redis.UniversalClient

	mu     sync.Mutex
	locker *redlock.Locker
}

// get returns the shared Locker. If creating it fails, the next call retries.
func (l *lazyLocker) get() (*redlock.Locker, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var err error
	if l.locker == nil {
		// If you migrate from another library, omit the prefix so that your keys stay the same.
		l.locker, err = redlock.NewUniversal(l.client, redlock.WithKeyPrefix("lock:"))
	}
	return l.locker, err
}

// To connect on first use, cache the Locker but not the error. Avoid sync.OnceValues, which would permanently cache
// a transient error, such as a server briefly being a replica during a failover.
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
	defer locker.Close() // Close the Locker once, on shutdown.

	again, err := lazy.get()
	fmt.Println(again == locker, err)
	// Output: true <nil>
}
