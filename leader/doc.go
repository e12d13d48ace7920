// Package leader implements leader election on top of a distributed lock. A process is the leader for as long as it
// holds the lock.
//
//	election := leader.New(locker, "leader/indexer", hostname)
//	err := election.RunGracefully(ctx, leader.Callbacks{
//		OnStartedLeading: func(ctx context.Context, term *leader.Term) {
//			index(ctx, term.Token()) // ctx is cancelled when leadership ends
//		},
//		OnStoppedLeading: func() { log.Print("no longer the leader") },
//		OnNewLeader:      func(identity string) { log.Print("new leader: ", identity) },
//	})
//
// Each process creates an Election with the same lock name and a unique identity, and calls [Election.RunGracefully].
// One process becomes the leader while the others wait. When the leader resigns, the next candidate takes over within two
// round trips. If the leader crashes, the next candidate takes over once the TTL expires (see
// [redlock.WithTTL]).
//
// To shut down, cancel ctx on SIGTERM and close the Locker after RunGracefully returns. The leader keeps its lock until
// OnStartedLeading and OnStoppedLeading have returned.
//
// To run an election without callbacks, use [Election.Campaign], which returns a [Term], and call [Term.Resign] to step
// down. [Election.Leader] returns the current leader, and [Election.Observe] reports leadership changes.
//
// # Fencing stale leaders
//
// Leadership terms never overlap under the library's [assumptions]. However, a leader may be suspended by its machine
// or operating system, and then perform a write after resuming, before it detects that it has been replaced. To protect
// against this, include the fencing token from [Term.Token] in every write. Under the same assumptions, tokens increase
// with each term, so the data store can reject a write whose token is lower than the highest it has seen.
//
// For a SQL database, pass the Term to package [github.com/quorumlock/redlock/fence]. For data in Redis, use
// [FenceRedis].
//
// [assumptions]: https://github.com/quorumlock/redlock/blob/main/docs/safety.md#assumptions
package leader
