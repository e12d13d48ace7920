package schedulers

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// deployment is a set of hosts that run the same recipe in simulated time.
type deployment struct {
	*testing.T
	fleet  *redlocktest.Fleet
	recipe func(context.Context, host) error
	start  time.Time

	// stopHost has a function for each host that shuts it down gracefully.
	stopHost []func()

	mu  sync.Mutex
	log strings.Builder
}

// host holds the dependencies of a recipe.
type host struct {
	name   string
	locker *redlock.Locker
	// queue is the server for asynq.
	queue *redlocktest.Node
}

func (h host) MakeRedisClient() any { return redis.NewClient(h.queue.Options()) }

// simulate runs a scenario in a synctest bubble, whose clock starts at a full hour.
func simulate(t *testing.T, nodeCount int, scenario func(d *deployment)) {
	defer log.SetOutput(log.Writer())
	synctest.Test(t, func(t *testing.T) {
		d := &deployment{T: t, fleet: redlocktest.New(t, nodeCount, redlocktest.Piped()), start: time.Now()}
		log.SetOutput(d)
		require.NoError(t, d.fleet.Locker(t).Close()) // The first Locker bootstraps the nodes.
		defer d.stopHosts()
		scenario(d)
	})
}

// Write receives the output of package log.
func (d *deployment) Write(line []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.log.Write(line)
}

func (d *deployment) requireLogged(text string, times int) {
	d.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if strings.Count(d.log.String(), text) != times {
		d.Fatalf("%q is not %d times in the log:\n%s", text, times, d.log.String())
	}
}

func (d *deployment) elapsed() time.Duration { return time.Since(d.start) }

func (d *deployment) sleepUntil(elapsed time.Duration) { time.Sleep(elapsed - d.elapsed()) }

func (d *deployment) startHost() {
	locker, err := redlock.New(d.fleet.Clients())
	require.NoError(d, err)
	h := host{name: fmt.Sprint("host-", len(d.stopHost)), locker: locker, queue: d.fleet.Node(0)}
	ctx, cancel := context.WithCancel(d.Context())
	var running sync.WaitGroup
	running.Go(func() {
		// Close fails if the recipe has left a lock to expire.
		if err := errors.Join(d.recipe(ctx, h), locker.Close()); err != nil {
			d.Errorf("%s: %v", h.name, err)
		}
	})
	d.stopHost = append(d.stopHost, func() {
		cancel()
		running.Wait()
	})
}

// startThreeHosts starts the hosts at different times within the first minute.
func (d *deployment) startThreeHosts() {
	for _, at := range []time.Duration{5 * time.Second, 30 * time.Second, 55 * time.Second} {
		d.sleepUntil(at)
		d.startHost()
	}
}

// deploy replaces the first three hosts, one each minute.
func (d *deployment) deploy() {
	for i := range 3 {
		next := time.After(time.Minute)
		d.startHost()
		d.stopHost[i]()
		<-next
	}
}

func (d *deployment) stopHosts() {
	for _, stop := range d.stopHost {
		stop()
	}
}
