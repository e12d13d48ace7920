// Package multilock locks several names, all or none. The names may belong to several
// Lockers.
//
//	set := multilock.New(locker, "account/1", "account/2")
//	k, err := set.Lock(ctx)
//	if err != nil {
//		return err // nothing is held
//	}
//	defer k.Unlock(ctx)
//	return transfer(k.Context()) // ends when any of the names is lost
//
// # Names of one Locker
//
// All names are taken in one step. Each node gets one request for all of them, and takes
// all or none. The set is held when a majority of the nodes took it. It may have up to
// 100 names. Each name becomes a [redlock.Lock] with its own value, see [Lock.Locks]. All
// share one fencing token, which is greater than that of every earlier lock on any of the
// names.
//
// # Names of several Lockers
//
// [Join] takes the names of one Locker after those of another. It queues for the names of
// one Locker at a time, beginning with the first. If a name of another is not free, it releases
// everything and begins again after a pause. After at most four such attempts it waits at the
// Locker that refused it, and leaves its other names alone. It may never be served while others
// always wait for its names at two of the Lockers.
//
// While a set with [redlock.FailOnNoQuorum] waits for a holder, it notices an outage only at
// the Locker of that name.
//
// The order of the Lockers comes from the names of their nodes, not from the order of the
// arguments. It is the same in all processes if they use the same names for the nodes,
// see [redlock.WithNodeNames].
//
// # Deadlock
//
// A set holds nothing while it waits. So sets that overlap cannot deadlock, in whatever
// order their names are listed. This does not hold if you take another lock while you
// hold a set, or a set while you hold another lock.
//
// # Waiting
//
// A set stands in the queues of all its names. While it waits for one of them, it keeps the
// free ones from later callers only briefly: for at most 0.4 s and a few round trips, however
// many sets wait. Then it gives way until its other names are released. So a name that stays
// held delays only those who need it.
//
// If clients with long holds keep taking its names in turns, a set keeps the free ones for
// longer each time, up to the Locker's TTL. So it may wait for ever behind longer holds.
//
// A set with [redlock.Fair] outlasts any holder. It keeps its free names for the Locker's TTL or
// 10 s, whichever is less, and four times as long each further time. A program that holds one
// of the names and asks for another waits for that long too.
//
// # Loss
//
// If one name is lost, the whole set is lost. That happens at the earliest [Lock.Until]
// of its members, or when too few nodes have the value of one name. The [Lock.Context] of
// the set then ends with [redlock.ErrLost], and the other names are lost too. They stay
// locked until Unlock, or else until their Until, since the program may have read that time.
package multilock
