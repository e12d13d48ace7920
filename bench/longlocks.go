package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// longLease is the duration of the leases in the "long" suite.
const longLease = 30 * time.Minute

// longLocksSuite restarts three nodes without their data, one at a time, while one or many detached leases are held.
func longLocksSuite(r *run) {
	counts := []int{1, r.locks}
	measured := r.interleave("long locks", len(counts), func(i int) numbers { return r.measureDataLoss(counts[i]) })
	for i, row := range []string{"one lease", fmt.Sprintf("many leases[ (%d)]", r.locks)} {
		s := measured[i]
		r.set(row, "votes again after, s", "$median / $longest", numbers{"median": s.median("back"), "longest": s.max("back")})
		r.set(row, "pause of other locks, ms", "$median / $longest", numbers{"median": s.median("gap"), "longest": s.max("gap")})
		r.set(row, "second holders", "${grants.0}", numbers{"grants": s.sum("grants")})
		r.set(row, "not resumed", "${lost.0}", numbers{"lost": s.sum("lost")})
	}
	r.note("Three nodes lose their data one at a time while detached leases of %v are held. Each round records its "+
		"longest time, and cells show the median / maximum of %d rounds. The benchmark then tries to acquire each "+
		"lock and resumes each lease.", longLease, r.rounds)
}

// measureDataLoss runs one round on a new fleet with count leases.
func (r *run) measureDataLoss(count int) numbers {
	fleet := startFleet(3)
	defer fleet.Close()
	nodeTimeout := redlock.WithNodeTimeout(250 * time.Millisecond) // Keep the default even if --ttl is shorter.
	client := newRedlockSubject(must(redlock.Open(fleet.URLs(), redlock.WithTTL(r.ttl), redlock.WithMinQuarantine(r.ttl), nodeTimeout)))
	defer client.close()
	leaseName := func(i int) string { return fmt.Sprint("lease:", i) }
	values := make([]string, count)
	failures := countFailures(count, func(ctx context.Context, i int) error {
		lock, err := client.locker.Lock(ctx, leaseName(i), redlock.Lease(longLease))
		if err == nil {
			values[i], err = lock.Detach()
		}
		return err
	})
	if failures > 0 {
		panic(fmt.Errorf("failed to acquire %v leases", failures))
	}

	result := restartEachNodeEmpty(fleet, client)
	refusals := countFailures(count, func(ctx context.Context, i int) error {
		_, err := client.locker.TryLock(ctx, leaseName(i))
		return err
	})
	result["grants"] = float64(count) - refusals
	result["lost"] = countFailures(count, func(ctx context.Context, i int) error {
		lock, err := client.locker.Resume(ctx, leaseName(i), values[i])
		if err != nil {
			return err
		}
		return lock.Unlock(ctx)
	})
	return result
}

// restartEachNodeEmpty restarts each node without its data and waits until it votes again. Meanwhile, the client keeps
// acquiring new locks.
func restartEachNodeEmpty(fleet *redlocktest.Fleet, client subject) numbers {
	ctx, stop := context.WithCancel(context.Background())
	var worker sync.WaitGroup
	defer worker.Wait()
	defer stop()
	otherLocks := &grantGaps{last: time.Now()}
	worker.Go(func() { otherLocks.lockUntilDone(ctx, client) })

	var slowest time.Duration
	for _, n := range fleet.Nodes() {
		began := time.Now()
		if err := n.RestartEmpty(); err != nil {
			panic(err)
		}
		for !hasCaughtUp(ctx, n) {
			if time.Since(began) > time.Minute {
				panic(fmt.Errorf("timed out waiting for %s to resume voting", n.Addr()))
			}
			time.Sleep(20 * time.Millisecond)
		}
		slowest = max(slowest, time.Since(began))
	}
	return numbers{"back": slowest.Seconds(), "gap": ms(otherLocks.mark())}
}

func hasCaughtUp(ctx context.Context, n *redlocktest.Node) bool {
	epoch, _ := protocol.ParseEpoch(n.Client().Get(ctx, keyspace.Epoch).Val())
	return epoch.CaughtUp
}

// countFailures makes n calls in concurrent batches of 1,000, and returns how many failed.
func countFailures(n int, call func(ctx context.Context, i int) error) (failures float64) {
	const batch = 1000
	for first := 0; first < n; first += batch {
		failures += runConcurrently(min(batch, n-first), time.Minute, func(ctx context.Context, i int) error { return call(ctx, first+i) })
	}
	return failures
}

// grantGaps finds the longest time between two grants.
type grantGaps struct {
	mu      sync.Mutex
	last    time.Time
	longest time.Duration
}

// mark ends the current gap, and returns the longest so far.
func (g *grantGaps) mark() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.longest = max(g.longest, time.Since(g.last))
	g.last = time.Now()
	return g.longest
}

// lockUntilDone acquires locks sequentially until ctx is cancelled, and holds each for a millisecond.
func (g *grantGaps) lockUntilDone(ctx context.Context, s subject) {
	for ctx.Err() == nil {
		unlock, err := s.lock(ctx, uniqueName())
		if err != nil {
			continue
		}
		g.mark()
		time.Sleep(time.Millisecond)
		_ = unlock(context.Background())
	}
}
