package acceptance_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// miniredisBed is a test with plain miniredis servers, as a user has them, and two Lockers on these.
type miniredisBed struct {
	*bed
	servers []*miniredis.Miniredis
	// first is made of URLs, and second of go-redis clients.
	first, second *redlock.Locker
	// secondEvents has the events of the second Locker.
	secondEvents witness
}

func newMiniredisBed(t *testing.T, nodeCount int) *miniredisBed {
	takeServerSlot(t)
	b := &miniredisBed{bed: &bed{T: t}}
	var urls []string
	var clients []redis.UniversalClient
	for range nodeCount {
		server := miniredis.RunT(t)
		b.servers = append(b.servers, server)
		urls = append(urls, "redis://"+server.Addr()+"?guard=off")
		clients = append(clients, b.owned(redis.NewClient(&redis.Options{Addr: server.Addr()})))
	}
	patience := redlock.WithNodeTimeout(2 * time.Second)
	b.first = b.closing(redlock.Open(urls, patience))
	b.second = b.closing(redlock.New(clients, patience, redlock.WithoutRestartGuard(), b.secondEvents.watch()))
	return b
}

// fastForward lets keys expire on all servers, once these have answered the earlier requests of both Lockers.
func (t *miniredisBed) fastForward(d time.Duration) {
	t.ok(errOf(t.first.Inspect(t.ctx(), "any")))
	t.ok(errOf(t.second.Inspect(t.ctx(), "any")))
	for _, server := range t.servers {
		server.FastForward(d)
	}
}

// isHeld wants the second Locker to be refused the name.
func (t *miniredisBed) isHeld(name string) {
	t.Helper()
	t.fails(errOf(t.second.TryLock(t.ctx(), name)), redlock.ErrHeld)
}

// unlockOnceAwaited unlocks in the background, as soon as a call of the second Locker waits.
func (t *miniredisBed) unlockOnceAwaited(k *redlock.Lock) {
	waits := len(t.secondEvents.of(redlock.WaitStarted))
	go func() {
		for len(t.secondEvents.of(redlock.WaitStarted)) == waits && k.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(30 * time.Millisecond) // The waiter enters the queues meanwhile.
		_ = k.Unlock(t.Context())
	}()
}

var miniredisUses = map[string]func(*miniredisBed){
	"a lock excludes, is extended, and has a rising token": func(t *miniredisBed) {
		t.ok(t.first.Ready(t.ctx()))
		k := t.try(t.first, "a")
		t.isHeld("a")
		t.ok(k.ExtendFor(t.ctx(), time.Hour))
		t.unlock(k)
		next := t.lock(t.second, "a")
		t.check(next.Token() > k.Token(), "token %d follows %d", next.Token(), k.Token())
	},
	"a lease ends with FastForward": func(t *miniredisBed) {
		k := t.try(t.first, "a", redlock.Lease(5*time.Minute))
		t.fastForward(4 * time.Minute)
		t.isHeld("a")
		t.fastForward(time.Minute)
		t.try(t.second, "a")
		t.fails(k.Unlock(t.ctx()), redlock.ErrLost)
	},
	"a reader's lease ends with FastForward": func(t *miniredisBed) {
		t.got(t.first.RLock(t.ctx(), "a", redlock.Lease(5*time.Minute)))
		t.fastForward(4 * time.Minute)
		t.isHeld("a")
		t.fastForward(2 * time.Minute)
		t.try(t.second, "a")
	},
	"a lock is handed over": func(t *miniredisBed) {
		// Only a holder that has waited itself knows of the queue, so the lock goes from one waiter to the next.
		k := t.lock(t.first, "a")
		t.eventually("a waiter gets the lock without a round", func() bool {
			t.unlockOnceAwaited(k)
			k = t.lock(t.second, "a", redlock.Fair())
			ends := t.secondEvents.of(redlock.AcquireEnded)
			return ends[len(ends)-1].Handed
		})
	},
	"readers share a lock after a Downgrade": func(t *miniredisBed) {
		k := t.try(t.first, "a", redlock.Lease(5*time.Minute))
		t.ok(k.Downgrade(t.ctx()))
		reader := t.got(t.second.TryRLock(t.ctx(), "a"))
		t.ok(reader.Extend(t.ctx()))
		t.unlock(reader)
		t.isHeld("a")
		t.unlockOnceAwaited(k)
		t.lock(t.second, "a")
	},
	"a semaphore counts its permits": func(t *miniredisBed) {
		permit := t.got(t.first.Semaphore("s", 2).Acquire(t.ctx()))
		permits := t.second.Semaphore("s", 2)
		t.got(permits.Acquire(t.ctx()))
		t.fails(errOf(permits.TryAcquire(t.ctx())), redlock.ErrHeld)
		t.unlockOnceAwaited(permit)
		t.got(permits.Acquire(t.ctx()))
	},
	"a set waits for all its names": func(t *miniredisBed) {
		t.unlockOnceAwaited(t.try(t.first, "b"))
		set, err := multilock.New(t.second, "a", "b").Lock(t.ctx())
		t.ok(err)
		t.fails(errOf(t.first.TryLock(t.ctx(), "a")), redlock.ErrHeld)
		t.ok(set.Unlock(t.ctx()))
	},
	"a leader is elected": func(t *miniredisBed) {
		term, err := leader.New(t.first, "office", "ann").Campaign(t.ctx())
		t.ok(err)
		rival := leader.New(t.second, "office", "bob")
		name, err := rival.Leader(t.ctx())
		t.check(name == "ann", "the leader is %q: %v", name, err)
		t.ok(term.Resign(t.ctx()))
		t.ok(errOf(rival.Campaign(t.ctx())))
	},
	"a detached lock is resumed": func(t *miniredisBed) {
		value, err := t.try(t.first, "a", redlock.Lease(30*time.Minute)).Detach()
		t.ok(err)
		t.fastForward(20 * time.Minute)
		t.unlock(t.got(t.second.Resume(t.ctx(), "a", value)))
	},
	"a MinHold ends with FastForward": func(t *miniredisBed) {
		t.unlock(t.try(t.first, "a", redlock.MinHold(time.Minute)))
		t.fastForward(50 * time.Second)
		t.isHeld("a")
		t.fastForward(11 * time.Second)
		t.try(t.second, "a")
	},
	"an operator finds and deletes a lock": func(t *miniredisBed) {
		t.held(t.first, "a")
		states, err := t.second.List(t.ctx(), "")
		t.check(len(states) == 1 && states[0].Name == "a" && states[0].Held, "List: %+v, %v", states, err)
		t.ok(t.second.ForceUnlock(t.ctx(), "a"))
		t.try(t.second, "a")
	},
}

func TestMiniredis(t *testing.T) {
	t.Parallel()
	for title, use := range miniredisUses {
		for _, nodeCount := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s, on %d", title, nodeCount), func(t *testing.T) {
				t.Parallel()
				use(newMiniredisBed(t, nodeCount))
			})
		}
	}
}

func TestMiniredisWithTheGuard(t *testing.T) {
	t.Parallel()
	_, err := redlock.Open([]string{"redis://" + miniredis.RunT(t).Addr()}, redlock.WithNodeTimeout(2*time.Second))
	(&bed{T: t}).fails(err, redlock.ErrConfig, "miniredis", "?guard=off")
}
