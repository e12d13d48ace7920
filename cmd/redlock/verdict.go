package main

import (
	"fmt"
	"strings"
	"time"
)

// verdict is what a run has shown.
type verdict struct {
	run     run
	elapsed time.Duration
	stats   stats
	left    leftovers
}

// status is the exit status of the command.
func (v verdict) status() int {
	switch {
	case v.stats.overlaps > 0, v.stats.falls > 0:
		return exitBroken
	case v.tried() < v.enough():
		return exitNothing
	}
	return exitOK
}

// tried is how often something was acquired, by whichever way.
func (v verdict) tried() (n int) {
	for _, took := range v.stats.took {
		n += took
	}
	return n
}

// enough is how often that has to be for the verdict to mean something: a few times
// a second, of what are dozens where the machine and the nodes are well.
func (v verdict) enough() int { return max(1, int(5*v.elapsed.Seconds())) }

// lines is the verdict for people. Each figure has what it means beside it.
func (v verdict) lines() []line {
	s := &v.stats
	var lines []line
	row := func(m mood, name, figure, meaning string, args ...any) {
		var l line
		l.add(normal, "  %-14s", name)
		l.add(of(m), "%s", figure)
		l.pad(27)
		l.add(dim, meaning, args...)
		lines = append(lines, l)
	}
	lines = append(lines, line{}, v.headline())

	row(plain, "acquisitions", count(s.took[asOne]), "%d workers, %d names, %d Lockers, %s%s",
		v.run.workers, len(names), lockers, short(v.elapsed), v.early())
	row(when(s.overlaps == 0, good, bad), "overlaps", count(s.overlaps), "of [Lock returned, Unlock called or Until] per name")
	row(when(s.falls == 0, good, bad), "tokens", s.order(), "%s, each compared with the one before on its name", count(s.tokens))
	n := s.crowded[asReader] + s.crowded[asWriter]
	row(when(n == 0, good, bad), "readers", count(n), "beside a writer; %d reads, %d writes of %q", s.took[asReader], s.took[asWriter], readName)
	n = s.crowded[asPermit]
	row(when(n == 0, good, bad), "permits", count(n), "beyond the %d of %q; %d taken", permitRoom, permitName, s.took[asPermit])
	row(plain, "pairs", count(s.took[asPair]), "two of the %d names at once, by multilock", len(names))
	ok, all := s.available(v.elapsed)
	row(plain, "availability", fmt.Sprintf("%.1f %%", s.availability(v.elapsed)), "%d of %d slots of 100ms with an acquisition", ok, all)
	row(plain, "longest gap", short(max(s.longest, v.elapsed-s.last)), "without an acquisition")
	row(plain, "waits", "p50 "+short(s.waits.Quantile(.5)), "p99 %s, max %s; Lock calls that succeeded",
		short(s.waits.Quantile(.99)), short(s.waits.Max))
	row(plain, "gave up", count(s.gaveUp()), "after %s: %d no quorum, %d held by another%s",
		short(v.run.patience), s.noQuorum, s.held, other(s.failed))
	row(plain, "late releases", count(s.unconfirmed), "confirmed only after Unlock had returned")
	row(plain, "renewed holds", count(s.renewed), "longer than the TTL, by %d more workers on %q", keepers, longName)
	row(when(s.lost == s.forced, plain, odd), "losses", count(s.lost), "%d told after ForceUnlock, %d not renewed in time", s.forced, s.lost-s.forced)
	if v.run.embedded {
		total, text := v.injected()
		row(plain, "faults", count(total), "%s", text)
		row(plain, "quarantines", count(s.emptied), "restarted empty, no vote for %s; %d voted again", v.run.ttl, s.settled)
	} else {
		row(plain, "faults", "0", "injected: the nodes are yours")
	}
	row(when(v.left.keys == 0 && v.left.blind == 0, good, bad), "keys left", v.left.figure(), "%s", v.left)
	if v.run.embedded {
		var l line
		l.add(dim, "  the same faults again: redlock demo --duration %s --ttl %s --seed %d", v.run.duration, v.run.ttl, v.run.seed)
		lines = append(lines, l)
	}
	return lines
}

func (v verdict) headline() line {
	var l line
	l.add(bold, "verdict  ")
	switch {
	case v.stats.overlaps > 0:
		l.add(red, "A LOCK HAD A HOLDER TOO MANY")
	case v.stats.falls > 0:
		l.add(red, "TOKENS DID NOT RISE")
	case v.tried() == 0:
		l.add(yellow, "nothing was shown: no lock was acquired")
	case v.status() == exitNothing:
		l.add(yellow, "too little was tried: %d acquisitions, %d would do. Try a longer --ttl", v.tried(), v.enough())
	default:
		l.add(green, "no lock had a holder too many, tokens rose")
	}
	return l
}

// injected counts the faults.
func (v verdict) injected() (total int, text string) {
	var parts []string
	for i, n := range v.stats.faults {
		total += n
		parts = append(parts, fmt.Sprintf("%s %d", tales[i].begin, n))
	}
	return total, strings.Join(parts, ", ")
}

// early tells how long the run should have been, where it was not.
func (v verdict) early() string {
	if v.elapsed >= v.run.duration {
		return ""
	}
	return " of " + v.run.duration.String()
}

// figure is the number, where it is known.
func (l leftovers) figure() string {
	if l.blind == 0 {
		return count(l.keys)
	}
	if l.keys == 0 {
		return "unknown"
	}
	return count(l.keys) + " or more"
}

func (l leftovers) String() string {
	switch {
	case l.blind > 0:
		return fmt.Sprintf("%d of %d nodes not seen, %s after the last unlock", l.blind, l.nodes, short(l.after))
	case l.keys > 0:
		return fmt.Sprintf("on %d nodes, still %s after the last unlock", l.nodes, short(l.after))
	}
	return fmt.Sprintf("on all %d nodes, %s after the last unlock", l.nodes, short(l.after))
}

func when[T any](cond bool, yes, no T) T {
	if cond {
		return yes
	}
	return no
}

func other(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(", %d other errors", n)
}
