// Package redlock provides distributed locks on one Redis or Valkey server, or on a majority of
// several (the Redlock algorithm). Give it the go-redis client that your program has:
//
//	locker, err := redlock.NewUniversal(client)
//	if err != nil {
//		return err
//	}
//	defer locker.Close()
//	return locker.Do(ctx, "orders/42", func(ctx context.Context, k *redlock.Lock) error {
//		return ship(ctx, k.Token()) // ctx ends when the lock is lost
//	})
//
// The first lock on a server takes 10 s or more, because a new server looks like one that has just lost its
// locks: see "Restarts". If locks only save duplicate work, [WithBestEffort] skips that wait, and takes
// any server that redsync can use.
//
// Each master that votes on locks is a node. In a round, a call asks all nodes at once.
//
// # Which constructor to use
//
// A program needs one [Locker] for each set of nodes, and closes it when it is done.
//
//   - [NewUniversal] takes the one go-redis client that a program has, of whatever kind.
//   - [New] takes a go-redis client for each of several independent masters.
//   - [Open] takes URLs and makes the clients itself, also for Sentinel or a cluster.
//   - [NewCluster] takes one go-redis ClusterClient, some of whose hash slots become the nodes (voters).
//   - [NewClients] takes clients of another library. The modules rueidis and valkey of this
//     repository make them.
//   - [NewNodes] takes your own implementations of [node.Node], such as simulated ones.
//   - Package [github.com/quorumlock/redlock/groups] spreads names over several sets of nodes.
//
// # Kinds of locks
//
// An exclusive lock, a shared lock and a permit are each held as a [Lock]. [Locker.Do], [Locker.RDo]
// and [Semaphore.Do] hold one while a function runs.
//
//   - An exclusive lock has one holder. [Locker.Lock] waits for it, and [Locker.TryLock] does not.
//   - A shared lock has any number of readers and no writer: [Locker.RLock]. [Lock.Downgrade] turns
//     an exclusive lock into a shared one.
//   - A [Semaphore] has a limited number of permits.
//   - Package [github.com/quorumlock/redlock/multilock] takes several names or permits at once.
//   - Package [github.com/quorumlock/redlock/leader] elects a leader.
//
// A [LockOption] applies to one lock. A [Lease] has a fixed length and is not renewed. [Reentrant] lets
// a holder lock the same name again. [MinHold] keeps a name taken after a short job, and [MaxHold] ends
// the renewal during a long job. [Lock.Detach] and [Locker.Resume] pass a lock on to another process.
// [Locker.Extend] and [Locker.Release] need only its name and value.
//
// # Waiting
//
// A call that has to wait joins a queue on the nodes, and is woken or handed the lock when its turn
// comes. Its ctx and the option [Wait] limit the time. A newcomer may overtake the queue until the
// first waiter has waited for 50 ms. Calls with [Fair] are served in the order of their arrival.
//
// The queue needs pub/sub. Without it, as for a Redis user who may not subscribe, calls retry after a
// back-off ([WithRetry]) and are served in no order.
//
// # Errors
//
// Match errors with errors.Is, since most are joined with their reasons.
//
//   - [ErrHeld]: another client has the lock. Try again later.
//   - [ErrNoQuorum]: too few nodes answered. A [NodeError] for each failed node says why.
//   - [ErrOverloaded]: the Locker takes no new locks while its renewals are late. Try again later,
//     or hold fewer locks. The error also matches ErrNoQuorum or ErrHeld.
//   - [ErrLost]: a held lock is not valid any more, and another client may have it. Stop the work.
//   - [ErrReleased]: the lock has been released already.
//   - [ErrNotHeld]: the *Lock is nil or zero.
//   - [ErrConfig] and [ErrDuplicateNode]: an option, a name or the list of nodes must be corrected.
//   - [ErrClosed]: the Locker was closed.
//   - [ErrUnreleased]: [Locker.Close] or [Locker.Shutdown] has left names taken.
//
// A call that gives up because its ctx has ended returns an error that matches ctx.Err().
//
// # What a lock means
//
// A lock is valid until [Lock.Until]. It renews itself about every third of its TTL, unless it
// is a [Lease]. Each renewal that a majority confirms moves Until. The [Lock.Context]
// ends with [ErrLost] at Until at the latest, whatever the network does.
//
// A [Lock] that is no longer referenced ends. Keep it with defer k.Unlock(ctx), or use [Locker.Do].
//
// No two holders overlap, as long as
//
//   - the clocks of nodes and holders run at about the same rate ([WithDrift]), and
//     the wall clock of a node does not jump while a lock is held;
//   - every client lists the same nodes, with the same databases;
//   - a node that evicts keys says so in INFO, and has had its eviction policy for
//     two seconds;
//   - a holder stops at Until;
//   - nobody calls [Locker.ForceUnlock] while a lock is held.
//
// # Restarts
//
// A node may forget locks when it restarts, is flushed, or is replaced by its replica.
// Such a node has no vote for 10 s, so that the locks that it forgot have expired. The
// nodes enforce this quarantine for every client. A new set of nodes, or fleet, begins in
// quarantine too, unless an operator calls [Locker.Bootstrap].
//
// Longer locks are copied to the node from the others before it votes again. So they survive
// any number of restarts, as long as one node that has them keeps them. If none does, another
// client can get the name after the quarantine, and a holder that is connected loses its lock
// before that. To make the quarantine cover longer locks instead, see [Locker.SetMaxTTL].
//
// # Tokens
//
// A process may be suspended just after it has checked its lock. When it wakes, the lock
// may be lost, and the process still writes. No lock can prevent that, but the store can
// refuse the write. Each lock has a fencing token, [Lock.Token], which is greater than
// the token of every earlier lock on its name. Send the token with each write, and let
// the store refuse a token below the largest that it has seen.
//
// # Web frameworks
//
// The library copies the strings and slices that it keeps, so a name may come from a buffer that Fiber or fasthttp
// reuses.
//
// Frameworks also reuse their contexts. If a lock outlives its request, take it with c.Request.Context() in Gin, and
// with c.UserContext() in Fiber 2. The library itself reads no ctx after its call. But [Lock.Context], the ctx that Do
// gives to its function, and the ctx of an [Event] look their values up in the ctx that took the lock. So any later use
// of them may read that ctx, even lock.Unlock(lock.Context()).
//
// # More
//
// The pages at https://github.com/quorumlock/redlock/tree/main/docs say what each error
// means, which servers can be nodes, and how to run them.
package redlock
