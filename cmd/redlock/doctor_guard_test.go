package main

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// guardCase describes the state of a two-node fleet. The first node always votes and a quorum needs both, so TryLock
// succeeds only if the second node votes.
type guardCase struct {
	// prepare changes the nodes, which both vote with a MaxTTL of 30 s at first.
	prepare func(s *script)
	// wantState is the state that doctor should report for the second node.
	wantState string
	// wantLock is true if TryLock should succeed.
	wantLock bool
	// wantWait is the remaining quarantine of the second node, or 0 if it needs none.
	wantWait time.Duration
}

// These are members of a node's TTL record, in milliseconds. The suffix ".0" marks a TTL above the MaxTTL.
const (
	oneHourTTL         = "3600000"
	oneHourLongLockTTL = "3600000.0"
)

var guardCases = map[string]guardCase{
	"unchanged": {
		prepare:   func(*script) {},
		wantState: "votes",
		wantLock:  true,
	},
	"flushed": {
		prepare:   func(s *script) { s.run("node 2 FLUSHALL") },
		wantState: "new",
		wantWait:  clitest.SlowTTL,
	},
	"restarted with its data": {
		prepare:   func(s *script) { s.run("node 2 restarted") },
		wantState: "restarted",
		wantWait:  clitest.SlowTTL,
	},
	"in quarantine": {
		prepare:   func(s *script) { s.storeQuarantineStartedAgo(10*time.Minute, time.Hour) },
		wantState: "quarantine",
		wantWait:  50 * time.Minute,
	},
	"its clock was set back during the quarantine": {
		prepare:   func(s *script) { s.storeQuarantineStartedAgo(-time.Hour, clitest.SlowTTL) },
		wantState: "restarted",
		wantWait:  clitest.SlowTTL,
	},
	"after its quarantine": {
		prepare:   func(s *script) { s.storeQuarantineStartedAgo(10*time.Minute, clitest.SlowTTL) },
		wantState: "catching up",
		wantLock:  true,
	},
	"locks from before the MaxTTL was lowered prolong the quarantine": {
		prepare: func(s *script) {
			s.storeQuarantineStartedAgo(10*time.Minute, clitest.SlowTTL)
			s.storeRecordedTTL(oneHourTTL, time.Hour)
		},
		wantState: "quarantine",
		wantWait:  50 * time.Minute,
	},
	"expired locks do not prolong the quarantine": {
		prepare: func(s *script) {
			s.storeQuarantineStartedAgo(10*time.Minute, clitest.SlowTTL)
			s.storeRecordedTTL(oneHourTTL, -time.Minute)
		},
		wantState: "catching up",
		wantLock:  true,
	},
	"long locks do not prolong the quarantine": {
		prepare: func(s *script) {
			s.storeQuarantineStartedAgo(10*time.Minute, clitest.SlowTTL)
			s.storeRecordedTTL(oneHourLongLockTTL, time.Hour)
		},
		wantState: "catching up",
		wantLock:  true,
	},
}

// Doctor must not write, so it predicts the restart guard's decision from the stored records. This test compares the
// prediction with a real TryLock call. testdata/unix/doctor-vote.txt covers replicas, evictions and the witness guard.
func TestDoctorAgreesWithGuard(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	for name, c := range guardCases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScript(t, nil)
			s.run("nodes 2 processes durable")
			began := time.Now()
			c.prepare(s)
			// Doctor runs first, because TryLock modifies the nodes.
			c.assertDoctorReport(s, began)
			c.assertTryLockResult(s, began)
		})
	}
}

func (c guardCase) assertDoctorReport(s *script, began time.Time) {
	var report struct {
		Usable        bool
		RestartMillis float64 `json:"restart_ms"`
		Nodes         [2]struct {
			State string
			Epoch struct {
				LeftMillis float64 `json:"quarantine_left_ms"`
			}
		}
	}
	_, stdout, _ := s.runRedlock(nil, []string{"doctor"})
	require.NoError(s.t, json.Unmarshal([]byte(stdout), &report))
	second := report.Nodes[1]
	millis := second.Epoch.LeftMillis
	if second.State == "new" || second.State == "restarted" {
		// The quarantine has not begun yet.
		millis = report.RestartMillis
	}
	wait := time.Duration(millis) * time.Millisecond
	if second.State != c.wantState || report.Usable != c.wantLock || !c.isWantedWait(wait, began) {
		s.t.Errorf("doctor says %q, usable %t, wait %v; want %q, %t, %v",
			second.State, report.Usable, wait, c.wantState, c.wantLock, c.wantWait)
	}
}

func (c guardCase) assertTryLockResult(s *script, began time.Time) {
	_, err := s.mustOpenLocker().TryLock(s.t.Context(), "a")
	wait := connect.QuarantineLeft(err, s.Len())
	if (err == nil) != c.wantLock || !c.isWantedWait(wait, began) {
		s.t.Errorf("TryLock returned %v; want a lock: %t, and a wait of %v", err, c.wantLock, c.wantWait)
	}
}

// isWantedWait allows for the time that has passed since the case began, and for rounding.
func (c guardCase) isWantedWait(wait time.Duration, began time.Time) bool {
	if wait == 0 || c.wantWait == 0 {
		return wait == c.wantWait
	}
	return wait <= c.wantWait+time.Second && wait >= c.wantWait-time.Since(began)-time.Second
}

// storeQuarantineStartedAgo gives the second node the epoch of a quarantine that began some time ago.
func (s *script) storeQuarantineStartedAgo(ago, length time.Duration) {
	ctx := s.t.Context()
	client := s.Node(1).Client()
	epoch, ok := protocol.ParseEpoch(client.Get(ctx, keyspace.Epoch).Val())
	if !ok {
		s.t.Fatal("the second node has no epoch")
	}
	admitted := time.Now().Add(-ago)
	text := fmt.Sprintf("%s|%d|%d|%d|%d|", epoch.Identity, epoch.MaxTTL.Milliseconds(), epoch.N, admitted.UnixMilli(), length.Milliseconds())
	require.NoError(s.t, client.Set(ctx, keyspace.Epoch, text, 0).Err())
}

// storeRecordedTTL records on the first node that locks with a certain TTL may exist for the duration left.
func (s *script) storeRecordedTTL(member string, left time.Duration) {
	entry := redis.Z{Member: member, Score: float64(time.Now().Add(left).UnixMilli())}
	require.NoError(s.t, s.Node(0).Client().ZAdd(s.t.Context(), keyspace.TTLs, entry).Err())
}
