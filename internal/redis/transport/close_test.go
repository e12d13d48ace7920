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

// Close works in every state of a node.
func TestClose(t *testing.T) {
	const connect, closed = "acquire k mine -> granted", " -> unknown closed unsent? after=0..100ms"
	owing := []string{connect, "cut", "acquire k2 lost -> unknown timeout", "mend", "release k2 lost -> refused"}
	for name, lines := range map[string][]string{
		"new":          nil,
		"idle":         {connect},
		"in flight":    {connect, "delay 1s", "& acquire k mine" + closed},
		"connecting":   {"pause", "& acquire k mine" + closed},
		"queued":       {"pause", "896x & $op k $new" + closed},
		"circuit open": {"kill", "3x acquire k mine"},
		"probing":      {"cut", "3x acquire k mine", "sleep 51ms"},
		"owing":        owing,
		"paying":       append(owing, "delay 1s", "sleep 251ms"),
	} {
		simulated(t, func(s *subject) {
			s.at = name + ": "
			for _, line := range lines {
				s.do(line)
			}
			s.do("close -> after=0..100ms")
			s.do("await")
			s.do("7x $op k $new -> unknown closed unsent after=0")
			for _, fired := range []func(){s.handleTimeout, s.probe, s.handleReleaseTimer, s.checkServerPeriodically} { // a moment before
				fired()
			}
			for _, timer := range []*time.Timer{s.deadlines.alarm.timer, s.releaseAlarm.timer, s.probeTimer} {
				require.Equal(s.t, name+": a timer is set", timer != nil && timer.Stop(), false)
			}
			for _, line := range []string{"delay 0", "continue", "mend", "restart", "sleep 5s"} {
				s.do(line)
			}
			require.Equal(s.t, name+": goroutines", goroutines(), 0)
			require.Equal(s.t, name+": the program's client", s.program.Ping(s.t.Context()).Err(), nil)
			s.Close() // a second time
		})
	}
}

// A client that hangs delays Close by one timeout.
func TestCloseWhileTheClientHangs(t *testing.T) {
	simulated(t, func(s *subject) {
		end := s.hang("")
		s.do("& acquire k mine -> unknown closed unsent after=0")
		s.do("close -> after=100ms")
		s.do("7x $op k $new -> unknown closed unsent after=0")
		end()
		s.do("await")
		require.Equal(s.t, "goroutines", goroutines(), 0)
		require.Equal(s.t, "the program's client", s.program.Ping(s.t.Context()).Err(), nil)
	})
}

// Close while requests are under way, over TCP.
func TestCloseUnderLoad(t *testing.T) {
	s := process(t)
	for range 10 {
		wait := s.of(s.program, "").users(1<<30, func(int) string { return newValue() }, func(protocol.Reply, protocol.Reply) {})
		time.Sleep(10 * time.Millisecond)
		s.Close()
		wait()
	}
	require.Equal(t, "the program's client", s.program.Ping(t.Context()).Err(), nil)
	_ = s.program.Close()
	require.Equal(t, "no goroutine is left", eventually(func() bool { return goroutines() == 0 }), true)
}

// After a batch that failed without a write, the set-up of a connection does not pass for a release.
func TestWrittenAfterAnUnwrittenBatch(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s.addHook(hook(func(cmds []redis.Cmder) error {
			if cmds[0].Args()[1] == scriptOf("extend", s.hasGuard).hash {
				return errors.New("refused by a hook")
			}
			return nil
		}))
		s.do("acquire k mine -> granted")
		s.do(`extend k mine -> unknown error "refused by a hook"`)
		s.do("writes 1ms")
		s.do("unlock k mine -> after=1ms..100ms")
		s.do("GET k -> nil")
	})
}

// Close does not wait for a provider of credentials that does not answer.
func TestCloseWhileTheProviderHangs(t *testing.T) {
	t.Parallel()
	hang, endHang := context.WithTimeout(t.Context(), patience)
	defer endHang()
	stream := &provider{password: "secret", onUnsubscribe: func() { <-hang.Done() }}
	s := process(t).another("timeout=100ms", func(o *redis.Options) { o.StreamingCredentialsProvider = stream })
	s.do("ACL SETUSER app on >secret ~* &* +@all")
	s.do("until check -> none")
	s.Close()
	require.Equal(t, "Close has returned first", hang.Err(), nil)
}

// The timer of the periodic check may have fired a moment before Rest stops it.
func TestLatePeriodicCheckDoesNotEndARest(t *testing.T) {
	simulated(t, func(s *subject) {
		s.do("acquire k mine -> granted")
		s.do("sleep 1ms")
		wakes := 0
		require.Equal(s.t, "rests", s.Rest(func() { wakes++ }), true)
		s.checkServerPeriodically()
		require.Equal(s.t, "wakes", wakes, 0)
	})
}
