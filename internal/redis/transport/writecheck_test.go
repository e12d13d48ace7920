package transport

import (
	"testing"

	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// These tests cover when write checks are sent, and what is reported. See also testdata/writechecks.txt.

const errWrongType errorReply = "WRONGTYPE Operation against a key holding the wrong kind of value"

// rejectWrites makes the fake server answer acquires and write checks with an error.
func (s *fakeServer) rejectWrites(err errorReply) {
	s.stubReplies("acquire", err)
	s.stubReplies("checkwrite", err)
}

func (s *fakeServer) acceptWrites() {
	s.stubReplies("acquire")
	s.stubReplies("checkwrite")
}

// The server counts each change that it passes on to its replicas and to its append-only file.
func TestWriteCheckChangesNothingOnTheServer(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t, testnode.Args("--save", "")).newNode("guard fencing")
	f.run("vouch -> granted")
	f.run("acquire held mine -> granted")
	f.run("HSET hash field data")
	countChanges := func() string {
		return servercheck.InfoField(f.appClient.Info(t.Context(), "persistence").Val(), "rdb_changes_since_last_save")
	}
	before := countChanges()
	for _, key := range []string{"held", "hash", "missing", "redlock:epoch", "redlock:tokens"} {
		f.run("checkwrite " + key + " -> granted")
	}
	require.Equal(t, "changes", countChanges(), before)
}

// Locks that are released or expire free some memory, so a full server often accepts a few writes in between.
func TestServerAtItsMemoryLimitStaysDown(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		for range 100 {
			f.master.rejectWrites(errOutOfMemory)
			f.run("acquire k $new -> unknown error")
			f.run("sleep 1500ms")
			f.master.acceptWrites()
			f.run("acquire k $new -> granted")
			f.run("sleep 1500ms")
		}
		f.run("told -> error votes error")
		f.run("sleep 30s")
		f.run("told -> votes")
		f.clearEvents()
		f.run("sleep 1m")
		f.requireEventCount("checkwrite", 0)
	})
}

func TestErrorsCauseOneWriteCheckPerSecond(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.master.stubReplies("acquire", errWrongType)
		f.run("acquire list $new -> unknown error permanent")
		f.run("sleep 500ms")
		f.master.rejectWrites(errOutOfMemory)
		f.run("9x acquire k $new -> unknown error")
		f.run("sleep 2s")
		f.requireEventTimes("checkwrite", "0s 1s 2s")
		f.run(`told -> error "OOM"`)
	})
}

// Behind a proxy another key may be on a healthy server, and a check of that key would report a recovery.
func TestFailingWriteCheckKeepsItsKey(t *testing.T) {
	t.Parallel()
	runBehindProxy(t, "", func(f *fakeFixture) {
		f.master.rejectWrites(errOutOfMemory)
		f.run("acquire k $new -> unknown error")
		f.run("sleep 1ms")
		f.clearEvents()
		f.master.stubReplies("acquire", errWrongType)
		f.run("acquire list $new -> unknown error permanent")
		f.run("sleep 1s")
		require.Equal(f.t, "the key of the check", f.takeEvents("checkwrite")[0].req.Key, "k")
	})
}

func TestClosingALaneDoesNotReportRecoveryWhileWritesAreRejected(t *testing.T) {
	t.Parallel()
	runBehindProxy(t, "", func(f *fakeFixture) {
		f.master.rejectWrites(errOutOfMemory)
		f.run("acquire k $new -> unknown error")
		f.timeOutToStartLanes()
		f.run("acquire k $new -> unknown error")
		f.run("sleep 1m")
		f.run("told -> error error")
		f.master.acceptWrites()
		f.run("sleep 1s")
		f.run("told -> votes")
	})
}

// The application's only working lock is on the shard of "b". It is granted before or after the forbidden one is denied.
func TestForbiddenNameDoesNotKeepItsShardDown(t *testing.T) {
	t.Parallel()
	for grantedFirst, wantReports := range map[bool]string{true: "none", false: "error votes"} {
		runWithFakes(t, "client=sharded cluster besteffort", func(f *fakeFixture) {
			f.moveKey("forbidden", "master-of-a")
			f.moveKey("b", "master-of-b")
			if grantedFirst {
				f.run("acquire b $new -> granted")
			}
			f.master.rejectWrites(errNoPermission)
			f.run("acquire forbidden $new -> unknown error permanent")
			f.run("sleep 1ms")
			f.master.stubReplies("acquire")
			f.run("acquire b $new -> granted")
			f.run("sleep 2s")
			f.run("told -> " + wantReports)
		})
	}
}

func TestWriteChecksOutlastAnOpenCircuitAndAFailover(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard sentinel", func(f *fakeFixture) {
		f.master.rejectWrites(errOutOfMemory)
		f.run("acquire k $new -> unknown error")
		f.run("sleep 1ms")
		f.master.delayReplies("checkwrite", forever)
		f.master.delayReplies("info server", forever)
		f.run("sleep 10s")
		f.run("state -> down")
		f.run(`told -> error "OOM"`)
		f.routeTo(newFakeServer("successor"))
		f.run("sleep 10s")
		f.run("told -> votes")
	})
}

func TestWriteChecksPauseWhileTheNodeRests(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.master.rejectWrites(errOutOfMemory)
		f.run("acquire k $new -> unknown error")
		f.run("sleep 1ms")
		require.Equal(f.t, "Rest", f.Rest(func() {}), true)
		f.clearEvents()
		f.master.acceptWrites()
		f.run("sleep 1m")
		f.requireEventCount("checkwrite", 0)
		f.run("inspect k")
		f.run("sleep 1ms")
		f.run("told -> error votes")
	})
}
