package history

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/quorumlock/redlock/chaos/fault"
)

// The size of a history is limited because the checkers keep all of it in memory.
const (
	// MaxFileSize is the maximum size of a history in bytes.
	MaxFileSize = 256 << 20
	// MaxLineSize is the maximum length of a line in bytes. It accommodates a header that contains the largest allowed
	// plan.
	MaxLineSize = 2 * fault.MaxPlanSize
	MaxRecords  = 1_000_000
)

// ErrTooLarge is returned when a history exceeds the size limits.
var ErrTooLarge = errors.New("history: too large")

var (
	errFileSize = fmt.Errorf("%w: more than %d MiB", ErrTooLarge, MaxFileSize>>20)
	errRecords  = fmt.Errorf("%w: more than %d records", ErrTooLarge, MaxRecords)
	errFaults   = fmt.Errorf("%w: more than %d faults, the maximum for a plan", ErrTooLarge, fault.MaxFaults)
)

// CheckSize returns an error if a history contains too many bytes or records, without loading it into memory. ReadAll
// enforces the same limits, but only after it has allocated memory for everything up to the limit.
func CheckSize(r io.Reader) error {
	_, err := io.Copy(io.Discard, &limitedReader{source: r})
	return err
}

// limitedReader fails when it has read more bytes or lines than a history may have.
type limitedReader struct {
	source       io.Reader
	bytes, lines int
	// exceeded is the error for the limit that was exceeded, or nil.
	exceeded error
}

func (l *limitedReader) Read(buffer []byte) (int, error) {
	n, err := l.source.Read(buffer)
	l.bytes += n
	l.lines += bytes.Count(buffer[:n], []byte("\n"))
	switch {
	case l.bytes > MaxFileSize:
		l.exceeded = errFileSize
	case l.lines > 1+MaxRecords: // The header is a line too.
		l.exceeded = errRecords
	default:
		return n, err
	}
	return 0, l.exceeded
}
