package acceptance_test

// Long locks through evictions, missed releases and outages (R19). The helpers are in longlocks_test.go.

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestEvictedLeaseComesBack(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			onServers(t, size, func(t *bed) {
				const quarantine = 600 * time.Millisecond
				t.doAll(t.Nodes(), "CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "volatile-lru")
				l := t.bootstrap(t.lockerAt(t.URLs(), quarantine, redlock.WithMinQuarantine(quarantine)))
				value, err := t.lock(l, "lock:a", redlock.Lease(time.Hour)).Detach()
				t.ok(err)
				t.eventually("all nodes have the lease", func() bool { return len(t.on("lock:a")) == size })

				t.doAll(t.Nodes(), "CONFIG", "SET", "maxmemory", "1")
				t.eventually("the lease is evicted", func() bool { return len(t.on("lock:a")) == 0 })
				t.doAll(t.Nodes(), "CONFIG", "SET", "maxmemory", "1gb")
				t.unlock(t.lock(l, "lock:b"))
				t.eventually("all nodes have the lease again", func() bool { return len(t.on("lock:a")) == size })
				t.eventually("the lease is resumed", func() bool { return errOf(l.Resume(t.ctx(), "lock:a", value)) == nil })
			})
		})
	}
}

// raiseFloor is a script after which a node looks as if it had been through a quarantine.
const raiseFloor = `local rest, floor = string.match(redis.call('GET', 'redlock:epoch'), '^(.*|)(%d+)$')
	return redis.call('SET', 'redlock:epoch', rest .. string.format('%.0f', floor + 1))`

// In a quick rolling restart, the check for the new epoch of one node finds the next node emptied.
func TestLeaseOnABareMajoritySurvivesARollingRestart(t *testing.T) {
	t.Parallel()
	onThree(t, "the third node has another value", least, func(t *bed) {
		t.do(t.Node(2), "SET", "lock:a", "stranger")
		k := t.try(t.client(time.Second), "lock:a", redlock.Lease(time.Hour))
		t.restore("", 1)
		t.do(t.Node(0), "EVAL", raiseFloor, 0)
		t.awaitVotes()
		t.unlock(k)
	})
}

func TestHolderLearnsOfALossWhoseQuarantineItHasMissed(t *testing.T) {
	t.Parallel()
	onThree(t, "Lease", least, func(t *bed) {
		k := t.try(t.client(time.Second), "lock:a", redlock.Lease(time.Hour))
		t.eventually("all nodes have the lock", func() bool { return len(t.on("lock:a")) == 3 })
		// Each node changes in one step, so that the holder never sees one that does not vote.
		const catchUpWithoutTheLock = `redis.call('DEL', 'lock:a', 'redlock:long') ` + raiseFloor
		for _, n := range t.Nodes()[:3] {
			t.do(n, "EVAL", catchUpWithoutTheLock, 0)
		}
		t.eventually("the holder is told", func() bool { return k.Err() != nil })
	})
}

func TestMissedReleaseDoesNotEndALaterLock(t *testing.T) {
	t.Parallel()
	onThree(t, "a node is cut off", least, func(t *bed) {
		job := t.client(time.Second)
		k := t.try(job, "lock:a", redlock.Lease(time.Hour))
		t.eventually("all nodes have the lock", func() bool { return len(t.on("lock:a")) == 3 })
		t.Node(0).Cut()
		t.unlock(k)
		_ = job.Close()
		t.Node(0).Mend()

		later := t.try(t.client(time.Second), "lock:a", redlock.Lease(time.Hour))
		t.emptyOneByOne(1)
		t.ok(later.Extend(t.ctx()))
		t.check(t.get(t.Node(0), "lock:a") != k.Value(), "the released value is still there")
		t.unlock(later)
	})
}

func TestUnlockSucceedsWhileHalfOfTheNodesAwaitTheCopy(t *testing.T) {
	t.Parallel()
	for name, isEmptied := range map[string]bool{"emptied": true, "the key is deleted": false} {
		t.Run(name, func(t *testing.T) {
			onEach(t, func(t *bed) {
				k := t.try(t.bootstrap(t.clientOf(t.Clients()[:2], least)), "lock:a", redlock.Lease(time.Hour))
				if isEmptied {
					t.restore("", 0)
					t.eventually("the Locker has reconnected", func() bool { return t.get(t.Node(0), keyspace.Epoch) != "" })
					t.unlock(k)
					return
				}
				t.do(t.Node(0), "DEL", "lock:a")
				t.fails(k.Unlock(t.ctx()), redlock.ErrLost)
			})
		})
	}
}

func TestOperatorEndsTheWaitForASilentNode(t *testing.T) {
	t.Parallel()
	onThree(t, "the locks of the nodes that answer stay", least, func(t *bed) {
		t.detached("lock:a")
		l := t.client(time.Second)
		t.Node(2).Kill()
		t.restore("", 1)
		t.fails(l.ForceBootstrap(t.ctx()), redlock.ErrNoQuorum)
		t.check(!t.votes(1), "the quarantine was cut short")
		t.fails(errOf(l.Lock(t.within(3*least), "lock:b")), context.DeadlineExceeded, redlock.ErrNoQuorum,
			"up to 1h0m0s", "run redlock init --force")

		t.ok(l.ForceBootstrap(t.ctx()))
		t.unlock(t.try(l, "lock:b"))
		t.check(t.get(t.Node(1), "lock:a") != "", "the lease was not copied")
	})
}

// A script with a witness cannot see an eviction, so it must not take a missing key for one that was deleted by hand.
func TestWitnessGuardLeavesAMissingLeaseListed(t *testing.T) {
	onService(t, func(t *service) {
		// The short TTL of witnessLocker would leave a busy machine too little time to answer the only try.
		l := t.bootstrap(t.lockerAt(t.urls(), long, redlock.WithWitnessGuard(), redlock.WithNodeTimeout(guard)))
		_, err := t.try(l, "lock:a", redlock.Lease(time.Hour)).Detach()
		t.ok(err)
		t.do(t.master, "DEL", "lock:a")
		time.Sleep(2100 * time.Millisecond) // The Locker checks the node twice.
		if t.master.Client().ZCard(t.ctx(), "redlock:long").Val() != 1 {
			t.Fatal("the lease is no longer listed")
		}
	}, redlocktest.Args("--maxmemory", "1gb", "--maxmemory-policy", "volatile-lru"))
}
