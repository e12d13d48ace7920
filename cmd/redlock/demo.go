package main

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/internal/load"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

type demoCmd struct {
	Duration time.Duration `default:"15s" help:"How long the attack lasts."`
	Seed     *uint64       `placeholder:"N" help:"Repeat the faults of the run that printed this seed, with the same --duration and --ttl (default: random)."`
	Nodes    nodeList      `placeholder:"URL" env:"REDLOCK_NODES" help:"Use these masters instead of embedded ones, and inject no faults. URLs as redis://user:password@host:6379/0, passwords percent-encoded."`
	Workers  int           `default:"8" help:"How many workers contend."`
	TTL      time.Duration `name:"ttl" default:"2s" help:"How long a lock lives on the nodes. A node has a twentieth of it to answer, and one that restarted empty sits out that long."`
	MaxTTL   time.Duration `name:"max-ttl" default:"10s" help:"With --nodes that are all new: the MaxTTL that they keep (default: ${default})."`
}

// Validate is called by kong; its error is bad usage. What else cannot work
// with a TTL the library knows.
func (d *demoCmd) Validate() error {
	var wrong clauses
	wrong.addIf(d.Duration < time.Second || d.Duration > 24*time.Hour, "--duration %s: from 1s to 24h", d.Duration)
	wrong.addIf(d.Workers < 1 || d.Workers > 100, "--workers %d: from 1 to 100", d.Workers)
	wrong.addIf(d.TTL < 100*time.Millisecond || d.TTL > time.Minute, "--ttl %s: from 100ms to 1m", d.TTL)
	return wrong.err()
}

const (
	nodes   = 5 // embedded ones
	lockers = 2
	prefix  = "redlock-demo:"
)

func (d *demoCmd) run(a app) int {
	ctx, stop := interruptible()
	defer stop()
	b := newBoard(*d)
	if b.embedded {
		var err error
		if b.fleet, err = redlocktest.Start(nodes); err != nil {
			return a.fail(err)
		}
		defer b.fleet.Close()
		b.Nodes = b.fleet.URLs()
	}
	b.connect = func(opts ...redlock.Option) (*redlock.Locker, error) { return redlock.Open(b.Nodes, opts...) }
	return b.play(ctx, a, stop) // after stop, Ctrl-C ends the command at once
}

// play does the demo, and returns the exit status. It calls shown when only the verdict is left.
func (b *board) play(ctx context.Context, a app, shown func()) int {
	var all [lockers]*redlock.Locker
	err := b.prepare(ctx, a.stderr)
	if ctx.Err() != nil {
		return a.refuse(exitNothing, "redlock: interrupted")
	}
	if err != nil {
		return a.fail(err)
	}
	for i := range all {
		if all[i], err = b.open(b.answer, redlock.WithObserver(b.heard)); err != nil {
			return a.fail(err)
		}
		defer all[i].Close()
	}
	state, _ := all[0].Inspect(ctx, names[0]) // an error is what the nodes' lines show
	if !b.embedded {
		if err := b.broken(ctx, all[0]); err != nil {
			return a.fail(err)
		}
	}
	// It marks the values of this run, so that those of another are not taken for its leftovers.
	tag := "demo-" + rand.Text()
	b.begin(state.Nodes)
	page, hide := a.watch(b)
	probe := func(ctx context.Context) { b.probe(ctx, all[0]) }
	b.work(ctx, b.through(all, tag), when(b.embedded, all[0].ForceUnlock, nil), when(b.embedded, b.inject, probe))
	hide()
	shown()
	left, where := lookLeft(all[0], tag, b.TTL)
	return b.verdict(page, left, where)
}

const (
	fitFor = 300 * time.Millisecond
	easy   = 25 * time.Millisecond // a lock takes less than that in a process that has a processor
	margin = 8                     // a machine may be busier in a second than it is now
)

// open makes a Locker whose nodes have so long to answer.
func (b *board) open(answer time.Duration, opts ...redlock.Option) (*redlock.Locker, error) {
	maxTTL, least := max(b.MaxTTL, b.TTL), usualMaxTTL
	if b.embedded { // there are no other clients, and who watches should see a node come back
		maxTTL, least = b.TTL, b.TTL
	}
	opts = append(opts, redlock.WithTTL(b.TTL), redlock.WithMaxTTL(maxTTL), redlock.WithMinQuarantine(least),
		redlock.WithKeyPrefix(prefix), redlock.WithNodeTimeout(answer))
	return b.connect(opts...)
}

// longestAnswer is the most time that a node can be given: a TTL has to exceed two node timeouts.
func (b *board) longestAnswer() time.Duration { return b.TTL * 2 / 5 }

// prepare gets the nodes to vote, and measures how fast they are. It says on out what it waits for.
func (b *board) prepare(ctx context.Context, out io.Writer) error {
	l, err := b.open(b.longestAnswer())
	if err != nil {
		return err
	}
	defer l.Close()
	if b.embedded {
		b.bootstrap(ctx, l)
	} else {
		err = awaitQuarantine(ctx, l, len(b.Nodes), "", out)
	}
	if err != nil {
		return err
	}
	b.fit(ctx, l)
	return nil
}

// fit gives the nodes as much time to answer as they need here, so that the run is
// about the faults that it injects and not about a machine that has other work; there
// workers rest for longer too. Who asks meanwhile are as many as the workers.
func (b *board) fit(ctx context.Context, l *redlock.Locker) {
	usual := max(10*time.Millisecond, min(b.TTL/20, brisk)) // as in the library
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
	b.answer = max(usual, min(margin*longest, b.longestAnswer()))
	b.patience = max(b.patience, 3*b.answer)
	if b.embedded { // it is this machine that is slow
		b.pace = min(1+longest/easy, 20)
	}
	if longest > usual/3 {
		b.say(yellow, "slow nodes, or a busy machine: a lock took %s, so that a node has %s to answer", short(longest), short(b.answer))
	}
}

// bootstrap lets the embedded nodes vote at once. The demo has just started them, so nobody holds a lock there.
func (b *board) bootstrap(ctx context.Context, l *redlock.Locker) {
	err := l.Bootstrap(ctx)
	for range 2 { // a busy machine may need longer than a node timeout to begin
		if !errors.Is(err, redlock.ErrNoQuorum) {
			break
		}
		err = l.Bootstrap(ctx)
	}
	if err != nil {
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
