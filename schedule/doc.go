// Package schedule runs a recurring job on one of several hosts. Every host calls [Run] with the same name and
// schedule:
//
//	err := schedule.Run(ctx, locker, "interest", schedule.Every(time.Hour),
//		func(ctx context.Context, run schedule.Occurrence) error {
//			return fences.Tx(ctx, run.Lock, payInterestFor(run.Due))
//		})
//
// # Guarantees
//
// Each due time starts at most once, however late a host is. A host records the due time on the nodes before it starts
// the job. A run that fails, or whose host crashes after recording it, is not repeated.
//
// Runs of a job do not overlap, because each run holds the lock with the job's name. As with any lock, the job must stop
// when its context is cancelled, and needs fencing tokens to protect its writes if its host is suspended.
//
// A run is skipped if the previous run is still busy. Otherwise it waits for a quorum and for the lock, for example
// during a quarantine or after a host has crashed. This start window lasts for half the time until the next due time,
// but at least one minute and at most one hour.
//
// Run does not catch up on runs that were due while no host was running, and does not log them. However, a host that
// has just started also tries a run that was due up to 10 s ago, or a sixth of the interval if that is less. This
// prevents a run from being missed between an old host and its replacement.
//
// # Assumptions
//
// A record is a [redlock.MinHold] that ends five minutes after the start window, so the hosts' clocks must agree to
// within four minutes. A late host can repeat a run if every node that it reaches has lost the record. This is possible
// if the only Redis server restarts without persistence between two hosts' attempts, or if several nodes lose their
// data before a running client has copied the record back. If that risk is unacceptable, also store [Occurrence.Due]
// under a unique key in your database.
//
// # Logging
//
// Each of these messages has the attributes "job", "due" and "cause":
//
//   - "scheduled run failed" (Error): the job returned an error, panicked, hung or lost its lock.
//   - "scheduled run skipped" (Warn): the previous run was still busy, or the lock stayed held. One host logs this.
//   - "scheduled run may have been skipped" (Warn): this host could not start the run, and found no record that another
//     host did. After a long suspension, one message covers all due times up to the attribute "until".
//   - "scheduled run left to another client" (Info): a client that does not use this package held the job's lock.
//
// # Other clients of the lock
//
// A job excludes any client that acquires the lock with the same name. Each run keeps that lock for at least a third of
// the shortest interval, or one minute if that is less. You can therefore replace [redlock.Locker.TryDo] with such a
// [redlock.MinHold] in one rolling deployment. Those clients neither read nor write records, so a host that is later
// than the hold can still repeat a run until all of them are replaced.
//
// Stop a scheduler that has no such hold at least 10 s after a due time, and before the first host calls Run.
package schedule
