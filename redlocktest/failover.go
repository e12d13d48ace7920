package redlocktest

import "errors"

// ownServer is a server that this package has started, and whose role and password it may therefore change.
type ownServer interface {
	// Replicate makes a replica that has the present data, and gets no later write.
	Replicate() error
	// Demote makes the server a replica.
	Demote() error
	// Promote stops the server, and puts the replica in its place.
	Promote() error
	// RejectLogins makes the server demand a password that no client has.
	RejectLogins() error
	// AcceptLogins ends RejectLogins.
	AcceptLogins() error
}

var errNoReplica = errors.New("redlocktest: the node has no replica: call Replicate first")

// Replicate is the first of the three steps of a failover behind one address, as hosted services do it:
//
//	node.Replicate() // the replica has all writes up to here
//	node.Demote()    // the address leads to a replica
//	node.Promote()   // the address leads to the new master
//
// Replicate gives the node a replica, waits until that has the node's data, and then ends the replication. So
// whatever is written between Replicate and Promote is lost. The replica of a process is a second redis-server.
// That of an embedded node has only database 0.
//
// Replicate does nothing to a node that is down. Each of the three steps ends a Pause. They return an error on
// a node made by [Before], and panic on a process without the option Proxied.
func (n *Node) Replicate() error {
	return n.changeServer("Replicate", func(server ownServer) error {
		if !n.Running() {
			return nil
		}
		err := server.Replicate()
		n.hasReplica = err == nil
		return err
	})
}

// Demote turns the node's server into a replica: INFO says role:slave, and writes fail with READONLY.
// Connections stay open. Promote ends this state, and so does a restart. Demote does nothing to a node that is down.
func (n *Node) Demote() error {
	return n.changeServer("Demote", func(server ownServer) error {
		switch {
		case !n.Running():
			return nil
		case !n.hasReplica:
			return errNoReplica
		}
		return server.Demote()
	})
}

// Promote closes all connections, and lets the node's address lead to the replica that Replicate has made. That
// is a master with another run_id and master_replid, and an empty script cache. Promote does nothing to a node
// that is down.
func (n *Node) Promote() error {
	return n.changeServer("Promote", func(server ownServer) error {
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
func (n *Node) changeServer(method string, change func(ownServer) error) error {
	n.requireProxy(method)
	server, isOwn := n.server.(ownServer)
	if !isOwn {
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
