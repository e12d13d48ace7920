package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// hold takes the locks, unless a signal that ends a program comes first. What
// was taken by then is given back.
func (c *execCmd) hold(l *redlock.Locker, signals <-chan os.Signal, news *await) (held locks, ended os.Signal, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	taken := make(chan struct{})
	go func() {
		defer close(taken)
		// The quarantine of nodes that restarted while no client ran begins with this try. If
		// nobody waited for its end, the job would run on no host.
		quarantine, began, longest := false, time.Now(), time.Duration(0)
		for ; ; idle(ctx, brisk) {
			held, err = c.take(ctx, l)
			quarantine = quarantine || errors.Is(err, node.ErrQuarantine)
			var known interface{ Left() time.Duration }
			if errors.As(err, &known) {
				longest = max(longest, known.Left())
			}
			if !c.Try || !quarantine || !errors.Is(err, redlock.ErrNoQuorum) || time.Since(began) > longest+2*usualMaxTTL {
				return
			}
			news.heard(ctx, redlock.Event{Kind: redlock.WaitStarted, Err: cmp.Or(errors.Unwrap(err), err)})
		}
	}()
	for {
		select {
		case s := <-signals:
			if !ends(s) {
				continue
			}
			cancel()
			<-taken
			if err == nil {
				_ = held.unlock()
			}
			return locks{}, s, nil
		case <-taken:
			return held, nil, err
		}
	}
}

// take takes them all or none, and holds nothing while it waits: two commands
// never wait for each other.
func (c *execCmd) take(ctx context.Context, l *redlock.Locker) (locks, error) {
	switch {
	case len(c.Name) == 1:
		k, err := c.one(ctx, l, c.Name[0], c.Try, c.lockOptions(time.Now())...)
		return locks{each: []*redlock.Lock{k}}, about(c.Name, err)
	case c.Shared:
		return c.share(ctx, l)
	}
	set := multilock.New(l, c.Name...)
	k, err := when(c.Try, set.TryLock, set.Lock)(ctx, c.lockOptions(time.Now())...)
	if err != nil {
		return locks{}, err // it says which is in the way
	}
	return locks{k.Locks(), k}, nil
}

// one takes one name.
func (c *execCmd) one(ctx context.Context, l *redlock.Locker, name string, try bool, opts ...redlock.LockOption) (*redlock.Lock, error) {
	switch {
	case c.Permits != nil:
		s := l.Semaphore(name, *c.Permits)
		return when(try, s.TryAcquire, s.Acquire)(ctx, opts...)
	case c.Shared:
		return when(try, l.TryRLock, l.RLock)(ctx, name, opts...)
	}
	return when(try, l.TryLock, l.Lock)(ctx, name, opts...)
}

// share takes shares of several names. It waits for one of them, and if another is
// not free then, it gives all back and waits for that one.
func (c *execCmd) share(ctx context.Context, l *redlock.Locker) (locks, error) {
	for began, first := time.Now(), c.Name[0]; ; {
		k, err := c.one(ctx, l, first, c.Try, c.lockOptions(began)...)
		if err != nil {
			return locks{}, about([]string{first}, err)
		}
		held := locks{each: []*redlock.Lock{k}}
		for _, name := range c.Name {
			if name == first {
				continue
			}
			if k, err = c.one(ctx, l, name, true, redlock.Meta(c.meta())); err != nil {
				first, err = name, about([]string{name}, err)
				break
			}
			held.each = append(held.each, k)
		}
		if err = cmp.Or(err, held.lost()); err == nil { // the first may be lost, while the others were taken
			slices.SortFunc(held.each, func(a, b *redlock.Lock) int { return strings.Compare(a.Name(), b.Name()) })
			return held, nil
		}
		_ = held.unlock() // what is not confirmed goes on until Close
		if c.Try || c.Wait != nil && time.Since(began) >= *c.Wait {
			return locks{}, err
		}
	}
}

// lockOptions are those of the library, for a wait that began then.
func (c *execCmd) lockOptions(began time.Time) []redlock.LockOption {
	opts := []redlock.LockOption{redlock.Meta(c.meta())}
	if c.Wait != nil {
		opts = append(opts, redlock.Wait(max(0, *c.Wait-time.Since(began))))
	}
	return opts
}

func (c *execCmd) meta() string {
	host, _ := os.Hostname()
	return cmp.Or(c.Meta, fmt.Sprintf("%s pid %d", cmp.Or(host, "unknown host"), os.Getpid()))
}

// idle sleeps for d or until ctx ends.
func idle(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
