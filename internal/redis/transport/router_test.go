package transport

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// runWithTwoShards runs a test on a fake cluster with best effort. Key "a" is on the shard with client 1, and key "b"
// on the shard with client 2. Keys without a known shard use client 0.
func runWithTwoShards(t *testing.T, settings string, test func(f *fakeFixture)) {
	t.Helper()
	runWithFakes(t, "client=sharded cluster besteffort "+settings, func(f *fakeFixture) {
		for _, key := range []string{"a", "b"} {
			f.moveKey(key, "master-of-"+key)
			f.run("extend " + key + " mine -> granted")
		}
		f.requireEventClients("extend", 1, 2)
		f.clearEvents()
		test(f)
	})
}

// hangUntilCircuitOpens makes requests for a key hang, and sends enough of them to open the circuit of its shard or
// lane. It uses extensions, which leave nothing in the ledger.
func (f *fakeFixture) hangUntilCircuitOpens(key string) {
	f.t.Helper()
	f.master.delayReplies(key, forever)
	f.run("3x extend " + key + " mine -> unknown timeout")
}

// handlerFunc adapts a function to protocol.ReplyHandler. Unlike replyFunc, it passes on the node index.
type handlerFunc func(nodeIndex int, reply protocol.Reply)

func (h handlerFunc) HandleReply(nodeIndex int, reply protocol.Reply) { h(nodeIndex, reply) }

// sendSharedAndWait sends a prepared request as a broadcast does, and returns its reply.
func (f *fakeFixture) sendSharedAndWait(req protocol.Request) outcome {
	protocol.EnsurePrepared(&req)
	replies := make(chan protocol.Reply, 1)
	f.router.SendShared(&req, time.Now(), handlerFunc(func(nodeIndex int, reply protocol.Reply) {
		if nodeIndex != 2 {
			f.t.Errorf("the reply is for the node %d", nodeIndex)
		}
		replies <- reply
	}), 2)
	return outcomeOfReply(req.Op, <-replies)
}

// Clients 1 and 2 belong to the shards of "a" and "b". Requests without a key or a known shard use client 0.
func TestRequestsGoToTheShardOfTheirKey(t *testing.T) {
	t.Parallel()
	runWithTwoShards(t, "", func(f *fakeFixture) {
		f.moveKey("{b}1", "master-of-b")
		f.moveKey("", "master-of-a")
		f.run("acquireall {b}1,{b}2 us -> granted")
		f.requireEventClients("acquireall", 2)
		f.run("release b mine -> granted")
		f.run("release unknown mine -> granted")
		f.requireEventClients("release", 2, 0)
		f.run("watch")
		f.requireEventClients("watch", 0)
		f.requireOutcome("shared", f.sendSharedAndWait(f.parseRequest(splitWords("extend b mine"))), "granted")
		f.requireEventClients("extend", 2)

		require.NoError(f.t, f.router.Check(f.t.Context()))
		f.requireEventTimes("give up loading", "200ms")
		f.router.Close()
		f.moveKey("c", "master-of-c")
		f.run("extend a mine -> unknown closed unsent")
		f.run("extend c mine -> unknown closed unsent")
	})
	runWithFakes(t, "client=sharded cluster", func(f *fakeFixture) { // Only best effort has shards.
		f.moveKey("a", "master-of-a")
		f.run("extend a mine -> granted")
		f.requireEventClients("extend", 0)
	})
}

// Each failed shard is reported and does not delay the other. Recovery ("votes") is reported only when all shards are
// healthy again.
func TestShardFailuresAreReportedSeparatelyAndRecoveryOnce(t *testing.T) {
	t.Parallel()
	runWithTwoShards(t, "", func(f *fakeFixture) {
		f.hangUntilCircuitOpens("a")
		f.run(`told -> timeout "shard master-of-a"`)
		f.run("extend b mine -> granted after=0s")
		f.hangUntilCircuitOpens("b")
		f.run(`told -> timeout "shard master-of-b"`)
		f.master.delayReplies("a", 0)
		f.master.stubReplies("script with keys", errNoPermission) // A refusal of the probe may concern only its key.
		f.run("sleep 3s")
		f.run("extend a mine -> granted")
		f.run("extend b mine -> unknown timeout unsent after=0s")
		f.run("told -> none")
		f.master.delayReplies("b", 0)
		f.run("sleep 3s")
		f.run("told -> votes")
		f.requireEventCount("ping", 0)
	})
	runWithTwoShards(t, "nocallbacks", func(f *fakeFixture) { f.hangUntilCircuitOpens("a") })
}

// Without a handshake, a new connection does not show that the servers are back.
func TestProbeOfAClusterNeedsAnAnswer(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "cluster", func(f *fakeFixture) {
		f.master.stubReplies("ping", errClusterDown)
		f.hangUntilCircuitOpens("k")
		f.run("sleep 1ms")
		f.clearEvents()
		f.run("sleep 3s")
		f.run("state -> down")
		f.requireEventCount("return conn to pool", 0)
		f.master.stubReplies("ping", "PONG")
		f.run("sleep 1s")
		f.run("state -> up")
	})
}

// R5: only the Node that sent an acquire can order the release after it. Releases therefore use the original client
// until one succeeds, and only then the key's new shard (client 2).
func TestReleaseFollowsItsAcquireAfterTheKeyHasMoved(t *testing.T) {
	t.Parallel()
	for key, client := range map[string]int{"a": 1, "unknown": 0} {
		runWithTwoShards(t, "", func(f *fakeFixture) {
			f.master.delayReplies("acquire", forever)
			f.run("acquire " + key + " mine -> unknown timeout")
			f.moveKey(key, "master-of-b")
			f.run("sleep 2s")
			f.run("extend " + key + " mine -> granted")
			f.requireEventClients("extend", 2)
			f.master.stubReplies("release", errOutOfMemory, resultGranted)
			f.run("release " + key + " mine -> unknown error")
			f.run("2x release " + key + " mine -> granted")
			f.requireEventClients("release", client, client, 2)
			f.run("sleep 1s")
			f.run("extend b mine -> granted")
			require.Equal(f.t, "open clients", int(f.openClients.Load()), 3-client)
		})
	}
}

// Each row sends a request for the key "a", and then assigns that key to the given master ("" for unknown). The sweep
// after 1 s closes the old shard only if the key has another master, and no request or release is pending.
func TestIdleShardIsClosedAfterItsKeyMoves(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		master, work string
		wantClosed   bool
	}{
		{"master-of-b", "extend a mine", true},
		{"master-of-a", "extend a mine", false},
		{"", "extend a mine", false},
		{"master-of-b", "& fence a mine", false},
		{"master-of-b", "release a mine", false},
	} {
		runWithTwoShards(t, "timeout=5s", func(f *fakeFixture) {
			f.master.delayReplies("fence", forever)
			f.master.stubReplies("release", errOutOfMemory)
			f.run(c.work)
			f.moveKey("a", c.master)
			f.run("sleep 999ms")
			f.run("extend b mine -> granted")
			require.Equal(f.t, "open clients before the sweep", f.openClients.Load(), 3)
			f.run("sleep 1ms")
			f.run("extend b mine -> granted")
			require.Equal(f.t, c.work+": open clients", int(f.openClients.Load()), 3-oneIf(c.wantClosed))
			f.run("told -> none")
		})
	}
	runWithTwoShards(t, "", func(f *fakeFixture) {
		f.hangUntilCircuitOpens("a")
		f.moveKey("a", "master-of-b")
		f.run("sleep 1s")
		f.run("extend b mine -> granted")
		f.run("told -> timeout votes")
		f.master.delayReplies("a", 0)
		f.moveKey("a", "master-of-a") // A master that comes back gets a new shard.
		f.run("extend a mine -> granted")
	})
}

// If any shard has worked, WRONGPASS suggests a password rotation, so callers should keep waiting. firstKey is the key
// of an earlier successful request, and moved is a key that then moves to the master of "b". Both are optional.
func TestErrorOfNewShardIsPermanentOnlyIfNoShardHasWorked(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ firstKey, moved, result string }{
		{"", "", "unknown error permanent"},
		{"a", "", "unknown error"},
		{"a", "a", "unknown error"},
		{"unknown", "", "unknown error"},
	} {
		runWithFakes(t, "client=sharded cluster besteffort", func(f *fakeFixture) {
			f.moveKey("a", "master-of-a")
			f.moveKey("b", "master-of-b")
			if c.firstKey != "" {
				f.run("extend " + c.firstKey + " mine -> granted")
			}
			f.moveKey(c.moved, "master-of-b")
			f.run("sleep 1s")
			f.master.stubReplies("extend", io.EOF, errWrongPassword)
			got, _ := f.runUnchecked("extend b mine")
			require.Equal(f.t, fmt.Sprint("no advice in ", got.err), got.err.Error() == "EOF", c.firstKey != "")
			f.run("extend b mine -> " + c.result)
		})
	}
}

// The keys "a" and "b" have separate shards, and "unknown" uses the Router's own node. In the last case, ReconnectNow
// probes the failed shard ("script with keys") right after the three 100 ms timeouts that opened its circuit.
func TestRouterMethodsCoverAllShards(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"a", "b", "unknown"} {
		runWithTwoShards(t, "", func(f *fakeFixture) {
			r := f.router
			require.Equal(f.t, "BusyUntil while idle", r.BusyUntil(), time.Time{})
			f.master.delayReplies("release", 30*time.Millisecond)
			f.master.stubReplies("release", errOutOfMemory, resultGranted)
			f.run("& release " + key + " mine -> unknown error")
			require.Equal(f.t, "time until BusyUntil", time.Until(r.BusyUntil()), nodeTimeout)
			require.Equal(f.t, "HasPendingReleases before the failure", r.HasPendingReleases(), false)
			r.AwaitReleaseWritten("mine")
			require.Equal(f.t, "the end of the wait", time.Since(f.startTime), 30*time.Millisecond)
			f.run("await")
			require.Equal(f.t, "HasPendingReleases after the failure", r.HasPendingReleases(), true)
			require.Equal(f.t, "Rest with a pending release", r.Rest(func() {}), false)
			r.Flush(f.t.Context())
			require.Equal(f.t, "the end of the flush", time.Since(f.startTime), 60*time.Millisecond)
			f.requireEventCount("released late", 1)
			require.Equal(f.t, "HasPendingReleases after Flush", r.HasPendingReleases(), false)

			require.Equal(f.t, "Rest after Flush", r.Rest(func() { f.recordEvent(fakeEvent{name: "wake"}) }), true)
			require.Equal(f.t, "open connections", f.openConns.Load(), 0)
			f.moveKey("c", "master-of-c")
			f.run("2x extend c mine -> granted")
			f.requireEventCount("wake", 1)
		})
	}
	runWithTwoShards(t, "", func(f *fakeFixture) {
		f.hangUntilCircuitOpens("b")
		f.master.delayReplies("b", 0)
		f.router.ReconnectNow()
		f.requireEventTimes("script with keys", "300ms")
	})
}

// All shards form one node of the fleet, so two shards that reach the same server are not duplicates.
func TestShardsDoNotClaimTheirServers(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "client=sharded besteffort peer", func(f *fakeFixture) {
		f.connectAndClearEvents()
		f.moveKey("a", "master-of-a")
		f.run("extend a mine -> granted")
	})
}
