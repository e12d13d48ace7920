package transport

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// sharded runs a test on a cluster with best effort. The keys a and b have a master each, and the clients 1 and 2.
func sharded(t *testing.T, settings string, test func(f *fake)) {
	t.Helper()
	faked(t, "client=sharded cluster besteffort "+settings, func(f *fake) {
		for _, key := range []string{"a", "b"} {
			f.moveKey(key, "master-of-"+key)
			f.do("extend " + key + " mine -> granted")
		}
		f.wantClients("extend", 1, 2)
		f.forget()
		test(f)
	})
}

// silence opens the circuit of the shard of a key. It leaves no value to be tracked.
func (f *fake) silence(key string) {
	f.t.Helper()
	f.master.delay(key, forever)
	f.do("3x extend " + key + " mine -> unknown timeout")
}

// handlerFunc is a protocol.ReplyHandler that keeps the index of the node.
type handlerFunc func(nodeIndex int, reply protocol.Reply)

func (h handlerFunc) HandleReply(nodeIndex int, reply protocol.Reply) { h(nodeIndex, reply) }

// sendShared sends a prepared request as a broadcast does, and returns its reply.
func (f *fake) sendShared(req protocol.Request) outcome {
	protocol.EnsurePrepared(&req)
	replies := make(chan protocol.Reply, 1)
	f.router.SendShared(&req, time.Now(), handlerFunc(func(nodeIndex int, reply protocol.Reply) {
		if nodeIndex != 2 {
			f.t.Errorf("the reply is for the node %d", nodeIndex)
		}
		replies <- reply
	}), 2)
	return describe(req.Op, <-replies)
}

func TestRequestsGoToTheShardOfTheirKey(t *testing.T) {
	t.Parallel()
	sharded(t, "", func(f *fake) {
		f.moveKey("{b}1", "master-of-b")
		f.moveKey("", "master-of-a")
		f.do("acquireall {b}1,{b}2 us -> granted")
		f.wantClients("acquireall", 2)
		f.do("release b mine -> granted")
		f.do("release unknown mine -> granted")
		f.wantClients("release", 2, 0)
		f.do("watch")
		f.wantClients("watch", 0)
		f.expect("shared", f.sendShared(f.request(split("extend b mine"))), "granted")
		f.wantClients("extend", 2)

		require.Equal(f.t, "the check", f.router.Check(f.t.Context()), nil)
		f.wantTimes("give up loading", "200ms")
		f.router.Close()
		f.moveKey("c", "master-of-c")
		f.do("extend a mine -> unknown closed unsent")
		f.do("extend c mine -> unknown closed unsent")
	})
	faked(t, "client=sharded cluster", func(f *fake) { // Only best effort has shards.
		f.moveKey("a", "master-of-a")
		f.do("extend a mine -> granted")
		f.wantClients("extend", 0)
	})
}

func TestEachFaultOfAShardIsToldAndTheReturnOfTheLast(t *testing.T) {
	t.Parallel()
	sharded(t, "", func(f *fake) {
		f.silence("a")
		f.do(`told -> timeout "shard master-of-a"`)
		f.do("extend b mine -> granted after=0s")
		f.silence("b")
		f.do(`told -> timeout "shard master-of-b"`)
		f.master.delay("a", 0)
		f.master.answer("script with keys", errNoPermission) // A refusal of the probe may concern only its key.
		f.do("sleep 3s")
		f.do("extend a mine -> granted")
		f.do("extend b mine -> unknown timeout unsent after=0s")
		f.do("told -> none")
		f.master.delay("b", 0)
		f.do("sleep 3s")
		f.do("told -> votes")
		f.wantCount("ping", 0)
	})
	sharded(t, "mute", func(f *fake) { f.silence("a") })
}

// Without a handshake, a new connection does not show that the servers are back.
func TestProbeOfAClusterNeedsAnAnswer(t *testing.T) {
	t.Parallel()
	faked(t, "cluster", func(f *fake) {
		f.master.answer("ping", errClusterDown)
		f.silence("k")
		f.do("sleep 1ms")
		f.forget()
		f.do("sleep 3s")
		f.do("state -> down")
		f.wantCount("give back", 0)
		f.master.answer("ping", "PONG")
		f.do("sleep 1s")
		f.do("state -> up")
	})
}

// R5: only the Node that has sent an acquire can keep its release behind it.
func TestReleaseFollowsItsAcquireAfterTheKeyHasMoved(t *testing.T) {
	t.Parallel()
	for key, client := range map[string]int{"a": 1, "unknown": 0} {
		sharded(t, "", func(f *fake) {
			f.master.delay("acquire", forever)
			f.do("acquire " + key + " mine -> unknown timeout")
			f.moveKey(key, "master-of-b")
			f.do("sleep 2s")
			f.do("extend " + key + " mine -> granted")
			f.wantClients("extend", 2)
			f.master.answer("release", errOutOfMemory, int64(1))
			f.do("release " + key + " mine -> unknown error")
			f.do("2x release " + key + " mine -> granted")
			f.wantClients("release", client, client, 2)
			f.do("sleep 1s")
			f.do("extend b mine -> granted")
			require.Equal(f.t, "open clients", int(f.openClients.Load()), 3-client)
		})
	}
}

func TestShardEndsWhenItIsIdleAndItsKeyHasAnotherMaster(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		master, work string
		ends         bool
	}{
		{"master-of-b", "extend a mine", true},
		{"master-of-a", "extend a mine", false},
		{"", "extend a mine", false},
		{"master-of-b", "& fence a mine", false},
		{"master-of-b", "release a mine", false},
	} {
		sharded(t, "timeout=5s", func(f *fake) {
			f.master.delay("fence", forever)
			f.master.answer("release", errOutOfMemory)
			f.do(c.work)
			f.moveKey("a", c.master)
			f.do("sleep 999ms")
			f.do("extend b mine -> granted")
			require.Equal(f.t, "open clients before the sweep", f.openClients.Load(), 3)
			f.do("sleep 1ms")
			f.do("extend b mine -> granted")
			require.Equal(f.t, c.work+": open clients", int(f.openClients.Load()), 3-countIf(c.ends))
			f.do("told -> none")
		})
	}
	sharded(t, "", func(f *fake) {
		f.silence("a")
		f.moveKey("a", "master-of-b")
		f.do("sleep 1s")
		f.do("extend b mine -> granted")
		f.do("told -> timeout votes")
		f.master.delay("a", 0)
		f.moveKey("a", "master-of-a") // A master that comes back gets a new shard.
		f.do("extend a mine -> granted")
	})
}

// A wrong password on a cluster that has worked is being rotated, so callers should wait.
func TestFaultOfANewShardIsPermanentOnlyIfNoneHasWorked(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ firstKey, moved, result string }{
		{"", "", "unknown error permanent"},
		{"a", "", "unknown error"},
		{"a", "a", "unknown error"},
		{"unknown", "", "unknown error"},
	} {
		faked(t, "client=sharded cluster besteffort", func(f *fake) {
			f.moveKey("a", "master-of-a")
			f.moveKey("b", "master-of-b")
			if c.firstKey != "" {
				f.do("extend " + c.firstKey + " mine -> granted")
			}
			f.moveKey(c.moved, "master-of-b")
			f.do("sleep 1s")
			f.master.answer("extend", io.EOF, errWrongPassword)
			got, _ := f.try("extend b mine")
			require.Equal(f.t, fmt.Sprint("no advice in ", got.err), got.err.Error() == "EOF", c.firstKey != "")
			f.do("extend b mine -> " + c.result)
		})
	}
}

func TestRouterAnswersForAllItsShards(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"a", "b", "unknown"} {
		sharded(t, "", func(f *fake) {
			r := f.router
			require.Equal(f.t, "it is busy at first", r.BusyUntil(), time.Time{})
			f.master.delay("release", 30*time.Millisecond)
			f.master.answer("release", errOutOfMemory, int64(1))
			f.do("& release " + key + " mine -> unknown error")
			require.Equal(f.t, "it is busy for", time.Until(r.BusyUntil()), exact)
			require.Equal(f.t, "it owes a release at first", r.HasPendingReleases(), false)
			r.AwaitReleaseWritten("mine")
			require.Equal(f.t, "the end of the wait", time.Since(f.began), 30*time.Millisecond)
			f.do("await")
			require.Equal(f.t, "it owes a release", r.HasPendingReleases(), true)
			require.Equal(f.t, "it rests too early", r.Rest(func() {}), false)
			r.Flush(f.t.Context())
			require.Equal(f.t, "the end of the flush", time.Since(f.began), 60*time.Millisecond)
			f.wantCount("released late", 1)
			require.Equal(f.t, "it owes a release in the end", r.HasPendingReleases(), false)

			require.Equal(f.t, "it rests", r.Rest(func() { f.note(fakeEvent{name: "wake"}) }), true)
			require.Equal(f.t, "open connections", f.openConns.Load(), 0)
			f.moveKey("c", "master-of-c")
			f.do("2x extend c mine -> granted")
			f.wantCount("wake", 1)
		})
	}
	sharded(t, "", func(f *fake) {
		f.silence("b")
		f.master.delay("b", 0)
		f.router.ReconnectNow()
		f.wantTimes("script with keys", "300ms")
	})
}

// The shards are one node of the fleet, so two of them that reach one server are no duplicates.
func TestShardsDoNotClaimTheirServers(t *testing.T) {
	t.Parallel()
	faked(t, "client=sharded besteffort peer", func(f *fake) {
		f.connected()
		f.moveKey("a", "master-of-a")
		f.do("extend a mine -> granted")
	})
}
