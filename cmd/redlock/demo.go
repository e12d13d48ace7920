package main

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

type demoCmd struct {
	Duration time.Duration `default:"15s" help:"How long the attack lasts."`
	Seed     *uint64       `placeholder:"N" help:"Repeat the faults of the run that printed this seed, with the same --duration and --ttl (default: random)."`
	Nodes    nodeList      `placeholder:"URL" env:"REDLOCK_NODES" help:"Use these masters instead of embedded ones, and inject no faults. URLs as redis://user:password@host:6379/0, passwords percent-encoded."`
	Workers  int           `default:"8" help:"How many workers contend."`
	TTL      time.Duration `name:"ttl" default:"2s" help:"How long a lock lives on the nodes. A node has a twentieth of it to answer, and one that restarted empty does not vote for that long."`
	MaxTTL   time.Duration `name:"max-ttl" default:"10s" help:"With --nodes that are all new: the MaxTTL that they keep (default: ${default})."`
}

// Help is shown below the flags' summary.
func (demoCmd) Help() string {
	return `
Workers contend for three names through two Lockers and hold each lock for some
milliseconds. Two more hold a fourth name for longer than the TTL, so that it is
renewed. Others read and write under a shared lock, want the two permits of a
semaphore, and take two of the three names at once. Meanwhile nodes are killed
and come back empty, paused, slowed down and cut off: as many as leave a majority
to vote, and now and then three of the five, so that the quorum is lost and comes
back. An operator deletes some locks while they are held, and the holder is told.
At the end stands a verdict. In a terminal the run is drawn live; in a pipe it is
one line per event. Ctrl-C ends it early.

Examples:

    redlock demo
    redlock demo --duration 1m --seed 42
    redlock demo --nodes redis://a:6379,redis://b:6379,redis://c:6379
    redlock demo | tee demo.log

Notes:

First it measures how long a lock takes here, and gives the nodes time accordingly.

A node that comes back empty may have forgotten a grant, so it is in quarantine
for a TTL: it does not vote. When an operator deletes a lock, its holder learns
that at the next renewal, and another may have the lock before; the check for
overlaps counts it as over when it is deleted. Every lock comes with a token that
is above all tokens given for its name before.

On nodes of your own no faults are injected and no locks deleted. The keys
redlock-demo:* are deleted again; redlock:epoch (on new nodes with
--max-ttl) and redlock:tokens stay. NO_COLOR is obeyed.

Exit status:

    0  no lock had a holder too many, and tokens rose
    1  a lock had a holder too many: two who exclude each other, a writer beside
       a reader, or a third on two permits; or tokens did not rise
    2  bad usage
    3  the demo could not run, or too few locks were acquired to tell anything
`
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
	var all [lockers]*redlock.Locker
	weather := func(ctx context.Context) { b.probe(ctx, all[0]) }
	if b.embedded {
		fleet, err := redlocktest.Start(nodes)
		if err != nil {
			return a.fail(err)
		}
		defer fleet.Close()
		b.Nodes, weather = fleet.URLs(), func(ctx context.Context) { b.inject(ctx, fleet) }
	}
	err := b.fit(ctx)
	if err != nil {
		return a.fail(err)
	}
	for i := range all {
		if all[i], err = b.open(b.answer); err != nil {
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
	b.work(ctx, b.through(all, tag), when(b.embedded, all[0].ForceUnlock, nil), weather)
	hide()
	stop() // from now on Ctrl-C ends the command at once
	return b.verdict(page, lookLeft(all[0], tag, b.TTL))
}
