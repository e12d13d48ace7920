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
	_ "github.com/quorumlock/redlock/internal/test/racecrash" // This lets synctest run under -race.
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	ms = time.Millisecond
	// arrivalGap is the time between two arrivals in assertServedInOrder. It is too long for R14 to allow overtaking.
	arrivalGap = 60 * ms
)

// nodeWithoutPoll rejects Poll, and ignores the fields that the documentation of node.Listener lets it ignore. It
// treats a watcher as an ordinary waiter at the back of the queue.
type nodeWithoutPoll struct {
	node.Listener
	lacksEnter bool
}

func (n nodeWithoutPoll) Send(req protocol.Request, done func(protocol.Reply)) {
	if req.Op == protocol.OpPoll || req.Op == protocol.OpEnter && n.lacksEnter {
		done(protocol.Reply{Vote: quorum.Unknown, Permanent: true, Err: errors.New("unknown operation")})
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

// runWithNodesLackingPoll runs a test in virtual time, once for each number of nodes that lack Poll.
func runWithNodesLackingPoll(t *testing.T, oldNodeCounts []int, test func(*fleet)) {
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
		n := node.New(client, node.Options{Timeout: 250 * ms, Rules: protocol.Rules{Fencing: true, N: 3}})
		f.Cleanup(n.Close)
		if i < f.oldNodes {
			nodes = append(nodes, nodeWithoutPoll{Listener: n, lacksEnter: f.lacksEnter})
		} else {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

func (f *fleet) newLocker() *redlock.Locker {
	// With this backoff, a call that retries instead of being woken is late.
	slowRetry := redlock.WithRetry(func(int) time.Duration { return time.Second })
	locker, err := redlock.NewNodes(f.newNodes(), redlock.WithoutRestartGuard(), redlock.WithKeyPrefix(""), slowRetry)
	require.NoError(f, err)
	f.Cleanup(func() { locker.Close() })
	return locker
}

// task is a call that runs a function under some kind of lock.
type task func(locker *redlock.Locker, work func(context.Context, *redlock.Lock) error) error

// assertServedInOrder makes the first task hold the lock while the others arrive, on three Lockers in turn. It checks
// that they run in that order and without delay, that none overlaps the next, and that tokens increase.
func (f *fleet) assertServedInOrder(tasks ...task) {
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

func withFairLock(locker *redlock.Locker, work func(context.Context, *redlock.Lock) error) error {
	return locker.Do(context.Background(), "a", work, redlock.Fair())
}

func withReadLock(locker *redlock.Locker, work func(context.Context, *redlock.Lock) error) error {
	return locker.RDo(context.Background(), "a", work)
}

func withMultiLock(locker *redlock.Locker, work func(context.Context, *redlock.Lock) error) error {
	return multilock.New(locker, "a", "b").Do(context.Background(), func(ctx context.Context, set *multilock.Lock) error {
		return work(ctx, set.Locks()[0])
	})
}

func withFairPermit(locker *redlock.Locker, work func(context.Context, *redlock.Lock) error) error {
	return locker.Semaphore("s", 2).Do(context.Background(), work, redlock.Fair())
}

// A lock that kept the value of its queue entry would be deleted by the Leave, and the next call would overlap it. The
// test runs with one, two and all three nodes lacking Poll.
func TestFairWaitersKeepTheirOrder(t *testing.T) {
	runWithNodesLackingPoll(t, []int{1, 2, 3}, func(f *fleet) { f.assertServedInOrder(slices.Repeat([]task{withFairLock}, 7)...) })
}

// The call gets no message, so only the replies to polls say whose turn it is.
func TestFairCallLeavesAFreeLockToAnEarlierWaiter(t *testing.T) {
	runWithNodesLackingPoll(t, []int{2, 3}, func(f *fleet) {
		const lifetime = 500 * ms
		const earlierID = "OtherLocker"
		began := time.Now()
		earlier := protocol.Request{Op: protocol.OpEnter, Key: "a", Value: earlierID, TTL: time.Second, Token: 1, Live: lifetime}
		for _, n := range f.newNodes() {
			// A node drops the entries of a Locker that is not subscribed.
			stop, _ := n.(node.Listener).Listen(earlierID, func(protocol.Message) {}, func(bool) {})
			defer stop()
			n.Send(earlier, func(protocol.Reply) {})
		}
		time.Sleep(50 * ms)
		_, err := f.newLocker().Lock(f.Context(), "a", redlock.Fair())
		require.NoError(f, err)
		if waited := time.Since(began); waited < lifetime || waited > 2*lifetime {
			f.Errorf("behind an entry that lasts %v, the call was served after %v", lifetime, waited)
		}
	})
}

func TestReadersWritersAndSetsTakeTurns(t *testing.T) {
	runWithNodesLackingPoll(t, []int{2, 3}, func(f *fleet) {
		f.assertServedInOrder(withReadLock, withFairLock, withReadLock, withFairLock, withMultiLock, withFairLock, withReadLock)
	})
}

func TestFairPermitsKeepTheirOrder(t *testing.T) {
	runWithNodesLackingPoll(t, []int{1, 2, 3}, func(f *fleet) {
		other, err := f.newLocker().Semaphore("s", 2).Acquire(f.Context())
		require.NoError(f, err)
		f.assertServedInOrder(slices.Repeat([]task{withFairPermit}, 7)...)
		require.NoError(f, other.Unlock(f.Context()))
	})
}

// startMultiLock starts acquiring set in the background. The returned function calls release, and checks that set is
// acquired soon afterwards.
func (f *fleet) startMultiLock(set *multilock.Set) func(release func(context.Context) error) {
	result := make(chan error, 1)
	go func() {
		_, err := set.Lock(f.Context())
		result <- err
	}()
	return func(release func(context.Context) error) {
		f.Helper()
		require.NoError(f, release(f.Context()))
		releasedAt := time.Now()
		require.NoError(f, <-result)
		if waited := time.Since(releasedAt); waited > 150*ms {
			f.Errorf("the set was served %v after the release", waited)
		}
	}
}

func TestMultiLockThatHasYieldedDoesNotBlockReaders(t *testing.T) {
	runWithNodesLackingPoll(t, []int{2, 3}, func(f *fleet) {
		readers := f.newLocker()
		first, err := readers.RLock(f.Context(), "a")
		require.NoError(f, err)
		assertAcquiredAfter := f.startMultiLock(multilock.New(f.newLocker(), "a", "b"))
		time.Sleep(600 * ms) // The multi-lock yields its place in the queues from about 400 to 800 ms.
		for _, name := range []string{"a", "b"} {
			second, err := readers.TryRLock(f.Context(), name)
			require.NoError(f, err)
			require.NoError(f, second.Unlock(f.Context()))
		}
		assertAcquiredAfter(first.Unlock)
	})
}

// Two multi-locks wait for three and two permits, and yield the only free one to a single Acquire. The smaller one must
// notice when a second permit is released, although a node without Poll would notify only the larger one, which is
// first in its queue.
func TestMultiLocksOfPermitsYieldAndRejoin(t *testing.T) {
	runWithNodesLackingPoll(t, []int{1, 2, 3}, func(f *fleet) {
		permits := func(count int) *multilock.Set { return multilock.Permits(f.newLocker().Semaphore("s", 3), count) }
		_, err := permits(1).Lock(f.Context())
		require.NoError(f, err)
		held, err := permits(1).Lock(f.Context())
		require.NoError(f, err)
		go permits(3).Lock(f.Context())
		time.Sleep(arrivalGap)
		assertAcquiredAfter := f.startMultiLock(permits(2))
		time.Sleep(arrivalGap)

		single, err := f.newLocker().Semaphore("s", 3).Acquire(f.Context(), redlock.Wait(1500*ms))
		require.NoError(f, err)
		require.NoError(f, single.Unlock(f.Context()))
		time.Sleep(4200 * ms) // Both multi-locks have yielded, and their pauses have become long.
		assertAcquiredAfter(held.Unlock)
	})
}

func TestFairCallWithAShortWaitGetsAFreeLock(t *testing.T) {
	runWithNodesLackingPoll(t, []int{3}, func(f *fleet) {
		locker := f.newLocker()
		_, err := locker.Lock(f.Context(), "to subscribe", redlock.Fair())
		require.NoError(f, err)
		time.Sleep(2 * time.Second) // The readings of the nodes' clocks become too old for a ticket.
		_, err = locker.Lock(f.Context(), "a", redlock.Fair(), redlock.Wait(ms))
		require.NoError(f, err)
	})
}

func TestCloseLeavesNoEntryBehind(t *testing.T) {
	runWithNodesLackingPoll(t, []int{3}, func(f *fleet) {
		_, err := f.newLocker().Lock(f.Context(), "a")
		require.NoError(f, err)
		waiter := f.newLocker()
		go waiter.Lock(f.Context(), "a")
		time.Sleep(100 * ms)
		if queues := f.servers.Keys("*queue*"); len(queues) != 1 {
			f.Fatalf("before Close: %v", queues)
		}
		require.NoError(f, waiter.Close())
		if queues := f.servers.Keys("*queue*"); len(queues) != 0 {
			f.Errorf("after Close: %v", queues)
		}
	})
}

// All three nodes lack both Poll and Enter, the older queueing operation, so the waiter retries until the lease
// expires.
func TestWithoutEnterWaitersRetry(t *testing.T) {
	runWithNodesLackingPoll(t, []int{3}, func(f *fleet) {
		f.lacksEnter = true
		_, err := f.newLocker().Lock(f.Context(), "a", redlock.Lease(time.Second))
		require.NoError(f, err)
		_, err = f.newLocker().Lock(f.Context(), "a", redlock.Wait(3*time.Second))
		require.NoError(f, err)
	})
}
