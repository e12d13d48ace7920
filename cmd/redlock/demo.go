package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	nodes   = 5 // embedded ones
	lockers = 2
	prefix  = "redlock-demo:"
	redraw  = 100 * time.Millisecond
)

// names are contended for by all workers but the keepers.
var names = []string{"accounts", "invoices", "orders"}

// run is what a demo is asked to do.
type run struct {
	duration time.Duration
	seed     uint64
	workers  int
	ttl      time.Duration
	maxTTL   time.Duration // for nodes that are new
	urls     []string      // of nodes that are not ours
	embedded bool          // there are none: start our own and break them

	answer   time.Duration // how long a node has for one
	patience time.Duration // how long a worker waits for a lock
}

func (r run) describe() string {
	what := fmt.Sprintf("%d workers on %d names and %d on %q through %d Lockers, TTL %s, for %s",
		r.workers, len(names), keepers, longName, lockers, r.ttl, r.duration)
	if r.embedded {
		return fmt.Sprintf("%d embedded nodes, %s; seed %d", nodes, what, r.seed)
	}
	return fmt.Sprintf("nodes of yours: %d, %s; no faults injected, keys %s*", len(r.urls), what, prefix)
}

// demo runs until the duration is over or ctx ends, heals the nodes and
// returns the verdict. It calls shown when the screen is closed and the rest
// may be waited for.
func (r run) demo(ctx context.Context, open func() screen, shown func(), plant acquire) (verdict, error) {
	var fleet *redlocktest.Fleet
	urls := r.urls
	if r.embedded {
		var err error
		if fleet, err = redlocktest.Start(nodes); err != nil {
			return verdict{}, err
		}
		defer fleet.Close()
		urls = fleet.URLs()
	}
	every := append(slices.Clone(names), longName)
	b := newBoard(every, r.ttl)
	b.whole = !r.embedded
	r.usual()
	if plant == nil {
		if err := r.fit(ctx, b, urls); err != nil {
			return verdict{}, err
		}
	}
	all, err := r.openLockers(urls, b.heard)
	for _, l := range all {
		defer l.Close()
	}
	if err != nil {
		return verdict{}, err
	}
	state, _ := all[0].Inspect(ctx, names[0]) // an error is what the nodes' lines show
	var addrs []string
	for _, n := range state.Nodes {
		addrs = append(addrs, n.Node)
	}
	tag := newTag()
	take := plant
	if take == nil {
		take = through(all, tag, r.patience)
	}
	var force deletes
	if r.embedded && plant == nil {
		force = all[0].ForceUnlock
	}

	if !r.embedded && plant == nil {
		if err := r.broken(ctx, all[0]); err != nil {
			return verdict{}, err
		}
	}
	b.begin(addrs)
	elapsed := r.watch(ctx, b, open, func(ctx context.Context) {
		var wg sync.WaitGroup
		if r.embedded {
			wg.Go(func() { inject(ctx, b, fleet, plan(r.seed, r.duration, r.ttl)) })
		} else {
			wg.Go(func() { probe(ctx, b, all[0]) })
		}
		wg.Go(func() { work(ctx, b, r.seed, r.workers, take, force) })
		wg.Wait()
	})
	shown()
	v := verdict{run: r, elapsed: elapsed, left: lookLeft(all[0], append(every, readName), tag, r.ttl)}
	b.mu.Lock() // the Lockers still tell it what they notice
	defer b.mu.Unlock()
	v.stats = b.stats
	return v, nil
}

// watch shows what the board says while the play goes on. The play ends with
// the run's duration or with ctx; watch returns when that was.
func (r run) watch(ctx context.Context, b *board, open func() screen, play func(context.Context)) (elapsed time.Duration) {
	ctx, cancel := context.WithDeadline(ctx, b.start.Add(r.duration))
	defer cancel()
	over := make(chan struct{})
	go func() { play(ctx); close(over) }()

	view := open()
	defer view.close()
	ticker := time.NewTicker(redraw)
	defer ticker.Stop()
	ended := ctx.Done()
	for {
		view.draw(b.snapshot())
		select {
		case <-ticker.C:
		case <-ended:
			ended, elapsed = nil, min(time.Since(b.start), r.duration)
		case <-over: // ctx has ended, workers have unlocked, nodes are healed
			if ended != nil {
				elapsed = min(time.Since(b.start), r.duration)
			}
			view.draw(b.snapshot())
			return elapsed
		}
	}
}

// openLockers opens them all; those that it returns are to be closed, error or
// not.
func (r run) openLockers(urls []string, observe func(context.Context, redlock.Event)) ([]*redlock.Locker, error) {
	var all []*redlock.Locker
	for range lockers {
		l, err := r.open(urls, observe)
		if err != nil {
			return all, err
		}
		all = append(all, l)
	}
	return all, nil
}

func (r run) open(urls []string, observe func(context.Context, redlock.Event)) (*redlock.Locker, error) {
	least := usualMaxTTL
	if r.embedded { // there are no other clients, and who watches should see a node come back
		least = r.ttl
	}
	return redlock.Open(urls, redlock.WithTTL(r.ttl), redlock.WithMaxTTL(r.maxTTL), redlock.WithMinQuarantine(least),
		redlock.WithKeyPrefix(prefix), redlock.WithNodeTimeout(r.answer), redlock.WithObserver(observe))
}

// broken says what is wrong with nodes of which a majority has a fault that no
// waiting cures: then Lock does not wait.
func (r run) broken(ctx context.Context, l *redlock.Locker) error {
	ctx, cancel := context.WithTimeout(ctx, r.patience)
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

// newTag marks the values of one run, so that another demo on the same nodes
// is not taken for its leftovers.
func newTag() string { return "demo-" + rand.Text() }

// print writes the verdict.
func (v verdict) print(out io.Writer, width int, colour bool) {
	for _, l := range v.lines() {
		fmt.Fprintln(out, l.render(width, colour))
	}
}
