package upstream

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestHandshakeAcceptsHealthyMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{options: nodeapi.Options{Rules: guarded}}, newMaster("a"))
		require.Equal(t, "MaxTTL before the handshake", f.facts.MaxTTL(), guarded.MaxTTL)

		conn := f.mustConnect()

		require.Equal(t, "run ID of the connection", conn.RunID(), "a")
		require.Equal(t, "run ID of the node", f.runID(), "a")
		require.NoError(t, conn.Abstention())
		require.Equal(t, "HasWorked", f.facts.HasWorked(), true)
		require.Equal(t, "MaxTTL after the handshake", f.facts.MaxTTL(), fleetMaxTTL)
		require.Equal(t, "open connections", f.client.openConns.Load(), 1)
		f.requireReconnects( /* none */ )
	})
}

func TestHandshakeAcceptsMasterThatCannotVoteYet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		redis := newMaster("a").withReply("admit", abstainingStatus("behind"))
		f := newFixture(t, config{options: nodeapi.Options{Rules: guarded}}, redis)
		conn := f.mustConnect()
		require.ErrorIs(t, conn.Abstention(), nodeerror.ErrCatchingUp)
	})
}

func TestHandshakeRejectsUnsuitableServer(t *testing.T) {
	tests := []struct {
		name    string
		command string
		answer  any
		wantErr string
	}{
		{"wrong password", "info server", errWrongPassword, "WRONGPASS"},
		{"Sentinel", "info server", "redis_mode:sentinel", "the server is a Sentinel"},
		{"cluster member", "info server", "redis_mode:cluster", nodeerror.ErrClusterMember.Error()},
		{"replica", "info replication", "role:slave", nodeerror.ErrReplica.Error()},
		{"no replication ID", "info replication", "role:master", "does not report master_replid"},
		{"renamed command", "missing commands", []any{"SET"}, "cannot call SET"},
		{"no INFO in scripts", "missing commands", []any{"INFO"}, "does not allow INFO in scripts"},
		{"unknown eviction policy", "info memory", "maxmemory_policy:other", "can evict any key"},
		{"demoted during the handshake", "admit", []any{"replica"}, nodeerror.ErrReplica.Error()},
	}
	for _, tt := range tests {
		runInBubble(t, tt.name, func(t *testing.T) {
			redis := newMaster("a").withReply(tt.command, tt.answer)
			f := newFixture(t, config{options: nodeapi.Options{Rules: guarded}}, redis)

			require.ErrorContains(t, f.connect(), tt.wantErr)
			require.Equal(t, "HasWorked", f.facts.HasWorked(), false)
			require.Equal(t, "run ID", f.runID(), "")
			require.Equal(t, "open connections", f.client.openConns.Load(), 0)
		})
	}
}

func TestClusterClientSkipsHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// A handshake would reject the replica.
		f := newFixture(t, config{target: driver.Target{Cluster: true}}, newReplica("a"))
		f.mustConnect()
		require.Equal(t, "HasWorked before any reply", f.facts.HasWorked(), false)

		f.deliverReply(protocol.OpAcquire, int64(1))
		require.Equal(t, "HasWorked after a reply", f.facts.HasWorked(), true)
	})
}

func TestConnectRetriesStaleConnections(t *testing.T) {
	closed := newMaster("a").withReply("info server", io.EOF)
	tests := []struct {
		name      string
		redis     *fakeRedis
		hasWorked bool
		pooled    bool
		outage    time.Duration
		wantDials int32
	}{
		{name: "closed at first contact", redis: closed, wantDials: 1},
		{name: "closed later", redis: closed, hasWorked: true, wantDials: maxConnectTries},
		{name: "demoted", redis: newReplica("a"), hasWorked: true, wantDials: 1},
		{name: "demoted, pooled", redis: newReplica("a"), hasWorked: true, pooled: true, wantDials: maxConnectTries},
		{
			name: "demoted long ago, pooled", redis: newReplica("a"), hasWorked: true, pooled: true,
			outage: successorSearchTime + 10*time.Second, wantDials: 1,
		},
	}
	for _, tt := range tests {
		runInBubble(t, tt.name, func(t *testing.T) {
			f := newFixture(t, config{target: driver.Target{Pooled: tt.pooled}}, tt.redis)
			f.transport.outage = tt.outage
			if tt.hasWorked {
				f.facts.AssumeWorked()
			}
			if err := f.connect(); err == nil {
				t.Fatal("Connect succeeded, want an error")
			}
			require.Equal(t, "dials", f.client.dials.Load(), tt.wantDials)
		})
	}
}
