package upstream

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestRequestsOfPeriodicCheck(t *testing.T) {
	bestEffort := protocol.Rules{BestEffort: true}
	tests := []struct {
		name   string
		rules  protocol.Rules
		target driver.Target
		// want is nil if the node needs no checks.
		want []protocol.Op
	}{
		{name: "guard", rules: guarded, want: []protocol.Op{protocol.OpReadEvictionPolicy, protocol.OpWatch}},
		{name: "no guard", want: []protocol.Op{protocol.OpReadEvictionPolicy}},
		{name: "whole cluster", target: driver.Target{Cluster: true}},
		{name: "best effort", rules: bestEffort, want: []protocol.Op{}},
		{
			name: "best effort with Sentinel", rules: bestEffort, target: driver.Target{Failover: true},
			want: []protocol.Op{protocol.OpReadReplication},
		},
	}
	for _, tt := range tests {
		runInBubble(t, tt.name, func(t *testing.T) {
			f := newFixture(t, config{options: nodeapi.Options{Rules: tt.rules}, target: tt.target}, newMaster("a"))
			f.mustConnect()
			require.Equal(t, "NeedsChecks", f.server.NeedsChecks(), tt.want != nil)
			if tt.want != nil {
				f.withLock(f.server.CheckLocked)
				f.requireSubmitted(tt.want...)
			}
		})
	}
}

// Bootstrap refuses a quarantined server, so a check must leave an empty server alone until locks are requested. With
// ExpectEpoch, the check treats an empty server as having lost its data rather than as new.
func TestCheckExpectsEpochOnlyAfterUseForLocks(t *testing.T) {
	for _, used := range []bool{false, true} {
		runInBubble(t, fmt.Sprint("used=", used), func(t *testing.T) {
			f := newFixture(t, config{options: nodeapi.Options{Rules: guarded}})
			if used {
				f.server.RecordUseForLocks()
			}
			f.withLock(f.server.CheckLocked)
			f.requireSubmitted(protocol.OpReadEvictionPolicy, protocol.OpWatch)
			watch := protocol.ParametersOf[protocol.Watch](&f.transport.submitted[1])
			require.Equal(t, "ExpectEpoch", watch.ExpectEpoch, used)
		})
	}
}

// An epoch is the restart guard's record on a server. A different token floor (99) in the reply to a periodic check
// identifies a new epoch.
func TestCheckReportsNewEpochOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newEpochs := 0
		options := nodeapi.Options{Rules: guarded, OnNewEpoch: func() { newEpochs++ }}
		f := newFixture(t, config{options: options}, newMaster("a"))
		f.mustConnect()

		f.deliverReply(protocol.OpWatch, votingStatus(initialFloor))
		require.Equal(t, "OnNewEpoch calls for the initial epoch", newEpochs, 0)

		f.deliverReply(protocol.OpWatch, votingStatus("99"))
		f.deliverReply(protocol.OpWatch, votingStatus("99"))
		require.Equal(t, "OnNewEpoch calls for a later epoch", newEpochs, 1)
	})
}

func TestCheckReportsServerThatMustCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls []string
		f := newFixture(t, config{options: nodeapi.Options{
			Rules:             guarded,
			OnNeedsCatchUp:    func() { calls = append(calls, "OnNeedsCatchUp") },
			OnMajorityMissing: func() { calls = append(calls, "OnMajorityMissing") },
		}})

		f.deliverReply(protocol.OpWatch, errBusy) // A failed check says nothing about the vote.
		f.deliverReply(protocol.OpWatch, []any{"behind"})
		f.deliverReply(protocol.OpWatch, votingStatus(initialFloor))

		requireSliceEqual(t, "recorded checks", f.transport.checks, []error{nodeerror.ErrCatchingUp, nil})
		requireSliceEqual(t, "callbacks", calls, []string{"OnNeedsCatchUp", "OnMajorityMissing"})
	})
}
