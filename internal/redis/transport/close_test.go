package transport

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// In every state of a node, Close returns within one node timeout, fails all requests, and leaves no timer or goroutine
// behind. The application's client stays usable.
func TestClose(t *testing.T) {
	const connect, closed = "acquire k mine -> granted", " -> unknown closed unsent? after=0..100ms"
	releasePending := []string{connect, "cut", "acquire k2 lost -> unknown timeout", "mend", "release k2 lost -> refused"}
	for name, lines := range map[string][]string{
		"new":                nil,
		"idle":               {connect},
		"in flight":          {connect, "delay 1s", "& acquire k mine" + closed},
		"connecting":         {"pause", "& acquire k mine" + closed},
		"queued":             {"pause", "896x & $op k $new" + closed},
		"circuit open":       {"kill", "3x acquire k mine"},
		"probing":            {"cut", "3x acquire k mine", "sleep 51ms"},
		"release pending":    releasePending,
		"retrying a release": append(releasePending, "delay 1s", "sleep 251ms"),
	} {
		runSimulated(t, func(f *nodeFixture) {
			f.failurePrefix = name + ": "
			for _, line := range lines {
				f.run(line)
			}
			f.run("close -> after=0..100ms")
			f.run("await")
			f.run("7x $op k $new -> unknown closed unsent after=0")
			// Simulate timers that fired just before Close.
			for _, timerFunc := range []func(){f.handleTimeout, func() { f.probe(f.ctx) }, f.handleReleaseTimer, f.checkServerPeriodically} {
				timerFunc()
			}
			for _, timer := range []*time.Timer{f.deadlines.alarm.timer, f.releaseAlarm.timer, f.probeTimer, f.freezes.heartbeat.timer} {
				require.Equal(f.t, name+": a timer is set", timer != nil && timer.Stop(), false)
			}
			for _, line := range []string{"delay 0", "continue", "mend", "restart", "sleep 5s"} {
				f.run(line)
			}
			require.Equal(f.t, name+": goroutines", countGoroutines(), 0)
			require.Equal(f.t, name+": Ping on the application's client", f.appClient.Ping(f.t.Context()).Err(), nil)
			f.Close() // Close is idempotent.
		})
	}
}

// A client that hangs delays Close by one timeout.
func TestCloseWhileTheClientHangs(t *testing.T) {
	runSimulated(t, func(f *nodeFixture) {
		unblock := f.blockPipelines("")
		f.run("& acquire k mine -> unknown closed unsent after=0")
		f.run("close -> after=100ms")
		f.run("7x $op k $new -> unknown closed unsent after=0")
		unblock()
		f.run("await")
		require.Equal(f.t, "goroutines", countGoroutines(), 0)
		require.Equal(f.t, "Ping on the application's client", f.appClient.Ping(f.t.Context()).Err(), nil)
	})
}

// Closing a node while requests are in flight over TCP leaks no goroutine and leaves the application's client usable.
func TestCloseUnderLoad(t *testing.T) {
	f := newRealFixture(t)
	for range 10 {
		wait := f.replaceNode(f.appClient, "").startLockCycles(1<<30, func(int) string { return newValue() }, func(protocol.Reply, protocol.Reply) {})
		time.Sleep(10 * time.Millisecond)
		f.Close()
		wait()
	}
	require.Equal(t, "Ping on the application's client", f.appClient.Ping(t.Context()).Err(), nil)
	_ = f.appClient.Close()
	require.Eventually(t, hangTimeout, "no goroutine is left", func() bool { return countGoroutines() == 0 })
}

// After a batch has failed without a write, the writes of the next handshake must not be mistaken for the write of a
// release. "unlock" waits for that write, so the key must be gone afterwards.
func TestWrittenAfterAnUnwrittenBatch(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		f.addHook(pipelineHook(func(cmds []redis.Cmder) error {
			if cmds[0].Args()[1] == scriptOf("extend", f.hasGuard).hash {
				return errors.New("refused by a hook")
			}
			return nil
		}))
		f.run("acquire k mine -> granted")
		f.run(`extend k mine -> unknown error "refused by a hook"`)
		f.run("writes 1ms")
		f.run("unlock k mine -> after=1ms..100ms")
		f.run("GET k -> nil")
	})
}

// Close does not wait for a credentials provider that hangs.
func TestCloseWhileTheProviderHangs(t *testing.T) {
	t.Parallel()
	hang, endHang := context.WithTimeout(t.Context(), hangTimeout)
	defer endHang()
	stream := &credentialsProvider{password: "secret", onUnsubscribe: func() { <-hang.Done() }}
	f := newRealFixture(t).newNode("timeout=100ms", func(o *redis.Options) { o.StreamingCredentialsProvider = stream })
	f.run("ACL SETUSER app on >secret ~* &* +@all")
	f.run("until check -> none")
	f.Close()
	require.Equal(t, "error of the provider's context when Close returns", hang.Err(), nil)
}

// The timer of the periodic check may have fired a moment before Rest stops it.
func TestLatePeriodicCheckDoesNotWakeRestingNode(t *testing.T) {
	runSimulated(t, func(f *nodeFixture) {
		f.run("acquire k mine -> granted")
		f.run("sleep 1ms")
		wakes := 0
		require.Equal(f.t, "Rest", f.Rest(func() { wakes++ }), true)
		f.checkServerPeriodically()
		require.Equal(f.t, "wakes", wakes, 0)
	})
}
