// Package multilock acquires several locks as a unit: either all of them are acquired, or none are.
//
// A [Set] lists the locks to acquire, which may belong to one or several Lockers. Locking the Set returns a multi-lock,
// represented by [Lock]:
//
//	set := multilock.New(locker, "account/1", "account/2")
//	lock, err := set.Lock(ctx)
//	if err != nil {
//		return err // no locks are held
//	}
//	defer lock.Unlock(ctx)
//
//	return transfer(lock.Context()) // cancelled if any of the locks is lost
//
// # Using a single Locker
//
// [New] creates a Set of up to 100 locks that are acquired in a single step. Each node receives one request and grants
// either all of the locks or none. The multi-lock is acquired once a majority of the nodes have granted the request.
//
// Each member is a [redlock.Lock] with its own value, available through [Lock.Locks]. All members share one fencing
// token, which is greater than the token of every earlier lock with any of their names.
//
// # Lost locks
//
// If any member is lost, the entire multi-lock is lost. This happens when the earliest deadline among the members
// passes (see [Lock.Until]), or when too few nodes still store a member's value. [Lock.Context] is then cancelled with
// cause [redlock.ErrLost], and the other members are also marked as lost. Their keys remain on the nodes until Unlock
// is called or their own deadlines pass, because the application may be relying on those deadlines.
//
// # Deadlocks
//
// A multi-lock does not hold any locks while it waits, so overlapping multi-locks cannot deadlock, regardless of the
// order in which their names are listed. A deadlock is still possible if you acquire another lock while holding a
// multi-lock, or a multi-lock while holding another lock.
//
// # Waiting
//
// A waiting multi-lock joins the queue for each of its locks. While some of them are held by other clients, it briefly
// reserves the available locks so that later callers cannot acquire them. The reservation lasts at most 0.4 s plus a
// few round trips, regardless of how many multi-locks are waiting. The multi-lock then drops the reservation and waits
// for the held locks to be released. As a result, a lock that is held for a long time delays only the callers that need
// it.
//
// If other clients keep acquiring the required locks in turn and holding them for long periods, the multi-lock makes
// progressively longer reservations, up to the Locker's TTL. It can be starved by clients that hold their locks for
// longer than that.
//
// Use [redlock.Fair] to prevent this starvation. A fair multi-lock initially reserves the available locks for the
// Locker's TTL or 10 s, whichever is shorter, and quadruples the duration with each subsequent reservation. The
// reservation blocks other callers until it expires, including a caller that already holds one lock in the set and
// requests another.
//
// # Using multiple Lockers
//
// [Join] creates a Set that spans several Lockers. The locks are acquired one Locker at a time, and the multi-lock
// queues on only one Locker at a time, starting with the first. If a lock on another Locker is unavailable, the
// multi-lock releases everything it has acquired and retries after a delay. After at most four attempts, it queues on
// the Locker whose lock was unavailable, without reserving the other locks in the set. The multi-lock can be starved if
// its locks on two different Lockers always have other waiters.
//
// Lockers are ordered by the names of their nodes, not by the order of the arguments. All processes use the same order
// as long as they use the same node names; see [redlock.WithNodeNames].
//
// With [redlock.FailOnNoQuorum], a multi-lock that is waiting for a held lock detects an outage only on the Locker for
// that lock.
package multilock
