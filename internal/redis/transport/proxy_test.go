package transport

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These tests cover R20 behind a sharding proxy. After a timeout, the Router sends requests over lanes: extra clients
// that each serve one key at a time, so that a hung shard does not block other keys. Client 0 is the node's own client,
// and lanes are numbered from 1.

// runBehindProxy runs a test with best effort on a fake proxy that never answers requests for the key "hung".
func runBehindProxy(t *testing.T, settings string, test func(f *fakeFixture)) {
	t.Helper()
	runWithFakes(t, "besteffort "+settings, func(f *fakeFixture) {
		f.master.stubReplies("script without keys", errorReply("ERR a script needs a key"))
		f.master.delayReplies("hung", forever)
		f.connectAndClearEvents()
		test(f)
	})
}

// timeOutToStartLanes causes a timeout, after which the Router uses lanes.
func (f *fakeFixture) timeOutToStartLanes() {
	f.t.Helper()
	f.run("fence hung mine -> unknown timeout")
	f.run("sleep 1ms")
	f.clearEvents()
}

// A lane is an extra client that serves one key at a time behind a proxy. After a timeout, a slow key keeps lane 1 busy
// while other keys share lane 2. The Router returns to its own client (0) after 30 seconds, and opens new lanes after
// the next timeout.
func TestLanesServeOneKeyAtATimeAfterTimeout(t *testing.T) {
	t.Parallel()
	runBehindProxy(t, "", func(f *fakeFixture) {
		f.run("extend k mine -> granted")
		f.requireEventClients("extend", 0)
		f.timeOutToStartLanes()
		f.master.delayReplies("slow", 30*time.Millisecond)
		f.run("2x & extend slow mine -> granted")
		f.run("extend k mine -> granted after=0s")
		f.run("extend other mine -> granted after=0s")
		f.run("await")
		f.requireEventClients("extend", 1, 2, 2, 1)
		f.run("watch")
		f.requireEventClients("watch", 0)
		// The proxy might pass the handshake of a lane on to the server that hangs.
		f.requireEventClients("info server", 0)
		f.run(`acquireall a,b us -> unknown config permanent unsent "is a proxy"`)

		f.run("sleep 29s")
		require.Equal(f.t, "open clients while lanes are used", f.openClients.Load(), 3)
		f.run("sleep 2s")
		require.Equal(f.t, "open clients afterwards", f.openClients.Load(), 1)
		f.run("extend k mine -> granted")
		f.requireEventClients("extend", 0)

		f.run("sleep 5s")
		f.timeOutToStartLanes()
		f.run("extend k mine -> granted")
		f.requireEventClients("extend", 3)
		f.run("sleep 32s")
		require.Equal(f.t, "open clients after the second timeout", f.openClients.Load(), 1)
		f.timeOutToStartLanes()
		f.router.Close()
		f.run("extend k mine -> unknown closed unsent")
	})
}

// A lane is an extra client that serves one key at a time behind a proxy. Requests stay on the node's own client (0) if
// the server is not a proxy, if the client cannot be duplicated, or if the failure is not a timeout.
func TestOnlyUnresponsiveProxyGetsLanes(t *testing.T) {
	t.Parallel()
	staysOnItsClient := func(f *fakeFixture) {
		f.master.delayReplies("hung", forever)
		f.run("extend hung mine -> unknown timeout")
		f.run("extend k mine -> granted")
		f.requireEventClients("extend", 0, 0)
	}
	runWithFakes(t, "besteffort", staysOnItsClient)
	runBehindProxy(t, "client=basic", staysOnItsClient)
	runBehindProxy(t, "", func(f *fakeFixture) {
		f.master.stubReplies("fence", io.EOF)
		f.run("fence k mine -> unknown error")
		f.run("sleep 1s")
		f.run("extend k mine -> granted")
		f.requireEventClients("extend", 0)
	})
}

// A lane is an extra client that serves one key at a time behind a proxy. Acquires may occupy only half of the lanes.
// Extensions and releases may use the rest.
func TestHalfOfTheLanesAreKeptForHeldLocks(t *testing.T) {
	t.Parallel()
	for settings, limit := range map[string]int{"pooled": maxPooledLanes, "": maxLanes} {
		runBehindProxy(t, settings, func(f *fakeFixture) {
			f.timeOutToStartLanes()
			for _, op := range []string{"acquire", "extend", "release"} {
				f.master.delayReplies(op, nodeTimeout/2)
			}
			f.run("& extend held mine")
			f.run("& release released mine")
			f.run(fmt.Sprint(limit/2+1, "x & acquire new$i $new"))
			f.requireEventCount("open lane", 2+limit/2)
			f.run(fmt.Sprint(limit/2, "x & extend held$i mine"))
			f.requireEventCount("open lane", limit/2-2)
		})
	}
}

// A lane is an extra client that serves one key at a time behind a proxy. Lane 1 times out on the key "hung", so only
// lane 2 and the node's own client stay open.
func TestFailedLaneIsNotReusedAndIsClosed(t *testing.T) {
	t.Parallel()
	runBehindProxy(t, "", func(f *fakeFixture) {
		f.timeOutToStartLanes()
		f.run("extend hung mine -> unknown timeout")
		f.run("sleep 1ms")
		f.run("extend k mine -> granted")
		f.requireEventClients("extend", 1, 2)
		f.run("sleep 1s")
		require.Equal(f.t, "open clients", f.openClients.Load(), 2)
	})
}

// A lane is an extra client that serves one key at a time behind a proxy. "told" lists new status reports, where
// "votes" means recovered. Only the first lane that hangs is reported as down. It stays open until its key responds
// again.
func TestHungLanesAreReportedAsOneOutage(t *testing.T) {
	t.Parallel()
	runBehindProxy(t, "", func(f *fakeFixture) {
		f.timeOutToStartLanes()
		f.hangUntilCircuitOpens("hung")
		f.run(`told -> timeout "the proxy, or a server behind it"`)
		f.hangUntilCircuitOpens("brief")
		f.master.delayReplies("brief", 0)
		f.master.delayReplies("acquired", forever)
		f.run("3x acquire acquired $new ttl=5s -> unknown timeout")
		f.master.delayReplies("released", forever)
		f.run("3x release released $new ttl=10s -> unknown timeout")
		// The other lanes are closed once the keys that they may have left behind have expired.
		for _, lanes := range []int32{3, 2, 1, 1} {
			f.run("sleep 4s")
			require.Equal(f.t, "lanes", f.openClients.Load()-1, lanes)
		}
		f.run("told -> none")
		f.master.delayReplies("hung", 0)
		f.run("sleep 2s")
		f.run("told -> votes")
		f.hangUntilCircuitOpens("next")
		f.run("told -> timeout")
	})
}

// Multi-locks, semaphores and shared locks (the value A~1) use several keys. The table shows which of them best effort
// rejects without sending them, on a cluster and behind a proxy.
func TestRequestsThatNeedTheirKeysOnOneServer(t *testing.T) {
	t.Parallel()
	const refused = "unknown config permanent unsent "
	requests := map[string]struct{ onCluster, behindProxy string }{
		"acquire k mine":            {"granted", "granted"},
		"acquire k A~1":             {"granted", "granted"},
		"acquire a}b A~1":           {refused + `"its list of readers"`, "granted"},
		"acquire a}b mine":          {"granted", "granted"},
		"acquire {s}:permit:1 mine": {"granted", refused + `"is a proxy"`},
		"slots {s}:permit A~1":      {`unknown error "unexpected reply"`, refused + `"is a proxy"`},
		"acquireall {s}a,{s}b us":   {"granted", refused + `"is a proxy"`},
		"acquireall a,b us":         {refused + `"common {tag}"`, refused + `"is a proxy"`},
	}
	runWithFakes(t, "besteffort cluster", func(f *fakeFixture) {
		for request, results := range requests {
			f.run(request + " -> " + results.onCluster)
		}
	})
	runBehindProxy(t, "", func(f *fakeFixture) {
		for request, results := range requests {
			f.run(request + " -> " + results.behindProxy)
		}
		f.run("listen -> deaf")
		f.run("state -> up")
	})
}

func TestOnlyBestEffortAcceptsProxyThatClosesOnInfo(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "besteffort client=extended tls", func(f *fakeFixture) {
		f.master.stubReplies("info server", servercheck.ErrClosesOnInfo)
		f.run("check -> none")
		f.requireEventCount("omit hello", 1)
		f.run(`acquireall a,b us -> unknown config permanent unsent "is a proxy"`)
		f.master.stubReplies("extend", io.EOF)
		got, _ := f.runUnchecked("extend k mine")
		require.Equal(f.t, "the error, which needs no advice on TLS", got.err.Error(), "EOF")
		f.requireEventCount("info server", 1)
	})
	runWithFakes(t, "client=extended", func(f *fakeFixture) {
		f.master.stubReplies("info server", servercheck.ErrClosesOnInfo)
		f.run("check -> config")
	})
}
