package transport

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

// How a node finds the next master, in simulated time. See endpoint_test.go and testdata/sentinel.txt for real servers.

func TestWhichNodesWatchTheirReplicas(t *testing.T) {
	t.Parallel()
	for settings, c := range map[string]struct{ watches, warns bool }{
		"guard":                      {true, true},
		"guard mute":                 {true, false},
		"besteffort sentinel":        {true, false},
		"":                           {},
		"sentinel":                   {},
		"besteffort":                 {},
		"besteffort sentinel pooled": {},
		"guard sentinel":             {},
		"guard cluster":              {},
		"guard client=slot":          {},
	} {
		faked(t, settings+" watching", func(f *fake) {
			f.master.answer("info replication", f.master.masterInfo(1))
			f.master.answer("info memory", "mem_replication_backlog:100")
			f.connected()
			f.do("sleep 2500ms")
			f.wantCount("info replication", 2*countIf(c.watches))
			f.wantCount("connect", 0)
			require.Equal(f.t, "warnings", len(f.warnedOfReplicas.drain()), countIf(c.warns))
		})
	}
}

func TestWhenANodeLooksForASuccessor(t *testing.T) {
	t.Parallel()
	s := newFakeServer("first")
	alone, deserted, one, two := s.masterInfo(0), s.desertedInfo(), s.masterInfo(1), s.masterInfo(2)
	const syncing = "slave0:ip=127.0.0.1,port=1,state=wait_bgsave,offset=0,lag=0\r\n"
	for _, c := range []struct {
		name string
		// readings are those of the handshake, and of each periodic check.
		readings []string
		looks    string
	}{
		{"a replica left before the handshake", []string{deserted, deserted, deserted}, "1s 2s"},
		{"a replica leaves and returns", []string{one, one, deserted, deserted, one}, "2s 3s"},
		{"one of two leaves", []string{two, one, two}, "1s"},
		{"a backup", []string{alone, deserted, deserted}, ""},
		{"a first replica leaves", []string{alone, one, deserted}, "2s"},
		{"a replica syncs without a backlog", []string{alone, alone + syncing}, "1s"},
		{"the backlog expires", []string{one, deserted, alone, alone}, "1s"},
	} {
		faked(t, "besteffort sentinel watching", func(f *fake) {
			f.t.Log(c.name)
			f.master.answer("info replication", c.readings[0])
			f.connected()
			for _, reading := range c.readings[1:] {
				f.master.answer("info replication", reading)
				f.do("sleep 1s")
			}
			f.wantTimes("connect", c.looks)
		})
	}
}

func TestWhichServerCountsAsASuccessor(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, step string
		answer     any
		moves      bool
	}{
		{"promoted", "info replication", "role:master\r\nmaster_replid:new\r\n", true},
		{"replica", "info replication", replicaInfo, false},
		{"predecessor", "info replication", "role:master\r\nmaster_replid:old\r\n", false},
		{"unreachable", "info server", io.EOF, false},
		{"first", "ping", "PONG", false},
	} {
		faked(t, "guard watching", func(f *fake) {
			f.master.answer("info replication", f.master.desertedInfo()+"master_replid2:old\r\n")
			f.connected()
			other := newFakeServer(c.name)
			other.answer(c.step, c.answer)
			f.leadTo(other)
			f.do("sleep 1500ms")
			f.wantCount("admit", countIf(c.moves)) // An idle node moves without waiting for a request.
			if c.moves {
				f.wantServer(other)
			} else {
				f.wantServer(f.master)
			}
		})
	}
}

// The next master is judged by its own replicas, not by those that the last one had.
func TestSearchStartsAfreshOnTheSuccessor(t *testing.T) {
	t.Parallel()
	faked(t, "besteffort sentinel watching", func(f *fake) {
		f.master.answer("info replication", f.master.masterInfo(2), f.master.masterInfo(1))
		f.connected()
		successor := newFakeServer("successor")
		successor.answer("info replication", successor.masterInfo(1))
		f.leadTo(successor)
		f.do("sleep 5s")
		f.wantTimes("connect", "1s 1s")
		f.wantServer(successor)
	})
}

func TestSlowLookForASuccessorIsTheOnlyOneAndMayBeOutdated(t *testing.T) {
	t.Parallel()
	faked(t, "besteffort sentinel watching timeout=1s", func(f *fake) {
		f.master.answer("info replication", f.master.desertedInfo())
		f.connected()
		slow, third := newFakeServer("slow"), newFakeServer("third")
		slow.delay("info server", 3*time.Second)
		f.leadTo(slow, third)
		f.do("sleep 3500ms")
		f.wantTimes("connect", "1s")
		f.connected()
		f.do("sleep 2s")
		f.wantServer(third)
		f.wantCount("connect", 0)
	})
}

func TestSentinelIsFollowedByAddressesIfInfoIsDenied(t *testing.T) {
	t.Parallel()
	withoutInfo := func(s *fakeServer) *fakeServer {
		s.answer("info server", errNoPermission)
		s.answer("info replication", errNoPermission)
		return s
	}
	faked(t, "besteffort sentinel watching client=able timeout=1s", func(f *fake) {
		withoutInfo(f.master)
		f.connected()
		f.do("sleep 3500ms")
		f.wantTimes("connect", "1s") // A failover may have come before the first look.
		successor := withoutInfo(newFakeServer("successor"))
		successor.answer("find peer", io.EOF, "found")
		successor.delay("find peer", 1200*time.Millisecond)
		f.leadTo(successor)
		f.do("sleep 4s")
		f.wantTimes("find peer", "1s 2s 3s 4s 6s")
		f.wantTimes("connect", "7.2s")
		f.wantServer(successor)
	})
	for _, settings := range []string{"besteffort sentinel", "sentinel client=able"} {
		faked(t, settings+" watching", func(f *fake) {
			f.master.answer("info server", "no identity")
			f.connected()
			f.do("sleep 2500ms")
			f.wantCount("connect", 0)
			f.wantCount("info replication", 0)
		})
	}
}

func TestWhichRepliesEndAConnection(t *testing.T) {
	t.Parallel()
	const noReplicas errorReply = "NOREPLICAS Not enough good replicas to write."
	for _, c := range []struct {
		settings string
		answer   any
		// ends says that the client must not reuse the connection, and atOnce that an idle node replaces it.
		ends, atOnce bool
	}{
		{"guard sentinel", []any{"missing"}, true, true},
		{"guard sentinel", []any{"unconfirmed"}, true, true},
		{"guard sentinel", []any{"double"}, false, false},
		{"sentinel", noReplicas, true, false},
		{"sentinel", errOutOfMemory, false, false},
		{"", noReplicas, false, false},
		{"", errWrongPassword, true, false},
		{"client=slot", errorReply("MOVED 5 127.0.0.1:3"), true, false},
	} {
		faked(t, c.settings, func(f *fake) {
			f.connected()
			f.master.answer("acquire", c.answer)
			f.do("+ acquire k mine")
			f.do("acquire other mine2")
			f.wantCount("watch", countIf(c.atOnce))
			f.wantCount("hang up", countIf(c.ends))
			f.wantReconnect(c.ends)
			if c.atOnce {
				f.do("acquire k mine")
				f.wantReconnect(false) // The next search is not due yet.
			}
		})
	}
}

func TestHandshakeWaitsForAReplicaToConfirm(t *testing.T) {
	t.Parallel()
	unconfirmed := abstains("unconfirmed")
	for _, c := range []struct {
		settings string
		wait     any
		admits   []any
		result   string
	}{
		{"", int64(1), []any{unconfirmed, votesWithFloor(7)}, "none after=0s"},
		{"", errNoPermission, []any{unconfirmed, unconfirmed, unconfirmed, votesWithFloor(7)}, "none after=50ms"},
		{"timeout=1s", int64(0), []any{unconfirmed, unconfirmed, votesWithFloor(7)}, "none after=50ms"},
		{"timeout=1s", int64(0), []any{unconfirmed}, "none after=1500ms"},
		{"", int64(0), []any{unconfirmed}, "none after=700ms"}, // A node timeout is left for the rest of the handshake.
		{"", io.EOF, []any{unconfirmed, votesWithFloor(7)}, `error "EOF" after=0s`},
		{"", int64(0), []any{unconfirmed, errors.New("broken")}, `error "broken" after=0s`},
	} {
		faked(t, "guard sentinel "+c.settings, func(f *fake) {
			f.master.answer("wait", c.wait)
			f.master.answer("admit", c.admits...)
			f.do("check -> " + c.result)
			f.wantCount("wait", 1)
		})
	}
}

// R18: a server that was frozen for long may have been replaced, if it has a replica that could be promoted.
func TestWhichStallsEndAConnection(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		settings   string
		followers  int
		stall      time.Duration
		connection string
	}{
		{"guard", 0, 3 * exact, ""},
		{"guard", 1, 3 * exact, "hang up"},
		{"guard", 1, 3*exact - 1, ""},
		{"sentinel", 0, 3 * exact, "hang up"},
		{"lag=1s", 0, 3 * exact, "hang up"},
		{"client=slot", 0, 3 * exact, "give back"},
	} {
		faked(t, c.settings+" stall=4s", func(f *fake) {
			f.master.answer("info replication", f.master.masterInfo(c.followers))
			f.connected()
			f.master.delay("fence", c.stall)
			f.do("fence k mine -> unknown timeout")
			f.do("sleep 1s")
			f.wantReconnect(c.connection != "")
			f.wantCount("hang up", countIf(c.connection == "hang up"))
			f.wantCount("give back", countIf(c.connection == "give back"))
		})
	}
}

func TestReplicasAreWatchedOnceTheServerUsesMemoryForThem(t *testing.T) {
	t.Parallel()
	faked(t, "guard watching", func(f *fake) {
		f.connected()
		f.do("sleep 2500ms")
		require.Equal(f.t, "warnings without a replica", len(f.warnedOfReplicas.drain()), 0)
		f.master.answer("info memory", "mem_replication_backlog:100")
		f.master.answer("info replication", f.master.desertedInfo())
		f.do("sleep 3s")
		f.wantTimes("info replication", "4s 5s")
		f.wantCount("connect", 0) // The backlog has appeared under its eyes, and so comes from a backup.

		// Between two connections a replica may have come and gone.
		f.connected()
		f.do("sleep 1s")
		f.wantTimes("connect", "6s")
	})
}

func TestAddressThatStillLeadsToTheReplacedMasterIsNoLoadBalancer(t *testing.T) {
	t.Parallel()
	faked(t, "guard watching", func(f *fake) {
		f.master.answer("info replication", f.master.desertedInfo())
		f.connected()
		successor := newFakeServer("successor")
		f.leadTo(successor, successor, f.master)
		f.do("sleep 1500ms")
		f.wantServer(successor)
	})
}

// Without a run_id, no other server can be told from this one.
func TestLookForASuccessorNeedsAServerWithAnIdentity(t *testing.T) {
	t.Parallel()
	faked(t, "guard watching", func(f *fake) {
		f.master.answer("info server", "no identity")
		f.master.answer("info replication", f.master.desertedInfo())
		f.connected()
		f.do("sleep 2500ms")
		f.wantCount("connect", 0)
	})
}
