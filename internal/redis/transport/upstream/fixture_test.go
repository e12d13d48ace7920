package upstream

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

const (
	nodeTimeout   = 100 * time.Millisecond
	hedgeInterval = time.Second
)

// guarded are the rules of a single node with the restart guard.
var guarded = protocol.Rules{Guard: true, MaxTTL: 10 * time.Second, N: 1}

// config describes the node under test. The zero value is a plain address without the restart guard.
type config struct {
	options nodeapi.Options
	target  driver.Target
	slot    *driver.HashSlot
	// address, if set, makes the client a fakeWrapper.
	address *fakeClient
}

// fixture is a Server with a fake client and a fake transport. It must be used in a synctest bubble. Its methods return
// once the background work that they cause has finished or is blocked.
type fixture struct {
	t         *testing.T
	server    *Server
	facts     *Facts
	client    *fakeClient
	transport *fakeTransport
}

// newFixture returns a fixture that has not connected yet. See fakeClient.routeTo for the meaning of servers.
func newFixture(t *testing.T, cfg config, servers ...*fakeRedis) *fixture {
	f := &fixture{
		t:         t,
		client:    &fakeClient{target: cfg.target, route: servers, published: make(chan string)},
		transport: &fakeTransport{t: t},
	}
	options := Options{Options: cfg.options}
	options.Mutex = &f.transport.mu
	options.Goroutines = new(sync.WaitGroup)
	options.Timeout = nodeTimeout
	options.HedgeInterval = hedgeInterval
	options.MaxProbeDelay = time.Second
	var client driver.Client = f.client
	if cfg.slot != nil {
		client = fakeSlotClient{fakeClient: f.client, slot: *cfg.slot}
	}
	if cfg.address != nil {
		client = fakeWrapper{fakeClient: f.client, address: cfg.address}
	}
	f.server, f.facts = New(t.Context(), client, f.transport, options)
	t.Cleanup(options.Goroutines.Wait)
	return f
}

// connect performs a handshake. If that succeeds, the connection becomes the transport's current one.
func (f *fixture) connect() error {
	conn, err := f.server.Connect(f.t.Context(), nil)
	synctest.Wait()
	if err == nil {
		f.withLock(func() { f.transport.conn = conn })
	}
	return err
}

func (f *fixture) mustConnect() *Conn {
	f.t.Helper()
	require.NoError(f.t, f.connect())
	return f.transport.conn
}

func (f *fixture) withLock(action func()) {
	f.transport.mu.Lock()
	action()
	f.transport.UnlockAndRunCallbacks()
	synctest.Wait()
}

// runChecks advances the clock, and runs a periodic check after each second. The checks get no replies.
func (f *fixture) runChecks(span time.Duration) {
	for range span / time.Second {
		advanceClock(time.Second)
		f.withLock(f.server.CheckLocked)
	}
}

func (f *fixture) runID() string {
	f.transport.mu.Lock()
	defer f.transport.mu.Unlock()
	return f.server.RunIDLocked()
}

// deliverReply passes the answer to a request with this operation to the Server.
func (f *fixture) deliverReply(op protocol.Op, answer any) {
	f.deliverReplyTo(protocol.Request{Op: op}, answer)
}

func (f *fixture) deliverReplyTo(req protocol.Request, answer any) {
	result := resultOf(answer)
	if wire.IsInfo(req.Op) {
		f.withLock(func() { f.server.LearnInfoLocked(req.Op, result) })
		return
	}
	reply := wire.ParseReply(&req, result, f.facts.Rules())
	f.withLock(func() { f.server.LearnLocked(&req, &reply, result, time.Now()) })
}

// requireReconnects checks all calls of ReconnectLocked so far.
func (f *fixture) requireReconnects(want ...Reconnect) {
	f.t.Helper()
	requireSliceEqual(f.t, "reconnects", f.transport.reconnects, want)
}

// requireSubmitted checks the operations of all calls of SubmitLocked so far.
func (f *fixture) requireSubmitted(want ...protocol.Op) {
	f.t.Helper()
	var got []protocol.Op
	for _, req := range f.transport.submitted {
		got = append(got, req.Op)
	}
	requireSliceEqual(f.t, "submitted requests", got, want)
}

// runInBubble runs a subtest with a fake clock.
func runInBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// advanceClock moves the fake clock forward, and waits for the work that becomes due.
func advanceClock(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func requireSliceEqual[T comparable](t *testing.T, what string, got, want []T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}
