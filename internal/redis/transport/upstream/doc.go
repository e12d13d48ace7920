// Package upstream connects a node to its Redis server, and decides whether that server may vote on locks.
//
// A node is a configured address, and the server behind it can restart, fail over, or turn out to belong to another
// node. This package detects such changes. Package transport, its only user, queues and sends the requests. Labels such
// as R8 refer to the rules in docs/internals/rules.md.
//
// # Types
//
//   - [Server] represents whichever Redis server the node's address currently leads to. It opens connections and
//     subscriptions, and inspects replies for signs that the server has changed or lost data.
//   - [Facts] is the part of a Server's state that can be used without locking: the effective configuration, and what
//     handshakes and replies have revealed.
//   - [Conn] is a connection that a Server has accepted. It rejects results that come from a different server.
//   - [Transport] is implemented by the node. A Server uses it to send requests and to have the connection replaced.
//
// # Checks
//
// A new connection begins with a handshake (handshake.go). It checks that the server is suitable for locks, and starts
// the quarantine of a server that has lost its data (guard.go, R9). It also binds the server to this node, so that no
// server votes twice (conn.go, address.go, R8). If the node is a hash slot of a cluster, the handshake checks that the
// server is the master of that slot (slot.go, R18). With best effort, it mainly finds out whether all keys are on one
// server (placement.go, R20). A periodic check covers whatever can change while a connection is open (monitor.go).
//
// # Locking
//
// A Server borrows the mutex of its node, [Options.Mutex], instead of having its own. When a handshake reaches a new
// server, recording that server and retiring the node's old connection must be one atomic step. Otherwise a test
// message sent over the old connection could verify a subscription to the old server, whose messages would then count
// as votes of the new one (subscription.go, R8).
//
// Methods whose names end in Locked require the mutex. Other methods of Server may acquire it, unless their comments
// say otherwise. Methods of Facts and Conn do not use it.
package upstream
