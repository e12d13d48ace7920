package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// busyClient is a program that works on through maintenance, with either library: it holds locks, and asks for new ones.
type busyClient struct {
	subject
	library library
	// keep takes a lock and renews it. The context that it returns ends when the lock is lost, with the reason as its cause.
	keep func(ctx context.Context, name string, ttl time.Duration) (context.Context, error)

	held    []context.Context
	grants  atomic.Int64
	gaps    grantGaps
	journal journal
}

// redlockClient uses this library with default options.
func redlockClient(locker *redlock.Locker) *busyClient {
	return &busyClient{
		subject: using(locker),
		library: ourLibrary,
		keep: func(ctx context.Context, name string, ttl time.Duration) (context.Context, error) {
			lock, err := locker.Lock(ctx, name, redlock.TTL(ttl))
			if err != nil {
				return nil, err
			}
			held, lose := context.WithCancelCause(context.Background())
			context.AfterFunc(lock.Context(), func() { lose(lock.Reason()) })
			return held, nil
		},
	}
}

// redsyncClient uses redsync with default options, and renews its locks as a careful user does.
func redsyncClient(client redis.UniversalClient) *busyClient {
	locks := redsync.New(goredis.NewPool(client))
	lifetime, end := context.WithCancel(context.Background())
	c := &busyClient{subject: redsyncOn([]redis.UniversalClient{client}), library: rivalLibrary}
	closeClient := c.close
	c.close = func() {
		end()
		closeClient()
	}
	c.keep = func(ctx context.Context, name string, ttl time.Duration) (context.Context, error) {
		mutex := locks.NewMutex(name, redsync.WithExpiry(ttl), patient)
		if err := mutex.LockContext(ctx); err != nil {
			return nil, err
		}
		held, lose := context.WithCancelCause(lifetime)
		go func() { lose(renewUntilLost(held, mutex, ttl)) }()
		return held, nil
	}
	return c
}

// renewUntilLost extends a lock every third of its TTL. After a failure it tries again until the lock's validity is over.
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
		switch {
		case time.Now().After(validUntil):
			return fmt.Errorf("failed to extend the lock before it expired: %v", err)
		case extended:
			delay = ttl / 3
		default:
			delay = retryDelay
		}
	}
}

// hold takes a new name, and keeps it until the client is closed.
func (c *busyClient) hold(ttl time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	held, err := c.keep(ctx, freshName(), ttl)
	if err != nil {
		return err
	}
	c.held = append(c.held, held)
	context.AfterFunc(held, func() { c.journal.addLoss(ttl, context.Cause(held)) })
	return nil
}

func (c *busyClient) countLost() (lost float64) {
	for _, held := range c.held {
		if held.Err() != nil {
			lost++
		}
	}
	return lost
}

// tryNewNames locks and unlocks a new name at each attemptInterval. An attempt does not wait for the one before, just
// as the requests to a service do not.
func (c *busyClient) tryNewNames(ctx context.Context) {
	c.gaps.last = time.Now()
	var attempts sync.WaitGroup
	defer attempts.Wait()
	for ; ctx.Err() == nil; time.Sleep(attemptInterval) {
		attempts.Go(func() {
			unlock, err := c.try(context.Background(), freshName())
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

// awaitGrant waits for the next grant of tryNewNames, but no longer than recoveryTimeout.
func (c *busyClient) awaitGrant() {
	deadline := time.Now().Add(recoveryTimeout)
	before := c.grants.Load()
	for c.grants.Load() == before && time.Now().Before(deadline) {
		time.Sleep(attemptInterval / 10)
	}
}

// longestPause returns the longest time without a grant so far.
func (c *busyClient) longestPause() time.Duration { return c.gaps.mark() }
