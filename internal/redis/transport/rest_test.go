package transport

import (
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

// rest lets the node try to rest. Its wake-up leaves an event.
func (f *fake) rest(wantRests bool) {
	f.t.Helper()
	require.Equal(f.t, "the node rests", f.Rest(func() { f.note(fakeEvent{name: "wake"}) }), wantRests)
}

func TestNodeThatRestsDoesNothingUntilItsNextRequest(t *testing.T) {
	t.Parallel()
	faked(t, "guard watching", func(f *fake) {
		f.connected()
		f.do("extend k mine -> granted")
		f.rest(true)
		f.wantCount("hang up", 1)
		f.wantCount("drop idle", 1)
		f.goroutines.Wait()
		f.do("sleep 10s")
		f.wantCount("connect", 0)
		f.do("2x extend k mine -> granted")
		f.wantCount("wake", 1)
		f.do("sleep 2500ms")
		f.wantTimes("watch", "11s 12s")
		f.do("close")
		f.rest(false)
	})
}

// Such a client cannot find the master behind Sentinel again, and its node grants nothing.
func TestRestOfANodeWhoseClientIsClosed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		settings          string
		isClosed, staysOn bool
	}{{"sentinel", true, true}, {"sentinel", false, false}, {"", true, false}} {
		faked(t, c.settings+" guard watching", func(f *fake) {
			f.connected()
			f.clientIsClosed.Store(c.isClosed)
			require.Equal(f.t, "the client is closed", f.ClientClosed(), c.isClosed)
			f.rest(true)
			f.wantCount("hang up", countIf(!c.staysOn))
			f.do("release k mine -> granted")
			f.do("sleep 1500ms")
			f.wantCount("watch", countIf(!c.isClosed))
			f.lenderIsClosed.Store(true)
			require.Equal(f.t, "the client of the program is closed", f.ClientClosed(), true)
		})
	}
}

func TestWorkUnderWayPutsOffTheRestAndThePeriodicChecks(t *testing.T) {
	t.Parallel()
	faked(t, "guard watching", func(f *fake) {
		f.connected()
		f.master.delay("slow", exact/2)
		f.do("& extend slow mine -> granted")
		f.rest(false)
		f.do("sleep 2500ms")
		f.wantTimes("watch", "2s")

		// The worker of a batch that was given up stays in the client until its socket times out.
		f.master.delay("slow", forever)
		f.do("extend slow mine -> unknown timeout")
		f.rest(false)
		f.do("sleep 1ms")
		f.rest(true)
	})
}

// A server that is gone for good must not keep a Locker alive.
func TestNodeThatIsDownRestsOnceItsKeysHaveExpired(t *testing.T) {
	t.Parallel()
	faked(t, "besteffort", func(f *fake) {
		f.master.answer("acquire", io.EOF)
		f.do("acquire k mine ttl=5s -> unknown error")
		f.master.answer("info server", io.EOF)
		f.do("2x extend k mine -> unknown error unsent")
		f.do("release k mine ttl=5s -> unknown error unsent")
		f.do("sleep 4999ms")
		f.rest(false)
		f.do("sleep 1ms")
		f.rest(true)
		f.do("state -> up")
		f.forget()
		f.do("sleep 10s")
		f.wantCount("connect", 0)
	})
	faked(t, "", func(f *fake) {
		f.master.delay("info server", forever)
		f.do("3x extend k mine -> unknown timeout unsent")
		f.do("sleep 200ms")
		f.rest(false) // A probe is under way.
	})
	faked(t, "", func(f *fake) {
		f.master.answer("release", errOutOfMemory)
		f.do("release k mine ttl=10ms -> unknown error")
		time.Sleep(20 * time.Millisecond)
		f.rest(false) // The node is up, so the release gets its next try.
	})
}
