package history

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// Version is the history file format version. ReadAll rejects all other versions.
const Version = 1

// Header is the first line of a history file.
type Header struct {
	Version int `json:"version"`
	// Plan is the plan of the run, in the text format of package fault.
	Plan string `json:"plan"`
	// Lock identifies the implementation under test: "redlock", a lock design from package ladder, or a negative
	// control.
	Lock string `json:"lock"`
	// Tokens indicates that the store checks fencing tokens, so fencing (C2) must hold.
	Tokens bool `json:"tokens"`
	// Leases indicates that the plan satisfies the assumptions of mutual exclusion (C1), so that property must hold.
	Leases bool `json:"leases"`
	// Server is the server version of the nodes.
	Server string `json:"server,omitempty"`
	// Progress enables the liveness checks (C3), and Cost enables the server load check (C4).
	Progress bool `json:"progress,omitempty"`
	Cost     bool `json:"cost,omitempty"`
	// RoundTrip is the round-trip time of a request in the absence of faults. If it is set, C3 is checked for each
	// call, with limits that are multiples of RoundTrip. If it is 0 and Lock is set, as for other lock
	// implementations, C3 requires only that some client acquires a free lock.
	RoundTrip time.Duration `json:"roundtrip,omitempty"`
	// ClockSkew is the maximum difference between the nodes' clocks in the absence of faults.
	ClockSkew time.Duration `json:"clockskew,omitempty"`
}

// WriteAll writes a complete history to w.
func WriteAll(w io.Writer, h Header, records []Record) error {
	out := bufio.NewWriter(w)
	lines := json.NewEncoder(out)
	h.Version = Version
	// Encode can fail only if the writer fails, and Flush returns that error.
	_ = lines.Encode(h)
	for _, r := range records {
		_ = lines.Encode(r)
	}
	return out.Flush()
}

// ReadAll reads a history from r. If a line cannot be parsed, it returns the preceding records and an error that
// includes the line number. If the header cannot be parsed, the returned Header is empty. Blank lines are ignored.
//
// A missing final newline is also an error, because it indicates that the writer was killed and records may be missing.
// If the history exceeds the size limits, ReadAll returns ErrTooLarge with no header or records.
func ReadAll(r io.Reader) (Header, []Record, error) {
	limited := &limitedReader{source: r}
	h, records, err := readLines(limited)
	if limited.exceeded != nil {
		// The limit may have cut a line in two, and the syntax error of that line would mislead.
		return Header{}, nil, limited.exceeded
	}
	return h, records, err
}

func readLines(r io.Reader) (h Header, records []Record, err error) {
	var line, faults int
	var truncated bool
	in := bufio.NewScanner(r)
	in.Buffer(nil, MaxLineSize+len("\n"))
	in.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		truncated = truncated || atEOF && !isBlank(data) && bytes.IndexByte(data, '\n') < 0
		return bufio.ScanLines(data, atEOF)
	})
	for in.Scan() {
		line++
		if isBlank(in.Bytes()) {
			continue
		}
		if h.Version == 0 {
			h, err = parseHeader(in.Bytes())
			if err != nil {
				return Header{}, nil, fmt.Errorf("history, line %d: %w", line, err)
			}
			continue
		}
		var record Record
		if err := json.Unmarshal(in.Bytes(), &record); err != nil {
			return h, records, fmt.Errorf("history, line %d: %w", line, err)
		}
		if len(record.Nodes) > fault.MaxNodes {
			return h, records, fmt.Errorf("history, line %d: more than %d nodes", line, fault.MaxNodes)
		}
		if record.Kind == Fault {
			faults++
		}
		if faults > fault.MaxFaults {
			return Header{}, nil, errFaults
		}
		records = append(records, record)
	}
	switch {
	case errors.Is(in.Err(), bufio.ErrTooLong):
		err = fmt.Errorf("history, line %d: length exceeds %d MiB: %w", line+1, MaxLineSize>>20, in.Err())
	case in.Err() != nil:
		err = fmt.Errorf("history, line %d: %w", line+1, in.Err())
	case truncated:
		err = fmt.Errorf("history, line %d: the file is truncated (no final newline): %w", line, io.ErrUnexpectedEOF)
	case h.Version == 0:
		err = errors.New("history: the file is empty")
	}
	return h, records, err
}

func isBlank(line []byte) bool { return len(bytes.TrimSpace(line)) == 0 }

func parseHeader(line []byte) (h Header, err error) {
	line = bytes.TrimPrefix(line, []byte("\ufeff")) // Some editors add a byte-order mark.
	if err = json.Unmarshal(line, &h); err == nil && h.Version != Version {
		err = fmt.Errorf("unsupported format version %d, expected version %d", h.Version, Version)
	}
	return h, err
}
