package transport

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/redlock/internal/test/require"
)

// Stopping a subscription takes effect immediately in every state, leaks no goroutine, and is idempotent.
func TestListenStops(t *testing.T) {
	t.Parallel()
	for name, lines := range map[string][]string{
		"up": {"sleep 1s"}, "starting": nil, "down": {"kill", "sleep 1s"}, "partitioned": {"cut", "sleep 50ms"}, "hung": {"pause", "sleep 50ms"},
	} {
		runSimulated(t, func(f *nodeFixture) {
			for _, line := range append([]string{"listen"}, lines...) {
				f.runUnchecked(line) // Unlike run, this does not wait for the subscription to start.
			}
			f.unlisten()
			f.withLock(f.workers.stopIdle) // An idle worker would wait for more work.
			began := time.Now()
			f.goroutines.Wait()
			require.Equal(f.t, name+": time to end", time.Since(began), 0)
			f.unlisten()
		})
	}
}

// A plain client can subscribe. For cluster clients and wrapped clients, Listen returns false ("deaf").
func TestWhichClientsListen(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f.newNode("", func(o *redis.Options) { // go-redis does not accept this configuration a second time.
			o.MaintNotificationsConfig = &maintnotifications.Config{
				Mode: maintnotifications.ModeEnabled, EndpointType: maintnotifications.EndpointTypeNone,
			}
		}).run("listen -> none")
		cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{f.server.Addr()}, Dialer: f.network.dial})
		defer cluster.Close() // Otherwise the garbage collector would close it outside the bubble.
		f.replaceNode(cluster, "").run("listen -> deaf")
		f.newNode("wrap=interface").run("listen -> deaf")
	})
}

// encodeMessage encodes a message in the same way as the function publish in queue.lua.
func encodeMessage(parts ...string) (text string) {
	for _, p := range parts {
		text += fmt.Sprint(len(p), ":", p)
	}
	return text
}
