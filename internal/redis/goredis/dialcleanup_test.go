package goredis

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
	// requestWait is how long a request waits for a dial of a dialScript.
	requestWait         = time.Second
	scriptedDialTimeout = 10 * time.Second
	scriptedReadTimeout = 3 * time.Second
	forEver             = time.Hour
)

var errHostDown = errors.New("the host is down")

// scriptedDial is what one call of the program's Dialer does.
type scriptedDial struct {
	// server, if set, is reported to the hooks of the context, with a TCP connection that takes connectTime.
	server      string
	connectTime time.Duration
	// takes is the time from then until the Dialer returns err, or a connection.
	takes          time.Duration
	err            error
	ignoresContext bool
}

// dialScript is a program's Dialer that plays its dials in turn, and fails after the last. It needs a synctest bubble.
type dialScript struct {
	dials []scriptedDial
	began time.Time

	mu sync.Mutex
	// outcomes has an entry for each dial that has begun.
	outcomes []string
	open     atomic.Int32
}

// numberedConn is the connection of the dial with this number, counted from 1.
type numberedConn struct {
	countedSocket
	number int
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
		err = s.dials[number-1].play(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.outcomes[number-1] = fmt.Sprintf("fails at %v", time.Since(s.began))
		return nil, err
	}
	s.outcomes[number-1] = fmt.Sprintf("connects at %v", time.Since(s.began))
	s.open.Add(1)
	return numberedConn{countedSocket: countedSocket{Conn: driver.NoConn{}, count: &s.open}, number: number}, nil
}

func (d scriptedDial) play(ctx context.Context) error {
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

// wantOutcomes lets all dials end, and checks how they have, and that they have left nothing behind.
func (s *dialScript) wantOutcomes(t *testing.T, outcomes string) {
	t.Helper()
	time.Sleep(2 * forEver)
	synctest.Wait() // The race detector takes no sleep for a synchronisation.
	s.mu.Lock()
	defer s.mu.Unlock()
	require.Equal(t, "dials", strings.Join(s.outcomes, ", "), outcomes)
	require.Equal(t, "open connections", s.open.Load(), 0)
}

// describeDial closes the connection that a dial has returned, and says which it was and when it has come.
func (s *dialScript) describeDial(conn net.Conn, err error) string {
	if err != nil {
		return fmt.Sprintf("error at %v", time.Since(s.began))
	}
	_ = conn.Close()
	return fmt.Sprintf("dial %d at %v", conn.(numberedConn).number, time.Since(s.began))
}

// childCounter is a context that counts the contexts derived from it which have not been cancelled. Each of those would
// stay in memory until the client is closed.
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
	// requestsAt has the time of each request, and closesAt that at which the client is closed, or 0.
	requestsAt []time.Duration
	closesAt   time.Duration
	// wantRequests has what each request gets, and wantDials how each dial ends.
	wantRequests, wantDials string
}

func playDialCases(t *testing.T, addr string, config *tls.Config, cases map[string]dialCase) {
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
				d := newDialer(parent, options, requestWait/2)
				var requests []string
				for _, at := range c.requestsAt {
					time.Sleep(at - time.Since(script.began))
					requests = append(requests, script.describeDial(d.dialForRequest("tcp", addr)))
				}
				script.wantOutcomes(t, c.wantDials)
				require.Equal(t, "requests", strings.Join(requests, ", "), c.wantRequests)
				require.Equal(t, "late dials in the end", len(d.lateDials.dials), 0)
				require.Equal(t, "contexts in the end", parent.children.Load(), 0)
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

func TestEachConnectionOfADialIsUsedOrClosed(t *testing.T) {
	const s = time.Second
	playDialCases(t, "master", nil, map[string]dialCase{
		"a late connection serves one later request": {
			dials: []scriptedDial{{takes: 2 * s}, {}}, requestsAt: milliseconds(0, 6900, 6950),
			wantRequests: "error at 1s, dial 1 at 6.9s, dial 2 at 6.95s", wantDials: "connects at 2s, connects at 6.95s",
		},
		"a late connection grows too old": {
			dials: []scriptedDial{{takes: 2 * s}, {}}, requestsAt: milliseconds(0, 7100),
			wantRequests: "error at 1s, dial 2 at 7.1s", wantDials: "connects at 2s, connects at 7.1s",
		},
		"a late connection ends the dial of the request that gets it": {
			dials: []scriptedDial{{takes: 2 * s}, {takes: forEver}}, requestsAt: milliseconds(0, 1500),
			wantRequests: "error at 1s, dial 1 at 2s", wantDials: "connects at 2s, fails at 2s",
		},
		"the dial of that request connects all the same": {
			dials: []scriptedDial{{takes: 2 * s}, {takes: s, ignoresContext: true}}, requestsAt: milliseconds(0, 1500),
			wantRequests: "error at 1s, dial 1 at 2s", wantDials: "connects at 2s, connects at 2.5s",
		},
		"only one dial outlasts its request, until the DialTimeout": {
			dials: []scriptedDial{{takes: forEver}, {takes: forEver}}, requestsAt: milliseconds(0, 2000),
			wantRequests: "error at 1s, error at 3s", wantDials: "fails at 10s, fails at 3s",
		},
		"a late dial that has failed makes room for the next": {
			dials: []scriptedDial{{takes: 2 * s, err: errHostDown}, {takes: 2 * s}}, requestsAt: milliseconds(0, 3000, 6000),
			wantRequests: "error at 1s, error at 4s, dial 2 at 6s", wantDials: "fails at 2s, connects at 5s",
		},
		"a dial to an unknown server does not end a late one": {
			dials: []scriptedDial{{takes: 3 * s}, {}}, requestsAt: milliseconds(0, 2000, 4000),
			wantRequests: "error at 1s, dial 2 at 2s, dial 1 at 4s", wantDials: "connects at 3s, connects at 2s",
		},
		"Close comes during a request": {
			dials: []scriptedDial{{takes: 2 * s, ignoresContext: true}}, requestsAt: milliseconds(0), closesAt: s / 2,
			wantRequests: "error at 500ms", wantDials: "connects at 2s",
		},
		"Close comes during a late dial": {
			dials: []scriptedDial{{takes: 3 * s, ignoresContext: true}}, requestsAt: milliseconds(0), closesAt: 2 * s,
			wantRequests: "error at 1s", wantDials: "connects at 3s",
		},
	})
}

func TestDialWithTLSYieldsOnlyToADialOfTheSameServer(t *testing.T) {
	const s = time.Second
	slow := scriptedDial{server: "a", takes: 3 * s}
	playDialCases(t, "master", new(tls.Config), map[string]dialCase{
		"the request gets the connection of the late dial": {
			dials: []scriptedDial{slow, slow}, requestsAt: milliseconds(0, 2500),
			wantRequests: "error at 1s, dial 1 at 3s", wantDials: "connects at 3s, fails at 2.5s",
		},
		"the request dials again if the late dial fails": {
			dials: []scriptedDial{{server: "a", takes: 3 * s, err: errHostDown}, slow, {server: "a"}}, requestsAt: milliseconds(0, 2500),
			wantRequests: "error at 1s, dial 3 at 3s", wantDials: "fails at 3s, fails at 2.5s, connects at 3s",
		},
		"a dial that has connected although it was to yield is used": {
			dials: []scriptedDial{slow, {server: "a", ignoresContext: true}}, requestsAt: milliseconds(0, 1500),
			wantRequests: "error at 1s, dial 2 at 1.5s", wantDials: "connects at 3s, connects at 1.5s",
		},
		"the server is not even connected to a second time": {
			dials: []scriptedDial{slow, {server: "a", connectTime: s / 4}}, requestsAt: milliseconds(0, 2500),
			wantRequests: "error at 1s, dial 1 at 3s", wantDials: "connects at 3s, fails at 2.5s",
		},
		"the late dial reaches the server while the other is connecting": {
			dials:        []scriptedDial{{server: "a", connectTime: 2 * s, takes: s / 2}, {server: "a", connectTime: s / 2}},
			requestsAt:   milliseconds(0, 1750),
			wantRequests: "error at 1s, dial 1 at 2.5s", wantDials: "connects at 2.5s, fails at 2.25s",
		},
		"a connection to another server ends the late dial": {
			dials: []scriptedDial{{server: "a", takes: forEver}, {server: "b"}}, requestsAt: milliseconds(0, 2000),
			wantRequests: "error at 1s, dial 2 at 2s", wantDials: "fails at 2s, connects at 2s",
		},
		"the ended dial connects all the same": {
			dials: []scriptedDial{{server: "a", takes: 3 * s, ignoresContext: true}, {server: "b"}}, requestsAt: milliseconds(0, 2000, 4000),
			wantRequests: "error at 1s, dial 2 at 2s, error at 4s", wantDials: "connects at 3s, connects at 2s, fails at 4s",
		},
		"a failure at another server leaves the late dial": {
			dials: []scriptedDial{slow, {server: "b", err: errHostDown}}, requestsAt: milliseconds(0, 2000, 4000),
			wantRequests: "error at 1s, error at 2s, dial 1 at 4s", wantDials: "connects at 3s, fails at 2s",
		},
		"a late connection leaves a younger late dial": {
			dials: []scriptedDial{slow, {server: "b", takes: 3 * s}}, requestsAt: milliseconds(0, 1500),
			wantRequests: "error at 1s, error at 2.5s", wantDials: "connects at 3s, connects at 4.5s",
		},
		"a dial that has reached no server does not become a second late one": {
			dials: []scriptedDial{slow, {takes: forEver}}, requestsAt: milliseconds(0, 1500),
			wantRequests: "error at 1s, error at 2.5s", wantDials: "connects at 3s, fails at 2.5s",
		},
	})
}
