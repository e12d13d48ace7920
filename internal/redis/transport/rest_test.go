package transport

import (
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

// requireRestResult calls Rest, which suspends an idle node until its next request, and checks whether it succeeds.
// Waking the node records a "wake" event.
func (f *fakeFixture) requireRestResult(wantRests bool) {
	f.t.Helper()
	require.Equal(f.t, "Rest", f.Rest(func() { f.recordEvent(fakeEvent{name: "wake"}) }), wantRests)
}

// Rest suspends an idle node: it closes its connections and stops its goroutines. The next request wakes the node and
// restarts the periodic check ("watch"). Rest fails on a closed node.
func TestNodeThatRestsDoesNothingUntilItsNextRequest(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard watching", func(f *fakeFixture) {
		f.connectAndClearEvents()
		f.run("extend k mine -> granted")
		f.requireRestResult(true)
		f.requireEventCount("close conn", 1)
		f.requireEventCount("drop idle", 1)
		f.goroutines.Wait()
		f.run("sleep 10s")
		f.requireEventCount("connect", 0)
		f.run("2x extend k mine -> granted")
		f.requireEventCount("wake", 1)
		f.run("sleep 2500ms")
		f.requireEventTimes("watch", "11s 12s")
		f.run("close")
		f.requireRestResult(false)
	})
}

// Rest suspends an idle node until its next request. A closed Sentinel client cannot find the master again, so its node
// keeps the connection while resting. A node with a closed client grants nothing, so it does not resume the periodic
// check.
func TestRestOfANodeWhoseClientIsClosed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		settings            string
		isClosed, keepsConn bool
	}{{"sentinel", true, true}, {"sentinel", false, false}, {"", true, false}} {
		runWithFakes(t, c.settings+" guard watching", func(f *fakeFixture) {
			f.connectAndClearEvents()
			f.clientIsClosed.Store(c.isClosed)
			require.Equal(f.t, "the client is closed", f.ClientClosed(), c.isClosed)
			f.requireRestResult(true)
			f.requireEventCount("close conn", oneIf(!c.keepsConn))
			f.run("release k mine -> granted")
			f.run("sleep 1500ms")
			f.requireEventCount("watch", oneIf(!c.isClosed))
			f.lenderIsClosed.Store(true)
			require.Equal(f.t, "the client of the application is closed", f.ClientClosed(), true)
		})
	}
}

// Rest, which suspends an idle node, fails while a request is in flight. A Rest that fails also pauses the periodic
// checks, which could otherwise keep the node busy indefinitely.
func TestRequestInFlightPreventsRest(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard watching", func(f *fakeFixture) {
		f.connectAndClearEvents()
		f.master.delayReplies("slow", nodeTimeout/2)
		f.run("& extend slow mine -> granted")
		f.requireRestResult(false)
		f.run("sleep 2500ms")
		f.requireEventTimes("watch", "2s")

		// The worker of an abandoned batch stays blocked in the client until its socket times out.
		f.master.delayReplies("slow", forever)
		f.run("extend slow mine -> unknown timeout")
		f.requireRestResult(false)
		f.run("sleep 1ms")
		f.requireRestResult(true)
		f.run("await")
	})
}

// A server that is permanently down must not keep a Locker alive. Rest, which suspends an idle node, therefore succeeds
// despite a pending release once the key's TTL has passed.
func TestNodeThatIsDownRestsOnceItsKeysHaveExpired(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "besteffort", func(f *fakeFixture) {
		f.master.stubReplies("acquire", io.EOF)
		f.run("acquire k mine ttl=5s -> unknown error")
		f.master.stubReplies("info server", io.EOF)
		f.run("2x extend k mine -> unknown error unsent")
		f.run("release k mine ttl=5s -> unknown error unsent")
		f.run("sleep 4999ms")
		f.requireRestResult(false)
		f.run("sleep 1ms")
		f.requireRestResult(true)
		f.run("state -> up")
		f.clearEvents()
		f.run("sleep 10s")
		f.requireEventCount("connect", 0)
	})
	runWithFakes(t, "", func(f *fakeFixture) {
		f.master.delayReplies("info server", forever)
		f.run("3x extend k mine -> unknown timeout unsent")
		f.run("sleep 200ms")
		f.requireRestResult(false) // A probe is in progress.
	})
	runWithFakes(t, "", func(f *fakeFixture) {
		f.master.stubReplies("release", errOutOfMemory)
		f.run("release k mine ttl=10ms -> unknown error")
		time.Sleep(20 * time.Millisecond)
		f.requireRestResult(false) // The node is up, so the release will be retried.
	})
}
