package doctorcmd

import (
	"cmp"
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
)

// voterReport holds the facts about a node that is a hash slot of a Redis Cluster.
type voterReport struct {
	HashSlot int `json:"hash_slot"`
	// Master is the address of the master that owns the hash slot, or empty if it is unknown.
	Master string `json:"master,omitempty"`
	// ClusterNodeTimeout is the master's cluster-node-timeout, or 0 if it could not be read.
	ClusterNodeTimeout display.Millis `json:"cluster_node_timeout_ms,omitempty"`

	// listed is what the URL says about the voter.
	listed driver.HashSlot
	// isAnnounced is true if Master comes from the cluster, and false if it comes from a URL with ?slot=.
	isAnnounced bool
	// fault is the error with which the library would reject the master's view of its cluster, or nil.
	fault error
	// cluster holds the facts about all servers of the voter's cluster.
	cluster *clusterReport
}

// assumedTimeout returns the cluster-node-timeout that clients with this URL assume, or 0 if they find none.
func (v *voterReport) assumedTimeout() time.Duration {
	return cmp.Or(v.listed.ClusterNodeTimeout, time.Duration(v.ClusterNodeTimeout))
}

// probeVoter finds the master of a voter, and reads the facts about the voter there.
func (n *nodeReport) probeVoter(ctx context.Context, listed connect.Node, keys keyspace.Space, timeout time.Duration) {
	servers := listed.Cluster(timeout)
	master := servers.Seeds[0]
	if listed.Topology == address.Cluster {
		var err error
		master, err = servers.MasterOf(ctx, n.Voter.HashSlot)
		if err != nil {
			n.recordMasterNotFound(err)
			return
		}
		n.Voter.isAnnounced = true
		// Confirming this master's view with the other masters requires the HashSlot of a Locker's client.
		lockerClient, slot := servers.NewVoter(n.Voter.listed)
		defer lockerClient.Close()
		_ = lockerClient.Time(ctx) // It learns their addresses when it connects.
		n.Voter.listed = *slot
	}
	n.Voter.Master = master
	// The client does not follow the hash slot, so that all facts are about one server.
	client := servers.NewClient(master)
	defer client.Close()
	n.probeServer(ctx, client, keys)
}

// recordMasterNotFound records why the cluster did not name the voter's master.
func (n *nodeReport) recordMasterNotFound(err error) {
	n.connectErr, _ = nodeerror.ExplainFirstContact(err, n.TLS)
	if redis.HasErrorPrefix(err, "NOPERM") {
		n.MissingPermissions = append(n.MissingPermissions, "+cluster|slots")
	}
}

// readClusterView runs the checks that the library runs on each new connection to a voter. It cannot use the library's
// handshake, which writes to a migrating hash slot.
func (n *nodeReport) readClusterView(ctx context.Context, client *redis.Client) {
	n.Voter.ClusterNodeTimeout = display.Millis(readClusterSettings(ctx, client).nodeTimeout)
	adapter := goredis.New(client, client.Options().ReadTimeout, 0)
	defer adapter.Close()
	conn := adapter.Connect()
	defer conn.Close(false)
	view, err := servercheck.ReadClusterView(ctx, conn)
	if redis.HasErrorPrefix(err, "NOPERM") {
		// ReadClusterView also needs TIME, which probePermissions reports.
		n.recordCommandError("cluster|nodes", client.ClusterNodes(ctx).Err())
		return
	}
	if err == nil {
		err = view.CheckSlot(n.Voter.listed)
	}
	if timeout := n.Voter.assumedTimeout(); err == nil && timeout != 0 {
		err = view.CheckContact(timeout)
		if err == nil && !n.guardOff {
			err = view.ConfirmContact(ctx, n.Voter.listed, timeout, client.Options().ReadTimeout/4)
		}
	}
	n.Voter.fault = cmp.Or(err, n.Voter.fault)
}

// voterPattern returns the glob pattern for the keys or channels of all voters in a namespace. afterTag is the
// pattern for what follows the hash tag. If it is empty, anything may follow.
func voterPattern(namespace keyspace.Namespace, afterTag string) string {
	anyVoter := keyspace.Space{Namespace: namespace}.Pattern(keyspace.HashTagPrefix)
	if afterTag == "" {
		return anyVoter
	}
	return anyVoter + "}" + afterTag
}
