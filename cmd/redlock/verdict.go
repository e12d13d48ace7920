package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// verdict prints what a demo has shown, each figure with what it means beside it, and
// returns the exit status.
func (b *board) verdict(p *page, left span, where string) int {
	defer b.lock()() // the Lockers still tell it what they notice
	row := func(name string, figure span, meaning string, args ...any) {
		p.print(normal.of("  %-14s", name), figure, tab(27), dim.of(meaning, args...))
	}
	plain := func(n int) span { return normal.of("%s", count(n)) }
	none := func(n int) span { return when(n == 0, green, red).of("%s", count(n)) }
	headline, status := b.headline()
	p.print()
	p.print(bold.of("verdict  "), headline)

	row("acquisitions", plain(b.took[asOne]), "%d workers, %d names, %d Lockers, %s%s",
		b.Workers, len(names), lockers, short(b.elapsed), when(b.elapsed < b.Duration, " of "+b.Duration.String(), ""))
	row("overlaps", none(b.overlaps), "of [Lock returned, Unlock called or Until] per name")
	row("tokens", b.order(), "%s, each compared with the one before on its name", count(b.compared))
	row("readers", none(b.crowded[asReader]+b.crowded[asWriter]), "beside a writer; %d reads, %d writes of %q",
		b.took[asReader], b.took[asWriter], readName)
	row("permits", none(b.crowded[asPermit]), "beyond the %d of %q; %d taken", permitRoom, permitName, b.took[asPermit])
	row("pairs", plain(b.took[asPair]), "two of the %d names at once, by multilock", len(names))
	good, all, share := b.available(b.elapsed)
	row("availability", normal.of("%.1f %%", share), "%d of %d slots of 100ms with an acquisition", good, all)
	row("longest gap", normal.of("%s", short(max(b.longest, b.elapsed-b.last))), "without an acquisition")
	row("waits", normal.of("p50 %s", short(b.waits.Quantile(.5))), "p99 %s, max %s; Lock calls that succeeded",
		short(b.waits.Quantile(.99)), short(b.waits.Max))
	row("gave up", plain(b.givenUp()), "after %s: %d no quorum, %d held by another%s",
		short(b.patience), b.noQuorum, b.held, when(b.failed > 0, fmt.Sprintf(", %d other errors", b.failed), ""))
	row("late releases", plain(b.unconfirmed), "confirmed only after Unlock had returned")
	row("renewed holds", plain(b.renewed), "longer than the TTL, by %d more workers on %q", keepers, longName)
	row("losses", when(b.lost == b.forced, normal, yellow).of("%s", count(b.lost)), "%d told after ForceUnlock, %d not renewed in time",
		b.forced, b.lost-b.forced)
	total, kinds := 0, []string{}
	for i, n := range b.faults {
		total, kinds = total+n, append(kinds, fmt.Sprintf("%s %d", tales[i].begin, n))
	}
	row("faults", plain(total), "%s", when(b.embedded, strings.Join(kinds, ", "), "injected: the nodes are yours"))
	if b.embedded {
		row("quarantines", plain(b.emptied), "restarted empty, no vote for %s; %d voted again", b.TTL, b.settled)
	}
	row("keys left", left, "%s", where)
	if b.embedded {
		p.print(dim.of("  the same faults again: redlock demo --duration %s --ttl %s --seed %d", b.Duration, b.TTL, b.seed))
	}
	return status
}

func (b *board) headline() (_ span, status int) {
	tried := 0
	for _, n := range b.took {
		tried += n
	}
	// A few times a second, of what are dozens where the machine and the nodes are well.
	switch enough := max(1, int(5*b.elapsed.Seconds())); {
	case b.overlaps > 0:
		return red.of("A LOCK HAD A HOLDER TOO MANY"), exitBroken
	case b.falls > 0:
		return red.of("TOKENS DID NOT RISE"), exitBroken
	case tried == 0:
		return yellow.of("nothing was shown: no lock was acquired"), exitNothing
	case tried < enough:
		return yellow.of("too little was tried: %d acquisitions, %d would do. Try a longer --ttl", tried, enough), exitNothing
	}
	return green.of("no lock had a holder too many, tokens rose"), exitOK
}

// lookLeft looks on all nodes until nothing of this run is left after everything was unlocked,
// at most as long as the bound. It returns the figure for the verdict, and what that means.
func lookLeft(l *redlock.Locker, tag string, bound time.Duration) (figure span, meaning string) {
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		keys, blind, nodes := look(l, tag)
		after := short(time.Since(began)) + " after the last unlock"
		switch {
		case keys+blind == 0:
			return green.of("0"), fmt.Sprintf("on all %d nodes, %s", nodes, after)
		case time.Since(began) < bound:
		case blind == 0:
			return red.of("%s", count(keys)), fmt.Sprintf("on %d nodes, still %s", nodes, after)
		default:
			figure = when(keys == 0, red.of("unknown"), red.of("%s or more", count(keys)))
			return figure, fmt.Sprintf("%d of %d nodes not seen, %s", blind, nodes, after)
		}
	}
}

// look asks for all names at once, and waits for every node. A name on three nodes is three
// keys; blind are the nodes that could not be looked at.
func look(l *redlock.Locker, tag string) (keys, blind, nodes int) {
	names := append(slices.Clip(lined), readName)
	states := make([]redlock.State, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() { states[i], _ = l.Inspect(context.Background(), name) })
	}
	var slots []redlock.State
	wg.Go(func() { slots, _ = l.Semaphore(permitName, permitRoom).Inspect(context.Background()) })
	wg.Wait()
	unseen := make(map[int]bool)
	for _, state := range append(states, slots...) {
		nodes = len(state.Nodes)
		others := slices.ContainsFunc(state.Readers, func(value string) bool { return !strings.HasSuffix(value, tag) })
		for i, n := range state.Nodes {
			if n.Err != nil {
				unseen[i] = true
			} else if strings.HasSuffix(n.Value, tag) || n.Value == node.ReadersHold && !others { // a node does not say whose readers
				keys++
			}
		}
	}
	return keys, len(unseen), nodes
}
