package upstream

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestPermanenceOfErrors(t *testing.T) {
	tests := []struct {
		name           string
		err            error
		wantAtFirst    bool
		wantOnceWorked bool
	}{
		{name: "timeout", err: nodeerror.ErrTimeout},
		{name: "wrong password", err: errWrongPassword, wantAtFirst: true},
		{name: "replica", err: nodeerror.ErrReplica, wantAtFirst: true},
		{name: "duplicate server", err: nodeerror.ErrDuplicate, wantAtFirst: true, wantOnceWorked: true},
	}
	for _, tt := range tests {
		runInBubble(t, tt.name, func(t *testing.T) {
			f := newFixture(t, config{}, newMaster("a"))
			var reply protocol.Reply
			reply.Err, reply.Permanent = f.facts.Explain(tt.err)

			require.Equal(t, "IsPermanent before the first handshake", f.facts.IsPermanent(&reply), tt.wantAtFirst)
			f.mustConnect()
			require.Equal(t, "IsPermanent after the first handshake", f.facts.IsPermanent(&reply), tt.wantOnceWorked)
		})
	}
}

func TestTimeoutIsBlamedOnTLSOnlyBeforeFirstReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain := newFixture(t, config{})
		err, _ := plain.facts.Explain(context.DeadlineExceeded)
		require.Equal(t, "error without TLS", err, nodeerror.ErrTimeout)

		encrypted := newFixture(t, config{target: driver.Target{TLS: true}}, newMaster("a"))
		err, _ = encrypted.facts.Explain(context.DeadlineExceeded)
		require.ErrorContains(t, err, "TLS")

		encrypted.mustConnect()
		err, _ = encrypted.facts.Explain(context.DeadlineExceeded)
		require.Equal(t, "error after the first reply", err, nodeerror.ErrTimeout)
	})
}

func TestSentinelRulesApplyOnlyWithGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := driver.Target{Failover: true}
		f := newFixture(t, config{target: target, options: nodeapi.Options{Rules: guarded}})
		require.Equal(t, "Rules.Sentinel with the guard", f.facts.Rules().Sentinel, true)
		require.Equal(t, "FailoverLag with the guard", f.facts.FailoverLag(), protocol.ReplicaLag)

		f = newFixture(t, config{target: target})
		require.Equal(t, "Rules.Sentinel without the guard", f.facts.Rules().Sentinel, false)
	})
}
