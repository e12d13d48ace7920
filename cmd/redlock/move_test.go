package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// TestMoveToAnotherDataCentre replaces each of three servers as docs/operations.md describes. Meanwhile two
// applications contend for one lock, and 20 other locks must stay held throughout.
func TestMoveToAnotherDataCentre(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	redlocktest.RequireServer(t)
	const ttl = 3 * time.Second
	fleet := redlocktest.New(t, 6, redlocktest.Processes())
	list := fleet.URLs()[:3:3]
	open := func() *redlock.Locker {
		locker, err := redlock.Open(list, redlock.WithTTL(ttl), redlock.WithMinQuarantine(ttl), redlock.WithNodeTimeout(time.Second))
		require.NoError(t, err)
		t.Cleanup(func() { _ = locker.Close() })
		return locker
	}
	holder := open()
	require.NoError(t, holder.Bootstrap(t.Context()))
	held := make([]*redlock.Lock, 20)
	for i := range held {
		var err error
		held[i], err = holder.Lock(t.Context(), fmt.Sprint("held/", i))
		require.NoError(t, err)
	}

	var holders, acquisitions atomic.Int64
	var token atomic.Uint64
	// startApplication starts three workers that contend for one lock, using the current node list.
	startApplication := func() (stop func()) {
		locker := open()
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() {
				for ctx.Err() == nil {
					err := locker.Do(ctx, "busy", func(_ context.Context, lock *redlock.Lock) error {
						if n, last := holders.Add(1), token.Swap(lock.Token()); n != 1 || last >= lock.Token() {
							t.Errorf("%d holders, token %d after %d", n, lock.Token(), last)
						}
						time.Sleep(15 * time.Millisecond)
						holders.Add(-1)
						acquisitions.Add(1)
						return nil
					})
					if err != nil && ctx.Err() == nil {
						t.Log(err) // A lock on a bare majority may be lost when a server is switched off.
					}
				}
			})
		}
		stop = func() {
			cancel()
			wg.Wait()
			_ = locker.Close()
		}
		t.Cleanup(stop)
		return stop
	}
	waitForAcquisitions := func(when string) {
		t.Helper()
		before := acquisitions.Load()
		require.Eventually(t, clitest.HangTimeout, "locks are acquired "+when, func() bool {
			return acquisitions.Load() > before+20
		})
	}
	isSafeToReplaceNode := func() bool {
		_, out, _ := runInProcess("doctor", "--json", "--node-timeout", "5s", "--nodes", strings.Join(list, ","))
		time.Sleep(100 * time.Millisecond)
		return strings.Contains(out, `"next_may_go": true`)
	}

	onAllNodes := func() bool { return len(fleet.Node(2).Client().Keys(t.Context(), "held/*").Val()) == len(held) }
	require.Eventually(t, clitest.HangTimeout, "the third node has all locks", onAllNodes)
	stopFuncs := []func(){startApplication(), startApplication()}
	for old := range 3 {
		require.Eventually(t, clitest.HangTimeout, "doctor allows replacing the next node", isSafeToReplaceNode)
		if keys := fleet.Node(2+old).Client().Keys(t.Context(), "held/*").Val(); len(keys) != len(held) {
			t.Errorf("doctor allows step %d, but the newest node has only %d of the locks", old+1, len(keys))
		}
		fleet.Node(old).Kill()
		waitForAcquisitions("without the old server")
		list = slices.Clone(list)
		list[old] = fleet.Node(3 + old).URL()
		for i, stop := range stopFuncs {
			stopFuncs[i] = startApplication()
			stop()
			waitForAcquisitions("while lists differ")
		}
		nextHolder := open()
		for i, lock := range held {
			value, err := lock.Detach()
			require.NoError(t, err)
			held[i], err = nextHolder.Resume(t.Context(), lock.Name(), value)
			require.NoError(t, err)
		}
		_ = holder.Close()
		holder = nextHolder
	}
	require.Eventually(t, clitest.HangTimeout, "the move is complete", isSafeToReplaceNode)
	waitForAcquisitions("on the new servers")
	for _, lock := range held {
		if _, err := open().TryLock(t.Context(), lock.Name()); !errors.Is(err, redlock.ErrHeld) || lock.Unlock(t.Context()) != nil {
			t.Errorf("%s: another client: %v; its holder: %v", lock.Name(), err, lock.Err())
		}
	}
}
