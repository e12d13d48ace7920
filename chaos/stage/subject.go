package stage

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
)

// Key describes a key on one node.
type Key struct {
	// Expires is true if the key has a TTL.
	Expires bool
	// Size is the length of a string, or the number of elements in a collection. It is zero if the key expires.
	Size int64
}

const (
	// largestBatch is the number of acquisitions in the last test for growth. The earlier batches total 1,022
	// acquisitions, so a log that is trimmed to 1,000 entries has stopped growing by then.
	largestBatch = 1024
	// minGrowth is how much the last batch must add to count as growth. A stream with MAXLEN ~ is trimmed 100 entries at a
	// time, so it can end a batch larger than it began.
	minGrowth = largestBatch / 4
	// maxGroup is the number of acquisitions that share one wait for failed calls, which is the slow part of a batch.
	maxGroup = 32
	// maxKeysReported limits the findings about a lock that leaves thousands of keys.
	maxKeysReported = 3
)

// checkSubjectKeys records the leftovers of another lock implementation: keys that block the lock, and keys that grow
// without bound. The suite cannot tell the purpose of a key, so it observes how the lock and its keys behave.
func (s *Stage) checkSubjectKeys(ctx context.Context, name string) error {
	keys, err := s.findBlockingKeys(ctx, name)
	reason := "the lock stays blocked after Unlock"
	if err == nil && len(keys) == 0 {
		keys, err = s.findGrowingKeys(ctx, name)
		reason = fmt.Sprintf("the data without a TTL was still growing after %d acquisitions", largestBatch)
	}
	if err != nil || ctx.Err() != nil {
		return err
	}
	slices.Sort(keys)
	for _, key := range keys[:min(len(keys), maxKeysReported)] {
		s.Log.Add(history.Record{Kind: history.Leftover, Name: key, Text: reason, Call: s.Log.Now()})
	}
	return nil
}

// findBlockingKeys returns the keys that keep a released lock from being acquired. It allows half a TTL, because a
// whole TTL would hide a missing release. It reports keys only if the lock is blocked in every repetition.
func (s *Stage) findBlockingKeys(ctx context.Context, name string) ([]string, error) {
	end := time.Now().Add(2 * Bound(s.Plan))
	for isRepetition := false; ctx.Err() == nil; isRepetition = true {
		earlier, err := s.readKeys(ctx)
		if err != nil {
			return nil, err
		}
		whenFree, ok := s.timeLock(ctx, name, Bound(s.Plan))
		if !ok {
			return nil, nil // The recovery check reports a lock that cannot be acquired at all.
		}
		limit := s.Plan.TTL / 2
		if isRepetition {
			// Earlier keys have had a TTL to expire, so the first call has measured how slow the lock itself is.
			limit += whenFree
		}
		keys, err := s.readKeys(ctx)
		if err != nil {
			return nil, err
		}
		if took, ok := s.timeLock(ctx, name, limit); ok && took <= limit {
			return nil, nil
		}
		if isRepetition {
			// A key with an unrelated name is not to blame if the lock could be acquired while the key existed.
			maps.DeleteFunc(keys, func(key string, _ Key) bool {
				_, existed := earlier[key]
				return existed && !strings.Contains(key, name)
			})
		}
		if len(keys) == 0 || isRepetition && time.Now().After(end) {
			return likelyLockKeys(keys), nil
		}
		workload.Idle(ctx, s.Plan.TTL)
	}
	return nil, nil
}

// readKeys calls Keys and retries errors, because a node may be slow or may still be loading its data.
func (s *Stage) readKeys(ctx context.Context) (map[string]Key, error) {
	for end := time.Now().Add(2 * Bound(s.Plan)); ; workload.Idle(ctx, s.Plan.TTL/10) {
		if keys, err := s.Keys(ctx); err == nil || ctx.Err() != nil || time.Now().After(end) {
			return keys, err
		}
	}
}

// likelyLockKeys returns the keys that expire, so that a finding does not blame a counter. If no key expires, it returns
// all keys.
func likelyLockKeys(keys map[string]Key) []string {
	all := slices.Collect(maps.Keys(keys))
	expiring := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !keys[name].Expires })
	if len(expiring) == 0 {
		return all
	}
	return expiring
}

// timeLock acquires and releases a lock, and returns how long the acquisition took.
func (s *Stage) timeLock(ctx context.Context, name string, timeout time.Duration) (took time.Duration, ok bool) {
	waitCtx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	began := time.Now()
	lock, err := s.Fresh.Lock(waitCtx, name, workload.How{})
	took = time.Since(began)
	if err != nil {
		return took, false
	}
	_ = lock.Unlock(ctx)
	return took, true
}

// findGrowingKeys uses a lock in batches of doubling size, and returns the keys that the last batch has added or
// enlarged. It returns nothing as soon as one batch adds no data without a TTL, which is usually the first. It also
// returns nothing if the lock is too slow to finish all batches in time.
func (s *Stage) findGrowingKeys(ctx context.Context, name string) ([]string, error) {
	end := time.Now().Add(2 * Bound(s.Plan))
	var before map[string]Key
	after, err := s.readKeys(ctx)
	for batch := 2; err == nil && batch <= largestBatch; batch *= 2 {
		group := min(batch, maxGroup)
		for i := range batch {
			waiters := 0
			if i%group == 0 {
				waiters = group
			}
			if time.Now().After(end) || !s.lockWithWaiters(ctx, name, waiters) {
				return nil, nil
			}
		}
		before = after
		after, err = s.readKeys(ctx)
		if persistentSize(after) <= persistentSize(before) {
			return nil, err
		}
	}
	return grownKeys(before, after), err
}

// grownKeys returns the keys without a TTL that have grown by minGrowth. It also returns the new keys without a TTL, if
// there are at least minGrowth of them.
func grownKeys(before, after map[string]Key) []string {
	var enlarged, added []string
	for key, now := range after {
		earlier, existed := before[key]
		switch {
		case now.Expires:
		case !existed:
			added = append(added, key)
		case now.Size-earlier.Size >= minGrowth:
			enlarged = append(enlarged, key)
		}
	}
	if len(added) < minGrowth {
		return enlarged
	}
	return append(enlarged, added...)
}

// lockWithWaiters holds a lock while other calls give up waiting, because a failed call can leave data too. It reports
// whether the lock was acquired.
func (s *Stage) lockWithWaiters(ctx context.Context, name string, waiters int) bool {
	waitCtx, stop := context.WithTimeout(ctx, Bound(s.Plan))
	defer stop()
	lock, err := s.Fresh.Lock(waitCtx, name, workload.How{})
	if err != nil {
		return false
	}
	patience := s.Plan.TTL / 100
	// Each waiter has its own goroutine, because it may block on a local mutex until Unlock.
	var wg sync.WaitGroup
	for range waiters {
		wg.Go(func() { s.timeLock(ctx, name, patience) })
	}
	if waiters > 0 {
		workload.Idle(ctx, 2*patience)
	}
	_ = lock.Unlock(ctx)
	wg.Wait()
	return ctx.Err() == nil
}

// persistentSize counts the keys without a TTL and their contents.
func persistentSize(keys map[string]Key) (size int64) {
	for _, key := range keys {
		if !key.Expires {
			size += 1 + key.Size
		}
	}
	return size
}
