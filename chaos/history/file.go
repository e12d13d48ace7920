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

// Version is the version of the file format. ReadAll refuses any other version.
const Version = 1

// Header is the first line of a file.
type Header struct {
	Version int `json:"version"`
	// Plan is the plan of the run, in the text format of package fault.
	Plan string `json:"plan"`
	// Lock names the lock under test: "redlock", a rung of the ladder or a control.
	Lock string `json:"lock"`
	// Tokens says that the store checks fencing tokens, so C2 is claimed.
	Tokens bool `json:"tokens"`
	// Leases says that the plan stays inside the assumptions of C1, so C1 is claimed.
	Leases bool `json:"leases"`
	// Server is the server version of the nodes.
	Server string `json:"server,omitempty"`
	// Progress says that C3 is claimed, and Cost that C4 is. Histories that predate these claims lack the records that
	// are needed to check them.
	Progress bool `json:"progress,omitempty"`
	Cost     bool `json:"cost,omitempty"`
	// RoundTrip is how long a request and its reply take without a fault. If it is set, C3 is claimed for each call,
	// within bounds that are multiples of RoundTrip. If it is 0 and Lock is set, as in the histories of earlier
	// versions, the only claim is that some client gets a free name.
	RoundTrip time.Duration `json:"roundtrip,omitempty"`
	// ClockSkew is the largest difference between the clocks of the nodes without a fault.
	ClockSkew time.Duration `json:"clockskew,omitempty"`
}

// WriteAll writes a whole history.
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

// ReadAll reads as much of a history as it can. If a line is unreadable, it returns the records before that line and an
// error that names the line. The header is empty if it was itself unreadable.
//
// A last line without a newline is an error too, because the writer was killed and records may be missing. For a
// history beyond the limits, ReadAll returns ErrTooLarge without a header or records.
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
		truncated = truncated || atEOF && len(data) > 0 && bytes.IndexByte(data, '\n') < 0
		return bufio.ScanLines(data, atEOF)
	})
	for in.Scan() {
		line++
		if line == 1 {
			h, err = parseHeader(in.Bytes())
			if err != nil {
				return Header{}, nil, fmt.Errorf("history, line 1: %w", err)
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
	case line == 0:
		err = errors.New("history: the file is empty")
	}
	return h, records, err
}

func parseHeader(line []byte) (h Header, err error) {
	line = bytes.TrimPrefix(line, []byte("\ufeff")) // Some editors add a byte-order mark.
	if err = json.Unmarshal(line, &h); err == nil && h.Version != Version {
		err = fmt.Errorf("unsupported format version %d, expected version %d", h.Version, Version)
	}
	return h, err
}
