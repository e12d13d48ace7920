// Package redlocktest provides Lockers and Redis servers with fault injection for use in tests. The default embedded
// servers start in a few milliseconds, require no installation, and shut down when the test finishes.
//
//	func TestMyJob(t *testing.T) {
//		locker := redlocktest.NewLocker(t)
//		...
//		redlocktest.Lose(t, locker, "orders/42") // the job must stop now
//	}
//
// An application that creates its own Locker can be tested without changes. Its Locker works with plain miniredis, and
// can acquire locks on a real test server immediately after a call to [BootstrapThrowAway].
//
// # Fleets
//
// A [Fleet] is a set of independent masters on which multiple Lockers can compete for locks:
//
//	fleet := redlocktest.New(t, 5)
//	locker := fleet.Locker(t)
//	other := fleet.Locker(t)
//	fleet.Node(0).Kill() // locks tolerate the failure of a minority of nodes
//
// There are four kinds of fleet, all with the same API:
//
//	New(t, 5)                          embedded nodes listening on TCP ports
//	New(t, 5, Piped())                 embedded nodes without sockets, for testing/synctest
//	New(t, 5, Processes())             real redis-server processes
//	New(t, 5, Processes(), Proxied())  real processes with network faults such as Delay and Cut
//
// # Fault injection
//
// Any node can be killed, paused, and restarted with or without its data. Embedded nodes and Proxied processes run
// behind a proxy and also support:
//
//   - network latency (Delay)
//   - two-way and one-way network partitions (Cut, CutIn, CutOut)
//   - dropped connections (ResetConnections, CloseConnections)
//   - failover behind a single address (Replicate, Demote, Promote)
//   - authentication failures (RejectLogins)
//
// Real processes support simulated power loss (PowerLoss), which discards data that Redis has not fsynced. With the
// Faketime or ClockRate option, they also support clock skew (SetClock).
//
// With the Tapped option, [Node.Tap] installs a tap: a callback that intercepts each command that clients send to the
// node. The tap can delay, drop or truncate a command or its reply, or kill the node after it executes a command but
// before the reply is delivered.
//
// # Redis Cluster
//
// [NewCluster] starts a real Redis Cluster in about two seconds. It requires redis-server 7.0 or later, or Valkey
// installed as redis-server.
//
//	cluster := redlocktest.NewCluster(t, 3, redlocktest.ClusterReplicas(1))
//	locker, err := redlock.Open([]string{cluster.URL()})
//	...
//	cluster.MasterOf(2730).Kill() // its replica takes over
//
// Like a node, a [ClusterServer] can be killed, restarted and paused, and the Proxied and Tapped options enable network
// faults and taps. The following operations are specific to clusters:
//
//	server.CutBus()               partitions the server from other servers, but not from clients
//	replica.CutReplication()      stops replication, so the replica falls behind its master
//	replica.Failover()            performs a planned failover without losing writes
//	replica.ForceFailover()       performs a failover without contacting the master
//	cluster.MoveSlot(slot, to)    migrates a hash slot one key at a time
//	cluster.BeginMove(slot, to)   starts a step-by-step migration that can be aborted
//	cluster.AwaitHealthy()        waits until the cluster has recovered
//
// # Using testing/synctest
//
// Create the fleet inside the synctest bubble with the Piped option. Connect through Fleet.Locker, Fleet.Clients or
// Node.Client, because connecting by URL would open sockets. The fleet then uses the bubble's fake clock: a Delay of
// 5 ms results in a round trip of exactly 10 ms, and keys expire as the fake clock advances.
//
// # Limitations
//
// An embedded node is a miniredis server. Its keys expire automatically, and INFO reports the same identity fields as
// Redis 7.0. The commands and Lua scripts needed for locking produce the same results as on Redis. However, because of
// the following differences, tests that pass on embedded nodes should also be run against real servers:
//
//   - Replication, memory limits and ACLs are not implemented. SYNC only assigns a new master_replid, and the node
//     becomes a replica only through Demote.
//   - Inside MULTI, INFO is executed immediately instead of being queued.
//   - CONFIG supports only SET, for maxmemory (in bytes) and maxmemory-policy. Setting maxmemory to 1 triggers a
//     one-time eviction of every key that is eligible under the policy.
//   - Lua formats 1.7e15 as 1700000000000000, whereas Redis produces 1.7e+15. Some scripts that Redis rejects are
//     accepted.
//
// Network faults are applied to connections rather than packets. Connection setup is never delayed, dropped bytes are
// not retransmitted, and a killed node resets its connections even during a Cut. Each method documents how it differs
// from the real fault.
package redlocktest
