package main

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"
)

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
