package transport

import (
	"io"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// R7: when a node that is silent or down gets a new connection.

// goDown opens the circuit at once, and lets all probes fail with the same error.
func (f *fake) goDown(cause error) {
	f.t.Helper()
	f.master.answer("info server", cause)
	f.do("3x extend k mine -> unknown error unsent")
	f.do("state -> down")
	f.forget()
}

func TestWhichNodesAreProbedUrgently(t *testing.T) {
	t.Parallel()
	for settings, isUrgent := range map[string]bool{"": true, "pooled": false, "sentinel": false, "client=slot": false} {
		faked(t, settings, func(f *fake) {
			f.ProbeUrgently() // A node that is up needs no probe.
			f.do("sleep 2s")
			f.wantCount("connect", 0)
			f.goDown(syscall.ECONNREFUSED)
			f.do("sleep 10s")
			f.forget()
			f.ProbeUrgently()
			f.do("sleep 399ms")
			probes := len(f.take("connect"))
			require.Equal(f.t, "it is probed every 40 ms", probes == 9 || probes == 10, isUrgent)
			f.do("sleep 1200ms")
			f.forget()
			f.do("sleep 2s")
			require.Equal(f.t, "it is probed rarely afterwards", len(f.take("connect")) <= 4, true)
		})
	}
	faked(t, "", func(f *fake) {
		f.goDown(syscall.ECONNREFUSED)
		f.master.delay("info server", 500*time.Millisecond)
		f.do("sleep 100ms")
		f.ProbeUrgently()
		f.do("sleep 400ms")
		f.wantCount("connect", 1) // The probe that is under way stays the only one.
	})
}

func TestRequestsFailWithWhatTheLastProbeHasFound(t *testing.T) {
	t.Parallel()
	for settings, afterHangUp := range map[string]string{
		"":    `unknown error unsent "EOF"`,
		"tls": `unknown error permanent unsent "WRONGPASS"`, // A server that rejects a certificate may just hang up.
	} {
		faked(t, settings+" guard watching", func(f *fake) {
			f.do("sleep 1ms")
			f.goDown(syscall.ECONNREFUSED)
			for _, c := range []struct {
				cause  error
				result string
			}{
				{io.EOF, `unknown error unsent "EOF"`},
				{errWrongPassword, `unknown error permanent unsent "WRONGPASS" ".001: "`},
				{io.EOF, afterHangUp},
				{syscall.ECONNREFUSED, `unknown error unsent "refused"`},
			} {
				f.master.answer("info server", c.cause)
				f.do("sleep 1s")
				f.do("extend k mine -> " + c.result)
			}
			f.do(`told -> error error "WRONGPASS"`)
			f.master.answer("info server", "run_id:first")
			f.master.answer("admit", abstains("quarantine", "9000"))
			f.master.answer("watch", abstains("quarantine", "9000"))
			f.master.delay("info memory", exact/2)
			require.Equal(f.t, "the circuit closes", eventually(func() bool { return !f.snapshot().isCircuitOpen }), true)
			f.do("told -> quarantine")
		})
	}
}

func TestOneFailedBatchOpensTheCircuitOnlyAfterTheStallTimeout(t *testing.T) {
	t.Parallel()
	faked(t, "stall=2s", func(f *fake) {
		f.master.answer("extend", io.EOF, int64(1))
		f.do("extend k mine -> unknown error")
		f.do("extend k mine -> granted")
		f.master.delay("extend", forever)
		f.do("extend k mine -> unknown timeout after=100ms")
		f.do("extend k mine -> unknown timeout unsent after=100ms")
		f.do("sleep 50ms")
		f.do("extend k mine -> unknown timeout unsent after=50ms") // From three node timeouts on, calls fail at once.
		f.do("extend k mine -> unknown timeout unsent after=0s")
		f.do("sleep 3199ms") // The second connection, after 1.5 s, has a stall timeout of its own.
		f.do("state -> up")
		f.do("sleep 2ms")
		f.do("state -> down")
	})
}

// A renewal may be queued behind any batch, and its lock must not expire on a connection that a firewall has dropped.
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
		{[]string{"extend k mine ttl=201ms"}, exact},
		{[]string{"release k mine ttl=4s"}, 3 * time.Second},
	} {
		faked(t, "sentinel stall=4s", func(f *fake) {
			for _, line := range c.lines {
				f.do(line)
			}
			f.forget()
			due := time.Since(f.began) + c.wait
			f.master.delay("fence", forever)
			f.do("& fence k mine")
			time.Sleep(c.wait + time.Millisecond)
			f.wantTimes("connect", due.String())
		})
	}
}

func TestHedgesBeginBesideASilentHandshake(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		settings, connects string
		moves              bool
	}{
		{"", "0s 500ms 1s", false},
		{"timeout=300ms", "0s 900ms", false},
		{"tls", "0s", true},
		{"tls client=able", "0s", false},
		{"tls client=able", "0s 500ms 500ms", true},
	} {
		faked(t, c.settings+" stall=4s", func(f *fake) {
			f.master.delay("info server", forever)
			f.do("& extend k mine")
			if c.moves {
				f.leadTo(newFakeServer("second"))
			}
			f.do("sleep 1200ms")
			f.wantTimes("connect", c.connects)
		})
	}
}

// The first result counts. The other handshake may have reached the old master, so its connection is not reused.
func TestHandshakeThatEndsAfterItsHedgeIsClosed(t *testing.T) {
	t.Parallel()
	faked(t, "sentinel stall=4s nodeadlines", func(f *fake) {
		slow := newFakeServer("first")
		slow.delay("info stats", time.Second)
		f.leadTo(slow, f.master)
		f.do("& extend k mine")
		f.do("sleep 2s")
		f.wantTimes("extend", "500ms")
		f.wantTimes("hang up", "1s")
	})
}

func TestReconnectNowActsOnSilenceAtMostTwiceASecond(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ settings, silent, connects, actions string }{
		{"client=able stall=4s", "extend", "100ms", "100ms 600ms"}, // A batch is repeated only once.
		{"client=able stall=4s", "info server", "0s 100ms 500ms 600ms", "100ms 600ms"},
		{"stall=4s", "extend", "100ms", ""}, // The batch fails, and the call behind it connects.
		{"client=able stall=4s", "nothing", "", ""},
	} {
		faked(t, c.settings+" sentinel", func(f *fake) {
			if c.silent != "info server" {
				f.connected()
			}
			f.master.delay(c.silent, forever)
			f.do("& extend k mine")
			for step := range 13 {
				if step == 1 {
					f.do("& extend k mine")
				}
				f.ReconnectNow()
				f.do("sleep 50ms")
			}
			f.wantTimes("connect", c.connects)
			f.wantTimes("allow handshake", c.actions)
		})
	}
	faked(t, "client=able", func(f *fake) {
		f.goDown(syscall.ECONNREFUSED)
		f.ReconnectNow()
		f.wantTimes("connect", "0s")
		f.wantCount("allow handshake", 1)
		f.do("sleep 1s")
		f.do("close")
		f.ReconnectNow()
		f.wantCount("allow handshake", 0)
	})
}

// An acquire that has waited in vain for a connection is not sent, so that its caller knows that it leaves no key.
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
		faked(t, "stall=4s", func(f *fake) {
			f.master.delay("info stats", 400*time.Millisecond)
			req := f.request(split(c.request))
			protocol.SetPatience(&req, &protocol.Patience{Limit: 2 * exact, Context: f.t.Context()})
			f.expect(c.request, f.sendShared(req), c.result)
			require.Equal(f.t, "the end of its patience", time.Since(f.began), 2*exact)
			f.do("sleep 1s")
			f.wantCount(split(c.request)[0], countIf(c.isSent))
			f.do("state -> up")
		})
	}
}

// Close must not wait for a caller, nor a caller for a write that will never come.
func TestWaitForAWriteEndsWithItsBatch(t *testing.T) {
	t.Parallel()
	for _, end := range []func(*Node){(*Node).Close, (*Node).ReconnectNow} {
		faked(t, "stall=4s", func(f *fake) {
			f.master.delay("release", forever)
			f.do("release k mine -> unknown timeout")
			time.AfterFunc(exact/2, func() { end(f.Node) })
			f.do("written mine -> after=50ms")
		})
	}
}

// Each reply gives the node timeout its restarts back, or a process that is slow now and then would end up without any.
func TestRestartsAfterAStallOfTheProcessAreCountedFromTheLastReply(t *testing.T) {
	t.Parallel()
	faked(t, "stall=4s", func(f *fake) {
		f.master.delay("extend", exact*3/2)
		for range maxRestartsAfterProcessStall + 1 {
			f.do("& extend k mine -> granted")
			f.locked(func() { f.deadlines.alarm.timer.Reset(exact * 13 / 10) }) // The timer fires late.
			f.do("await")
			f.do("sleep 1s")
		}
	})
}
