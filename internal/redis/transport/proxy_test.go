package transport

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/test/require"
)

// R20: lanes behind a proxy that spreads keys.

// behindProxy runs a test with best effort on a proxy whose server for the key "hung" is silent.
func behindProxy(t *testing.T, settings string, test func(f *fake)) {
	t.Helper()
	faked(t, "besteffort "+settings, func(f *fake) {
		f.master.answer("script without keys", errorReply("ERR a script needs a key"))
		f.master.delay("hung", forever)
		f.connected()
		test(f)
	})
}

// startLanes lets the node meet a silence.
func (f *fake) startLanes() {
	f.t.Helper()
	f.do("fence hung mine -> unknown timeout")
	f.do("sleep 1ms")
	f.forget()
}

func TestLanesServeOneKeyAtATimeAfterASilence(t *testing.T) {
	t.Parallel()
	behindProxy(t, "", func(f *fake) {
		f.do("extend k mine -> granted")
		f.wantClients("extend", 0)
		f.startLanes()
		f.master.delay("slow", 30*time.Millisecond)
		f.do("2x & extend slow mine -> granted")
		f.do("extend k mine -> granted after=0s")
		f.do("extend other mine -> granted after=0s")
		f.do("await")
		f.wantClients("extend", 1, 2, 2, 1)
		f.do("watch")
		f.wantClients("watch", 0)
		f.wantClients("info server", 0) // The proxy might pass the handshake of a lane on to the server that hangs.
		f.do(`acquireall a,b us -> unknown config permanent unsent "is a proxy"`)

		f.do("sleep 29s")
		require.Equal(f.t, "open clients while lanes are used", f.openClients.Load(), 3)
		f.do("sleep 2s")
		require.Equal(f.t, "open clients afterwards", f.openClients.Load(), 1)
		f.do("extend k mine -> granted")
		f.wantClients("extend", 0)

		f.do("sleep 5s")
		f.startLanes()
		f.do("extend k mine -> granted")
		f.wantClients("extend", 3)
		f.do("sleep 32s")
		require.Equal(f.t, "open clients after the second silence", f.openClients.Load(), 1)
		f.startLanes()
		f.router.Close()
		f.do("extend k mine -> unknown closed unsent")
	})
}

func TestOnlyASilentProxyGetsLanes(t *testing.T) {
	t.Parallel()
	staysOnItsClient := func(f *fake) {
		f.master.delay("hung", forever)
		f.do("extend hung mine -> unknown timeout")
		f.do("extend k mine -> granted")
		f.wantClients("extend", 0, 0)
	}
	faked(t, "besteffort", staysOnItsClient)
	behindProxy(t, "client=basic", staysOnItsClient)
	behindProxy(t, "", func(f *fake) {
		f.master.answer("fence", io.EOF)
		f.do("fence k mine -> unknown error")
		f.do("sleep 1s")
		f.do("extend k mine -> granted")
		f.wantClients("extend", 0)
	})
}

func TestHalfOfTheLanesAreKeptForHeldLocks(t *testing.T) {
	t.Parallel()
	for settings, limit := range map[string]int{"pooled": maxPooledLanes, "": maxLanes} {
		behindProxy(t, settings, func(f *fake) {
			f.startLanes()
			for _, op := range []string{"acquire", "extend", "release"} {
				f.master.delay(op, exact/2)
			}
			f.do("& extend held mine")
			f.do("& release released mine")
			f.do(fmt.Sprint(limit/2+1, "x & acquire new$i $new"))
			f.wantCount("lane", 2+limit/2)
			f.do(fmt.Sprint(limit/2, "x & extend held$i mine"))
			f.wantCount("lane", limit/2-2)
		})
	}
}

func TestLaneThatHasFailedServesNoOtherKeyAndEnds(t *testing.T) {
	t.Parallel()
	behindProxy(t, "", func(f *fake) {
		f.startLanes()
		f.do("extend hung mine -> unknown timeout")
		f.do("sleep 1ms")
		f.do("extend k mine -> granted")
		f.wantClients("extend", 1, 2)
		f.do("sleep 1s")
		require.Equal(f.t, "open clients", f.openClients.Load(), 2)
	})
}

func TestOneLaneStandsForAllThatHang(t *testing.T) {
	t.Parallel()
	behindProxy(t, "", func(f *fake) {
		f.startLanes()
		f.silence("hung")
		f.do(`told -> timeout "the proxy, or a server behind it"`)
		f.silence("brief")
		f.master.delay("brief", 0)
		f.master.delay("acquired", forever)
		f.do("3x acquire acquired $new ttl=5s -> unknown timeout")
		f.master.delay("released", forever)
		f.do("3x release released $new ttl=10s -> unknown timeout")
		// The other lanes end with the keys that they may have left.
		for _, lanes := range []int32{3, 2, 1, 1} {
			f.do("sleep 4s")
			require.Equal(f.t, "lanes", f.openClients.Load()-1, lanes)
		}
		f.do("told -> none")
		f.master.delay("hung", 0)
		f.do("sleep 2s")
		f.do("told -> votes")
		f.silence("next")
		f.do("told -> timeout")
	})
}

func TestWhatNeedsItsKeysOnOneServer(t *testing.T) {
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
	faked(t, "besteffort cluster", func(f *fake) {
		for request, results := range requests {
			f.do(request + " -> " + results.onCluster)
		}
	})
	behindProxy(t, "", func(f *fake) {
		for request, results := range requests {
			f.do(request + " -> " + results.behindProxy)
		}
		f.do("listen -> deaf")
		f.do("state -> up")
	})
}

func TestOnlyBestEffortDoesWithoutAHandshakeThatAProxyEnds(t *testing.T) {
	t.Parallel()
	faked(t, "besteffort client=able tls", func(f *fake) {
		f.master.answer("info server", servercheck.ErrClosesOnInfo)
		f.do("check -> none")
		f.wantCount("omit hello", 1)
		f.do(`acquireall a,b us -> unknown config permanent unsent "is a proxy"`)
		f.master.answer("extend", io.EOF)
		got, _ := f.try("extend k mine")
		require.Equal(f.t, "the error, which needs no advice on TLS", got.err.Error(), "EOF")
		f.wantCount("info server", 1)
	})
	faked(t, "client=able", func(f *fake) {
		f.master.answer("info server", servercheck.ErrClosesOnInfo)
		f.do("check -> config")
	})
}
