package transport

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These tests cover R9: what a node reads from its server, and which callbacks it then calls. An epoch is the restart
// guard's record on a server. The handshake reads it with an Admit request, and the periodic check with a Watch
// request.

// noEpoch is the result of an Admit or a Watch on an empty server.
var noEpoch = []any{int64(0), int64(0), int64(0)}

// Each row gives the number of commands of each kind that the periodic check sends in two seconds.
func TestPeriodicCheckCommands(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		settings                                 string
		evicts, lacksInfo                        bool
		policyReads, watches, evictionCountReads int
	}{
		{settings: "", policyReads: 2},
		{settings: "maxttl=1s", policyReads: 2},
		{settings: "", evicts: true, policyReads: 2, evictionCountReads: 2},
		{settings: "guard", evicts: true, policyReads: 2, watches: 2},
		{settings: "guard witness", evicts: true, lacksInfo: true, policyReads: 2, watches: 2, evictionCountReads: 2},
		{settings: "guard maxttl=4s", policyReads: 4, watches: 4},
		{settings: "guard maxttl=1ms", policyReads: 100, watches: 100},
		{settings: "guard cluster", policyReads: 2, watches: 2},
		{settings: "cluster"},
		{settings: "besteffort"},
		{settings: "besteffort sentinel"},
	} {
		runWithFakes(t, c.settings+" watching", func(f *fakeFixture) {
			if c.evicts {
				f.master.stubReplies("info memory", "maxmemory:1\r\nmaxmemory_policy:volatile-lru")
			}
			if c.lacksInfo {
				f.master.stubReplies("missing commands", []any{"INFO"})
			}
			f.connectAndClearEvents()
			f.run("sleep 2010ms")
			f.requireEventCount("info memory", c.policyReads)
			f.requireEventCount("watch", c.watches)
			f.requireEventCount("info stats", c.evictionCountReads)
			f.requireEventCount("connect", 0)
		})
	}
}

func TestEachNewEvictionPolicyIsReportedOnce(t *testing.T) {
	t.Parallel()
	setPolicy := func(f *fakeFixture, policy string) {
		f.master.stubReplies("info memory", "maxmemory:1\r\nmaxmemory_policy:"+policy)
		f.run("sleep 1s")
		f.run("3x check -> none")
	}
	runWithFakes(t, "watching", func(f *fakeFixture) {
		setPolicy(f, "volatile-lru")
		f.run(`warned -> error "it stops voting:"`)
		setPolicy(f, "allkeys-lru")
		f.run(`warned -> error "may lose locks with a TTL above the MaxTTL"`)
		f.clearEvents()
		f.master.stubReplies("info memory", errOutOfMemory)
		f.run("sleep 1s")
		f.requireEventCount("connect", 0)
		setPolicy(f, "noeviction")
		f.run("warned -> none")
	})
	runWithFakes(t, "nocallbacks", func(f *fakeFixture) { setPolicy(f, "volatile-lru") })
}

// Two periodic checks get the same result. The columns count the calls of OnNeedsCatchUp, OnMajorityMissing and
// OnNewEpoch.
func TestPeriodicCheckCallbacks(t *testing.T) {
	t.Parallel()
	quarantine := []any{"quarantine", "9000"}
	for _, c := range []struct {
		name                                 string
		result                               any
		catchUps, majorityMissing, newEpochs int
	}{
		{"the same epoch", votingStatusWithFloor(7), 0, 0, 0},
		{"another epoch", votingStatusWithFloor(8), 0, 0, 1},
		{"a quarantine", abstainingStatus(quarantine...), 0, 2, 0},
		// The fields of a result are MaxTTL, whether the node votes, longest TTL, long-lock TTL, and reason.
		{"a quarantine with another MaxTTL", []any{int64(5000), int64(0), int64(5000), int64(0), quarantine}, 2, 2, 0},
		{"a quarantine with long locks", []any{int64(60000), int64(0), int64(60000), int64(1), quarantine}, 2, 2, 0},
		{"the end of a quarantine", []any{"behind"}, 2, 1, 0}, // The vote of the handshake counts for two seconds.
		{"a promotion", []any{"double"}, 0, 1, 0},
		{"an error", errOutOfMemory, 0, 0, 0},
	} {
		runWithFakes(t, "guard watching n=1", func(f *fakeFixture) {
			f.t.Log(c.name)
			f.connectAndClearEvents()
			f.master.stubReplies("watch", c.result)
			f.run("sleep 2500ms")
			f.requireEventCount("needs catch-up", c.catchUps)
			f.requireEventCount("majority missing", c.majorityMissing)
			f.requireEventCount("new epoch", c.newEpochs)
			f.requireEventCount("admit", 0)
		})
	}
}

// R19: a whole quarantine may pass while a client is partitioned, and its long locks must then be verified. So the
// periodic check reports a new epoch even if a handshake saw it first. The fake's initial epoch has the token floor 7,
// so 8 identifies a new one.
func TestNewEpochAtAHandshakeIsLeftToThePeriodicCheck(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard watching", func(f *fakeFixture) {
		f.connectAndClearEvents()
		f.master.stubReplies("admit", votingStatusWithFloor(8))
		f.master.stubReplies("watch", votingStatusWithFloor(8))
		f.connectAndClearEvents()
		f.run("sleep 2500ms")
		f.requireEventTimes("new epoch", "1s")
	})
	// An epoch that this client has created with a successful bootstrap (result 1) is not reported as new.
	for result, newEpochs := range map[int64]int{1: 0, 0: 1} {
		bootstrap := func(f *fakeFixture) {
			f.master.stubReplies("admit", noEpoch)
			f.master.stubReplies("vouch", result)
			f.sendSharedAndWait(protocol.Vouch{Identity: "first", Floor: 7, MaxTTL: time.Hour}.Request())
		}
		runWithFakes(t, "guard peer", func(f *fakeFixture) {
			bootstrap(f)
			require.Equal(f.t, "the node counts as a voter", !f.peerGroup.Epochs.MajorityIsMissing(1), result == 1)
		})
		// This node has no peers, so that ExpectEpoch depends only on the result of the bootstrap.
		runWithFakes(t, "guard watching", func(f *fakeFixture) {
			bootstrap(f)
			require.Equal(f.t, "the MaxTTL is that of the bootstrap", f.MaxTTL() == time.Hour, result == 1)
			f.run("sleep 1500ms")
			require.Equal(f.t, "ExpectEpoch", protocol.ParametersOf[protocol.Watch](&f.takeEvents("watch")[0].req).ExpectEpoch, result == 1)
			f.requireEventCount("new epoch", newEpochs)
		})
	}
}

// Bootstrap refuses a quarantined server. A handshake therefore sets ExpectEpoch, which quarantines an empty server,
// only after a lock was requested or the server was seen with an epoch.
func TestWhenEmptyServerCountsAsDataLoss(t *testing.T) {
	t.Parallel()
	for line, hasLostData := range map[string]bool{
		"acquire k mine": true, "poll k A": true,
		"slots {s}:permit mine": false, "extend k mine": false, "inspect k": false, "release k mine": false,
	} {
		runWithFakes(t, "guard", func(f *fakeFixture) {
			f.master.stubReplies("admit", noEpoch)
			f.master.stubReplies(splitWords(line)[0], []any{"new"})
			f.run(line)
			f.clearEvents()
			f.run("check -> none")
			require.Equal(f.t, line, protocol.ParametersOf[protocol.Admit](&f.takeEvents("admit")[0].req).ExpectEpoch, hasLostData)
		})
	}
	runWithFakes(t, "guard", func(f *fakeFixture) {
		f.run("2x check -> none")
		admits := f.takeEvents("admit")
		require.Equal(f.t, "ExpectEpoch in the first handshake", protocol.ParametersOf[protocol.Admit](&admits[0].req).ExpectEpoch, false)
		require.Equal(f.t, "ExpectEpoch once an epoch was seen", protocol.ParametersOf[protocol.Admit](&admits[1].req).ExpectEpoch, true)
	})
}

// Each periodic check of an empty server sends back the record that the server last returned, which shows how long the
// server has been observed. An error does not discard the record.
func TestTimeWatchedCountsTowardsTheFirstQuarantine(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard watching", func(f *fakeFixture) {
		watched := []any{int64(0), int64(0), int64(0), int64(0), "record"}
		f.master.stubReplies("admit", noEpoch, watched, errOutOfMemory, watched)
		f.master.stubReplies("watch", noEpoch)
		f.connectAndClearEvents()
		f.run("sleep 3500ms")
		var records []string
		for _, event := range f.takeEvents("admit") {
			admit := protocol.ParametersOf[protocol.Admit](&event.req)
			require.Equal(f.t, "GivesHeadStart", admit.GivesHeadStart, true)
			records = append(records, admit.WatchRecord)
		}
		require.Equal(f.t, "the records", fmt.Sprintf("%q", records), `["" "record" "record"]`)
		f.run("told -> none")
	})
}

// A grant above the known MaxTTL of one minute suggests that the MaxTTL was raised, so the node reads it with a Watch.
// If all nodes lose their data, only clients that know the new value can restore it.
func TestGrantAboveMaxTTLRefreshesMaxTTL(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		settings, line string
		longLockTTL    int64
		wantWatch      bool
	}{
		{"guard", "acquire k mine ttl=61s -> granted", 0, true},
		{"guard", "acquireall a,b us ttl=61s -> granted", 0, true},
		{"guard", "acquireall a,b us ttl=1m -> granted", 0, false},
		{"guard", "acquire k mine ttl=61s -> granted", 1, false},
		{"guard", "acquire k mine ttl=61s -> unknown error", 0, false},
		{"", "acquire k mine ttl=61s -> granted", 0, false},
	} {
		runWithFakes(t, c.settings, func(f *fakeFixture) {
			f.master.stubReplies("admit", []any{int64(60000), int64(1), int64(60000), c.longLockTTL})
			if splitWords(c.line)[5] == "unknown" {
				f.master.stubReplies("acquire", errOutOfMemory)
			}
			f.run(c.line)
			f.requireEventCount("watch", oneIf(c.wantWatch))
		})
	}
}

// admit is the server's status at the handshake, and watches are its replies to the checks that follow Rejoin. "behind"
// means that the quarantine is over but a catch-up is needed, and "new" that the server has no valid epoch.
func TestRejoinChecksOnlyANodeThatDoesNotVote(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		admit        []any
		watches      []any
		wantWatches  int
		needsCatchUp bool
		watchHangs   bool
	}{
		{admit: votingStatusWithFloor(7), watches: []any{[]any{"behind"}}},
		{admit: abstainingStatus("behind"), watches: []any{[]any{"behind"}}, wantWatches: 1, needsCatchUp: true},
		{admit: abstainingStatus("behind"), watches: []any{abstainingStatus("quarantine", "9000")}, wantWatches: 1},
		{admit: abstainingStatus("behind"), watches: []any{[]any{"new"}, []any{"behind"}}, wantWatches: 3, needsCatchUp: true},
		{admit: abstainingStatus("behind"), watches: []any{[]any{"behind"}}, wantWatches: 1, watchHangs: true},
	} {
		runWithFakes(t, "guard", func(f *fakeFixture) {
			f.master.stubReplies("admit", c.admit)
			f.master.stubReplies("watch", c.watches...)
			if c.watchHangs {
				f.master.delayReplies("watch", forever)
			}
			f.connectAndClearEvents()
			ctx, cancel := context.WithTimeout(f.t.Context(), nodeTimeout/2)
			defer cancel()
			require.Equal(f.t, "Rejoin reports that a catch-up is needed", f.Rejoin(ctx), c.needsCatchUp)
			f.requireEventCount("watch", c.wantWatches)
		})
	}
}

// A wrong MaxTTL on an empty node could shut other clients out, so the node must not guess it. An epoch is the restart
// guard's record on a server. The handshake ("admit") creates one on an empty server only with ExpectEpoch.
func TestEmptyServerGetsAnEpochOnlyWhenTheMaxTTLIsKnown(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard peer", func(f *fakeFixture) {
		f.master.stubReplies("admit", noEpoch)
		f.run("acquire k mine")
		require.Equal(f.t, "ExpectEpoch before any node has reported", protocol.ParametersOf[protocol.Admit](&f.takeEvents("admit")[0].req).ExpectEpoch, false)
		newFakeFixture(f.testEnv, newFakeServer("second"), "guard peer").connectAndClearEvents()
		f.run("check -> none")
		require.Equal(f.t, "after another node has reported", protocol.ParametersOf[protocol.Admit](&f.takeEvents("admit")[0].req).ExpectEpoch, true)
	})
}

// A fleet of one node counts as new if its server is empty, but not if the request fails.
func TestWhichRepliesShowThatAFleetIsNew(t *testing.T) {
	t.Parallel()
	isNew := func(f *fakeFixture) bool {
		_, isNew := f.NewFor()
		return isNew
	}
	for _, c := range []struct {
		answer  any
		isEmpty bool
	}{{noEpoch, true}, {errOutOfMemory, false}} {
		runWithFakes(t, "n=1", func(f *fakeFixture) {
			f.master.stubReplies("admit", c.answer)
			f.run("admit")
			require.Equal(f.t, fmt.Sprint("new after ", c.answer), isNew(f), c.isEmpty)
		})
	}
	// If this client has completed a node's catch-up and the node abstains again, the node has lost its data.
	for _, c := range []struct {
		step     protocol.LongLockStep
		answer   any
		hasVoted bool
	}{{"", resultGranted, true}, {"", errOutOfMemory, false}, {protocol.ProbeBeforeCopy, resultGranted, false}} {
		runWithFakes(t, "guard n=1", func(f *fakeFixture) {
			f.master.stubReplies("admit", abstainingStatus("behind"))
			f.master.stubReplies("catchup", c.answer)
			f.sendSharedAndWait(protocol.CatchUp{LongLockTTL: time.Hour, LongLockStep: c.step}.Request())
			f.connectAndClearEvents()
			require.Equal(f.t, fmt.Sprintf("new after %+v", c), isNew(f), !c.hasVoted)
		})
	}
}

// A server that evicts all the time must not get a new connection, or an Admit, for every batch.
func TestOnlyThePeriodicCheckStartsTheQuarantineAfterAnEviction(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard watching client=slot", func(f *fakeFixture) {
		f.connectAndClearEvents()
		f.master.stubReplies("acquire", []any{"evicted"})
		f.master.stubReplies("watch", []any{"evicted"})
		f.run("acquire k mine -> unknown quarantine")
		f.run("sleep 1500ms")
		f.requireEventTimes("admit", "1s")
		f.requireEventCount("connect", 0)
	})
}

// Two of three nodes vote, so the empty third node must have lost its data. Rejoin sets ExpectEpoch to quarantine it.
func TestEmptyNodeThatRejoinsGetsItsQuarantine(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "guard peer", func(f *fakeFixture) {
		f.master.stubReplies("admit", noEpoch)
		f.connectAndClearEvents()
		for _, runID := range []string{"second", "third"} {
			newFakeFixture(f.testEnv, newFakeServer(runID), "guard peer").connectAndClearEvents()
		}
		f.Rejoin(f.t.Context())
		require.Equal(f.t, "ExpectEpoch", protocol.ParametersOf[protocol.Watch](&f.takeEvents("watch")[0].req).ExpectEpoch, true)
	})
}
