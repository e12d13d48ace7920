package transport

import (
	"fmt"
	"io"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// sameServerChecksToTrustAddress is the expected value of the private constant in package upstream.
const sameServerChecksToTrustAddress = 20

// R8: two connections that reach different servers reveal a load balancer, unless a failover or restart explains it.
func TestWhatCountsAsSeveralMasters(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		second := newFakeServer("second")
		f.leadTo(f.master, second, f.master)
		f.do(`check -> config "multiple masters"`)
		f.do(fmt.Sprint(sameServerChecksToTrustAddress-1, `x check -> config "multiple masters"`))
		// A second connection that fails or is slow proves nothing.
		second.answer("info server", io.EOF)
		f.leadTo(f.master, second)
		f.do(`check -> config "multiple masters"`)
		second.delay("info server", forever)
		f.leadTo(f.master, second, f.master)
		f.do(`check -> config "multiple masters" after=100ms`)
		f.do("check -> none")
	})
	faked(t, "", func(f *fake) {
		f.master.answer("info server", "run_id:first", io.EOF)
		f.leadTo(f.master, newFakeServer("restarted"))
		f.do(`check -> error "EOF"`)
		f.do("check -> none")
	})
	for hasWorked, result := range map[bool]string{true: "none", false: `config "multiple masters"`} {
		faked(t, "", func(f *fake) {
			if hasWorked {
				f.connected()
			}
			f.master.answer("info replication", replicaInfo)
			f.leadTo(newFakeServer("promoted"), f.master)
			f.do("check -> " + result)
		})
	}
	// A pool may still have connections to the previous server.
	for settings, result := range map[string]string{"pooled": "none", "": `config "multiple masters"`} {
		faked(t, settings, func(f *fake) {
			f.connected()
			f.leadTo(newFakeServer("second"), f.master)
			f.do("check -> " + result)
		})
	}
}

func TestCheckThatFindsAnotherServerEndsTheConnectionToTheOld(t *testing.T) {
	t.Parallel()
	faked(t, "sentinel", func(f *fake) {
		f.connected()
		f.do("check -> none")
		f.wantCount("give back", 1)
		f.wantCount("hang up", 0)
		second := newFakeServer("second")
		f.leadTo(second)
		f.do("check -> none")
		f.wantCount("hang up", 1)
		f.forget()
		f.wantServer(second)
		f.wantCount("connect", 0)

		// A batch that is under way keeps its connection.
		second.delay("slow", exact/2)
		f.do("& extend slow mine -> granted")
		f.leadTo(f.master)
		f.do("check -> none")
		f.wantCount("hang up", 0)
		f.do("await")
		f.wantCount("hang up", 1)
		f.wantServer(f.master)
	})
}

func TestNodeGivesUpItsServerOnlyIfItsAddressLeadsElsewhere(t *testing.T) {
	t.Parallel()
	unreachable := newFakeServer("unreachable")
	unreachable.answer("info server", io.EOF)
	for now, givesUp := range map[*fakeServer]bool{newFakeServer("second"): true, newFakeServer("first"): false, unreachable: false} {
		faked(t, "peer", func(f *fake) {
			rival := newFake(f.stage, newFakeServer("rival"), "peer")
			f.connected()
			f.leadTo(now)
			rival.leadTo(f.master)
			rival.do("check -> duplicate")
			f.wantCount("connect", 1)
			f.wantReconnect(givesUp)
		})
	}
}

// A pool may use another connection for each batch. In a cluster, any server may then reply.
func TestWhichPooledClientsVerifyTheServerOfEachBatch(t *testing.T) {
	t.Parallel()
	for serverInfo, result := range map[string]string{
		"run_id:first":                       `unknown error "a different server responded"`,
		"run_id:first\r\nredis_mode:cluster": "granted",
		"no identity":                        "granted",
	} {
		faked(t, "pooled", func(f *fake) {
			f.master.answer("info server", serverInfo)
			f.connected()
			f.do("extend k mine -> granted")
			f.master.answer("info server", "run_id:second")
			f.do("extend k mine -> " + result)
		})
	}
}

// An idle connection of the pool would not show where the address leads now.
func TestSecondConnectionOfAHandshakeIsNew(t *testing.T) {
	t.Parallel()
	faked(t, "client=able", func(f *fake) {
		f.do("2x check -> none")
		f.wantCount("connect unpooled", 1)
	})
}

func TestAddressOfSeveralMastersHasNoServer(t *testing.T) {
	t.Parallel()
	faked(t, "peer", func(f *fake) {
		f.connected()
		f.leadTo(newFakeServer("second"), f.master)
		f.do(`check -> config "multiple masters"`)
		require.Equal(f.t, "the server", f.Server(), "")
		f.do(fmt.Sprint(sameServerChecksToTrustAddress-1, `x check -> config "multiple masters"`))
		f.do("check -> none")
	})
}

// Another handshake may have reached a newer master meanwhile.
func TestHandshakeThatWasGivenUpDoesNotChangeTheServer(t *testing.T) {
	t.Parallel()
	faked(t, "peer sentinel nodeadlines", func(f *fake) {
		old := newFakeServer("old")
		old.delay("info server", 3*exact)
		f.leadTo(old, f.master)
		f.do("acquire k mine -> unknown timeout unsent")
		f.do("extend k mine -> granted")
		f.do("sleep 1s")
		require.Equal(f.t, "the server", f.Server(), "first/0")
		f.wantCount("acquire", 0)
	})
}
