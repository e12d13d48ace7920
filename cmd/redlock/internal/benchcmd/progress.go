package benchcmd

import (
	"fmt"
	"io"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// eraseLine is the escape sequence that clears the current line of a terminal.
const eraseLine = "\r\x1b[K"

// showProgress replaces the progress line if out is a terminal. An empty text removes the line.
func showProgress(out io.Writer, text string) {
	if !display.IsTerminal(out) {
		return
	}
	// A line that wraps could not be erased.
	width, _ := display.TerminalSize(out)
	fmt.Fprint(out, eraseLine+display.Line{{Text: text}}.Render(width, false))
}

// showStep shows what the current step measures. There is one step for each number of callers, and one for contention.
func (r *runner) showStep(text string) {
	showProgress(r.stderr, fmt.Sprintf("[%d/%d] %s …", r.step, len(callerCounts)+1, text))
}
