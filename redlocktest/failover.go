package redlocktest

import "errors"

// managedServer is a server that this package has started, and whose role and password it may therefore change.
type managedServer interface {
	// Replicate creates a replica that has the current data and receives no later writes.
	Replicate() error
	// Demote makes the server a replica.
	Demote() error
	// Promote stops the server, and puts the replica in its place.
	Promote() error
	// RejectLogins makes the server require a password that no client has.
	RejectLogins() error
	// AcceptLogins ends RejectLogins.
	AcceptLogins() error
}

var errNoReplica = errors.New("redlocktest: the node has no replica: call Replicate first")

// Replicate is the first of three steps that simulate a failover behind a single address, as performed by managed
// services:
//
//	node.Replicate() // the replica receives all writes up to this point
//	node.Demote()    // the address now points to a replica
//	node.Promote()   // the address now points to the new master
//
// Replicate creates a replica, waits for it to sync, and then stops replication, so any writes made between Replicate
// and Promote are lost. For a real process, the replica is a second redis-server. For an embedded node, the replica
// contains only database 0.
//
// Replicate has no effect on a node that is down. All three methods resume a paused node. They return an error for a
// node created by [Before], and panic for a real process without the Proxied option.
func (n *Node) Replicate() error {
	return n.changeServer("Replicate", func(server managedServer) error {
		if !n.Running() {
			return nil
		}
		err := server.Replicate()
		n.hasReplica = err == nil
		return err
	})
}

// Demote turns the node's server into a replica: INFO reports role:slave, and writes fail with READONLY. Connections
// remain open. This state lasts until Promote is called or the node restarts. Demote has no effect on a node that is
// down.
func (n *Node) Demote() error {
	return n.changeServer("Demote", func(server managedServer) error {
		switch {
		case !n.Running():
			return nil
		case !n.hasReplica:
			return errNoReplica
		}
		return server.Demote()
	})
}

// Promote closes all connections and points the node's address to the replica created by Replicate. The new master has
// a different run_id and master_replid, and an empty script cache. Promote has no effect on a node that is down.
func (n *Node) Promote() error {
	return n.changeServer("Promote", func(server managedServer) error {
		switch {
		case !n.Running():
			return nil
		case !n.hasReplica:
			return errNoReplica
		}
		n.hasReplica = false
		for _, p := range n.resources.proxies {
			p.disconnectAll()
			defer p.allowConnections()
		}
		return server.Promote()
	})
}

// changeServer calls change under the lifecycle lock. method names the caller in errors.
func (n *Node) changeServer(method string, change func(managedServer) error) error {
	n.requireProxy(method)
	server, isManaged := n.server.(managedServer)
	if !isManaged {
		return errors.New("redlocktest: Node." + method + " is not supported on an external server")
	}
	n.lockLifecycle()
	defer n.unlockLifecycle()
	if n.closed {
		return errFleetClosed
	}
	n.server.Resume() // A paused process would execute no command.
	return change(server)
}
