package transport

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/test/require"
)

// While a lane is left, the timer of the sweep keeps the Router from becoming garbage.
func TestLaneOfARestingRouterEnds(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		r := NewRouter(goredis.New(s.program, s.options.Timeout, 0), Options{Timeout: s.options.Timeout})
		defer r.Close()
		r.facts.AssumeProxy()
		r.recordSilence()
		s.do("pause")
		// The Node's own timer ends with the shortest TTL, because the circuit is open by then.
		for _, ttl := range []time.Duration{2 * time.Second, time.Minute, time.Minute, time.Minute} {
			acquire := s.request(split("acquire k " + ttl.String()))
			acquire.TTL = ttl
			r.Send(acquire, func(protocol.Reply) {})
			s.do("sleep 200ms")
		}
		s.do("sleep 5s")
		for !r.Rest(func() {}) {
			s.do("sleep 7ms")
		}
		require.Equal(s.t, "lanes at first", len(r.shardNodes()), 1)
		s.do("sleep 10m")
		require.Equal(s.t, "lanes in the end", len(r.shardNodes()), 0)
		s.do("continue")
	})
}
