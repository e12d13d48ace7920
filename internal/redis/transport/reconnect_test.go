package transport

import (
	"io"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These tests cover R7: when a node that is unresponsive or down gets a new connection.

// openCircuit makes all handshakes fail with cause, and sends requests until the circuit breaker opens.
func (f *fakeFixture) openCircuit(cause error) {
	f.t.Helper()
	f.master.stubReplies("info server", cause)
	f.run("3x extend k mine -> unknown error unsent")
	f.run("state -> down")
	f.clearEvents()
}

// ProbeUrgently temporarily raises the probe rate of a node that is down, but only for a plain, unpooled address.
func TestWhichNodesAreProbedUrgently(t *testing.T) {
	t.Parallel()
	for settings, isUrgent := range map[string]bool{"": true, "pooled": false, "sentinel": false, "client=slot": false} {
		runWithFakes(t, settings, func(f *fakeFixture) {
			f.ProbeUrgently() // A node that is up needs no probe.
			f.run("sleep 2s")
			f.requireEventCount("connect", 0)
			f.openCircuit(syscall.ECONNREFUSED)
			f.run("sleep 10s")
			f.clearEvents()
			f.ProbeUrgently()
			f.run("sleep 399ms")
			probes := len(f.takeEvents("connect"))
			require.Equal(f.t, "the node is probed every 40 ms", probes == 9 || probes == 10, isUrgent)
			f.run("sleep 1200ms")
			f.clearEvents()
			f.run("sleep 2s")
			require.Equal(f.t, "the node is probed rarely afterwards", len(f.takeEvents("connect")) <= 4, true)
		})
	}
	runWithFakes(t, "", func(f *fakeFixture) {
		f.openCircuit(syscall.ECONNREFUSED)
		f.master.delayReplies("info server", 500*time.Millisecond)
		f.run("sleep 100ms")
		f.ProbeUrgently()
		f.run("sleep 400ms")
		f.requireEventCount("connect", 1) // No second probe starts while one is in progress.
	})
}

// While the circuit is open, requests fail with the latest cause. The error keeps the time at which the node went down,
// which ends in ":00" here.
func TestRequestsFailWithErrorOfLastProbe(t *testing.T) {
	t.Parallel()
	for settings, afterEOF := range map[string]string{
		"": `unknown error unsent "EOF"`,
		// A server that rejects a certificate may just close the connection, so EOF does not replace a permanent cause.
		"tls": `unknown error permanent unsent "WRONGPASS"`,
	} {
		runWithFakes(t, settings+" guard watching", func(f *fakeFixture) {
			f.openCircuit(syscall.ECONNREFUSED)
			for _, c := range []struct {
				cause  error
				result string
			}{
				{io.EOF, `unknown error unsent "EOF"`},
				{errWrongPassword, `unknown error permanent unsent "WRONGPASS" ":00: "`},
				{io.EOF, afterEOF},
				{syscall.ECONNREFUSED, `unknown error unsent "refused"`},
			} {
				f.master.stubReplies("info server", c.cause)
				f.run("sleep 1s")
				f.run("extend k mine -> " + c.result)
			}
			f.run(`told -> error error "WRONGPASS"`)
			f.master.stubReplies("info server", "run_id:first")
			f.master.stubReplies("admit", abstainingStatus("quarantine", "9000"))
			f.master.stubReplies("watch", abstainingStatus("quarantine", "9000"))
			f.master.delayReplies("info memory", nodeTimeout/2)
			require.Equal(f.t, "the circuit closes", pollUntil(func() bool { return !f.snapshot().isCircuitOpen }), true)
			f.run("told -> quarantine")
		})
	}
}

// The node timeout is 100 ms. An unanswered batch is resent on a new connection after three quarters of the stall
// timeout (1.5 s). The circuit opens 2 s later, at 3.5 s. The long sleep starts at 300 ms.
func TestOneFailedBatchOpensTheCircuitOnlyAfterTheStallTimeout(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "stall=2s", func(f *fakeFixture) {
		f.master.stubReplies("extend", io.EOF, resultGranted)
		f.run("extend k mine -> unknown error")
		f.run("extend k mine -> granted")
		f.master.delayReplies("extend", forever)
		f.run("extend k mine -> unknown timeout after=100ms")
		f.run("extend k mine -> unknown timeout unsent after=100ms")
		f.run("sleep 50ms")
		f.run("extend k mine -> unknown timeout unsent after=50ms") // After three node timeouts, calls fail fast.
		f.run("extend k mine -> unknown timeout unsent after=0s")
		f.run("sleep 3199ms") // The second connection, after 1.5 s, has a stall timeout of its own.
		f.run("state -> up")
		f.run("sleep 2ms")
		f.run("state -> down")
	})
}

// A renewal may be queued behind any batch, and its lock must not expire on a connection that a firewall has dropped.
// The node therefore reconnects after a quarter of the shortest unexpired TTL. It waits at least one node timeout, and
// at most three quarters of the stall timeout (3 s here). TTLs of up to two node timeouts are ignored.
func TestShortestLeaseLimitsTheWaitOnAnOldConnection(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		lines []string
		wait  time.Duration
	}{
		{[]string{"extend k mine ttl=1m"}, 3 * time.Second},
		{[]string{"extend k mine ttl=1m", "acquire k mine ttl=4s", "extend k mine ttl=8s"}, time.Second},
		{[]string{"extend k mine ttl=4s", "sleep 4s"}, 3 * time.Second},
		{[]string{"extend k mine ttl=4s", "sleep 4s", "extend k mine ttl=8s"}, 2 * time.Second},
		{[]string{"extend k mine ttl=4s", "sleep 3s", "extend k mine ttl=4s", "sleep 3s"}, time.Second},
		{[]string{"extend k mine ttl=200ms"}, 3 * time.Second},
		{[]string{"extend k mine ttl=201ms"}, nodeTimeout},
		{[]string{"release k mine ttl=4s"}, 3 * time.Second},
	} {
		runWithFakes(t, "sentinel stall=4s", func(f *fakeFixture) {
			for _, line := range c.lines {
				f.run(line)
			}
			f.clearEvents()
			due := time.Since(f.startTime) + c.wait
			f.master.delayReplies("fence", forever)
			f.run("& fence k mine")
			time.Sleep(c.wait + time.Millisecond)
			f.requireEventTimes("connect", due.String())
		})
	}
}

// A hedge is an additional handshake that starts while the first is unanswered. With TLS, a hedge starts only if the
// client can tell that the address now routes to another server.
func TestUnansweredHandshakeIsHedged(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		settings, connectTimes string
		addressMoves           bool
	}{
		{"", "0s 500ms 1s", false},
		{"timeout=300ms", "0s 900ms", false},
		{"tls", "0s", true},
		{"tls client=extended", "0s", false},
		{"tls client=extended", "0s 500ms 500ms", true},
	} {
		runWithFakes(t, c.settings+" stall=4s", func(f *fakeFixture) {
			f.master.delayReplies("info server", forever)
			f.run("& extend k mine")
			if c.addressMoves {
				f.routeTo(newFakeServer("second"))
			}
			f.run("sleep 1200ms")
			f.requireEventTimes("connect", c.connectTimes)
		})
	}
}

// The first handshake to finish wins. The slower one may have reached the old master, so its connection is not reused.
func TestHandshakeThatEndsAfterItsHedgeIsClosed(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "sentinel stall=4s nodeadlines", func(f *fakeFixture) {
		slow := newFakeServer("first")
		slow.delayReplies("info stats", time.Second)
		f.routeTo(slow, f.master)
		f.run("& extend k mine")
		f.run("sleep 2s")
		f.requireEventTimes("extend", "500ms")
		f.requireEventTimes("close conn", "1s")
	})
}

// ReconnectNow is called every 50 ms while a command hangs. It acts only after a node timeout without a reply, and at
// most twice a second.
func TestReconnectNowIsRateLimited(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ settings, hungCommand, connectTimes, actionTimes string }{
		{"client=extended stall=4s", "extend", "100ms", "100ms 600ms"}, // A batch is repeated only once.
		{"client=extended stall=4s", "info server", "0s 100ms 500ms 600ms", "100ms 600ms"},
		{"stall=4s", "extend", "100ms", ""}, // The batch fails, and the call behind it connects.
		{"client=extended stall=4s", "nothing", "", ""},
	} {
		runWithFakes(t, c.settings+" sentinel", func(f *fakeFixture) {
			if c.hungCommand != "info server" {
				f.connectAndClearEvents()
			}
			f.master.delayReplies(c.hungCommand, forever)
			f.run("& extend k mine")
			for step := range 13 {
				if step == 1 {
					f.run("& extend k mine")
				}
				f.ReconnectNow()
				f.run("sleep 50ms")
			}
			f.requireEventTimes("connect", c.connectTimes)
			f.requireEventTimes("allow handshake", c.actionTimes)
		})
	}
	runWithFakes(t, "client=extended", func(f *fakeFixture) {
		f.openCircuit(syscall.ECONNREFUSED)
		f.ReconnectNow()
		f.requireEventTimes("connect", "0s")
		f.requireEventCount("allow handshake", 1)
		f.run("sleep 1s")
		f.run("close")
		f.ReconnectNow()
		f.requireEventCount("allow handshake", 0)
	})
}

// An acquire that times out while waiting for a connection is never sent, so its caller knows that it leaves no key.
// Extensions, and acquires whose round the other nodes have decided, are still sent.
func TestWhichCallsAreSentAfterASlowHandshake(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		request, result string
		isSent          bool
	}{
		{"acquire k mine", "unknown timeout unsent", false},
		{"acquire k mine decided", "unknown timeout", true},
		{"extend k mine", "unknown timeout", true},
	} {
		runWithFakes(t, "stall=4s", func(f *fakeFixture) {
			f.master.delayReplies("info stats", 400*time.Millisecond)
			req := f.parseRequest(splitWords(c.request))
			req.StallTimeout = &protocol.StallTimeout{Limit: 2 * nodeTimeout, Context: f.t.Context()}
			f.requireOutcome(c.request, f.sendSharedAndWait(req), c.result)
			require.Equal(f.t, "time until the request fails", time.Since(f.startTime), 2*nodeTimeout)
			f.run("sleep 1s")
			f.requireEventCount(splitWords(c.request)[0], oneIf(c.isSent))
			f.run("state -> up")
		})
	}
}

// AwaitReleaseWritten ("written") returns when Close or ReconnectNow abandons the batch, here after 50 ms. Close must
// not wait for a caller, nor a caller for a write that will never happen.
func TestWaitForAWriteEndsWithItsBatch(t *testing.T) {
	t.Parallel()
	for _, end := range []func(*Node){(*Node).Close, (*Node).ReconnectNow} {
		runWithFakes(t, "stall=4s", func(f *fakeFixture) {
			f.master.delayReplies("release", forever)
			f.run("release k mine -> unknown timeout")
			time.AfterFunc(nodeTimeout/2, func() { end(f.Node) })
			f.run("written mine -> after=50ms")
		})
	}
}

// A timer that fires late indicates that this process stalled, and restarts the node timeout a limited number of times.
// Each reply resets that count. Otherwise occasional stalls would use up the limit.
func TestReplyResetsTimeoutRestartsAfterProcessStall(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "stall=4s", func(f *fakeFixture) {
		f.master.delayReplies("extend", nodeTimeout*3/2)
		for range maxRestartsAfterProcessStall + 1 {
			f.run("& extend k mine -> granted")
			f.withLock(func() { f.deadlines.alarm.timer.Reset(nodeTimeout * 13 / 10) }) // The timer fires late.
			f.run("await")
			f.run("sleep 1s")
		}
	})
}
