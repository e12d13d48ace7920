package servercheck

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// MinClusterMasters is the least number of masters with which a cluster outlasts the failure of one.
const MinClusterMasters = 3

// contactMargin allows for a late ping and its way back. A master pings another after half the cluster-node-timeout.
const contactMargin = time.Second

// ClusterView is what one server of a Redis Cluster believes about the cluster.
type ClusterView struct {
	// Members are all servers that it knows, including itself.
	Members []ClusterMember
	// Now is the server's time just after it has listed the members.
	Now time.Time
}

// ReadClusterView asks the server of a connection about its cluster.
func ReadClusterView(ctx context.Context, conn driver.Conn) (ClusterView, error) {
	values, err := Query(ctx, conn, []any{"cluster", "nodes"}, []any{"time"})
	if err != nil {
		return ClusterView{}, nodeerror.ForClusterCommand(err)
	}
	var seconds, micros int64
	if _, err := fmt.Sscanf(fmt.Sprint(values[1]), "[%d %d]", &seconds, &micros); err != nil {
		return ClusterView{}, fmt.Errorf("unexpected reply %v to TIME: check for a proxy that rewrites replies",
			values[1])
	}
	return ClusterView{Members: ParseClusterNodes(fmt.Sprint(values[0])), Now: time.UnixMicro(seconds*1e6 + micros)}, nil
}

// Myself returns the server whose view this is.
func (v ClusterView) Myself() ClusterMember {
	if i := slices.IndexFunc(v.Members, ClusterMember.IsMyself); i >= 0 {
		return v.Members[i]
	}
	return ClusterMember{}
}

// masters returns the members that have hash slots, in a new slice.
func (v ClusterView) masters() []ClusterMember {
	return slices.DeleteFunc(slices.Clone(v.Members), func(m ClusterMember) bool { return !m.ServesSlots() })
}

// CheckSlot returns an error unless the server has all keys of the hash slot, and its cluster is large enough.
func (v ClusterView) CheckSlot(slot driver.HashSlot) error {
	switch myself := v.Myself(); {
	case !myself.HasSlot(slot.Number):
		return nodeerror.ErrSlotElsewhere
	case myself.IsGivingAway(slot.Number):
		return nodeerror.ErrSlotMoving
	case slot.HasSiblings:
		return v.checkMasterCount()
	}
	return nil
}

// checkMasterCount returns an error if the cluster has too few masters for a quorum. That is a mistake only if they
// have all hash slots. Otherwise the masters of the others may have yet to meet this one.
func (v ClusterView) checkMasterCount() error {
	masters := v.masters()
	if len(masters) >= MinClusterMasters {
		return nil
	}
	fault := fmt.Sprintf("quorum locking requires at least %d masters, but the cluster has %d",
		MinClusterMasters, len(masters))
	const advice = "add shards, or use the cluster as a single node with ?voters=1 (ClusterOptions.Voters), " +
		"which has weaker guarantees: see docs/safety.md"
	assignedSlots := 0
	for _, master := range masters {
		assignedSlots += master.slotCount()
	}
	if assignedSlots < keyspace.HashSlotCount {
		return fmt.Errorf("%w: %s; if this persists, run redis-cli --cluster check, and %s",
			nodeerror.ErrClusterIncomplete, fault, advice)
	}
	return nodeerror.UnsafeServer(fault, advice)
}

// CheckContact returns an error unless most masters have answered the server lately (R18).
//
// A master that wakes from a freeze may have been replaced long ago. If it is cut off, it believes that it is
// healthy for another cluster-node-timeout, which no quarantine covers. The freeze has cost it the connections of
// its clients, so it is enough to check each new one.
func (v ClusterView) CheckContact(clusterNodeTimeout time.Duration) error {
	earliest := v.Now.Add(-clusterNodeTimeout/2 - contactMargin)
	masters := v.masters()
	inContact := 0
	for _, master := range masters {
		if master.IsMyself() || master.LastPong.After(earliest) {
			inContact++
		}
	}
	if 2*inContact <= len(masters) {
		return nodeerror.ErrOutOfTouch
	}
	return nil
}

// ClusterNodeTimeout returns the cluster-node-timeout that the user has given for a hash slot, or else that of the
// server.
func ClusterNodeTimeout(ctx context.Context, conn driver.Conn, slot driver.HashSlot) (time.Duration, error) {
	if slot.ClusterNodeTimeout != 0 {
		return slot.ClusterNodeTimeout, nil
	}
	values, err := Query(ctx, conn, []any{"config", "get", "cluster-node-timeout"})
	if !nodeerror.ServerReplied(err) || nodeerror.IsSessionFault(err) || nodeerror.IsBusy(err) {
		return 0, err
	}
	millis := parseConfigGetNumber(values[0])
	if millis <= 0 {
		return 0, nodeerror.UnsafeServer(
			"CONFIG GET did not return cluster-node-timeout, which is needed to calculate the quarantine period",
			"set it in the URL, for example ?cluster_node_timeout=15s (ClusterOptions.ClusterNodeTimeout); "+
				"the Redis default is 15s, and overestimating it only makes quarantines longer")
	}
	return time.Duration(millis) * time.Millisecond, nil
}

// ClusterLag returns how long a master that is partitioned from its cluster may continue granting locks (R18). It pings
// the others after half the cluster-node-timeout, and stops when most have not answered for a whole one.
func ClusterLag(clusterNodeTimeout time.Duration) time.Duration {
	return min(clusterNodeTimeout, protocol.MaxTimeout)*3/2 + failoverLagMargin
}
