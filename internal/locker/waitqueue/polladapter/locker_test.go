package polladapter_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	_ "github.com/quorumlock/redlock/internal/test/racecrash" // It lets bubbles run under -race.
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	ms = time.Millisecond
	// arrivalGap is the time between two calls of servesInOrder. It is too long for R14 to allow overtaking.
	arrivalGap = 60 * ms
)

// oldNode lacks Poll, and ignores the fields that the documentation of node.Listener lets it ignore. It takes a watcher
// for an ordinary waiter at the back of the queue.
type oldNode struct {
	node.Listener
	lacksEnter bool
}

func (n oldNode) Send(req node.Request, done func(node.Reply)) {
	if req.Op == node.Poll || req.Op == node.Enter && n.lacksEnter {
		done(node.Reply{Vote: quorum.Unknown, Permanent: true, Err: errors.New("unknown operation")})
		return
	}
	if req.Token >= protocol.WatcherTicketOffset {
		req.Token = protocol.WatcherTicketOffset - 1
	}
	req.Standing = ""
	req.Suffix = ""
	req.Held = false
	n.Listener.Send(req, done)
}

// fleet is three nodes with a round trip of 2 ms, of which the first oldNodes lack Poll.
type fleet struct {
	*testing.T
	servers    *redlocktest.Fleet
	oldNodes   int
	lacksEnter bool
}

// onFleets runs a test in virtual time, once for each number of nodes that lack Poll.
func onFleets(t *testing.T, oldNodeCounts []int, test func(*fleet)) {
	for _, oldNodes := range oldNodeCounts {
		t.Run([]string{1: "one old node", 2: "two old nodes", 3: "all old"}[oldNodes], func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fleet{T: t, servers: redlocktest.New(t, 3, redlocktest.Piped()), oldNodes: oldNodes}
				for _, server := range f.servers.Nodes() {
					server.Delay(ms)
				}
				test(f)
			})
		})
	}
}

func (f *fleet) newNodes() (nodes []node.Node) {
	for i, client := range f.servers.Clients() {
		n := node.New(client, node.Options{Timeout: 250 * ms, Rules: node.Rules{Fencing: true, N: 3}})
		f.Cleanup(n.Close)
		if i < f.oldNodes {
			nodes = append(nodes, oldNode{Listener: n, lacksEnter: f.lacksEnter})
		} else {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

func (f *fleet) newLocker() *redlock.Locker {
	// With this back-off, a call that retries instead of being woken is late.
	slowRetry := redlock.WithRetry(func(int) time.Duration { return time.Second })
	locker, err := redlock.NewNodes(f.newNodes(), redlock.WithoutRestartGuard(), redlock.WithKeyPrefix(""), slowRetry)
	f.must(err)
	f.Cleanup(func() { locker.Close() })
	return locker
}

func (f *fleet) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// task is a call that runs a function under some kind of lock.
type task func(locker *redlock.Locker, work func(context.Context, *redlock.Lock) error) error

// servesInOrder lets the first task hold while the others arrive, on three Lockers in turn. It checks that they run in
// that order and without delay, that none overlaps the next, and that tokens rise.
func (f *fleet) servesInOrder(tasks ...task) {
	const hold, longestChange = 30 * ms, 40 * ms
	lockers := []*redlock.Locker{f.newLocker(), f.newLocker(), f.newLocker()}
	var mu sync.Mutex
	var order []int
	var lastToken uint64
	var freeAt time.Time
	allArrivedAt := time.Now().Add(time.Duration(len(tasks)) * arrivalGap)
	var calls sync.WaitGroup
	for i, run := range tasks {
		work := func(ctx context.Context, lock *redlock.Lock) error {
			mu.Lock()
			if idle := time.Since(freeAt); i > 0 && (idle < 0 || idle > longestChange || lock.Token() <= lastToken) {
				f.Errorf("call %d began %v after the last one ended, with the token %d after %d", i, idle, lock.Token(), lastToken)
			}
			order = append(order, i)
			lastToken = lock.Token()
			duration := max(hold, time.Until(allArrivedAt))
			freeAt = time.Now().Add(duration)
			mu.Unlock()
			time.Sleep(duration)
			return nil
		}
		calls.Go(func() {
			if err := run(lockers[i%len(lockers)], work); err != nil {
				f.Errorf("call %d: %v", i, err)
			}
		})
		time.Sleep(arrivalGap)
	}
	calls.Wait()
	if !slices.IsSorted(order) {
		f.Errorf("the calls were served in the order %v", order)
	}
}

func write(locker *redlock.Locker, work func(context.Context, *redlock.Lock) error) error {
	return locker.Do(context.Background(), "a", work, redlock.Fair())
}

func read(locker *redlock.Locker, work func(context.Context, *redlock.Lock) error) error {
	return locker.RDo(context.Background(), "a", work)
}

func takeSet(locker *redlock.Locker, work func(context.Context, *redlock.Lock) error) error {
	return multilock.New(locker, "a", "b").Do(context.Background(), func(ctx context.Context, set *multilock.Lock) error {
		return work(ctx, set.Locks()[0])
	})
}

func takePermit(locker *redlock.Locker, work func(context.Context, *redlock.Lock) error) error {
	return locker.Semaphore("s", 2).Do(context.Background(), work, redlock.Fair())
}

// A lock that kept the value of its queue entry would be deleted by the Leave, and the next call would overlap it.
func TestFairWaitersKeepTheirOrder(t *testing.T) {
	onFleets(t, []int{1, 2, 3}, func(f *fleet) { f.servesInOrder(slices.Repeat([]task{write}, 7)...) })
}

// The call gets no message, so only the replies to polls say whose turn it is.
func TestFairCallLeavesAFreeLockToAnEarlierWaiter(t *testing.T) {
	onFleets(t, []int{2, 3}, func(f *fleet) {
		const lifetime = 500 * ms
		const earlierID = "OtherLocker"
		began := time.Now()
		earlier := node.Request{Op: node.Enter, Key: "a", Value: earlierID, TTL: time.Second, Token: 1, Live: lifetime}
		for _, n := range f.newNodes() {
			// A node drops the entries of a Locker that is not subscribed.
			stop, _ := n.(node.Listener).Listen(earlierID, func(node.Message) {}, func(bool) {})
			defer stop()
			n.Send(earlier, func(node.Reply) {})
		}
		time.Sleep(50 * ms)
		_, err := f.newLocker().Lock(f.Context(), "a", redlock.Fair())
		f.must(err)
		if waited := time.Since(began); waited < lifetime || waited > 2*lifetime {
			f.Errorf("behind an entry that lasts %v, the call was served after %v", lifetime, waited)
		}
	})
}

func TestReadersWritersAndSetsTakeTurns(t *testing.T) {
	onFleets(t, []int{2, 3}, func(f *fleet) { f.servesInOrder(read, write, read, write, takeSet, write, read) })
}

func TestFairPermitsKeepTheirOrder(t *testing.T) {
	onFleets(t, []int{1, 2, 3}, func(f *fleet) {
		other, err := f.newLocker().Semaphore("s", 2).Acquire(f.Context())
		f.must(err)
		f.servesInOrder(slices.Repeat([]task{takePermit}, 7)...)
		f.must(other.Unlock(f.Context()))
	})
}

// beginLock lets a set wait in the background. The result calls release, and fails unless the set is served soon after.
func (f *fleet) beginLock(set *multilock.Set) func(release func(context.Context) error) {
	result := make(chan error, 1)
	go func() {
		_, err := set.Lock(f.Context())
		result <- err
	}()
	return func(release func(context.Context) error) {
		f.Helper()
		f.must(release(f.Context()))
		releasedAt := time.Now()
		f.must(<-result)
		if waited := time.Since(releasedAt); waited > 150*ms {
			f.Errorf("the set was served %v after the release", waited)
		}
	}
}

func TestSetThatHasGivenWayKeepsNoReaderOut(t *testing.T) {
	onFleets(t, []int{2, 3}, func(f *fleet) {
		readers := f.newLocker()
		first, err := readers.RLock(f.Context(), "a")
		f.must(err)
		expectSetAfter := f.beginLock(multilock.New(f.newLocker(), "a", "b"))
		time.Sleep(600 * ms) // The set is a watcher from about 400 to 800 ms.
		for _, name := range []string{"a", "b"} {
			second, err := readers.TryRLock(f.Context(), name)
			f.must(err)
			f.must(second.Unlock(f.Context()))
		}
		expectSetAfter(first.Unlock)
	})
}

// An old node would tell only the larger set of the release, because that is first in its queue.
func TestSetsOfPermitsGiveWayAndReturn(t *testing.T) {
	onFleets(t, []int{1, 2, 3}, func(f *fleet) {
		permits := func(count int) *multilock.Set { return multilock.Permits(f.newLocker().Semaphore("s", 3), count) }
		_, err := permits(1).Lock(f.Context())
		f.must(err)
		held, err := permits(1).Lock(f.Context())
		f.must(err)
		go permits(3).Lock(f.Context())
		time.Sleep(arrivalGap)
		expectSetAfter := f.beginLock(permits(2))
		time.Sleep(arrivalGap)

		single, err := f.newLocker().Semaphore("s", 3).Acquire(f.Context(), redlock.Wait(1500*ms))
		f.must(err)
		f.must(single.Unlock(f.Context()))
		time.Sleep(4200 * ms) // Both sets are watchers, and their pauses have become long.
		expectSetAfter(held.Unlock)
	})
}

func TestFairCallWithAShortWaitGetsAFreeLock(t *testing.T) {
	onFleets(t, []int{3}, func(f *fleet) {
		locker := f.newLocker()
		_, err := locker.Lock(f.Context(), "to subscribe", redlock.Fair())
		f.must(err)
		time.Sleep(2 * time.Second) // The readings of the nodes' clocks become too old for a ticket.
		_, err = locker.Lock(f.Context(), "a", redlock.Fair(), redlock.Wait(ms))
		f.must(err)
	})
}

func TestCloseLeavesNoEntryBehind(t *testing.T) {
	onFleets(t, []int{3}, func(f *fleet) {
		_, err := f.newLocker().Lock(f.Context(), "a")
		f.must(err)
		waiter := f.newLocker()
		go waiter.Lock(f.Context(), "a")
		time.Sleep(100 * ms)
		if queues := f.servers.Keys("*queue*"); len(queues) != 1 {
			f.Fatalf("before Close: %v", queues)
		}
		f.must(waiter.Close())
		if queues := f.servers.Keys("*queue*"); len(queues) != 0 {
			f.Errorf("after Close: %v", queues)
		}
	})
}

func TestWithoutEnterWaitersRetry(t *testing.T) {
	onFleets(t, []int{3}, func(f *fleet) {
		f.lacksEnter = true
		_, err := f.newLocker().Lock(f.Context(), "a", redlock.Lease(time.Second))
		f.must(err)
		_, err = f.newLocker().Lock(f.Context(), "a", redlock.Wait(3*time.Second))
		f.must(err)
	})
}
