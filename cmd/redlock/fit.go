package main

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

const (
	usualPatience = 500 * time.Millisecond
	fitFor        = 300 * time.Millisecond
	easy          = 25 * time.Millisecond // a lock takes less than that in a process that has a processor
	margin        = 8                     // a machine may be busier in a second than it is now
)

// usual are the time-outs where nothing is known of the nodes: those of the library.
func (r *run) usual() {
	r.answer, r.patience = max(10*time.Millisecond, min(r.ttl/20, 250*time.Millisecond)), usualPatience
}

// fit gives the nodes as much time to answer as they need here, so that the run is
// about the faults that it injects and not about a machine that has other work; there
// workers rest for longer too. Who asks meanwhile are as many as the workers.
func (r *run) fit(ctx context.Context, b *board, urls []string) error {
	usual := r.answer
	r.answer = r.ttl * 2 / 5 // a TTL has to exceed two of them
	l, err := r.open(urls, nil)
	if err != nil {
		return err
	}
	defer l.Close()
	r.bootstrap(ctx, b, l)
	var mu sync.Mutex
	var longest time.Duration
	var wg sync.WaitGroup
	start := time.Now()
	for i := range r.workers + keepers + readRoom + uploaders {
		wg.Go(func() {
			for began := start; began.Sub(start) < fitFor; began = time.Now() {
				k, err := l.TryLock(ctx, "fit-"+strconv.Itoa(i))
				took := time.Since(began)
				mu.Lock()
				longest = max(longest, took)
				mu.Unlock()
				if err != nil {
					return // nodes that do not vote yet, or that broken will tell of
				}
				_ = k.Unlock(ctx)
			}
		})
	}
	wg.Wait()
	r.answer = max(usual, min(margin*longest, r.answer))
	r.patience = max(r.patience, 3*r.answer)
	if r.embedded { // it is this machine that is slow
		b.pace = min(1+longest/easy, 20)
	}
	if longest > usual/3 {
		b.say(odd, "slow nodes, or a busy machine: a lock took %s, so that a node has %s to answer", short(longest), short(r.answer))
	}
	return nil
}

// bootstrap lets nodes that are new vote at once. Those that are not, vote by
// themselves after a quarantine.
func (r run) bootstrap(ctx context.Context, b *board, l *redlock.Locker) {
	err := l.Bootstrap(ctx)
	for range 2 { // a busy machine may need longer than a node timeout to begin
		if !r.embedded || !errors.Is(err, redlock.ErrNoQuorum) {
			break
		}
		err = l.Bootstrap(ctx)
	}
	switch {
	case err == nil, ctx.Err() != nil:
	case misused(err):
		b.say(odd, "not all of the nodes are new: those that do not vote yet do so by themselves, after a quarantine")
	default:
		b.say(odd, "no Bootstrap, so nodes that are new vote after a quarantine: %s", b.reason(err))
	}
}
