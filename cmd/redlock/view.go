package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// frame is the live view, for a terminal of that size: the run, a line per
// node and per name, the totals, and as many of the last events as fit in.
func (b *board) frame(width, height int) []line {
	now, up, need := b.now(), b.voting(), quorum.Majority(len(b.nodes))
	header := line{bold.of("redlock demo"), normal.of("  %.1fs of %s  ", min(now, b.Duration).Seconds(), b.Duration),
		when(b.embedded, bold.of("seed %d", b.seed), normal.of("your nodes, no faults injected")),
		dim.of("  %d workers, %d Lockers, TTL %s", b.Workers, lockers, b.TTL)}
	majority := line{dim.of("  quorum  "), when(up >= need, green.of("yes"), red.of("LOST")),
		normal.of("  %d of %d vote, %d needed", up, len(b.nodes), need)}
	totals := line{normal.of("  acquired %s   ", count(b.took[asOne])),
		when(b.overlaps == 0, green.of("overlaps 0"), red.of("OVERLAPS %s", count(b.overlaps))),
		normal.of("   tokens "), b.order(), normal.of("   renewed %d   lost %d", b.renewed, b.lost)}
	waits := line{normal.of("  waiting %d   gave up %s   waits p50 %s  p99 %s  max %s   shared %s", b.waiting, count(b.givenUp()),
		short(b.waits.Quantile(.5)), short(b.waits.Quantile(.99)), short(b.waits.Max), count(b.shared()))}

	lines := slices.Concat([]line{header, {}}, b.nodeLines(now), []line{majority, {}}, b.nameLines(now),
		[]line{{}, b.sparkline(now, width), {}, totals, waits, {}})
	room := max(0, height-len(lines))
	for _, e := range b.events[max(0, len(b.events)-room):] {
		lines = append(lines, e.line())
	}
	return lines[:min(len(lines), height)]
}

func (b *board) nodeLines(now time.Duration) (lines []line) {
	column := 0
	for _, n := range b.nodes {
		column = max(column, len("  1  ")+len(n.addr)+3)
	}
	for i, n := range b.nodes {
		l := line{dim.of("  %d  ", i+1), normal.of("%s", n.addr), tab(column), n.style.of("%s", n.state)}
		switch {
		case n.state == quarantined:
			l = append(l, tab(column+13), when(n.until > now, dim.of("another %.1fs", (n.until-now).Seconds()), dim.of("over, catching up")))
		case n.style != green:
			l = append(l, tab(column+13), dim.of("for %.1fs", (now-n.since).Seconds()))
		}
		lines = append(lines, l)
	}
	return lines
}

func (b *board) nameLines(now time.Duration) []line {
	holder, valid, acquired, token := tab(15), tab(27), tab(50), tab(61)
	lines := []line{{dim.of("  lock"), holder, dim.of("held by"), valid, dim.of("believed for"), acquired, dim.of("acquired"),
		token, dim.of("last token")}}
	for _, name := range lined {
		n, l := b.names[name], line{normal.of("  %s", name), holder}
		var who []string // believes that it has it
		var left time.Duration
		for _, w := range slices.Sorted(maps.Keys(n.holders)) {
			if until := n.holders[w]; until > now {
				who, left = append(who, fmt.Sprintf("w%d", w)), until-now
			}
		}
		switch len(who) {
		case 0:
			l = append(l, when(n.latest > 0, dim.of("free, was w%d", n.latest), dim.of("free")))
		case 1:
			l = append(l, bold.of("%s", who[0]), valid, normal.of("%-6s %s", short(left), bar(left, b.TTL, 12)))
		default:
			l = append(l, red.of("%s AT ONCE", strings.Join(who, " and ")))
		}
		l = append(l, acquired, normal.of("%8s", count(n.count)))
		if n.token > 0 { // its end is enough to see it rise
			l = append(l, token, when(n.token < 1e9, normal.of("%d", n.token), normal.of("…%09d", n.token%1e9)))
		}
		lines = append(lines, l)
	}
	return lines
}

// bar shows part of whole in that many columns.
func bar(part, whole time.Duration, columns int) string {
	full := max(0, min(int((part*time.Duration(columns)+whole/2)/whole), columns))
	return strings.Repeat("█", full) + strings.Repeat("░", columns-full)
}

// sparkline shows the last slots, a column each, and those without any
// acquisition in a way of their own.
func (b *board) sparkline(now time.Duration, width int) line {
	_, _, share := b.available(min(now, b.Duration))
	l := line{dim.of("  available %.1f %%  ", share)}
	counts, room := b.upTo(now), max(0, width-len(l[0].text)-2)
	counts = counts[max(0, len(counts)-room):]
	levels := []rune("▁▂▃▄▅▆▇█")
	for _, n := range counts {
		if n == 0 {
			l = append(l, red.of("×"))
		} else {
			l = append(l, green.of("%c", levels[(n*int32(len(levels))-1)/slices.Max(counts)]))
		}
	}
	return l
}

const (
	redraw = 100 * time.Millisecond

	enter = "\x1b[?1049h\x1b[?25l\x1b[2J" // second buffer, no cursor
	leave = "\x1b[?25h\x1b[?1049l"
)

// watch shows a demo until hide is called, and returns the page for its verdict. In a terminal
// it redraws one frame in the second buffer, so that what was there before is there again afterwards.
// A CI job may have a terminal that nobody looks at. On Windows escape sequences would have to be
// switched on first: plain lines do there.
func (a app) watch(b *board) (p *page, hide func()) {
	draw, first, last := b.plainly(), "", ""
	p = &page{out: a.stdout}
	if t := os.Getenv("TERM"); attended(a.stdout) && runtime.GOOS != "windows" && t != "" && t != "dumb" && os.Getenv("CI") == "" {
		p, first, last = a.page(), enter, leave
		draw = func() string {
			width, height, _ := terminal(a.stdout)
			p.width = cmp.Or(width, 80)
			return b.live(p, cmp.Or(height, 24))
		}
	}
	fmt.Fprint(a.stdout, first, draw())
	over := make(chan struct{})
	go func() {
		for tick := time.Tick(redraw); ; {
			select {
			case <-tick:
				fmt.Fprint(a.stdout, draw())
			case over <- struct{}{}:
				return
			}
		}
	}()
	return p, func() {
		<-over
		fmt.Fprint(a.stdout, draw(), last)
	}
}

// live is what draws a frame over the last.
func (b *board) live(p *page, height int) string {
	defer b.lock()()
	var rows []string
	for _, l := range b.frame(p.width, height) {
		rows = append(rows, l.render(p.width, p.colour)+"\x1b[K") // and nothing of what was here
	}
	return "\x1b[H" + strings.Join(rows, "\r\n") + "\x1b[J"
}

// plainly returns what has the news for pipes and logs: a line per event, and one for each second.
func (b *board) plainly() func() string {
	what := fmt.Sprintf("%d workers on %d names and %d on %q through %d Lockers, TTL %s, for %s",
		b.Workers, len(names), keepers, longName, lockers, b.TTL, b.Duration)
	news := []event{{0, when(b.embedded, normal.of("%d embedded nodes, %s; seed %d", nodes, what, b.seed),
		normal.of("nodes of yours: %d, %s; no faults injected, keys %s*", len(b.Nodes), what, prefix))}}
	second, before := time.Duration(0), 0 // the last one that was summed up, and the acquisitions then
	return func() (text string) {
		defer b.lock()()
		if now, took := b.now(), b.took[asOne]; now/time.Second != second {
			b.tell(normal, "acquired %d (+%d)  overlaps %d  tokens %s  waiting %d  gave up %d  renewed %d  lost %d  shared %d  voting %d/%d",
				took, took-before, b.overlaps, b.order().text, b.waiting, b.givenUp(), b.renewed, b.lost, b.shared(), b.voting(), len(b.nodes))
			second, before = now/time.Second, took
		}
		for _, e := range append(news, b.events...) {
			text += e.line().render(0, false) + "\n"
		}
		news, b.events = nil, nil
		return text
	}
}

func (e event) line() line { return line{dim.of("%9s  ", clock(e.at)), e.span} }

// clock is a moment of the run.
func clock(d time.Duration) string { return fmt.Sprintf("%.3fs", d.Seconds()) }
