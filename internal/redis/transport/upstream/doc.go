// Package upstream decides which server votes for a node. It knows no queue, batch or worker.
//
// Every new connection begins with a handshake (connect.go). It checks that the server is fit for locks, and
// starts the quarantine of a server that has lost its data (guard.go, R9). The handshake also
// binds the server to this node, so that no server votes twice (conn.go, address.go, R8). A monitor
// repeats the checks that can change on an open connection (monitor.go). If the node is a hash slot of a
// cluster, the handshake also checks that the server is that slot's master (slot.go, R18). With best effort it
// mainly finds out whether all keys are on one server (placement.go, R20).
//
// It shares the mutex of its node, because a new server and the end of the old connection must be one step (R8).
package upstream
