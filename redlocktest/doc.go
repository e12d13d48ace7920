// Package redlocktest starts independent Redis masters for tests and breaks
// them on demand: five of them take a few milliseconds, need nothing installed
// and end with the test.
//
//	func TestMyJob(t *testing.T) {
//		fleet := redlocktest.New(t, 5)
//		locker, err := redlock.New(fleet.Clients())
//		...
//		err = locker.Bootstrap(t.Context()) // new nodes vote at once, and not after 10 s
//		...
//		fleet.Node(0).Kill() // a minority may fail
//	}
//
// The same fleet comes in four kinds, with one set of methods:
//
//	New(t, 5)                          embedded nodes behind TCP ports
//	New(t, 5, Piped())                 embedded nodes without sockets, for testing/synctest
//	New(t, 5, Processes())             real redis-server processes
//	New(t, 5, Processes(), Proxied())  the same, with Delay and Cut
//
// Every kind can be killed, restarted with or without its data, and paused. All
// but bare processes have a network that can be slow (Delay), cut in both
// directions or in one (Cut, CutIn, CutOut), and lose its connections
// (ResetConnections). A process can lose power (PowerLoss), which takes what
// Redis had not fsynced, and with Faketime or ClockRate its clock can be wrong
// (SetClock).
//
// With Tapped beside any of them, Node.Tap puts a function of the test between
// clients and node, command by command: it can delay, swallow or tear a command
// or its reply, or kill the node after the execution and before the reply.
//
// # How faithful it is
//
// An embedded node is miniredis with time-to-lives that follow the clock, INFO
// answered as Redis 7.0 does for the fields that identify a node, and a network
// link before it. It executes commands and Lua scripts with the same outcome as
// Redis for what a lock needs; it does not replicate (SYNC only gives it a new
// master_replid), limit memory or know ACLs, and inside MULTI it answers INFO at
// once instead of queueing it. Of CONFIG it knows SET for maxmemory, in bytes, and
// for maxmemory-policy: a limit of 1 makes it evict, once, every key that the policy
// allows. Its Lua writes 1.7e15 as
// 1700000000000000 where Redis writes 1.7e+15, and accepts some scripts that
// Redis refuses. What passes on embedded nodes should run on real ones too before
// it is believed.
//
// The faults work on connections, not on packets: opening a connection is never
// slowed down, lost bytes are not sent again, and a killed node resets its
// connections even across a Cut. Each method says where it differs from the
// real thing.
//
// # In a synctest bubble
//
// Create the fleet inside the bubble with Piped, use Fleet.Clients or
// Node.Client (URLs would open sockets), and time is the bubble's: a Delay of
// 5 ms makes a round trip of exactly 10 ms, and a key expires when the bubble
// has slept long enough.
//
// With -race, give the tests one processor (go test -race -cpu 1): Go's race
// detector may crash when timers of a bubble run on two (as of Go 1.26, compare
// golang/go#78156).
package redlocktest
