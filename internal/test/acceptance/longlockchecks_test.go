package acceptance_test

// How the holder of a long lock learns that the nodes have lost it, and keeps it if they have not (R19).

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
)

// clientOfFirst makes a Locker of the first nodes, with the default quarantine of 10 s.
func (t *bed) clientOfFirst(size int, opts ...redlock.Option) *redlock.Locker {
	return t.lockerOf(t.Clients()[:size], 10*time.Second, opts...)
}

// leaseOnBareMajority takes a lease of an hour that only the first majority of size nodes has.
func (t *bed) leaseOnBareMajority(l *redlock.Locker, size int) *redlock.Lock {
	others := t.Nodes()[size/2+1 : size]
	t.doAll(others, "SET", "lock:a", "stranger")
	k := t.try(l, "lock:a", redlock.Lease(time.Hour))
	time.Sleep(3 * time.Second) // The node timeout has passed by then, so no request is still under way.
	t.doAll(others, "DEL", "lock:a")
	return k
}

func TestHolderLearnsThatAllNodesHaveLostItsLongLock(t *testing.T) {
	t.Parallel()
	for name, option := range map[string]redlock.LockOption{"Lease": redlock.Lease(week), "TTL": redlock.TTL(week)} {
		onThree(t, name, least, func(t *bed) {
			k := t.try(t.client(time.Second), "lock:a", option)
			t.restore("", 0, 1, 2)
			t.lock(t.client(time.Second), "lock:a")
			t.fails(k.Err(), redlock.ErrLost)
		})
	}
}

func TestHolderRestoresTheLastExtensionThatTheOnlyNodeHasLost(t *testing.T) {
	onEach(t, func(t *bed) {
		k := t.try(t.bootstrap(t.clientOf(t.Clients()[:1], least)), "lock:a", redlock.Lease(time.Hour))
		// The node comes back with an earlier expiry, which lies just after its quarantine.
		t.do(t.Node(0), "PEXPIRE", "lock:a", (least + time.Second).Milliseconds())
		t.do(t.Node(0), "DEL", keyspace.Epoch)
		time.Sleep(least)
		t.ok(k.Err())
		left := t.left(t.Node(0), "lock:a")
		t.check(left > time.Until(k.Until()), "the key has %v left, and the lease %v", left, time.Until(k.Until()))
	})
}

// Half of the nodes are no majority, but they keep everybody else from getting one, and are the source of a copy.
func TestLeaseSurvivesWhileHalfOfTheNodesAreEmptied(t *testing.T) {
	t.Parallel()
	for _, halves := range [][2][]int{{{0}, {1}}, {{0, 1}, {2, 3}}} {
		size := 2 * len(halves[0])
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			onEach(t, func(t *bed) {
				var log logBuffer
				debug := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
				l := t.bootstrap(t.clientOf(t.Clients()[:size], least, redlock.WithLogger(debug)))
				k := t.try(l, "lock:a", redlock.Lease(time.Hour))
				t.eventually("all nodes have the lock", func() bool { return len(t.on("lock:a")) == size })
				for _, half := range halves {
					t.restore("", half...)
					for _, i := range half {
						t.eventually("the emptied node votes again", func() bool { return t.votes(i) })
					}
				}
				t.unlock(k)
				t.check(log.count("the lock is missing from half of the nodes") > 0, "no check is explained in the log")
			})
		})
	}
}

func TestHolderLearnsThatTwoNodesHaveLostItsLongLockInTurn(t *testing.T) {
	onEach(t, func(t *bed) {
		k := t.try(t.bootstrap(t.clientOf(t.Clients()[:2], least)), "lock:a", redlock.Lease(time.Hour))
		// Node 0 votes without the lock, as it does if node 1 is emptied just before the copy.
		t.do(t.Node(0), "DEL", "lock:a")
		t.restore("", 1)
		t.lock(t.clientOf(t.Clients()[:2], least), "lock:a")
		t.fails(k.Err(), redlock.ErrLost)
	})
}

// The check asks the nodes that never had the lock for a repair. In quarantine they must refuse, and not abstain.
func TestHolderLearnsOfALossFromNodesThatNeverHadItsLongLock(t *testing.T) {
	t.Parallel()
	for size, emptied := range map[int][]int{3: {1, 2}, 4: {1, 2, 3}, 5: {2, 3, 4}} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			onEach(t, func(t *bed) {
				k := t.leaseOnBareMajority(t.bootstrap(t.clientOfFirst(size)), size)
				each(t.Nodes()[:emptied[0]], (*server).Kill)
				t.restore("", emptied...)
				t.got(t.clientOfFirst(size).Lock(t.within(time.Minute), "lock:a"))
				t.fails(k.Err(), redlock.ErrLost)
			})
		})
	}
}

// A renewal may reach the emptied node before the first check does.
func TestRenewalKeepsALongLockThatOneOfTwoNodesHasLost(t *testing.T) {
	t.Parallel()
	t.Run("the renewal is due", func(t *testing.T) {
		onEach(t, func(t *bed) {
			k := t.try(t.bootstrap(t.clientOfFirst(2)), "lock:a", redlock.TTL(time.Minute))
			time.Sleep(19700 * time.Millisecond)
			t.restore("", 0)
			time.Sleep(80 * time.Second)
			t.unlock(k)
		})
	})
	t.Run("the holder extends it, as redlock exec does", func(t *testing.T) {
		onEach(t, func(t *bed) {
			k := t.try(t.bootstrap(t.clientOfFirst(2)), "lock:a", redlock.TTL(30*time.Second))
			t.restore("", 0)
			time.Sleep(5 * time.Second)
			t.ok(k.ExtendFor(t.within(time.Minute), 10*time.Second))
			t.unlock(k)
		})
	})
	t.Run("the holder looks for a missed revocation", func(t *testing.T) {
		onEach(t, func(t *bed) {
			k := t.try(t.bootstrap(t.clientOfFirst(2, redlock.WithRevocation())), "lock:a", redlock.Lease(time.Hour))
			time.Sleep(5100 * time.Millisecond)
			t.restore("", 0)
			time.Sleep(20 * time.Second)
			t.unlock(k)
		})
	})
}

func TestLeaseSurvivesOneOfTwoNodesThatComesBackWithThePreviousHolder(t *testing.T) {
	onEach(t, func(t *bed) {
		k := t.try(t.bootstrap(t.clientOfFirst(2)), "lock:a", redlock.Lease(time.Hour))
		t.restore("", 0)
		t.do(t.Node(0), "SET", "lock:a", "previous holder", "PX", 8000)
		time.Sleep(20 * time.Second)
		t.ok(k.Err())
		t.unlock(k)
	})
}

func TestCheckRestoresASmallLossSoonAndWithTheAllowanceForDrift(t *testing.T) {
	onEach(t, func(t *bed) {
		k := t.try(t.bootstrap(t.clientOfFirst(1)), "lock:a", redlock.Lease(time.Hour))
		until := k.Until()
		// The node comes back with an expiry that is ten minutes earlier.
		entry := t.Node(0).Client().ZRangeWithScores(t.ctx(), keyspace.LongLocks, 0, -1).Val()[0]
		t.do(t.Node(0), "ZINCRBY", keyspace.LongLocks, -(10 * time.Minute).Milliseconds(), entry.Member)
		t.do(t.Node(0), "PEXPIRE", "lock:a", (50 * time.Minute).Milliseconds())
		t.do(t.Node(0), "DEL", keyspace.Epoch)
		time.Sleep(2 * time.Second)
		t.eventually("the node votes again", func() bool { return t.votes(0) })

		time.Sleep(7 * time.Second) // Two checks fit into this time.
		allowance := t.left(t.Node(0), "lock:a") - time.Until(until)
		t.check(allowance > 30*time.Second, "the key outlives the lease by %v, want a hundredth of an hour", allowance)
		t.check(k.Until().Sub(until) < time.Second, "the check has prolonged the lease by %v", k.Until().Sub(until))
		t.unlock(k)
	})
}

func TestUnlockRemovesARevokedLongLockThatARepairHasSpread(t *testing.T) {
	onEach(t, func(t *bed) {
		k := t.leaseOnBareMajority(t.bootstrap(t.clientOfFirst(3)), 3)
		t.ok(t.clientOfFirst(3).ForceUnlock(t.ctx(), "lock:a"))
		time.Sleep(time.Second)
		t.restore("", 0, 1)
		time.Sleep(time.Minute)
		t.check(len(t.on("lock:a")) == 3, "the value has spread only to the nodes %v", t.on("lock:a"))
		t.fails(k.Unlock(t.ctx()), redlock.ErrLost)
		t.eventually("no node has the lock", func() bool { return len(t.on("lock:a")) == 0 })
	})
}

// Nodes that have kept their data refuse for a reason, so half of them are enough, as for any other lock.
func TestRenewalLearnsOfARevocationWhileHalfOfTheNodesAreDown(t *testing.T) {
	onEach(t, func(t *bed) {
		k := t.try(t.bootstrap(t.clientOfFirst(4)), "lock:a", redlock.TTL(30*time.Second))
		t.eventually("all nodes have the lock", func() bool { return len(t.on("lock:a")) == 4 })
		rival := t.clientOfFirst(4)
		t.Node(3).Kill()
		t.ok(rival.ForceUnlock(t.ctx(), "lock:a"))
		t.try(rival, "lock:a", redlock.Lease(time.Hour))
		t.Node(2).Kill()
		time.Sleep(15 * time.Second)
		t.fails(k.Err(), redlock.ErrLost)
	})
}

func TestLookForARevocationRepairsWithTheAllowanceForDrift(t *testing.T) {
	onEach(t, func(t *bed) {
		k := t.leaseOnBareMajority(t.bootstrap(t.clientOfFirst(3, redlock.WithRevocation())), 3)
		time.Sleep(3 * time.Second)
		// The holder looks for a missed revocation once its subscriptions are back.
		each(t.Nodes()[:3], (*server).Pause)
		time.Sleep(40 * time.Second)
		each(t.Nodes()[:3], (*server).Resume)
		time.Sleep(30 * time.Second)

		allowance := t.left(t.Node(2), "lock:a") - time.Until(k.Until())
		t.check(allowance > 30*time.Second, "the key outlives the lease by %v, want a hundredth of an hour", allowance)
	})
}
