package cli

import (
	"cmp"
	"io"
	"sync"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// CheckOutput calls run, and reports a write to standard output that has failed meanwhile. It returns the exit
// status of run, or ExitNoResult if that would claim a success.
func CheckOutput(streams Streams, run func(Streams) int) int {
	if display.IsTerminal(streams.Stdout) {
		// Colours and widths need the file itself. A terminal fails only after a hang-up, when nobody reads it.
		return run(streams)
	}
	output := &checkedWriter{stream: streams.Stdout}
	streams.Stdout = output
	streams.checked = output
	status := run(streams)
	if err := output.firstError(); err != nil {
		return streams.Failf(cmp.Or(status, ExitNoResult), "redlock: the output is incomplete: %v", err)
	}
	return status
}

// OutputError returns the error that [CheckOutput] will report, if a write to standard output has already failed.
func (s Streams) OutputError() error {
	if s.checked == nil {
		return nil
	}
	return s.checked.firstError()
}

// checkedWriter keeps the first error of a stream. It returns none, since kong would report that as bad usage.
type checkedWriter struct {
	stream io.Writer
	mu     sync.Mutex
	err    error
}

func (w *checkedWriter) Write(text []byte) (int, error) {
	_, err := w.stream.Write(text)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = cmp.Or(w.err, err)
	return len(text), nil
}

func (w *checkedWriter) firstError() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}
