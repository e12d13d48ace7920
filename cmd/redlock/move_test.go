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

// TestMoveToAnotherDataCentre replaces each of three servers as docs/operations.md says, while
// programs contend for one name and others are held throughout.
func TestMoveToAnotherDataCentre(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	redlocktest.RequireServer(t)
	const ttl = 3 * time.Second
	fleet := redlocktest.New(t, 6, redlocktest.Processes())
	list := fleet.URLs()[:3:3]
	open := func() *redlock.Locker {
		l, err := redlock.Open(list, redlock.WithTTL(ttl), redlock.WithMinQuarantine(ttl), redlock.WithNodeTimeout(time.Second))
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	keeper := open()
	require.NoError(t, keeper.Bootstrap(t.Context()))
	held := make([]*redlock.Lock, 20)
	for i := range held {
		var err error
		held[i], err = keeper.Lock(t.Context(), fmt.Sprint("held/", i))
		require.NoError(t, err)
	}

	var holders, turns atomic.Int64
	var token atomic.Uint64
	start := func() (stop func()) { // start simulates a program that uses the current list of nodes.
		l := open()
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() {
				for ctx.Err() == nil {
					err := l.Do(ctx, "busy", func(_ context.Context, k *redlock.Lock) error {
						if n, last := holders.Add(1), token.Swap(k.Token()); n != 1 || last >= k.Token() {
							t.Errorf("%d holders, token %d after %d", n, k.Token(), last)
						}
						time.Sleep(15 * time.Millisecond)
						holders.Add(-1)
						turns.Add(1)
						return nil
					})
					if err != nil && ctx.Err() == nil {
						t.Log(err) // A lock on a bare majority may be lost when a server is switched off.
					}
				}
			})
		}
		stop = func() { cancel(); wg.Wait(); _ = l.Close() }
		t.Cleanup(stop)
		return stop
	}
	served := func(when string) {
		t.Helper()
		before := turns.Load()
		clitest.Eventually(t, "locks are taken "+when, func() bool { return turns.Load() > before+20 })
	}
	nextMayGo := func() bool {
		_, out, _ := runInProcess("doctor", "--json", "--node-timeout", "5s", "--nodes", strings.Join(list, ","))
		time.Sleep(100 * time.Millisecond)
		return strings.Contains(out, `"next_may_go": true`)
	}

	onAllNodes := func() bool { return len(fleet.Node(2).Client().Keys(t.Context(), "held/*").Val()) == len(held) }
	clitest.Eventually(t, "the third node has all locks", onAllNodes)
	programs := []func(){start(), start()}
	for old := range 3 {
		clitest.Eventually(t, "doctor lets the next node go", nextMayGo)
		if keys := fleet.Node(2+old).Client().Keys(t.Context(), "held/*").Val(); len(keys) != len(held) {
			t.Errorf("step %d may come, but the newest node has only %d of the locks", old+1, len(keys))
		}
		fleet.Node(old).Kill()
		served("without the old server")
		list = slices.Clone(list)
		list[old] = fleet.Node(3 + old).URL()
		for i, stop := range programs {
			programs[i] = start()
			stop()
			served("while lists differ")
		}
		heir := open()
		for i, k := range held {
			value, err := k.Detach()
			require.NoError(t, err)
			held[i], err = heir.Resume(t.Context(), k.Name(), value)
			require.NoError(t, err)
		}
		_ = keeper.Close()
		keeper = heir
	}
	clitest.Eventually(t, "the move is over", nextMayGo)
	served("on the new servers")
	for _, k := range held {
		if _, err := open().TryLock(t.Context(), k.Name()); !errors.Is(err, redlock.ErrHeld) || k.Unlock(t.Context()) != nil {
			t.Errorf("%s: another client: %v; its holder: %v", k.Name(), err, k.Err())
		}
	}
}
