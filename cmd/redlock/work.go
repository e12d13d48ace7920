package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// way is how a worker holds what it wants.
type way uint8

const (
	asOne    way = iota // a name, alone
	asKeeper            // the same, for longer than a TTL, so that it has to be renewed
	asPair              // two names together, each alone
	asReader
	asWriter
	asPermit
	ways
)

const (
	longName   = "backup"
	readName   = "catalog"
	permitName = "uploads"
	keepers    = 2
	permitRoom = 2

	writeEvery  = 8 // of how many holds of readers one is a writer's, on average
	forcedEvery = 3 // of how many holds of keepers an operator deletes one, the second first
)

var (
	names = []string{"accounts", "invoices", "orders"} // of the plain workers, and of pairs
	lined = append(slices.Clip(names), longName)       // those that have a line in the view

	// crew is who works beside the plain workers. Of those who want permits there is one too many.
	crew = []way{asKeeper, asKeeper, asReader, asReader, asReader, asPermit, asPermit, asPermit, asPair}
)

// claim is what a worker asks for, and its record as far as the worker could believe in it: from
// the moment when Lock had returned until Unlock was called, or until Until where that came
// first; where an operator deleted it, until then.
type claim struct {
	history.Record
	way   way
	names []string
}

func (c claim) String() string { return strings.Join(c.names, " and ") }

// acquire takes what a worker wants. A test plants one that breaks the promise.
type acquire func(context.Context, claim) (workload.Held, error)

// through spreads the workers over the Lockers, which they use as those of the chaos suite do.
func (b *board) through(all [lockers]*redlock.Locker, tag string) acquire {
	return func(ctx context.Context, c claim) (workload.Held, error) {
		l := workload.Redlock{Locker: all[c.Client%lockers], Options: []redlock.LockOption{redlock.Meta(tag)}}
		if c.way != asKeeper {
			l.Options = append(l.Options, redlock.Wait(b.patience))
		}
		return l.Lock(ctx, c.names[0], workload.How{Mode: c.Mode, Permits: c.Permits, With: c.names[1:]})
	}
}

type worker struct {
	*board
	id    int
	way   way
	take  acquire
	force func(ctx context.Context, name string) error // how an operator deletes a lock; nil where there is none
	dice  fault.Dice
}

// work runs all workers and the weather for the duration, or until ctx ends. It returns when
// all have unlocked, and the nodes are healed.
func (b *board) work(ctx context.Context, take acquire, force func(context.Context, string) error, weather func(context.Context)) {
	ctx, cancel := context.WithDeadline(ctx, b.start.Add(b.Duration))
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { weather(ctx) })
	for i, way := range append(slices.Repeat([]way{asOne}, b.Workers), crew...) {
		w := worker{b, i + 1, way, take, force, fault.NewDice(b.seed, uint64(i+1))}
		wg.Go(func() {
			for ; ctx.Err() == nil; workload.Idle(ctx, b.pace*w.dice.Between(10*time.Millisecond, 50*time.Millisecond)) {
				w.round(ctx)
			}
		})
	}
	<-ctx.Done()
	b.elapsed = min(b.now(), b.Duration)
}

// draw is what the worker wants next.
func (w worker) draw() claim {
	i := w.dice.IntN(len(names))
	c := claim{history.Record{Kind: history.Hold, How: history.Released, Client: w.id}, w.way, names[i : i+1]}
	switch {
	case w.way == asKeeper:
		c.names = []string{longName}
	case w.way == asPair:
		c.names = []string{names[i], names[(i+1)%len(names)]}
	case w.way == asPermit:
		c.names, c.Mode, c.Permits = []string{permitName}, history.Permit, permitRoom
	case w.way == asReader && w.dice.IntN(writeEvery) == 0:
		c.names, c.way = []string{readName}, asWriter
	case w.way == asReader:
		c.names, c.Mode = []string{readName}, history.Shared
	}
	return c
}

// round takes a lock, does the work that it protects, which is none, and lets go.
func (w worker) round(ctx context.Context) {
	c := w.draw()
	w.asks()
	c.Call = w.now()
	k, err := w.take(ctx, c)
	c.Return = w.now() // before anything else: the claim begins here
	if err != nil {
		w.gaveUp(c, when(ctx.Err() == nil, err, nil))
		return
	}
	c.Token, c.Until = k.Token(), k.Until().Sub(w.start)
	held, stop := context.WithCancel(k.Context()) // ends with the lock, or with the run
	defer stop()
	defer context.AfterFunc(ctx, stop)()
	var void time.Duration // when an operator began to delete it
	switch nth := w.got(c); c.way {
	case asKeeper:
		void = w.keep(held, k, c, w.force != nil && nth%forcedEvery == 2)
	case asOne, asPair: // short, so that two CPUs stay half idle; that does not end with the run
		workload.Idle(k.Context(), w.dice.Between(2*time.Millisecond, 10*time.Millisecond))
	default: // what is shared is held for longer, so that holders meet
		workload.Idle(held, w.dice.Between(30*time.Millisecond, 100*time.Millisecond))
	}
	c.End = min(cmp.Or(void, w.now()), k.Until().Sub(w.start)) // before Unlock is called
	w.letGo(c)
	w.unlocked(c, void, k.Unlock(context.Background()))
}

// keep holds for longer than a TTL, or until ctx ends. Of a hold that is doomed an operator
// deletes the keys: the next renewal tells the holder. By the documentation of ForceUnlock
// exclusion is void until then, so the claim ends when the operator begins.
func (w worker) keep(ctx context.Context, k workload.Held, c claim, doomed bool) (void time.Duration) {
	strike, end := c.Return+w.dice.Between(w.TTL*3/10, w.TTL*6/10), c.Return+w.dice.Between(w.TTL*12/10, w.TTL*16/10)
	for ; w.now() < end && ctx.Err() == nil; workload.Idle(ctx, min(redraw, w.TTL/20)) {
		if doomed && w.now() > strike && void == 0 {
			w.say(yellow, "operator: ForceUnlock of %q, which w%d holds", c, c.Client)
			void = w.now()
			w.believes(c, 0)
			_ = w.force(ctx, longName) // once: where answers were only late, a second try would hit the next holder
		}
		w.believes(c, when(void == 0, k.Until().Sub(w.start), 0))
	}
	return void
}
