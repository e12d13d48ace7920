package dialer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

const (
	// requestWait is how long a request waits for a dial: two node timeouts.
	requestWait         = time.Second
	scriptedDialTimeout = 10 * time.Second
	scriptedReadTimeout = 3 * time.Second
	forever             = time.Hour
)

var errHostDown = errors.New("the host is down")

// scriptedDial describes one call of the application's Dialer. The zero value connects immediately.
type scriptedDial struct {
	// server, if set, is reported to the context's httptrace hooks as a TCP connection that takes connectTime.
	server      string
	connectTime time.Duration
	// takes is the additional time until the Dialer returns err or a connection.
	takes          time.Duration
	err            error
	ignoresContext bool
}

// dialScript is an application's Dialer that runs scripted dials in order. Any further dial fails. It must run in a
// synctest bubble.
type dialScript struct {
	dials []scriptedDial
	began time.Time

	mu sync.Mutex
	// outcomes has an entry for each dial that has begun.
	outcomes []string
	open     atomic.Int32
}

// numberedConn is a connection that records which dial created it, counting from 1.
type numberedConn struct {
	driver.NoConn
	number int
	// open is the number of open connections of the dialScript.
	open *atomic.Int32
}

func (c numberedConn) Close() error {
	c.open.Add(-1)
	return nil
}

func newDialScript(dials ...scriptedDial) *dialScript {
	return &dialScript{dials: dials, began: time.Now()}
}

func (s *dialScript) options(addr string) *redis.Options {
	return &redis.Options{
		Addr: addr, Dialer: s.dial, DialTimeout: scriptedDialTimeout, ReadTimeout: scriptedReadTimeout,
		// With notifications, newer versions of go-redis look up an Addr that is no IP address.
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
}

func (s *dialScript) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	s.mu.Lock()
	s.outcomes = append(s.outcomes, "under way")
	number := len(s.outcomes)
	s.mu.Unlock()
	err := errHostDown
	if number <= len(s.dials) {
		err = s.dials[number-1].run(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.outcomes[number-1] = fmt.Sprintf("fails at %v", time.Since(s.began))
		return nil, err
	}
	s.outcomes[number-1] = fmt.Sprintf("connects at %v", time.Since(s.began))
	s.open.Add(1)
	return numberedConn{number: number, open: &s.open}, nil
}

func (d scriptedDial) run(ctx context.Context) error {
	if trace := httptrace.ContextClientTrace(ctx); trace != nil && d.server != "" {
		trace.ConnectStart("tcp", d.server)
		if ctx.Err() == nil {
			time.Sleep(d.connectTime)
		}
		trace.ConnectDone("tcp", d.server, ctx.Err())
	}
	if d.ignoresContext {
		time.Sleep(d.takes)
		return d.err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	select {
	case <-time.After(d.takes):
		return d.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// requireOutcomes waits for all dials to finish, and checks their outcomes and that no connection is left open.
func (s *dialScript) requireOutcomes(t *testing.T, outcomes string) {
	t.Helper()
	time.Sleep(2 * forever)
	synctest.Wait() // The race detector does not treat a sleep as synchronisation.
	s.mu.Lock()
	defer s.mu.Unlock()
	require.Equal(t, "dials", strings.Join(s.outcomes, ", "), outcomes)
	require.Equal(t, "open connections", s.open.Load(), 0)
}

// closeAndDescribe closes the connection that a dial returned, and returns "dial N at TIME" or "error at TIME".
func (s *dialScript) closeAndDescribe(conn net.Conn, err error) string {
	if err != nil {
		return fmt.Sprintf("error at %v", time.Since(s.began))
	}
	_ = conn.Close()
	return fmt.Sprintf("dial %d at %v", conn.(numberedConn).number, time.Since(s.began))
}

// childCounter is a context that counts its uncancelled children. Each of them would stay in memory until the client is
// closed.
type childCounter struct {
	context.Context
	children atomic.Int32
}

// Value hides the parent from package context, which then registers each child through AfterFunc.
func (*childCounter) Value(any) any { return nil }

func (c *childCounter) AfterFunc(f func()) (stop func() bool) {
	c.children.Add(1)
	uncount := sync.OnceFunc(func() { c.children.Add(-1) })
	stopCall := context.AfterFunc(c.Context, func() {
		uncount()
		f()
	})
	return func() bool {
		uncount()
		return stopCall()
	}
}

// dialCase is a series of requests for a connection.
type dialCase struct {
	dials []scriptedDial
	// requestsAt lists the start time of each request. closesAt is when the client is closed, or 0 for never.
	requestsAt []time.Duration
	closesAt   time.Duration
	// wantRequests lists the result of each request, and wantDials the outcome of each dial.
	wantRequests, wantDials string
}

func runDialCases(t *testing.T, addr string, config *tls.Config, cases map[string]dialCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				script := newDialScript(c.dials...)
				untilClosed, signalClosed := context.WithCancel(t.Context())
				defer signalClosed()
				if c.closesAt > 0 {
					time.AfterFunc(c.closesAt, signalClosed)
				}
				options := script.options(addr)
				options.TLSConfig = config
				parent := &childCounter{Context: untilClosed}
				d := New(parent, options, requestWait/2)
				var requests []string
				for _, at := range c.requestsAt {
					time.Sleep(at - time.Since(script.began))
					requests = append(requests, script.closeAndDescribe(d.DialForRequest("tcp", addr)))
				}
				script.requireOutcomes(t, c.wantDials)
				require.Equal(t, "requests", strings.Join(requests, ", "), c.wantRequests)
				require.Equal(t, "late dials remaining", len(d.lateDials.dials), 0)
				require.Equal(t, "contexts remaining", parent.children.Load(), 0)
			})
		})
	}
}

func milliseconds(times ...time.Duration) []time.Duration {
	for i := range times {
		times[i] *= time.Millisecond
	}
	return times
}

// A request waits 1 s for its dial. A "late" dial continues after that, so that a later request can use its connection.
// In wantRequests, "dial 2 at 7s" means that the request received the connection of the second dial at that time.
// wantDials lists the outcome of each dial, in the order in which they started.
func TestEachConnectionOfADialIsUsedOrClosed(t *testing.T) {
	const s = time.Second
	runDialCases(t, "master", nil, map[string]dialCase{
		"a late connection serves one later request": {
			dials: []scriptedDial{{takes: 2 * s}, {}}, requestsAt: milliseconds(0, 6900, 6950),
			wantRequests: "error at 1s, dial 1 at 6.9s, dial 2 at 6.95s", wantDials: "connects at 2s, connects at 6.95s",
		},
		"a late connection expires": {
			dials: []scriptedDial{{takes: 2 * s}, {}}, requestsAt: milliseconds(0, 7100),
			wantRequests: "error at 1s, dial 2 at 7.1s", wantDials: "connects at 2s, connects at 7.1s",
		},
		"a late connection cancels the dial of the request that gets it": {
			dials: []scriptedDial{{takes: 2 * s}, {takes: forever}}, requestsAt: milliseconds(0, 1500),
			wantRequests: "error at 1s, dial 1 at 2s", wantDials: "connects at 2s, fails at 2s",
		},
		"the request's own dial connects despite being cancelled": {
			dials: []scriptedDial{{takes: 2 * s}, {takes: s, ignoresContext: true}}, requestsAt: milliseconds(0, 1500),
			wantRequests: "error at 1s, dial 1 at 2s", wantDials: "connects at 2s, connects at 2.5s",
		},
		"only one dial outlasts its request, until the DialTimeout": {
			dials: []scriptedDial{{takes: forever}, {takes: forever}}, requestsAt: milliseconds(0, 2000),
			wantRequests: "error at 1s, error at 3s", wantDials: "fails at 10s, fails at 3s",
		},
		"a late dial that has failed makes room for the next": {
			dials: []scriptedDial{{takes: 2 * s, err: errHostDown}, {takes: 2 * s}}, requestsAt: milliseconds(0, 3000, 6000),
			wantRequests: "error at 1s, error at 4s, dial 2 at 6s", wantDials: "fails at 2s, connects at 5s",
		},
		"a dial to an unknown server does not cancel a late one": {
			dials: []scriptedDial{{takes: 3 * s}, {}}, requestsAt: milliseconds(0, 2000, 4000),
			wantRequests: "error at 1s, dial 2 at 2s, dial 1 at 4s", wantDials: "connects at 3s, connects at 2s",
		},
		"Close during a request": {
			dials: []scriptedDial{{takes: 2 * s, ignoresContext: true}}, requestsAt: milliseconds(0), closesAt: s / 2,
			wantRequests: "error at 500ms", wantDials: "connects at 2s",
		},
		"Close during a late dial": {
			dials: []scriptedDial{{takes: 3 * s, ignoresContext: true}}, requestsAt: milliseconds(0), closesAt: 2 * s,
			wantRequests: "error at 1s", wantDials: "connects at 3s",
		},
	})
}

// To avoid a second TLS handshake with the same server, a new dial is cancelled in favour of ("yields to") a late dial.
// See TestEachConnectionOfADialIsUsedOrClosed for the notation.
func TestDialWithTLSYieldsOnlyToADialOfTheSameServer(t *testing.T) {
	const s = time.Second
	slow := scriptedDial{server: "a", takes: 3 * s}
	runDialCases(t, "master", new(tls.Config), map[string]dialCase{
		"the request gets the connection of the late dial": {
			dials: []scriptedDial{slow, slow}, requestsAt: milliseconds(0, 2500),
			wantRequests: "error at 1s, dial 1 at 3s", wantDials: "connects at 3s, fails at 2.5s",
		},
		"the request dials again if the late dial fails": {
			dials: []scriptedDial{{server: "a", takes: 3 * s, err: errHostDown}, slow, {server: "a"}}, requestsAt: milliseconds(0, 2500),
			wantRequests: "error at 1s, dial 3 at 3s", wantDials: "fails at 3s, fails at 2.5s, connects at 3s",
		},
		"a dial that connects despite being cancelled is used": {
			dials: []scriptedDial{slow, {server: "a", ignoresContext: true}}, requestsAt: milliseconds(0, 1500),
			wantRequests: "error at 1s, dial 2 at 1.5s", wantDials: "connects at 3s, connects at 1.5s",
		},
		"no second TCP connection is made to the server": {
			dials: []scriptedDial{slow, {server: "a", connectTime: s / 4}}, requestsAt: milliseconds(0, 2500),
			wantRequests: "error at 1s, dial 1 at 3s", wantDials: "connects at 3s, fails at 2.5s",
		},
		"the late dial reaches the server while the other is connecting": {
			dials:        []scriptedDial{{server: "a", connectTime: 2 * s, takes: s / 2}, {server: "a", connectTime: s / 2}},
			requestsAt:   milliseconds(0, 1750),
			wantRequests: "error at 1s, dial 1 at 2.5s", wantDials: "connects at 2.5s, fails at 2.25s",
		},
		"a connection to another server cancels the late dial": {
			dials: []scriptedDial{{server: "a", takes: forever}, {server: "b"}}, requestsAt: milliseconds(0, 2000),
			wantRequests: "error at 1s, dial 2 at 2s", wantDials: "fails at 2s, connects at 2s",
		},
		"the cancelled late dial connects anyway": {
			dials: []scriptedDial{{server: "a", takes: 3 * s, ignoresContext: true}, {server: "b"}}, requestsAt: milliseconds(0, 2000, 4000),
			wantRequests: "error at 1s, dial 2 at 2s, error at 4s", wantDials: "connects at 3s, connects at 2s, fails at 4s",
		},
		"a failure at another server does not cancel the late dial": {
			dials: []scriptedDial{slow, {server: "b", err: errHostDown}}, requestsAt: milliseconds(0, 2000, 4000),
			wantRequests: "error at 1s, error at 2s, dial 1 at 4s", wantDials: "connects at 3s, fails at 2s",
		},
		"a late connection does not cancel a newer late dial": {
			dials: []scriptedDial{slow, {server: "b", takes: 3 * s}}, requestsAt: milliseconds(0, 1500),
			wantRequests: "error at 1s, error at 2.5s", wantDials: "connects at 3s, connects at 4.5s",
		},
		"a dial that has reached no server does not become a second late one": {
			dials: []scriptedDial{slow, {takes: forever}}, requestsAt: milliseconds(0, 1500),
			wantRequests: "error at 1s, error at 2.5s", wantDials: "connects at 3s, fails at 2.5s",
		},
	})
}
