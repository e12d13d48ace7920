package transport

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeapi/peers"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

// fakeFixture is a nodeFixture with a fake client and fake servers. It supports the actions of testdata/README.md that
// involve only the node. Commands, calls of the client and callbacks are recorded as named events.
type fakeFixture struct {
	*nodeFixture
	// master is the server that the node's address initially routes to.
	master       *fakeServer
	clientTarget driver.Target
	// ignoresDeadlines makes the client wait for each reply, however long it takes.
	ignoresDeadlines bool

	clientIsClosed, lenderIsClosed, refusesSubscriptions atomic.Bool
	clientsMade, openClients, openConns                  atomic.Int32
	published                                            chan string
	interrupts                                           chan struct{}

	// fakeMu guards the fields below.
	fakeMu sync.Mutex
	// route lists the servers for the next connections. The last server gets all further connections.
	route       []*fakeServer
	masterOfKey map[string]string
	events      []fakeEvent
}

type fakeEvent struct {
	name string
	// at is the time since the test began.
	at     time.Duration
	client int
	server *fakeServer
	// req is fully set if isRequest is true. Other commands set words instead.
	req       protocol.Request
	isRequest bool
	words     []any
	// requestNames lists the operations of a "pipeline" event, which is recorded when the pipeline ends.
	requestNames []string
}

// runWithFakes runs a subtest, named after the node's settings, in simulated time. The fake master has the run ID
// "first". testdata/README.md lists the settings.
func runWithFakes(t *testing.T, settings string, test func(f *fakeFixture)) {
	t.Helper()
	t.Run(settings, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(newFakeFixture(newTestEnv(t, true, nil), newFakeServer("first"), settings)) })
	})
}

// newFakeFixture creates a node for a fake server. The periodic check runs only with the setting "watching".
func newFakeFixture(env *testEnv, master *fakeServer, settings string) *fakeFixture {
	f := &fakeFixture{nodeFixture: &nodeFixture{testEnv: env}, master: master, route: []*fakeServer{master}}
	f.published = make(chan string)
	f.interrupts = make(chan struct{})
	f.masterOfKey = make(map[string]string)
	o := nodeapi.Options{Timeout: nodeTimeout, Name: master.runID, Rules: protocol.Rules{MaxTTL: time.Minute, N: 3}}
	target := &f.clientTarget
	var kind string
	var peer, watching, noCallbacks bool
	unknown := f.parseOptions(splitWords(settings), map[string]any{
		"timeout": &o.Timeout, "stall": &o.StallTimeout, "guard": &o.Guard, "witness": &o.Witness, "besteffort": &o.BestEffort,
		"maxttl": &o.MaxTTL, "n": &o.N, "lag": &o.Lag, "peer": &peer, "watching": &watching, "nocallbacks": &noCallbacks, "client": &kind,
		"sentinel": &target.Failover, "pooled": &target.Pooled, "cluster": &target.Cluster, "tls": &target.TLS,
		"nodeadlines": &f.ignoresDeadlines,
	})
	require.Equal(f.t, "unknown settings", strings.Join(unknown, " "), "")
	if peer {
		o.Peers = f.peerGroup
	}
	if !noCallbacks {
		f.recordCallbacks(&o)
	}
	client := f.newClient()
	f.router = NewRouter(map[string]driver.Client{
		"": client, "slot": slotClient{client, unreachableMembers{}}, "slot-no-members": slotClient{fakeClient: client},
		"sharded": shardedClient{client}, "extended": extendedClient{client}, "duplex": duplexClient{client},
		"basic": struct{ driver.Client }{client},
	}[kind], o)
	f.Node = f.router.Node
	if f.monitorTimer != nil && !watching {
		f.withLock(func() { f.monitorTimer.Stop() })
	}
	f.t.Cleanup(f.requireCleanClose)
	return f
}

func (f *fakeFixture) recordCallbacks(o *nodeapi.Options) {
	recordIn := func(errs *recorder[error]) func(string, error) {
		return func(addr string, err error) {
			if addr != f.master.runID {
				f.t.Errorf("%v is reported for the node %q", err, addr)
			}
			errs.add(err)
		}
	}
	o.OnStatusChange = recordIn(&f.statusChanges)
	o.OnEvictionPolicy = recordIn(&f.evictionWarnings)
	o.OnReplicas = recordIn(&f.replicaWarnings)
	o.OnReleaseAbandoned = func(_ protocol.Request, err error) { f.abandonedReleases.add(err) }
	o.OnReleasedLate = func(string) { f.recordEvent(fakeEvent{name: "released late"}) }
	o.OnNeedsCatchUp = func() { f.recordEvent(fakeEvent{name: "needs catch-up"}) }
	o.OnMajorityMissing = func() { f.recordEvent(fakeEvent{name: "majority missing"}) }
	o.OnNewEpoch = func() { f.recordEvent(fakeEvent{name: "new epoch"}) }
}

// requireCleanClose runs at the end of every test. In any state of the node, Close must return immediately and leave no
// connection, client, background activity or ownership of a server behind.
func (f *fakeFixture) requireCleanClose() {
	began := time.Now()
	f.router.Close()
	require.Equal(f.t, "the time that Close takes", time.Since(began), 0)
	synctest.Wait()
	require.Equal(f.t, "open connections after Close", f.openConns.Load(), 0)
	require.Equal(f.t, "open clients after Close", f.openClients.Load(), 0)
	f.clearEvents()
	time.Sleep(time.Minute)
	require.Equal(f.t, "events after Close", fmt.Sprint(f.events), "[]")
	if f.options.Peers == nil {
		return
	}
	successor := &peers.Member{}
	runID := f.master.runID + f.facts.Rules().HashTag
	if _, err := f.peerGroup.Bind(runID, successor); err != nil {
		f.t.Fatalf("after Close: %v", err)
	}
	f.peerGroup.Unbind(runID, successor, false /* serverRejected */)
}

func (f *fakeFixture) newClient() *fakeClient {
	f.openClients.Add(1)
	return &fakeClient{f: f, number: int(f.clientsMade.Add(1)) - 1}
}

// routeTo sends the next connections to these servers in order. The last server gets all further connections.
func (f *fakeFixture) routeTo(servers ...*fakeServer) {
	f.fakeMu.Lock()
	defer f.fakeMu.Unlock()
	f.route = servers
}

func (f *fakeFixture) nextServer() *fakeServer {
	f.fakeMu.Lock()
	defer f.fakeMu.Unlock()
	next := f.route[0]
	if len(f.route) > 1 {
		f.route = f.route[1:]
	}
	return next
}

// moveKey tells a sharded client the address of the master that has a key.
func (f *fakeFixture) moveKey(key, addr string) {
	f.fakeMu.Lock()
	defer f.fakeMu.Unlock()
	f.masterOfKey[key] = addr
}

func (f *fakeFixture) recordEvent(event fakeEvent) {
	f.fakeMu.Lock()
	defer f.fakeMu.Unlock()
	event.at = time.Since(f.startTime)
	f.events = append(f.events, event)
}

// clearEvents removes all events.
func (f *fakeFixture) clearEvents() {
	f.fakeMu.Lock()
	defer f.fakeMu.Unlock()
	f.events = nil
}

// takeEvents removes and returns the events with the given name.
func (f *fakeFixture) takeEvents(name string) (taken []fakeEvent) {
	synctest.Wait()
	f.fakeMu.Lock()
	defer f.fakeMu.Unlock()
	f.events = slices.DeleteFunc(f.events, func(event fakeEvent) bool {
		if event.name == name {
			taken = append(taken, event)
		}
		return event.name == name
	})
	return taken
}

// requireEventCount consumes the events with the given name and checks their number.
func (f *fakeFixture) requireEventCount(name string, count int) {
	f.t.Helper()
	require.Equal(f.t, "the number of events "+name, len(f.takeEvents(name)), count)
}

// requireEventTimes consumes the events with the given name and checks when they occurred. times lists durations since
// the start of the test, truncated to milliseconds.
func (f *fakeFixture) requireEventTimes(name, times string) {
	f.t.Helper()
	var got []string
	for _, event := range f.takeEvents(name) {
		got = append(got, event.at.Truncate(time.Millisecond).String())
	}
	require.Equal(f.t, "the times of "+name, strings.Join(got, " "), times)
}

// requireEventClients consumes the events with the given name and checks the fakeClient.number of each.
func (f *fakeFixture) requireEventClients(name string, clients ...int) {
	f.t.Helper()
	var got []int
	for _, event := range f.takeEvents(name) {
		got = append(got, event.client)
	}
	require.Equal(f.t, "the clients of "+name, fmt.Sprint(got), fmt.Sprint(clients))
}

// requireCurrentServer sends a request and checks which server receives it.
func (f *fakeFixture) requireCurrentServer(server *fakeServer) {
	f.t.Helper()
	f.takeEvents("extend")
	f.run("extend k mine -> granted")
	require.Equal(f.t, "the server of the node", f.takeEvents("extend")[0].server.runID, server.runID)
}

// requireReconnected sends a request, consumes the "connect" events, and checks whether there were any.
func (f *fakeFixture) requireReconnected(reconnects bool) {
	f.t.Helper()
	f.run("extend k mine")
	require.Equal(f.t, "the node reconnects", len(f.takeEvents("connect")) > 0, reconnects)
}

// connectAndClearEvents completes a handshake and discards all events so far.
func (f *fakeFixture) connectAndClearEvents() {
	f.t.Helper()
	f.run("check -> none")
	f.clearEvents()
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}
