package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// busyClient simulates an application that holds locks and acquires new ones during maintenance, using either library.
type busyClient struct {
	subject
	library library
	// lockAndRenew acquires a lock and keeps renewing it. The returned context is cancelled when the lock is lost, with
	// the reason as its cause.
	lockAndRenew func(ctx context.Context, name string, ttl time.Duration) (context.Context, error)
	// lease makes one attempt to acquire a lock without renewal, and returns the end of the lock's validity.
	lease func(name string, ttl time.Duration) (time.Time, error)

	held    []context.Context
	grants  atomic.Int64
	gaps    grantGaps
	journal journal
}

// redlockClient uses this library with default options.
func redlockClient(locker *redlock.Locker) *busyClient {
	lifetime, end := context.WithCancel(context.Background())
	unlockAtClose := func(lock *redlock.Lock) {
		context.AfterFunc(lifetime, func() { _ = lock.Unlock(context.Background()) })
	}
	c := &busyClient{subject: newRedlockSubject(locker), library: redlockLibrary}
	c.close = func() {
		end()
		_ = locker.Close() // This waits for the Unlock calls.
	}
	c.lockAndRenew = func(ctx context.Context, name string, ttl time.Duration) (context.Context, error) {
		lock, err := locker.Lock(ctx, name, redlock.TTL(ttl))
		if err != nil {
			return nil, err
		}
		unlockAtClose(lock)
		held, lose := context.WithCancelCause(context.Background())
		context.AfterFunc(lock.Context(), func() { lose(lock.Reason()) })
		return held, nil
	}
	c.lease = func(name string, ttl time.Duration) (time.Time, error) {
		lock, err := locker.TryLock(context.Background(), name, redlock.Lease(ttl))
		if err != nil {
			return time.Time{}, err
		}
		unlockAtClose(lock)
		return lock.Until(), nil
	}
	return c
}

// redsyncClient uses redsync with default options, and renews its locks as a careful user does.
func redsyncClient(client redis.UniversalClient) *busyClient {
	locks := redsync.New(goredis.NewPool(client))
	lifetime, end := context.WithCancel(context.Background())
	c := &busyClient{subject: newRedsyncSubject([]redis.UniversalClient{client}), library: redsyncLibrary}
	closeClient := c.close
	c.close = func() {
		end()
		closeClient()
	}
	c.lockAndRenew = func(ctx context.Context, name string, ttl time.Duration) (context.Context, error) {
		mutex := locks.NewMutex(name, redsync.WithExpiry(ttl), retryForever)
		if err := mutex.LockContext(ctx); err != nil {
			return nil, err
		}
		held, lose := context.WithCancelCause(lifetime)
		go func() { lose(renewUntilLost(held, mutex, ttl)) }()
		return held, nil
	}
	c.lease = func(name string, ttl time.Duration) (time.Time, error) {
		mutex := locks.NewMutex(name, redsync.WithExpiry(ttl))
		err := mutex.TryLock()
		return mutex.Until(), err
	}
	return c
}

// renewUntilLost extends a lock every third of its TTL. After a failure, it retries until the lock expires,
// unless the server has answered that the lock is gone. Retrying then would overstate the time with two holders.
func renewUntilLost(ctx context.Context, mutex *redsync.Mutex, ttl time.Duration) error {
	const retryDelay = 100 * time.Millisecond
	delay := ttl / 3
	for {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return ctx.Err()
		}
		validUntil := mutex.Until()
		extended, err := mutex.ExtendContext(ctx)
		_, isGone := errors.AsType[*redsync.ErrTaken](err)
		switch {
		case isGone:
			return fmt.Errorf("failed to extend the lock: %w", err)
		case time.Now().After(validUntil):
			return fmt.Errorf("failed to extend the lock before it expired: %v", err)
		case extended:
			delay = ttl / 3
		default:
			delay = retryDelay
		}
	}
}

// hold acquires a new lock and holds it until the client is closed. It returns the context from lockAndRenew.
func (c *busyClient) hold(name string, ttl time.Duration) (context.Context, error) {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	held, err := c.lockAndRenew(ctx, name, ttl)
	if err != nil {
		return nil, err
	}
	c.held = append(c.held, held)
	context.AfterFunc(held, func() { c.journal.addLoss(ttl, context.Cause(held)) })
	return held, nil
}

func (c *busyClient) countLost() (lost float64) {
	for _, held := range c.held {
		if held.Err() != nil {
			lost++
		}
	}
	return lost
}

// tryNewLocks acquires and releases a new lock every attemptInterval. Like the requests to a service, an attempt does
// not wait for the previous one.
func (c *busyClient) tryNewLocks(ctx context.Context) {
	c.gaps.last = time.Now()
	var attempts sync.WaitGroup
	defer attempts.Wait()
	for ; ctx.Err() == nil; time.Sleep(attemptInterval) {
		attempts.Go(func() {
			unlock, err := c.tryLock(context.Background(), uniqueName())
			if err != nil {
				c.journal.addRefusal(err)
				return
			}
			c.gaps.mark()
			c.grants.Add(1)
			c.journal.addGrant()
			_ = unlock(context.Background())
		})
	}
}

// waitForGrant waits up to recoveryTimeout for tryNewLocks to acquire another lock.
func (c *busyClient) waitForGrant() {
	deadline := time.Now().Add(recoveryTimeout)
	before := c.grants.Load()
	for c.grants.Load() == before && time.Now().Before(deadline) {
		time.Sleep(attemptInterval / 10)
	}
}

// longestPause returns the longest time without a grant so far.
func (c *busyClient) longestPause() time.Duration { return c.gaps.mark() }
