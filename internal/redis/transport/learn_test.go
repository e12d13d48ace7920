package transport

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// R9: what a node learns about its server, what it asks for, and whom it tells.

// noEpoch is the result of an Admit or a Watch on an empty server.
var noEpoch = []any{int64(0), int64(0), int64(0)}

func TestWhatThePeriodicCheckAsks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		settings                  string
		evicts, lacksInfo         bool
		policies, watches, counts int
	}{
		{settings: "", policies: 2},
		{settings: "maxttl=1s", policies: 2},
		{settings: "", evicts: true, policies: 2, counts: 2},
		{settings: "guard", evicts: true, policies: 2, watches: 2},
		{settings: "guard witness", evicts: true, lacksInfo: true, policies: 2, watches: 2, counts: 2},
		{settings: "guard maxttl=4s", policies: 4, watches: 4},
		{settings: "guard maxttl=1ms", policies: 100, watches: 100},
		{settings: "guard cluster", policies: 2, watches: 2},
		{settings: "cluster"},
		{settings: "besteffort"},
		{settings: "besteffort sentinel"},
	} {
		faked(t, c.settings+" watching", func(f *fake) {
			if c.evicts {
				f.master.answer("info memory", "maxmemory:1\r\nmaxmemory_policy:volatile-lru")
			}
			if c.lacksInfo {
				f.master.answer("missing commands", []any{"INFO"})
			}
			f.connected()
			f.do("sleep 2010ms")
			f.wantCount("info memory", c.policies)
			f.wantCount("watch", c.watches)
			f.wantCount("info stats", c.counts)
			f.wantCount("connect", 0)
		})
	}
}

func TestEachNewEvictionPolicyIsToldOnce(t *testing.T) {
	t.Parallel()
	setPolicy := func(f *fake, policy string) {
		f.master.answer("info memory", "maxmemory:1\r\nmaxmemory_policy:"+policy)
		f.do("sleep 1s")
		f.do("3x check -> none")
	}
	faked(t, "watching", func(f *fake) {
		setPolicy(f, "volatile-lru")
		f.do(`warned -> error "it stops voting:"`)
		setPolicy(f, "allkeys-lru")
		f.do(`warned -> error "may lose locks with a TTL above the MaxTTL"`)
		f.forget()
		f.master.answer("info memory", errOutOfMemory)
		f.do("sleep 1s")
		f.wantCount("connect", 0)
		setPolicy(f, "noeviction")
		f.do("warned -> none")
	})
	faked(t, "mute", func(f *fake) { setPolicy(f, "volatile-lru") })
}

func TestWhomThePeriodicCheckTells(t *testing.T) {
	t.Parallel()
	quarantine := []any{"quarantine", "9000"}
	for _, c := range []struct {
		name                                 string
		result                               any
		catchUps, majorityMissing, newEpochs int
	}{
		{"the same epoch", votesWithFloor(7), 0, 0, 0},
		{"another epoch", votesWithFloor(8), 0, 0, 1},
		{"a quarantine", abstains(quarantine...), 0, 2, 0},
		{"a quarantine with another MaxTTL", []any{int64(5000), int64(0), int64(5000), int64(0), quarantine}, 2, 2, 0},
		{"a quarantine with long locks", []any{int64(60000), int64(0), int64(60000), int64(1), quarantine}, 2, 2, 0},
		{"the end of a quarantine", []any{"behind"}, 2, 1, 0}, // The vote of the handshake counts for two seconds.
		{"a promotion", []any{"double"}, 0, 1, 0},
		{"an error", errOutOfMemory, 0, 0, 0},
	} {
		faked(t, "guard watching n=1", func(f *fake) {
			f.t.Log(c.name)
			f.connected()
			f.master.answer("watch", c.result)
			f.do("sleep 2500ms")
			f.wantCount("needs catch-up", c.catchUps)
			f.wantCount("majority missing", c.majorityMissing)
			f.wantCount("new epoch", c.newEpochs)
			f.wantCount("admit", 0)
		})
	}
}

// R19: a whole quarantine may pass while a client is cut off, and its long locks must then be checked.
func TestNewEpochAtAHandshakeIsLeftToThePeriodicCheck(t *testing.T) {
	t.Parallel()
	faked(t, "guard watching", func(f *fake) {
		f.connected()
		f.master.answer("admit", votesWithFloor(8))
		f.master.answer("watch", votesWithFloor(8))
		f.connected()
		f.do("sleep 2500ms")
		f.wantTimes("new epoch", "1s")
	})
	for result, newEpochs := range map[int64]int{1: 0, 0: 1} {
		bootstrap := func(f *fake) {
			f.master.answer("admit", noEpoch)
			f.master.answer("vouch", result)
			f.sendShared(protocol.Vouch{Identity: "first", Floor: 7, MaxTTL: time.Hour}.Request())
		}
		faked(t, "guard peer", func(f *fake) {
			bootstrap(f)
			require.Equal(f.t, "the node counts as a voter", !f.list.Epochs.MajorityIsMissing(1), result == 1)
		})
		// This node has no peers, so that ExpectEpoch depends only on the result of the bootstrap.
		faked(t, "guard watching", func(f *fake) {
			bootstrap(f)
			require.Equal(f.t, "the MaxTTL is that of the bootstrap", f.MaxTTL() == time.Hour, result == 1)
			f.do("sleep 1500ms")
			require.Equal(f.t, "its epoch is expected", protocol.WatchOf(&f.take("watch")[0].req).ExpectEpoch, result == 1)
			f.wantCount("new epoch", newEpochs)
		})
	}
}

// A quarantine would make Bootstrap refuse the server, so an empty one gets none until it is needed for locks.
func TestWhatMakesAnEmptyServerCountAsHavingLostItsData(t *testing.T) {
	t.Parallel()
	for line, hasLostData := range map[string]bool{
		"acquire k mine": true, "poll k A": true, "slots {s}:permit mine": true,
		"extend k mine": false, "inspect k": false, "release k mine": false,
	} {
		faked(t, "guard", func(f *fake) {
			f.master.answer("admit", noEpoch)
			f.master.answer(split(line)[0], []any{"new"})
			f.do(line)
			f.forget()
			f.do("check -> none")
			require.Equal(f.t, line, protocol.AdmitOf(&f.take("admit")[0].req).ExpectEpoch, hasLostData)
		})
	}
	faked(t, "guard", func(f *fake) {
		f.do("2x check -> none")
		admits := f.take("admit")
		require.Equal(f.t, "at first", protocol.AdmitOf(&admits[0].req).ExpectEpoch, false)
		require.Equal(f.t, "after it was seen with an epoch", protocol.AdmitOf(&admits[1].req).ExpectEpoch, true)
	})
}

func TestTimeWatchedCountsTowardsTheFirstQuarantine(t *testing.T) {
	t.Parallel()
	faked(t, "guard watching", func(f *fake) {
		watched := []any{int64(0), int64(0), int64(0), int64(0), "record"}
		f.master.answer("admit", noEpoch, watched, errOutOfMemory, watched)
		f.master.answer("watch", noEpoch)
		f.connected()
		f.do("sleep 3500ms")
		var records []string
		for _, event := range f.take("admit") {
			admit := protocol.AdmitOf(&event.req)
			require.Equal(f.t, "it gives a head start", admit.GivesHeadStart, true)
			records = append(records, admit.WatchRecord)
		}
		require.Equal(f.t, "the records", fmt.Sprintf("%q", records), `["" "record" "record"]`)
		f.do("told -> none")
	})
}

// If all nodes lose their data, only clients that know a raised MaxTTL can restore it.
func TestGrantAboveTheMaxTTLHasTheNodeAskForIt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		settings, line string
		longLockTTL    int64
		asks           bool
	}{
		{"guard", "acquire k mine ttl=61s -> granted", 0, true},
		{"guard", "acquireall a,b us ttl=61s -> granted", 0, true},
		{"guard", "acquireall a,b us ttl=1m -> granted", 0, false},
		{"guard", "acquire k mine ttl=61s -> granted", 1, false},
		{"guard", "acquire k mine ttl=61s -> unknown error", 0, false},
		{"", "acquire k mine ttl=61s -> granted", 0, false},
	} {
		faked(t, c.settings, func(f *fake) {
			f.master.answer("admit", []any{int64(60000), int64(1), int64(60000), c.longLockTTL})
			if split(c.line)[5] == "unknown" {
				f.master.answer("acquire", errOutOfMemory)
			}
			f.do(c.line)
			f.wantCount("watch", countIf(c.asks))
		})
	}
}

func TestRejoinChecksOnlyANodeThatDoesNotVote(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		admit             []any
		watches           []any
		sent              int
		needsCatchUp      bool
		endsWithItsCaller bool
	}{
		{admit: votesWithFloor(7), watches: []any{[]any{"behind"}}},
		{admit: abstains("behind"), watches: []any{[]any{"behind"}}, sent: 1, needsCatchUp: true},
		{admit: abstains("behind"), watches: []any{abstains("quarantine", "9000")}, sent: 1},
		{admit: abstains("behind"), watches: []any{[]any{"new"}, []any{"behind"}}, sent: 3, needsCatchUp: true},
		{admit: abstains("behind"), watches: []any{[]any{"behind"}}, sent: 1, endsWithItsCaller: true},
	} {
		faked(t, "guard", func(f *fake) {
			f.master.answer("admit", c.admit)
			f.master.answer("watch", c.watches...)
			if c.endsWithItsCaller {
				f.master.delay("watch", forever)
			}
			f.connected()
			ctx, cancel := context.WithTimeout(f.t.Context(), exact/2)
			defer cancel()
			require.Equal(f.t, "it needs a catch-up", f.Rejoin(ctx), c.needsCatchUp)
			f.wantCount("watch", c.sent)
		})
	}
}

// A wrong MaxTTL on an empty node could shut other clients out, so the node must not guess it.
func TestEmptyServerGetsAnEpochOnlyWhenTheMaxTTLIsKnown(t *testing.T) {
	t.Parallel()
	faked(t, "guard peer", func(f *fake) {
		f.master.answer("admit", noEpoch)
		f.do("acquire k mine")
		require.Equal(f.t, "alone", protocol.AdmitOf(&f.take("admit")[0].req).ExpectEpoch, false)
		newFake(f.stage, newFakeServer("second"), "guard peer").connected()
		f.do("check -> none")
		require.Equal(f.t, "after another node has reported", protocol.AdmitOf(&f.take("admit")[0].req).ExpectEpoch, true)
	})
}

func TestWhichRepliesShowThatAFleetIsNew(t *testing.T) {
	t.Parallel()
	isNew := func(f *fake) bool {
		_, isNew := f.NewFor()
		return isNew
	}
	for _, c := range []struct {
		answer  any
		isEmpty bool
	}{{noEpoch, true}, {errOutOfMemory, false}} {
		faked(t, "n=1", func(f *fake) {
			f.master.answer("admit", c.answer)
			f.do("admit")
			require.Equal(f.t, fmt.Sprint("new after ", c.answer), isNew(f), c.isEmpty)
		})
	}
	// A node that this client has let vote, and that is in quarantine again, has lost its data.
	for _, c := range []struct {
		step     protocol.LongLockStep
		answer   any
		hasVoted bool
	}{{"", int64(1), true}, {"", errOutOfMemory, false}, {protocol.ProbeBeforeCopy, int64(1), false}} {
		faked(t, "guard n=1", func(f *fake) {
			f.master.answer("admit", abstains("behind"))
			f.master.answer("settle", c.answer)
			f.sendShared(protocol.Settle{LongLockTTL: time.Hour, LongLockStep: c.step}.Request())
			f.connected()
			require.Equal(f.t, fmt.Sprintf("new after %+v", c), isNew(f), !c.hasVoted)
		})
	}
}

// A server that evicts all the time must not get a new connection, or an Admit, for every batch.
func TestOnlyThePeriodicCheckStartsTheQuarantineAfterAnEviction(t *testing.T) {
	t.Parallel()
	faked(t, "guard watching client=slot", func(f *fake) {
		f.connected()
		f.master.answer("acquire", []any{"evicted"})
		f.master.answer("watch", []any{"evicted"})
		f.do("acquire k mine -> unknown quarantine")
		f.do("sleep 1500ms")
		f.wantTimes("admit", "1s")
		f.wantCount("connect", 0)
	})
}

func TestEmptyNodeThatRejoinsGetsItsQuarantine(t *testing.T) {
	t.Parallel()
	faked(t, "guard peer", func(f *fake) {
		f.master.answer("admit", noEpoch)
		f.connected()
		for _, runID := range []string{"second", "third"} {
			newFake(f.stage, newFakeServer(runID), "guard peer").connected()
		}
		f.Rejoin(f.t.Context())
		require.Equal(f.t, "it expects an epoch", protocol.WatchOf(&f.take("watch")[0].req).ExpectEpoch, true)
	})
}
