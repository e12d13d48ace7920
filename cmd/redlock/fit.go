package main

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/internal/load"
	"github.com/quorumlock/redlock/redlock"
)

const (
	fitFor = 300 * time.Millisecond
	easy   = 25 * time.Millisecond // a lock takes less than that in a process that has a processor
	margin = 8                     // a machine may be busier in a second than it is now
)

// open makes a Locker whose nodes have so long to answer.
func (b *board) open(answer time.Duration) (*redlock.Locker, error) {
	maxTTL, least := max(b.MaxTTL, b.TTL), usualMaxTTL
	if b.embedded { // there are no other clients, and who watches should see a node come back
		maxTTL, least = b.TTL, b.TTL
	}
	return redlock.Open(b.Nodes, redlock.WithTTL(b.TTL), redlock.WithMaxTTL(maxTTL), redlock.WithMinQuarantine(least),
		redlock.WithKeyPrefix(prefix), redlock.WithNodeTimeout(answer), redlock.WithObserver(b.heard))
}

// fit gives the nodes as much time to answer as they need here, so that the run is
// about the faults that it injects and not about a machine that has other work; there
// workers rest for longer too. Who asks meanwhile are as many as the workers.
func (b *board) fit(ctx context.Context) error {
	usual := max(10*time.Millisecond, min(b.TTL/20, brisk)) // as in the library
	most := b.TTL * 2 / 5                                   // a TTL has to exceed two of them
	l, err := b.open(most)
	if err != nil {
		return err
	}
	defer l.Close()
	b.bootstrap(ctx, l)
	slowest := make([]time.Duration, b.Workers+len(crew))
	// An error is of nodes that do not vote yet, or that broken will tell of.
	_, _ = load.Run(len(slowest), fitFor, func(i int) (time.Duration, error) {
		began := time.Now()
		k, err := l.TryLock(ctx, "fit-"+strconv.Itoa(i))
		if slowest[i] = max(slowest[i], time.Since(began)); err == nil {
			_ = k.Unlock(ctx)
		}
		return 0, err
	})
	longest := slices.Max(slowest)
	b.answer = max(usual, min(margin*longest, most))
	b.patience = max(b.patience, 3*b.answer)
	if b.embedded { // it is this machine that is slow
		b.pace = min(1+longest/easy, 20)
	}
	if longest > usual/3 {
		b.say(yellow, "slow nodes, or a busy machine: a lock took %s, so that a node has %s to answer", short(longest), short(b.answer))
	}
	return nil
}

// bootstrap lets nodes that are new vote at once. Those that are not, vote by
// themselves after a quarantine.
func (b *board) bootstrap(ctx context.Context, l *redlock.Locker) {
	err := l.Bootstrap(ctx)
	for range 2 { // a busy machine may need longer than a node timeout to begin
		if !b.embedded || !errors.Is(err, redlock.ErrNoQuorum) {
			break
		}
		err = l.Bootstrap(ctx)
	}
	switch {
	case err == nil, ctx.Err() != nil:
	case misused(err):
		b.say(yellow, "not all of the nodes are new: those that do not vote yet do so by themselves, after a quarantine")
	default:
		b.say(yellow, "no Bootstrap, so nodes that are new vote after a quarantine: %s", b.reason(err))
	}
}

// broken says what is wrong with nodes of which a majority has a fault that no
// waiting cures: then Lock does not wait.
func (b *board) broken(ctx context.Context, l *redlock.Locker) error {
	ctx, cancel := context.WithTimeout(ctx, b.patience)
	defer cancel()
	k, err := l.Lock(ctx, longName)
	switch {
	case err == nil:
		_ = k.Unlock(ctx)
	case ctx.Err() == nil:
		return err
	}
	return nil
}
