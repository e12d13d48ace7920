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

// These tests cover R7: timeouts and the circuit breaker. See also testdata/timeouts.txt and testdata/health.txt.

// The pause between probes doubles up to one second, and jitter may halve it. Each probe of the partitioned server
// dials twice, because its handshake is hedged.
func TestProbeBackoff(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f.run("cut")
		f.run("3x acquire k mine -> unknown timeout unsent?")
		f.network.dials.drain()
		end := time.Now()
		f.run("sleep 12s")
		dials := f.network.dials.drain()
		for i, longest := range splitWords("50ms 100ms 200ms 400ms 800ms 1s 1s 1s") {
			probe, hedge := dials[2*i], dials[2*i+1]
			require.Equal(f.t, "time until the hedge", hedge.Sub(probe), minHedgeInterval)
			pause := probe.Sub(end)
			require.Equal(f.t, fmt.Sprint("a pause of ", pause, " is between half and all of ", longest), f.evalDuration(longest)/2 <= pause && pause <= f.evalDuration(longest), true)
			end = probe.Add(8 * nodeTimeout) // A probe waits this long for a reply.
		}
	})
}

// R18: after a stall, the node reconnects only if its master may have been replaced by a failover ("lag=").
func TestConnectionAfterAStall(t *testing.T) {
	t.Parallel()
	for settings, wantDials := range map[string]int{"stall=1s": 0, "stall=1s lag=2s": 1} {
		runSimulated(t, func(f *nodeFixture) {
			f = f.newNode(settings)
			f.run("acquire k mine -> granted")
			f.run("pause")
			f.run("acquire k2 mine -> unknown timeout after=100ms")
			f.run("sleep 200ms")
			f.network.dials.drain()
			f.run("continue")
			f.run("acquire k3 mine -> granted")
			require.Equal(f.t, settings+": dials", len(f.network.dials.drain()), wantDials)
		})
	}
}

// The worker is abandoned during the handshake of its second connection. The probe must not begin a third. pretendTLS
// disables hedged handshakes, which would add dials.
func TestHandshakeOutlastsItsWorker(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f = f.newNode("stall=1s", pretendTLS)
		f.run("acquire k mine -> granted")
		f.network.dials.drain()
		f.run("pause")
		f.run("extend k mine -> unknown timeout")
		f.run("sleep 2s")
		f.run("state -> down")
		f.run("continue")
		f.run("sleep 1ms")
		f.run("extend k mine -> granted")
		require.Equal(f.t, "dials", len(f.network.dials.drain()), 1)
	})
}

// A host that is powered off neither accepts nor refuses connections. Check must time out, because redlock.New waits
// for it.
func TestCheckTimesOutIfDialHangs(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f.newNode("", func(o *redis.Options) {
			o.Dialer = func(ctx context.Context, _, _ string) (net.Conn, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
		}).run("check -> timeout after=200ms")
	})
}

// A reply handler blocks the worker. A short block does not count against the server, which has no request to answer
// meanwhile. After a long block the queued calls time out, so that their callers do not hang.
func TestStallOfTheWorker(t *testing.T) {
	t.Parallel()
	for stall, reply := range map[string]string{"90ms": "refused", "200ms": "refused", "1s": "unknown timeout unsent"} {
		runSimulated(t, func(f *nodeFixture) {
			stall := f.evalDuration(stall)
			f = f.newNode("serial")
			f.run("acquire first first -> granted")
			f.run("delay 20ms")
			for range 3 {
				f.Send(f.parseRequest(splitWords("release k stalls")), func(protocol.Reply) { time.Sleep(stall) })
				f.run("383x & release k $new")
				f.run("release k last -> " + reply)
				f.run("sleep 11s")
			}
		})
	}
}

// If a hook or a custom client never returns, callers wait no longer than for an unresponsive server, and the number of
// goroutines stays bounded.
func TestClientThatHangs(t *testing.T) {
	// The empty prefix blocks everything. With "evalsha", probes succeed but the batches after them hang.
	for _, command := range []string{"", "evalsha"} {
		runSimulated(t, func(f *nodeFixture) {
			unblock := f.blockPipelines(command)
			for range 200 {
				got, _ := f.runUnchecked("acquire k $new")
				f.requireOutcome("acquire", got, "unknown timeout unsent?")
				require.Equal(f.t, "fails immediately or at the timeout", slices.Contains([]int64{0, nodeTimeout.Microseconds()}, got.numbers["after"]), true)
				f.run("sleep 10ms")
			}
			f.run(fmt.Sprint("state -> up? down? owing? stuck=1..", maxAbandonedWindows+1))
			require.Equal(f.t, "the goroutine count is bounded", countGoroutines() <= maxAbandonedWindows+5, true)
			unblock()
			f.run("sleep 5s")
			f.run("acquire k2 mine -> granted")
			f.run("state -> up owing? stuck=0")
		})
	}
}

// The queue and the number of goroutines stay bounded while a server is paused under load, and no key remains
// afterwards.
func TestUnresponsiveNodeUnderLoad(t *testing.T) {
	runSimulated(t, func(f *nodeFixture) {
		f.run("acquire k mine -> granted")
		f.run("pause")
		for i := range 200 { // The loop takes 2 s.
			f.run(fmt.Sprintf("10x & acquire k2 %d.$i ttl=1s", i))
			f.run(fmt.Sprintf("10x & release k2 %d.$i ttl=1s", i))
			require.Equal(f.t, "the goroutine count is bounded", i%10 != 0 || countGoroutines() <= 10, true)
			f.run("sleep 10ms")
		}
		f.run("state -> down owing queued=0")
		f.run("continue")
		f.run("sleep 30s")
		f.run("GET k2 -> nil")
		f.run("state -> up")
	})
}
