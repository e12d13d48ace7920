// Package chaos tests distributed locks by fault injection. Clients acquire and release locks while nodes crash, stall,
// lose data or become partitioned. Their operations are recorded in a history, which is then checked for violations of
// the lock's guarantees.
//
// # Getting started
//
//   - [Attack] tests this library on your own fleet, with your own options.
//   - [Judge] tests another lock implementation.
//   - [Run] and [RunInTest] test this library on nodes that the suite provides. Programs that use either function must
//     call [Main] first.
//   - [Replay] reruns a saved fault plan, and [Recheck] checks a saved history.
//
// These functions do not return an error when they find a violation. Call [Found.Err] to find out whether a run passed.
//
// # Concepts
//
// A fault plan ([fault.Plan]) describes the nodes, workload and faults of a single test, and is usually generated from
// a seed. Each fault starts either at a fixed time or when a request reaches a failpoint ([fault.Point]). A run
// executes one or more plans in a test environment called a [Tier].
//
// While clients hold a lock, they read and write a shared resource called the store. To pass, a run must also meet its
// coverage minimums (Config.Floors), such as a minimum number of acquisitions.
//
// # Properties
//
// The checkers verify four properties:
//
//   - C1, mutual exclusion: conflicting holders never rely on a lock at the same time.
//   - C2, fencing: with fencing tokens, the store never accepts a stale access or loses an update.
//   - C3, liveness: a free lock is granted promptly and in order.
//   - C4, server load: the number of scripts that a node runs is bounded by the number of calls and the elapsed time.
//
// C1 is not required to hold for plans that violate its assumptions, such as plans with a clock jump.
package chaos
