// Package chaos tests locks under faults. Clients take locks while nodes crash, stall, lose data or are cut off. The
// clients record a history, and checkers then search it for broken promises.
//
// # Where to start
//
//   - [Attack] tests this library on your own fleet, with your own options.
//   - [Judge] tests the lock of another library.
//   - [Run] and [RunInTest] test this library on nodes that the suite provides. A program that uses them must call
//     [Main] first.
//   - [Replay] plays a saved plan again, and [Recheck] checks a saved history again.
//
// A violation is not returned as the error of these functions. Call [Found.Err] for the verdict of a run.
//
// # Terms
//
// A plan ([fault.Plan]) describes the nodes, the workload and the faults of one experiment, and is usually drawn from
// a seed. A fault begins at a fixed time, or at a point ([fault.Point]) that a request reaches. A run plays one or more
// plans on a [Tier]. A floor is the minimum count of some event, such as acquired locks, that a run needs to pass. The
// store is the resource that clients read and write while they hold a lock.
//
// The checkers test four claims:
//
//   - C1: conflicting holders never rely on a lock at the same time.
//   - C2: with fencing tokens, the store accepts no stale access and loses no update.
//   - C3: a free name is granted in time and in turn.
//   - C4: the number of scripts that a node runs is bounded by the number of acquisitions and by time.
//
// C1 is not claimed for a plan that breaks its assumptions, for example with a clock jump.
package chaos
