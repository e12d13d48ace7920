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

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/transport/peers"
	"github.com/quorumlock/redlock/internal/test/require"
)

// fake is a subject whose client and servers are fakes. It takes the lines of testdata/README.md that concern only
// the node. Each command, each call of the client and each callback leaves an event.
type fake struct {
	*subject
	// master is the server to which the address leads at first.
	master       *fakeServer
	clientTarget driver.Target
	// ignoresDeadlines has the client wait for each answer, however long that takes.
	ignoresDeadlines bool

	clientIsClosed, lenderIsClosed, refusesSubscriptions atomic.Bool
	clientsMade, openClients, openConns                  atomic.Int32
	published                                            chan string
	interrupts                                           chan struct{}

	// fakeMu guards the fields below.
	fakeMu sync.Mutex
	// route has the servers of the next connections. The last one stays.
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
	// req is complete if isRequest is true. Any other command has words.
	req       protocol.Request
	isRequest bool
	words     []any
	// requestNames has the operations of a "pipeline", which is noted when it ends.
	requestNames []string
}

// faked runs a test in a bubble, as a subtest that is named like the settings of its node.
func faked(t *testing.T, settings string, test func(f *fake)) {
	t.Helper()
	t.Run(settings, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(newFake(newStage(t, true, nil), newFakeServer("first"), settings)) })
	})
}

// newFake makes a node on a server. Its periodic check runs only with the setting "watching", and "mute" leaves out all callbacks.
func newFake(stage *stage, master *fakeServer, settings string) *fake {
	f := &fake{subject: &subject{stage: stage}, master: master, route: []*fakeServer{master}}
	f.published = make(chan string)
	f.interrupts = make(chan struct{})
	f.masterOfKey = make(map[string]string)
	o := Options{Timeout: exact, Name: master.runID, Rules: protocol.Rules{MaxTTL: time.Minute, N: 3}}
	target := &f.clientTarget
	var kind string
	var peer, watching, mute bool
	unknown := f.set(split(settings), map[string]any{
		"timeout": &o.Timeout, "stall": &o.StallTimeout, "guard": &o.Guard, "witness": &o.Witness, "besteffort": &o.BestEffort,
		"maxttl": &o.MaxTTL, "n": &o.N, "lag": &o.Lag, "peer": &peer, "watching": &watching, "mute": &mute, "client": &kind,
		"sentinel": &target.Failover, "pooled": &target.Pooled, "cluster": &target.Cluster, "tls": &target.TLS,
		"nodeadlines": &f.ignoresDeadlines,
	})
	require.Equal(f.t, "unknown settings", strings.Join(unknown, " "), "")
	if peer {
		o.Peers = f.list
	}
	if !mute {
		f.observe(&o)
	}
	client := f.newClient()
	f.router = NewRouter(map[string]driver.Client{
		"": client, "slot": slotClient{client, silentMembers{}}, "loneslot": slotClient{fakeClient: client},
		"sharded": shardedClient{client}, "able": ableClient{client}, "duplex": duplexClient{client},
		"basic": struct{ driver.Client }{client},
	}[kind], o)
	f.Node = f.router.Node
	if f.monitorTimer != nil && !watching {
		f.locked(func() { f.monitorTimer.Stop() })
	}
	f.t.Cleanup(f.closeAndAudit)
	return f
}

func (f *fake) observe(o *Options) {
	recordIn := func(errs *record[error]) func(string, error) {
		return func(addr string, err error) {
			if addr != f.master.runID {
				f.t.Errorf("%v is reported for the node %q", err, addr)
			}
			errs.add(err)
		}
	}
	o.OnStatusChange = recordIn(&f.told)
	o.OnEvictionPolicy = recordIn(&f.warned)
	o.OnReplicas = recordIn(&f.warnedOfReplicas)
	o.OnReleaseAbandoned = func(_ protocol.Request, err error) { f.abandoned.add(err) }
	o.OnReleasedLate = func(string) { f.note(fakeEvent{name: "released late"}) }
	o.OnNeedsCatchUp = func() { f.note(fakeEvent{name: "needs catch-up"}) }
	o.OnMajorityMissing = func() { f.note(fakeEvent{name: "majority missing"}) }
	o.OnNewEpoch = func() { f.note(fakeEvent{name: "new epoch"}) }
}

// closeAndAudit ends every test. Whatever state the node is in, Close takes no time, and leaves no connection, client,
// activity or claim to a server behind.
func (f *fake) closeAndAudit() {
	began := time.Now()
	f.router.Close()
	require.Equal(f.t, "the time that Close takes", time.Since(began), 0)
	synctest.Wait()
	require.Equal(f.t, "open connections after Close", f.openConns.Load(), 0)
	require.Equal(f.t, "open clients after Close", f.openClients.Load(), 0)
	f.forget()
	time.Sleep(time.Minute)
	require.Equal(f.t, "events after Close", fmt.Sprint(f.events), "[]")
	if f.options.Peers == nil {
		return
	}
	successor := &peers.Member{}
	runID := f.master.runID + f.facts.Rules().HashTag
	if _, err := f.list.Bind(runID, successor); err != nil {
		f.t.Fatalf("after Close: %v", err)
	}
	f.list.Unbind(runID, successor, false)
}

func (f *fake) newClient() *fakeClient {
	f.openClients.Add(1)
	return &fakeClient{f: f, number: int(f.clientsMade.Add(1)) - 1}
}

// leadTo has the next connections reach these servers in turn. The last one stays.
func (f *fake) leadTo(servers ...*fakeServer) {
	f.fakeMu.Lock()
	defer f.fakeMu.Unlock()
	f.route = servers
}

func (f *fake) nextServer() *fakeServer {
	f.fakeMu.Lock()
	defer f.fakeMu.Unlock()
	next := f.route[0]
	if len(f.route) > 1 {
		f.route = f.route[1:]
	}
	return next
}

// moveKey tells a sharded client the address of the master that has a key.
func (f *fake) moveKey(key, addr string) {
	f.fakeMu.Lock()
	defer f.fakeMu.Unlock()
	f.masterOfKey[key] = addr
}

func (f *fake) note(event fakeEvent) {
	f.fakeMu.Lock()
	defer f.fakeMu.Unlock()
	event.at = time.Since(f.began)
	f.events = append(f.events, event)
}

// forget removes all events.
func (f *fake) forget() {
	f.fakeMu.Lock()
	defer f.fakeMu.Unlock()
	f.events = nil
}

// take removes the events with a name, and returns them.
func (f *fake) take(name string) (taken []fakeEvent) {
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

// wantCount takes the events with a name, and checks their number.
func (f *fake) wantCount(name string, count int) {
	f.t.Helper()
	require.Equal(f.t, "the number of events "+name, len(f.take(name)), count)
}

// wantTimes takes the events with a name, and checks when they came, in whole milliseconds since the test began.
func (f *fake) wantTimes(name, times string) {
	f.t.Helper()
	var got []string
	for _, event := range f.take(name) {
		got = append(got, event.at.Truncate(time.Millisecond).String())
	}
	require.Equal(f.t, "the times of "+name, strings.Join(got, " "), times)
}

// wantClients takes the events with a name, and checks the numbers of their clients.
func (f *fake) wantClients(name string, clients ...int) {
	f.t.Helper()
	var got []int
	for _, event := range f.take(name) {
		got = append(got, event.client)
	}
	require.Equal(f.t, "the clients of "+name, fmt.Sprint(got), fmt.Sprint(clients))
}

// wantServer checks which server gets a request now.
func (f *fake) wantServer(server *fakeServer) {
	f.t.Helper()
	f.take("extend")
	f.do("extend k mine -> granted")
	require.Equal(f.t, "the server of the node", f.take("extend")[0].server.runID, server.runID)
}

// wantReconnect checks whether the node makes a new connection by its next request.
func (f *fake) wantReconnect(reconnects bool) {
	f.t.Helper()
	f.do("extend k mine")
	require.Equal(f.t, "the node reconnects", len(f.take("connect")) > 0, reconnects)
}

// connected makes the first connection, and forgets the events of that.
func (f *fake) connected() {
	f.t.Helper()
	f.do("check -> none")
	f.forget()
}

func countIf(is bool) int {
	if is {
		return 1
	}
	return 0
}
