package transport

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// R7: time-outs, and nodes that are left out. See also testdata/timeouts.txt and health.txt.

func TestPausesBetweenProbes(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s.do("cut")
		s.do("3x acquire k mine -> unknown timeout unsent?")
		s.wire.dials.drain()
		end := time.Now()
		s.do("sleep 12s")
		dials := s.wire.dials.drain()
		for i, longest := range split("50ms 100ms 200ms 400ms 800ms 1s 1s 1s") {
			probe, hedge := dials[2*i], dials[2*i+1]
			require.Equal(s.t, "time until the hedge", hedge.Sub(probe), minHedgeInterval)
			pause := probe.Sub(end)
			require.Equal(s.t, fmt.Sprint("a pause of ", pause, " is half or all of ", longest), s.span(longest)/2 <= pause && pause <= s.span(longest), true)
			end = probe.Add(8 * exact) // the time for which the probe waits for an answer
		}
	})
}

// R18: a master that was frozen may have been replaced, if it has replicas. Any other keeps its connection.
func TestConnectionAfterAStall(t *testing.T) {
	t.Parallel()
	for settings, wantDials := range map[string]int{"stall=1s": 0, "stall=1s lag=2s": 1} {
		simulated(t, func(s *subject) {
			s = s.another(settings)
			s.do("acquire k mine -> granted")
			s.do("pause")
			s.do("acquire k2 mine -> unknown timeout after=100ms")
			s.do("sleep 200ms")
			s.wire.dials.drain()
			s.do("continue")
			s.do("acquire k3 mine -> granted")
			require.Equal(s.t, settings+": dials", len(s.wire.dials.drain()), wantDials)
		})
	}
}

// The worker is abandoned during the handshake of its second connection. The probe must not begin a third.
func TestHandshakeOutlastsItsWorker(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.another("stall=1s", claimTLS)
		s.do("acquire k mine -> granted")
		s.wire.dials.drain()
		s.do("pause")
		s.do("extend k mine -> unknown timeout")
		s.do("sleep 2s")
		s.do("state -> down")
		s.do("continue")
		s.do("sleep 1ms")
		s.do("extend k mine -> granted")
		require.Equal(s.t, "dials", len(s.wire.dials.drain()), 1)
	})
}

// A host that is off does not even take a connection. redlock.New waits for Check.
func TestCheckOfASilentHost(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s.another("", func(o *redis.Options) {
			o.Dialer = func(ctx context.Context, _, _ string) (net.Conn, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
		}).do("check -> timeout after=200ms")
	})
}

// While nothing is asked the node is not silent. But a worker that hangs does not hang its callers.
func TestStallOfTheWorker(t *testing.T) {
	t.Parallel()
	for stall, reply := range map[string]string{"90ms": "refused", "200ms": "refused", "1s": "unknown timeout unsent"} {
		simulated(t, func(s *subject) {
			stall := s.span(stall)
			s = s.another("serial")
			s.do("acquire first first -> granted")
			s.do("delay 20ms")
			for range 3 {
				s.Send(s.request(split("release k stalls")), func(protocol.Reply) { time.Sleep(stall) })
				s.do("383x & release k $new")
				s.do("release k last -> " + reply)
				s.do("sleep 11s")
			}
		})
	}
}

// If a hook, or a client of another kind, never returns, that costs the caller no more
// than a silent node does. It costs the node a limited number of goroutines.
func TestClientThatHangs(t *testing.T) {
	for _, command := range []string{"", "evalsha"} { // with the second, each probe is answered and the next batches are not
		simulated(t, func(s *subject) {
			end := s.hang(command)
			for range 200 {
				got, _ := s.try("acquire k $new")
				s.expect("acquire", got, "unknown timeout unsent?")
				require.Equal(s.t, "at once or at the timeout", slices.Contains([]int64{0, exact.Microseconds()}, got.numbers["after"]), true)
				s.do("sleep 10ms")
			}
			s.do(fmt.Sprint("state -> up? down? owing? stuck=1..", maxAbandonedWindows+1))
			require.Equal(s.t, "few goroutines", goroutines() <= maxAbandonedWindows+5, true)
			end()
			s.do("sleep 5s")
			s.do("acquire k2 mine -> granted")
			s.do("state -> up owing? stuck=0")
		})
	}
}

// Memory and goroutines stay limited while a node is silent under load.
func TestSilentNodeUnderLoad(t *testing.T) {
	simulated(t, func(s *subject) {
		s.do("acquire k mine -> granted")
		s.do("pause")
		for i := range 200 { // 2 s
			s.do(fmt.Sprintf("10x & acquire k2 %d.$i ttl=1s", i))
			s.do(fmt.Sprintf("10x & release k2 %d.$i ttl=1s", i))
			require.Equal(s.t, "few goroutines", i%10 != 0 || goroutines() <= 10, true)
			s.do("sleep 10ms")
		}
		s.do("state -> down owing queued=0")
		s.do("continue")
		s.do("sleep 30s")
		s.do("GET k2 -> nil")
		s.do("state -> up")
	})
}
