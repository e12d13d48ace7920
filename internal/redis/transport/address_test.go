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
func TestLoadBalancerDetection(t *testing.T) {
	t.Parallel()
	// A handshake opens two connections. Once they have reached different servers, the address is rejected until enough
	// later handshakes have reached only one.
	runWithFakes(t, "", func(f *fakeFixture) {
		second := newFakeServer("second")
		f.routeTo(f.master, second, f.master)
		f.run(`check -> config "multiple masters"`)
		f.run(fmt.Sprint(sameServerChecksToTrustAddress-1, `x check -> config "multiple masters"`))
		// A second connection that fails or is slow proves nothing.
		second.stubReplies("info server", io.EOF)
		f.routeTo(f.master, second)
		f.run(`check -> config "multiple masters"`)
		second.delayReplies("info server", forever)
		f.routeTo(f.master, second, f.master)
		f.run(`check -> config "multiple masters" after=100ms`)
		f.run("check -> none")
	})
	// If the first server stops responding, it may have restarted, so the address is not rejected.
	runWithFakes(t, "", func(f *fakeFixture) {
		f.master.stubReplies("info server", "run_id:first", io.EOF)
		f.routeTo(f.master, newFakeServer("restarted"))
		f.run(`check -> error "EOF"`)
		f.run("check -> none")
	})
	// A second connection that reaches a replica indicates a failover, but only if the node has worked before.
	for hasWorked, result := range map[bool]string{true: "none", false: `config "multiple masters"`} {
		runWithFakes(t, "", func(f *fakeFixture) {
			if hasWorked {
				f.connectAndClearEvents()
			}
			f.master.stubReplies("info replication", replicaInfo)
			f.routeTo(newFakeServer("promoted"), f.master)
			f.run("check -> " + result)
		})
	}
	// A pool may still have connections to the previous server.
	for settings, result := range map[string]string{"pooled": "none", "": `config "multiple masters"`} {
		runWithFakes(t, settings, func(f *fakeFixture) {
			f.connectAndClearEvents()
			f.routeTo(newFakeServer("second"), f.master)
			f.run("check -> " + result)
		})
	}
}

func TestCheckThatFindsNewServerClosesOldConnection(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "sentinel", func(f *fakeFixture) {
		f.connectAndClearEvents()
		f.run("check -> none")
		f.requireEventCount("return conn to pool", 1)
		f.requireEventCount("close conn", 0)
		second := newFakeServer("second")
		f.routeTo(second)
		f.run("check -> none")
		f.requireEventCount("close conn", 1)
		f.clearEvents()
		f.requireCurrentServer(second)
		f.requireEventCount("connect", 0)

		// A batch in flight keeps its connection.
		second.delayReplies("slow", nodeTimeout/2)
		f.run("& extend slow mine -> granted")
		f.routeTo(f.master)
		f.run("check -> none")
		f.requireEventCount("close conn", 0)
		f.run("await")
		f.requireEventCount("close conn", 1)
		f.requireCurrentServer(f.master)
	})
}

// When a second node reaches the same server, the first node dials its own address again. It gives up the server only
// if that dial reaches a different one.
func TestContestedNodeReconnectsOnlyIfItsAddressHasMoved(t *testing.T) {
	t.Parallel()
	unreachable := newFakeServer("unreachable")
	unreachable.stubReplies("info server", io.EOF)
	for nowAtAddress, wantReconnect := range map[*fakeServer]bool{newFakeServer("second"): true, newFakeServer("first"): false, unreachable: false} {
		runWithFakes(t, "peer", func(f *fakeFixture) {
			other := newFakeFixture(f.testEnv, newFakeServer("other"), "peer")
			f.connectAndClearEvents()
			f.routeTo(nowAtAddress)
			other.routeTo(f.master)
			other.run("check -> duplicate")
			f.requireEventCount("connect", 1)
			f.requireReconnected(wantReconnect)
		})
	}
}

// A pool may use a different connection for each batch, so a changed run_id fails the batch. The check is skipped for a
// cluster, where any server may reply, and for a server without a run_id.
func TestWhichPooledClientsVerifyTheServerOfEachBatch(t *testing.T) {
	t.Parallel()
	for serverInfo, result := range map[string]string{
		"run_id:first":                       `unknown error "a different server responded"`,
		"run_id:first\r\nredis_mode:cluster": "granted",
		"no identity":                        "granted",
	} {
		runWithFakes(t, "pooled", func(f *fakeFixture) {
			f.master.stubReplies("info server", serverInfo)
			f.connectAndClearEvents()
			f.run("extend k mine -> granted")
			f.master.stubReplies("info server", "run_id:second")
			f.run("extend k mine -> " + result)
		})
	}
}

// The first handshake opens a second connection to detect a load balancer. It must bypass the pool, because an idle
// connection would not reveal where the address routes now. The extended fake client supports that. The second Check
// finds the same server and opens no such connection.
func TestSecondConnectionOfAHandshakeIsNew(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "client=extended", func(f *fakeFixture) {
		f.run("2x check -> none")
		f.requireEventCount("connect unpooled", 1)
	})
}

// The two connections of a handshake reach different masters. The node then reports no server as its own, and Check
// fails until enough handshakes have reached only one master.
func TestNodeBehindLoadBalancerOwnsNoServer(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "peer", func(f *fakeFixture) {
		f.connectAndClearEvents()
		f.routeTo(newFakeServer("second"), f.master)
		f.run(`check -> config "multiple masters"`)
		require.Equal(f.t, "the server", f.Server(), "")
		f.run(fmt.Sprint(sameServerChecksToTrustAddress-1, `x check -> config "multiple masters"`))
		f.run("check -> none")
	})
}

// The first handshake completes after its timeout. By then a second handshake has reached a newer master, which the
// node must keep. "first/0" is the run ID and database of that master, f.master.
func TestAbandonedHandshakeDoesNotChangeServer(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "peer sentinel nodeadlines", func(f *fakeFixture) {
		old := newFakeServer("old")
		old.delayReplies("info server", 3*nodeTimeout)
		f.routeTo(old, f.master)
		f.run("acquire k mine -> unknown timeout unsent")
		f.run("extend k mine -> granted")
		f.run("sleep 1s")
		require.Equal(f.t, "the server", f.Server(), "first/0")
		f.requireEventCount("acquire", 0)
	})
}
