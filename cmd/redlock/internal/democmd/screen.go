package democmd

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// redrawInterval is the time between two updates of the screen.
const redrawInterval = 100 * time.Millisecond

// These are the escape sequences of the full-screen view.
const (
	// enterFullScreen switches to the terminal's alternate buffer, hides the cursor and clears the screen.
	enterFullScreen = "\x1b[?1049h\x1b[?25l\x1b[2J"
	// leaveFullScreen shows the cursor and restores what the terminal showed before.
	leaveFullScreen = "\x1b[?25h\x1b[?1049l"
	cursorHome      = "\x1b[H"
	eraseRestOfLine = "\x1b[K"
	eraseBelow      = "\x1b[J"
)

// supportsFullScreen reports whether the demo may redraw the whole screen on out. CI jobs are excluded, because
// nobody watches their terminal. Windows is excluded, because escape sequences would have to be switched on first.
func supportsFullScreen(out io.Writer) bool {
	terminalType := os.Getenv("TERM")
	return display.IsTerminal(out) && runtime.GOOS != "windows" &&
		terminalType != "" && terminalType != "dumb" && os.Getenv("CI") == ""
}

// startScreen shows the demo on out until stop is called, and returns the page for the summary.
// A terminal gets a full-screen view that is redrawn in place. Any other output gets a plain log.
func (d *demo) startScreen(out io.Writer) (page *display.Page, stop func()) {
	page = &display.Page{Out: out}
	render := d.newPlainLogRenderer()
	var prologue, epilogue string
	if supportsFullScreen(out) {
		page = display.NewPage(out)
		prologue = enterFullScreen
		epilogue = leaveFullScreen
		render = func() string {
			width, height := display.TerminalSize(out)
			page.Width = cmp.Or(width, 80)
			return d.renderFullScreen(page, cmp.Or(height, 24))
		}
	}
	fmt.Fprint(out, prologue, render())
	// The channel is unbuffered, so that stop waits for a redraw in progress before it writes the last frame.
	stopRedrawing := make(chan struct{})
	go func() {
		ticks := time.Tick(redrawInterval)
		for {
			select {
			case <-ticks:
				fmt.Fprint(out, render())
			case <-stopRedrawing:
				return
			}
		}
	}()
	return page, func() {
		stopRedrawing <- struct{}{}
		fmt.Fprint(out, render(), epilogue)
	}
}

// renderFullScreen returns the text that draws the current frame over the previous one.
func (d *demo) renderFullScreen(page *display.Page, height int) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var rows []string
	for _, line := range d.frameLocked(page.Width, height) {
		rows = append(rows, line.Render(page.Width, page.Colour)+eraseRestOfLine)
	}
	return cursorHome + strings.Join(rows, "\r\n") + eraseBelow
}

// newPlainLogRenderer returns a function that renders the demo for a pipe or a log file. Each call returns the
// lines that are new since the previous call: one for each event, and one with the totals every second.
func (d *demo) newPlainLogRenderer() func() string {
	introduction := []event{{message: d.describeSetup()}}
	var lastTotalsSecond time.Duration
	acquiredBefore := 0
	return func() string {
		d.mu.Lock()
		defer d.mu.Unlock()
		if second := d.now() / time.Second; second != lastTotalsSecond {
			acquired := d.acquisitionsByRole[rolePlain]
			d.logfLocked(display.Normal, "acquired %d (+%d)  overlaps %d  tokens %s  waiting %d  failed %d  "+
				"renewed %d  lost %d  shared %d  voting %d/%d",
				acquired, acquired-acquiredBefore, d.overlaps, d.tokenVerdict().Text, d.waiting, d.failedAttempts(),
				d.renewedHolds, d.lostLocks, d.sharedAcquisitions(), d.votingNodesLocked(), d.fleetSize)
			lastTotalsSecond = second
			acquiredBefore = acquired
		}
		var text strings.Builder
		for _, e := range append(introduction, d.events...) {
			text.WriteString(e.line().Render(0, false) + "\n")
		}
		introduction = nil
		d.events = nil
		return text.String()
	}
}

// describeSetup returns the first line of the plain log, which describes the nodes and the workers.
func (d *demo) describeSetup() display.Span {
	workers := fmt.Sprintf("%s on %d locks and %d on %q, %d Lockers, TTL %s, duration %s",
		display.Plural(d.Workers, "worker"), len(exclusiveNames), longHolderCount, longHoldName, lockerCount, d.TTL, d.Duration)
	if d.nodesRunInProcess {
		return display.Normal.Sprintf("%d embedded nodes, %s; seed %d", embeddedNodeCount, workers, d.seed)
	}
	return display.Normal.Sprintf("%s, %s; no faults injected, keys %s*",
		display.Plural(len(d.connectFlags().AllNodes()), "external node"), workers, d.connectFlags().Keys().Key(""))
}

// line returns the event with its timestamp.
func (e event) line() display.Line {
	return display.Line{display.Dim.Sprintf("%9s  ", timestamp(e.at)), e.message}
}

// timestamp formats a time since the start of the run.
func timestamp(at time.Duration) string { return fmt.Sprintf("%.3fs", at.Seconds()) }
