package execcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/signals"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// waitBeyondQuarantine is how much longer --try waits than the nodes have announced. They must also catch up, and
// behind Sentinel they announce no time until a replica follows the master.
const waitBeyondQuarantine = 20 * time.Second

// acquireUnlessSignalled acquires the locks. If a terminating signal arrives first, it releases any
// locks that were acquired by then, and returns that signal.
func (c *Command) acquireUnlessSignalled(
	lockers *groups.Groups, received <-chan os.Signal, progress *progressMonitor,
) (held heldLocks, interruptedBy os.Signal, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		held, err = c.acquireOrWaitForNodes(ctx, lockers, progress)
	}()
	for {
		select {
		case sig := <-received:
			if !signals.IsTerminating(sig) {
				continue
			}
			cancel()
			<-done
			if err == nil {
				_ = held.release()
			}
			return heldLocks{}, sig, nil
		case <-done:
			return held, nil, err
		}
	}
}

// acquireOrWaitForNodes calls acquire. With --try it waits for the nodes as --wait-for-nodes says, and without that
// flag only for the end of a quarantine, the period in which a new or restarted node grants no locks.
//
// Even --try must wait in that case. If nodes have restarted while no client was running, their quarantine
// begins only with this attempt. If every host then gave up at once, the job would run on no host.
func (c *Command) acquireOrWaitForNodes(ctx context.Context, lockers *groups.Groups, progress *progressMonitor) (heldLocks, error) {
	if c.WaitForNodes != nil {
		return c.tryWaitingForNodes(ctx, lockers, progress, *c.WaitForNodes)
	}
	held, err := c.acquire(ctx, lockers)
	sawQuarantine := errors.Is(err, node.ErrQuarantine) || progress.hasSeenQuarantine()
	if !c.Try || !errors.Is(err, redlock.ErrNoQuorum) || !sawQuarantine {
		return held, err
	}
	fleetSize := len(progress.fleets[0])
	left := connect.QuarantineLeft(err, fleetSize)
	if left == 0 {
		// The quarantine may begin only when a replica or another node recovers. Exec then waits for all of it.
		held, err = c.tryWaitingForNodes(ctx, lockers, progress, waitBeyondQuarantine)
		left = connect.QuarantineLeft(err, fleetSize)
		if left == 0 || !errors.Is(err, redlock.ErrNoQuorum) {
			return held, err
		}
	}
	return c.tryWaitingForNodes(ctx, lockers, progress, left+waitBeyondQuarantine)
}

// tryWaitingForNodes calls acquire with the option WaitForNodes.
func (c *Command) tryWaitingForNodes(
	ctx context.Context, lockers *groups.Groups, progress *progressMonitor, limit time.Duration,
) (heldLocks, error) {
	if c.Shared || c.MinHold == 0 {
		return c.acquire(ctx, lockers, redlock.WaitForNodes(limit))
	}
	// With MinHold the library does not acquire the lock so late that another host may have run the job. The hold
	// itself is left to completeMinHold, because a job that was stopped or never started must leave none.
	held, err := c.acquire(ctx, lockers, redlock.WaitForNodes(limit), redlock.MinHold(c.MinHold))
	if err != nil {
		return held, err
	}
	for _, lock := range held.locks {
		lock.SetMinHold(0)
	}
	if progress.lastWaitReason() != nil {
		c.MinHold = max(c.MinHold, settings.MinHoldAfterQuarantine)
	}
	return held, nil
}

// acquire acquires all names or none. It holds no name while it waits for another, so two commands
// can never deadlock. The library names the lock in the error.
func (c *Command) acquire(ctx context.Context, lockers *groups.Groups, extra ...redlock.LockOption) (heldLocks, error) {
	switch {
	case len(c.Names) == 1:
		lock, err := c.acquireOne(ctx, lockers, c.Names[0], c.lockOptions(time.Now(), extra))
		return heldLocks{locks: []*redlock.Lock{lock}}, err
	case c.Shared:
		return c.acquireSeveralShared(ctx, lockers, extra)
	}
	names := lockers.Set(c.Names...)
	lockAll := names.Lock
	if c.Try {
		lockAll = names.TryLock
	}
	set, err := lockAll(ctx, c.lockOptions(time.Now(), extra)...)
	if err != nil {
		return heldLocks{}, err
	}
	return heldLocks{locks: set.Locks(), set: set}, nil
}

// acquireOne acquires a single name. The flags select a semaphore permit, a shared lock or an exclusive lock.
func (c *Command) acquireOne(
	ctx context.Context, lockers *groups.Groups, name string, opts []redlock.LockOption,
) (*redlock.Lock, error) {
	locker := lockers.For(name)
	switch {
	case c.Permits != nil && c.Try:
		return locker.Semaphore(name, *c.Permits).TryAcquire(ctx, opts...)
	case c.Permits != nil:
		return locker.Semaphore(name, *c.Permits).Acquire(ctx, opts...)
	case c.Shared && c.Try:
		return locker.TryRLock(ctx, name, opts...)
	case c.Shared:
		return locker.RLock(ctx, name, opts...)
	case c.Try:
		return locker.TryLock(ctx, name, opts...)
	}
	return locker.Lock(ctx, name, opts...)
}

// acquireSeveralShared acquires shared locks on several names. It waits for one name, and then tries
// the others without waiting. If one of those is not free, it releases everything and waits for that name.
func (c *Command) acquireSeveralShared(ctx context.Context, lockers *groups.Groups, extra []redlock.LockOption) (heldLocks, error) {
	began := time.Now()
	awaitedName := c.Names[0]
	for {
		lock, err := c.acquireOne(ctx, lockers, awaitedName, c.lockOptions(began, extra))
		if err != nil {
			return heldLocks{}, err
		}
		held := heldLocks{locks: []*redlock.Lock{lock}}
		for _, name := range c.Names {
			if name == awaitedName {
				continue
			}
			lock, err = lockers.For(name).TryRLock(ctx, name, append(extra, redlock.Meta(c.holderDescription()))...)
			if err != nil {
				awaitedName = name
				break
			}
			held.locks = append(held.locks, lock)
		}
		// An early lock may have been lost while the later ones were acquired.
		err = cmp.Or(err, held.LossError())
		if err == nil {
			slices.SortFunc(held.locks, func(a, b *redlock.Lock) int { return strings.Compare(a.Name(), b.Name()) })
			return held, nil
		}
		_ = held.release() // The Locker keeps retrying unconfirmed releases until it is closed.
		if c.Try || c.Wait != nil && time.Since(began) >= *c.Wait {
			return heldLocks{}, err
		}
	}
}

// lockOptions returns the library options for an acquisition, followed by extra. With --wait, the time that has passed
// since waitBegan is subtracted from the allowed wait.
func (c *Command) lockOptions(waitBegan time.Time, extra []redlock.LockOption) []redlock.LockOption {
	opts := []redlock.LockOption{redlock.Meta(c.holderDescription())}
	if c.Wait != nil {
		opts = append(opts, redlock.Wait(max(0, *c.Wait-time.Since(waitBegan))))
	}
	if c.Fair {
		opts = append(opts, redlock.Fair())
	}
	return append(opts, extra...)
}

// holderDescription returns the text that identifies this holder to others: --meta, or the host and process ID.
func (c *Command) holderDescription() string {
	host, _ := os.Hostname()
	return cmp.Or(c.Meta, fmt.Sprintf("%s pid %d", cmp.Or(host, "unknown host"), os.Getpid()))
}
