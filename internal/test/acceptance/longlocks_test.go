package acceptance_test

// Locks above the MaxTTL (R19): the cases of internal/test/fleetmodel/longlocks, on the real scripts. The helpers are in
// maxttl_test.go.

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const week = 7 * 24 * time.Hour

// votes reports whether node i has caught up since it last restarted.
func (t *bed) votes(i int) bool {
	epoch := t.epoch(i)
	info := t.Node(i).Client().Info(t.ctx(), "replication").Val()
	return epoch.CaughtUp && strings.Contains(info, epoch.Identity)
}

// emptyOneByOne restarts nodes without their data, each when the one before votes again. A Locker must be open.
func (t *bed) emptyOneByOne(nodes ...int) {
	t.Helper()
	for _, i := range nodes {
		t.restartEmpty(t.Node(i))
		t.eventually("the emptied node votes again", func() bool { return t.votes(i) })
	}
}

// awaitVotes waits until the first three nodes vote.
func (t *bed) awaitVotes() {
	t.Helper()
	t.eventually("all nodes vote", func() bool { return t.votes(0) && t.votes(1) && t.votes(2) })
}

// detached leaves a lease of an hour on nodes 0 and 1, and returns its value.
func (t *bed) detached(name string) string {
	t.Helper()
	holder := t.holder(time.Second)
	defer holder.Close()
	value, err := t.try(holder, name, redlock.Lease(time.Hour)).Detach()
	t.ok(err)
	return value
}

// isHeld checks that a Locker is refused a name because somebody has it.
func (t *bed) isHeld(l *redlock.Locker, name string) {
	t.Helper()
	t.fails(errOf(l.TryLock(t.ctx(), name)), redlock.ErrHeld)
}

// logBuffer collects a log that several goroutines write.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(line)
}

func (b *logBuffer) count(phrase string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), phrase)
}

func (b *logBuffer) option() redlock.Option {
	return redlock.WithLogger(slog.New(slog.NewTextHandler(b, nil)))
}

func TestLongLocksSurviveRestarts(t *testing.T) {
	t.Parallel()
	onThree(t, "a detached lease is resumed after all nodes were emptied", least, func(t *bed) {
		value := t.detached("lock:a")
		l := t.client(time.Second)
		for i := range 3 {
			t.prompt(2*least, func() { t.emptyOneByOne(i) })
			t.isHeld(l, "lock:a")
		}
		t.fails(errOf(l.Resume(t.ctx(), "lock:a", protocol.BarrierMarker)), redlock.ErrConfig)
		t.unlock(t.got(l.Resume(t.ctx(), "lock:a", value, redlock.Lease(time.Hour))))
		t.eventually("the lists are empty", func() bool { return len(t.on(keyspace.LongLocks)) == 0 })
		t.unlock(t.try(l, "lock:a"))
	})
	onThree(t, "a MinHold lasts until its end although all nodes restart without data", least, func(t *bed) {
		minHold := 10 * least
		end := time.Now().Add(minHold)
		job := t.client(time.Second)
		t.unlock(t.try(job, "lock:brief", redlock.MinHold(minHold)))
		t.try(job, "lock:a", redlock.MinHold(week)) // Close releases this lock.
		t.unlock(t.got(job.TryRLock(t.ctx(), "lock:shared", redlock.MinHold(week))))
		t.unlock(t.got(job.Semaphore("lock:permits", 1).TryAcquire(t.ctx(), redlock.MinHold(week))))
		t.ok(job.Close())

		l := t.client(time.Second)
		t.emptyOneByOne(0, 1, 2)
		t.isHeld(l, "lock:brief")
		t.isHeld(l, "lock:a")
		t.isHeld(l, "lock:shared")
		t.fails(errOf(l.Semaphore("lock:permits", 1).TryAcquire(t.ctx())), redlock.ErrHeld)

		t.ok(l.ForceUnlock(t.ctx(), "lock:a"))
		t.emptyOneByOne(0)
		t.unlock(t.try(l, "lock:a"))
		time.Sleep(time.Until(end) + time.Second)
		t.unlock(t.try(l, "lock:brief"))
	})
	onThree(t, "a MinHold that has reached only a minority is not copied", least, func(t *bed) {
		job := t.client(time.Second)
		lock := t.try(job, "lock:a", redlock.MinHold(week))
		t.eventually("all nodes have the lock", func() bool { return len(t.on("lock:a")) == 3 })
		t.Node(1).Kill()
		t.Node(2).Kill()
		t.fails(lock.Unlock(t.ctx()), redlock.ErrNoQuorum)
		_ = job.Close()

		t.restartEmpty(t.Node(1))
		t.restartEmpty(t.Node(2))
		t.unlock(t.got(t.client(time.Second).Lock(t.ctx(), "lock:a", redlock.Wait(10*least))))
	})
	onThree(t, "every kind of lock lasts a week", least, func(t *bed) {
		l := t.client(week)
		grown := t.try(l, "lock:grown", redlock.TTL(time.Second))
		t.ok(grown.ExtendFor(t.ctx(), week))
		downgraded := t.try(l, "lock:shared", redlock.Lease(week))
		t.ok(downgraded.Downgrade(t.ctx()))
		set, err := multilock.New(l, "lock:x", "lock:y").TryLock(t.ctx())
		t.ok(err)
		locks := []*redlock.Lock{
			grown,
			downgraded,
			t.try(l, "lock:renewed"),
			t.got(l.TryRLock(t.ctx(), "lock:shared")),
			t.got(l.Semaphore("lock:permits", 1).TryAcquire(t.ctx())),
		}
		t.emptyOneByOne(0, 1, 2)

		rival := t.client(time.Second)
		for _, name := range []string{"lock:grown", "lock:shared", "lock:renewed", "lock:x", "lock:y"} {
			t.isHeld(rival, name)
		}
		t.fails(errOf(rival.Semaphore("lock:permits", 1).TryAcquire(t.ctx())), redlock.ErrHeld)
		for _, k := range locks {
			t.check(time.Until(k.Until()) > 6*24*time.Hour, "%s has %v left", k.Name(), time.Until(k.Until()))
			t.ok(k.Extend(t.ctx()))
		}
		t.unlock(locks...)
		t.ok(set.Unlock(t.ctx()))
		t.eventually("the lists are empty", func() bool { return len(t.on(keyspace.LongLocks)) == 0 })
	})
	onThree(t, "a lock that was handed over", least, func(t *bed) {
		first := t.try(t.client(time.Second), "lock:a")
		time.AfterFunc(500*time.Millisecond, func() { _ = first.Unlock(t.Context()) })
		second := t.lock(t.client(time.Second), "lock:a", redlock.Lease(time.Hour))
		t.emptyOneByOne(0, 1, 2)
		t.isHeld(t.client(time.Second), "lock:a")
		t.unlock(second)
	})
	onThree(t, "more locks than a page has", least, func(t *bed) {
		const count = 2*protocol.LongLocksPerPage + 1
		l := t.client(time.Hour)
		for i := 0; i < count; i += 77 { // The locks of a set tie in the list, also across the end of a page.
			var names []string
			for j := i; j < min(i+77, count); j++ {
				names = append(names, fmt.Sprint("lock:", j))
			}
			set, err := multilock.New(l, names...).TryLock(t.ctx())
			t.ok(err)
			defer set.Unlock(t.Context())
			time.Sleep(2 * time.Millisecond)
		}
		t.emptyOneByOne(0)
		t.check(len(t.Node(0).Client().Keys(t.ctx(), "lock:*").Val()) == count, "the emptied node lacks some locks")
	})
	onThree(t, "names so long that few fill a page", least, func(t *bed) {
		const count = 60
		l := t.client(time.Hour)
		for i := range count {
			defer t.unlock(t.try(l, fmt.Sprint("lock:", i, strings.Repeat("x", protocol.LongLockPageBytes/20))))
			time.Sleep(2 * time.Millisecond)
		}
		t.emptyOneByOne(0)
		t.check(len(t.Node(0).Client().Keys(t.ctx(), "lock:*").Val()) == count, "the emptied node lacks some locks")
	})
	onThree(t, "a majority is emptied at once, and the third node has the lock", least, func(t *bed) {
		value := t.detached("lock:a")
		t.restore("", 1, 2)
		l := t.client(time.Second)
		// The error is ErrHeld or ErrNoQuorum, depending on whether the node that has the lock answers last.
		err := errOf(l.TryLock(t.ctx(), "lock:a"))
		t.check(err != nil && strings.Contains(err.Error(), "quarantine"), "got %v, want a refusal that names the quarantine", err)
		t.awaitVotes()
		t.isHeld(l, "lock:a")
		t.unlock(t.got(l.Resume(t.ctx(), "lock:a", value)))
	})
	onThree(t, "an older client has given the quarantine the length of a note", least, func(t *bed) {
		t.detached("lock:a")
		epoch := t.epoch(1)
		t.do(t.Node(1), "SET", keyspace.Epoch, fmt.Sprintf("%s|%d|3|%d|3600000|", epoch.Identity, least.Milliseconds(), time.Now().UnixMilli()))
		t.client(time.Second)
		t.prompt(2*least, t.awaitVotes)
	})
	onThree(t, "a node restarts while another is silent", least, func(t *bed) {
		noted := t.client(time.Second)
		k := t.try(noted, "lock:other", redlock.Lease(time.Hour))
		t.eventually("node 2 has a note", func() bool { return len(t.on("lock:other")) == 3 })
		t.unlock(k)
		t.ok(noted.Close())
		t.detached("lock:a")
		var log logBuffer
		l := t.client(time.Second, log.option())
		t.Node(0).Cut()
		t.restore("", 1)
		t.fails(errOf(l.Lock(t.within(3*least), "lock:a")), context.DeadlineExceeded, redlock.ErrNoQuorum, "catching up")
		t.check(log.count("bring that node back online with its data") == 1, "the wait is not explained exactly once")
		t.Node(0).Mend()
		t.awaitVotes()
		t.isHeld(l, "lock:a")
	})
}

func TestOneNodeKeepsALongLockWithItsData(t *testing.T) {
	onEach(t, func(t *bed) {
		l := t.bootstrap(t.clientOf(t.Clients()[:1], least))
		k := t.try(l, "lock:a", redlock.Lease(time.Hour))
		t.restart(t.Node(0))
		t.prompt(3*least, func() { t.unlock(t.lock(l, "lock:b")) })
		t.isHeld(l, "lock:a")
		t.unlock(k)
	}, redlocktest.Persist(redlocktest.Always))
}

func TestReleasedLongLocksAreNotCopied(t *testing.T) {
	t.Parallel()
	onThree(t, "a node that had refused the lock gets the release", least, func(t *bed) {
		t.do(t.Node(2), "SET", "lock:a", "stranger")
		l := t.client(time.Second)
		k := t.try(l, "lock:a", redlock.Lease(time.Hour))
		time.Sleep(100 * time.Millisecond) // The refusal has arrived by then.
		t.emptyOneByOne(2)
		t.check(len(t.on("lock:a")) == 3, "the lock was not copied")
		t.unlock(k)
		t.eventually("no node has the lock", func() bool { return len(t.on("lock:a")) == 0 })
	})
	onThree(t, "a node comes back with a lock that the others have released", least, func(t *bed) {
		t.detached("lock:a")
		t.do(t.Node(1), "DEL", "lock:a", keyspace.LongLocks, keyspace.TTLs)
		t.do(t.Node(0), "DEL", keyspace.Epoch)
		t.client(time.Second)
		t.eventually("the lock is gone", func() bool { return len(t.on("lock:a")) == 0 })
		t.check(len(t.on(keyspace.LongLocks)) == 0, "the lock is still listed")
	})
}

// The user of the docs copies long locks. One who may not touch their keys leaves that to others.
func TestRightsToCopyLongLocks(t *testing.T) {
	onServers(t, 3, func(t *bed) {
		const ttl = 2 * time.Second // The node timeout is a share of it, and must allow for a busy machine.
		quick := redlock.WithMinQuarantine(ttl)
		urls := t.grant("locker")
		holder := t.bootstrap(t.lockerAt(urls, ttl, quick))
		value, err := t.try(holder, "lock:a", redlock.Lease(time.Hour)).Detach()
		t.ok(err)
		t.ok(holder.Close())

		var log logBuffer
		t.lockerAt(t.grant("neighbour", "~lock:*"), ttl, quick, log.option())
		t.do(t.Node(0), "FLUSHALL")
		t.eventually("the wait is explained", func() bool { return log.count("run a client with permission") > 0 })
		t.check(!t.votes(0), "the node votes without the lock")

		l := t.lockerAt(urls, ttl, quick)
		t.awaitVotes()
		t.check(t.get(t.Node(0), "lock:a") == value, "the lock was not copied")
		t.unlock(t.got(l.Resume(t.ctx(), "lock:a", value)))
	})
}

func TestLongLocksOnACluster(tt *testing.T) {
	t := newClusterBed(tt, 3)
	l := t.bootstrap(t.open("&namespace=shop:", briefTTL))
	value, err := t.try(l, "{user}:7", redlock.Lease(week)).Detach()
	t.ok(err)
	reader := t.got(l.TryRLock(t.ctx(), "shared", redlock.Lease(week)))
	permit := t.got(l.Semaphore("permits", 1).TryAcquire(t.ctx(), redlock.Lease(week)))
	for _, slot := range voterSlots[:2] {
		master := t.cluster.MasterOf(slot)
		t.do(master.Node, "FLUSHALL")
		t.await("the voter has caught up", func() bool {
			epoch, _ := protocol.ParseEpoch(t.get(master.Node, "shop:"+keyspace.SlotTag(slot)+keyspace.Epoch))
			return epoch.CaughtUp
		})
	}
	t.isHeld(l, "{user}:7")
	t.isHeld(l, "shared")
	t.unlock(t.got(l.Resume(t.ctx(), "{user}:7", value)), reader, permit)
	for _, master := range t.servers {
		t.await("the list is empty", func() bool { return len(t.keysOn(master, keyspace.LongLocks)) == 0 })
	}
}

// One node is in quarantine and one is partitioned, so the listing of the placeholder waits for the partitioned node.
func TestUnlockWithALongMinHoldHeedsItsContext(t *testing.T) {
	onEach(t, func(t *bed) {
		locker, err := redlock.New(t.Clients()[:3])
		t.ok(err)
		defer locker.Close()
		t.bootstrap(locker)
		locksByTimeout := map[time.Duration]*redlock.Lock{
			0:                      t.try(locker, "lock:a", redlock.MinHold(week)),
			100 * time.Millisecond: t.try(locker, "lock:b", redlock.MinHold(week)),
		}
		t.eventually("all nodes have the locks", func() bool { return len(t.on("lock:b")) == 3 })
		t.restart(t.Node(1))
		time.Sleep(2 * time.Second)
		t.Node(2).Cut()
		defer t.Node(2).Mend()
		for timeout, lock := range locksByTimeout {
			t.prompt(time.Second, func() { t.ok(lock.Unlock(t.within(timeout))) })
		}
	}, redlocktest.Proxied(), redlocktest.Persist(redlocktest.Always))
}
