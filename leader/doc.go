// Package leader elects one of several processes. A process leads for as long as it holds
// a lock.
//
//	election := leader.New(locker, "leader/indexer", hostname)
//	err := election.RunGracefully(ctx, leader.Callbacks{
//		OnStartedLeading: func(ctx context.Context, term *leader.Term) {
//			index(ctx, term.Token()) // ctx ends when it leads no more
//		},
//		OnStoppedLeading: func() { log.Print("leads no more") },
//		OnNewLeader:      func(who string) { log.Print(who, " leads") },
//	})
//
// Every process calls [Election.RunGracefully] with the same office, and with an identity of its
// own. One process leads, and the others wait. A leader that resigns hands the office
// over to the next one in a single round trip. If a leader dies, the next one follows
// when the TTL has passed ([redlock.WithTTL]).
//
// To shut down, cancel ctx on SIGTERM, and close the Locker after RunGracefully has returned.
// The leader keeps its lock until OnStartedLeading returns. [Election.Run] instead resigns
// within one TTL, even if the callback is still running.
//
// If you do not want callbacks, call [Election.Campaign]. It returns a [Term], which you
// end with [Term.Resign]. [Election.Leader] returns the present leader, and
// [Election.Observe] reports each change.
//
// # Two leaders
//
// No two terms overlap, under the conditions that package redlock lists. But a leader may
// be suspended, by its machine or its operating system. When it wakes, it may write
// before it notices that another process leads. So send [Term.Token] with each write. It
// is greater than that of every earlier term, so the store can refuse a write with a
// smaller token than it has seen. [FenceSQL], [FencePgx] and [FenceRedis] do that, in the same step
// as the write.
package leader
