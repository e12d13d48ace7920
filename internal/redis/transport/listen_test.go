package transport

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/redlock/internal/test/require"
)

// To stop works at once in any state, and leaves nothing.
func TestListenStops(t *testing.T) {
	t.Parallel()
	for name, lines := range map[string][]string{
		"up": {"sleep 1s"}, "at once": nil, "down": {"kill", "sleep 1s"}, "cut": {"cut", "sleep 50ms"}, "hung": {"pause", "sleep 50ms"},
	} {
		simulated(t, func(s *subject) {
			for _, line := range append([]string{"listen"}, lines...) {
				s.try(line) // do would let it subscribe first
			}
			s.unlisten()
			s.locked(s.workers.stopIdle) // An idle worker would wait for more work.
			began := time.Now()
			s.goroutines.Wait()
			require.Equal(s.t, name+": time to end", time.Since(began), 0)
			s.unlisten()
		})
	}
}

func TestWhichClientsListen(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s.another("", func(o *redis.Options) { // go-redis does not accept this a second time
			o.MaintNotificationsConfig = &maintnotifications.Config{
				Mode: maintnotifications.ModeEnabled, EndpointType: maintnotifications.EndpointTypeNone,
			}
		}).do("listen -> none")
		cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{s.server.Addr()}, Dialer: s.wire.dial})
		defer cluster.Close() // otherwise the garbage collector does, outside the bubble
		s.of(cluster, "").do("listen -> deaf")
		s.another("wrap=interface").do("listen -> deaf")
	})
}

// message writes a message as publish in messages.lua does.
func message(parts ...string) (text string) {
	for _, p := range parts {
		text += fmt.Sprint(len(p), ":", p)
	}
	return text
}
