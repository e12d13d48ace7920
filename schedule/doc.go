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
// the job. A run is not repeated if it fails, if a shutdown cancels it, or if its host crashes once any node has the record.
//
// Runs of a job do not overlap, because each run holds the lock with the job's name. As with any lock, the job must stop
// when its context is cancelled (see [WithTimeout]), and needs fencing tokens if its host can be suspended.
//
// A run is skipped if the previous run is still busy. Otherwise it waits for a quorum and for the lock, for example
// during a quarantine or after a host has crashed. This start window lasts for half the time until the next due time,
// but at least one minute and at most one hour.
//
// Run neither starts nor logs the runs that were due while no host was running. To cover the gap in a deployment, a new
// host also starts a run that was due up to 10 s earlier. This limit is at most a sixth of the shortest interval,
// and is zero if the nodes are in quarantine.
//
// Up to 3 s before each due time, one host is chosen to go first, and the others stand by. If a quarantine begins after
// that choice, the others do not start the run, because the nodes may have lost its record. If the first host then shuts
// down, or was waiting for the lock, the run is skipped and logged.
//
// # Assumptions
//
// A record is a [redlock.MinHold] that ends five minutes after the start window, so the hosts' clocks must agree to
// within four minutes. The nodes must also keep the record: if a majority no longer has it, a host that was suspended or
// disconnected, or whose clock is behind, can repeat the run. A single Redis loses its records when it restarts without
// persistence, whereas several nodes keep them through a rolling restart. In best-effort mode, a restart within 10 s
// after a due time can make any host repeat the run. To rule out these cases, store [Occurrence.Due] under a unique key
// in your database.
//
// # Logging
//
// Each of these messages has the attributes "job", "due" and "cause":
//
//   - "scheduled run failed" (Error): the job returned an error, panicked, timed out or lost its lock.
//   - "scheduled run skipped" (Warn): the previous run was still busy.
//   - "scheduled run may have been skipped" (Warn): this host could not start the run, and found no record that another
//     host did. Each host that an outage affects logs this message. After a long suspension, one message covers all due
//     times up to the attribute "until".
//   - "scheduled run left to another client" (Info): a client that does not use this package held the job's lock.
//
// # Switching from another scheduler
//
// Each run keeps the job's lock for a third of the shortest interval, or one minute if that is less. Hosts that call
// [redlock.Locker.TryDo] with the same name and a MinHold of that length can therefore be replaced in one rolling
// deployment. They write no records, so until all are replaced, a host that is late or disconnected for longer than
// the hold can repeat a run.
//
// Other schedulers, such as one that runs on a leader, are not excluded. Stop them before the first host calls Run, and
// leave 10 s between their last due time and that call.
package schedule
