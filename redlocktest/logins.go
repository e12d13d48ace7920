package redlocktest

// RejectLogins invalidates the credentials of all clients, simulating an expired authentication token or a rotated
// password. Existing client connections are closed. New connections receive WRONGPASS if they send a password, and
// NOAUTH otherwise. This state lasts until AcceptLogins or Promote is called, or the node restarts.
//
// For a real process, RejectLogins changes the password of the "default" user with ACL SETUSER. [Node.Client] keeps its
// existing connections but cannot open new ones.
//
// RejectLogins and AcceptLogins resume a paused node, and have no effect on a node that is down. They return an error
// for a node created by [Before], and panic for a real process without the Proxied option.
func (n *Node) RejectLogins() error {
	return n.changeServer("RejectLogins", func(server managedServer) error {
		if !n.Running() {
			return nil
		}
		defer n.CloseConnections()
		return server.RejectLogins()
	})
}

// AcceptLogins undoes RejectLogins and closes any client connections opened in the meantime.
func (n *Node) AcceptLogins() error {
	return n.changeServer("AcceptLogins", func(server managedServer) error {
		if !n.Running() {
			return nil
		}
		defer n.CloseConnections()
		return server.AcceptLogins()
	})
}
