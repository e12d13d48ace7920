// Package redlocktest gives tests a Locker, and Redis masters that can be broken
// on demand. They take a few milliseconds, need nothing installed and end with
// the test.
//
//	func TestMyJob(t *testing.T) {
//		locker := redlocktest.NewLocker(t)
//		...
//		redlocktest.Lose(t, locker, "orders/42") // the job must stop now
//	}
//
// A program that makes its own Locker needs no change for its tests. It works on a
// plain miniredis, and on a real server at once after [BootstrapThrowAway].
//
// # Fleets
//
// A [Fleet] is a number of independent masters, on which several Lockers can compete:
//
//	fleet := redlocktest.New(t, 5)
//	locker := fleet.Locker(t)
//	rival := fleet.Locker(t)
//	fleet.Node(0).Kill() // a minority may fail
//
// The same fleet comes in four kinds, with one set of methods:
//
//	New(t, 5)                          embedded nodes behind TCP ports
//	New(t, 5, Piped())                 embedded nodes without sockets, for testing/synctest
//	New(t, 5, Processes())             real redis-server processes
//	New(t, 5, Processes(), Proxied())  the same, with Delay and Cut
//
// Every kind of node can be killed, restarted with or without its data, and
// paused. Except for processes without Proxied, each node sits behind a proxy
// that can delay its traffic (Delay), discard it in both directions or in one
// (Cut, CutIn, CutOut), and end its connections (ResetConnections,
// CloseConnections). Such a node can also fail over behind its address (Replicate,
// Demote, Promote), and reject the credentials of its clients (RejectLogins). A
// process can lose power (PowerLoss), which discards what Redis had not fsynced.
// With Faketime or ClockRate, the clock of a process can be wrong (SetClock).
//
// With the option Tapped, Node.Tap lets a function of the test see each command
// between the clients and the node. The function can delay, swallow or tear the
// command or its reply, or kill the node between the execution and the reply.
//
// # A Redis Cluster
//
// [NewCluster] starts a real Redis Cluster in about two seconds. It needs
// redis-server 7.0 or later, or Valkey under that name.
//
//	cluster := redlocktest.NewCluster(t, 3, redlocktest.ClusterReplicas(1))
//	locker, err := redlock.Open([]string{cluster.URL()})
//	...
//	cluster.MasterOf(2730).Kill() // its replica takes over
//
// A [ClusterServer] can be killed, restarted and paused like a node, and with
// Proxied or Tapped it has the network faults and the tap too. Beyond that:
//
//	server.CutBus()               clients reach the server, the other servers do not
//	replica.CutReplication()      the replica falls behind its master
//	replica.Failover()            a planned failover, which loses no write
//	replica.ForceFailover()       a failover that does not ask the master
//	cluster.MoveSlot(slot, to)    a hash slot moves, key by key
//	cluster.BeginMove(slot, to)   the same in single steps, which can be called off
//	cluster.AwaitHealthy()        waits until the cluster has recovered
//
// # How faithful it is
//
// An embedded node is a miniredis whose TTLs follow the clock, and which answers
// INFO as Redis 7.0 does for the fields that identify a node. For what a lock
// needs, commands and Lua scripts have the same outcome as on Redis. These are
// the differences:
//
//   - An embedded node does not replicate, limit memory or know ACLs. SYNC only
//     gives it a new master_replid, and only Demote makes it a replica.
//   - Inside MULTI, INFO is answered at once instead of being queued.
//   - CONFIG supports only SET, for maxmemory (in bytes) and maxmemory-policy. A
//     limit of 1 makes the node evict, once, every key that the policy allows.
//   - Lua formats 1.7e15 as 1700000000000000 where Redis writes 1.7e+15, and
//     accepts some scripts that Redis refuses.
//
// So confirm on real nodes what passes on embedded ones.
//
// The network faults apply to connections, not to packets. Opening a connection
// is never slowed down, lost bytes are not retransmitted, and a killed node
// resets its connections even during a Cut. The documentation of each method
// says how it differs from the real fault.
//
// # In a synctest bubble
//
// Create the fleet inside the bubble with Piped, use Fleet.Locker, Fleet.Clients
// or Node.Client (URLs would open sockets), and time is the bubble's: a Delay of
// 5 ms makes a round trip of exactly 10 ms, and a key expires when the bubble
// has slept long enough.
//
// With -race, give the tests one processor (go test -race -cpu 1): Go's race
// detector may crash when timers of a bubble run on two (as of Go 1.26, compare
// golang/go#78156).
package redlocktest
