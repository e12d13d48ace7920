package redlocktest

import "github.com/quorumlock/redlock/redlocktest/internal/cluster"

// ClusterServer is one redis-server of a Cluster, a master or a replica.
//
// Of the methods of [Node], it supports Addr, Client, Running, Kill, Restart, RestartEmpty, Pause and Resume. A server
// keeps its place in the cluster through either restart. With the option Proxied or Tapped it also supports the
// network faults and Tap. These apply to its clients, among which are its replicas, but not to the cluster bus.
type ClusterServer struct {
	*Node
	member *cluster.Member
}

// configure gives n the process of the server with the given index, and a proxy if the options ask for one.
func (s *ClusterServer) configure(n *Node, admin *cluster.Admin, cfg *config, index int) error {
	server, err := n.newProcess(cfg, index)
	if err != nil {
		return err
	}
	n.addr = server.Addr
	if cfg.abilities().Network {
		n.clientProxy = n.addProxy(cfg.tapped)
		n.addr, err = n.reserveFreePort()
		if err != nil {
			return err
		}
	}
	s.member, err = admin.NewMember(index, server, n.addr)
	if err != nil {
		return err
	}
	n.onClose(s.member.Close)
	n.server = s.member
	n.adminClient = s.member.NewClient()
	return nil
}

// ID returns the server's name in the cluster, as CLUSTER MYID does. It never changes.
func (s *ClusterServer) ID() string { return s.member.ID() }

// CutBus cuts the server off from the other servers, while clients still reach it. Its messages on the cluster bus
// are lost in both directions, and replication from it and to it ends. A master that is cut off goes on taking writes
// for up to 1.5 node timeouts, and its replica takes over. The cut outlasts a restart, and may begin during a Pause.
func (s *ClusterServer) CutBus() error { return s.member.SetCut(true) }

// MendBus ends CutBus. A master that has been replaced becomes a replica, and loses what it wrote during the cut.
func (s *ClusterServer) MendBus() error { return s.member.SetCut(false) }

// CutReplication keeps a replica from getting the writes of its master, and leaves the bus alone. A ForceFailover
// then loses these writes. [Cluster.AwaitHealthy] does not wait for such a replica to be in sync.
func (s *ClusterServer) CutReplication() error { return s.member.SetReplicationCut(true) }

// MendReplication ends CutReplication. A replica connects again within a second.
func (s *ClusterServer) MendReplication() error { return s.member.SetReplicationCut(false) }

// Failover makes a replica the master with CLUSTER FAILOVER: its master stops taking writes, the replica catches up,
// and the two change roles. Failover returns when all servers within reach know the new master.
func (s *ClusterServer) Failover() error { return s.member.Failover(false) }

// ForceFailover is like Failover, but does not involve the master, which may be down, paused or cut off. Writes
// may be lost. The replica still needs the votes of most masters.
func (s *ClusterServer) ForceFailover() error { return s.member.Failover(true) }
