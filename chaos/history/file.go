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

// Version of the format. A reader refuses others.
const Version = 1

// Header is the first line of a file.
type Header struct {
	Version int    `json:"version"`
	Plan    string `json:"plan"`             // as text: see package fault
	Lock    string `json:"lock"`             // what was tested: "redlock", or the name of a rung or control
	Tokens  bool   `json:"tokens"`           // the store checks tokens, so that C2 is claimed
	Leases  bool   `json:"leases"`           // C1 is claimed: the plan stays inside the assumptions
	Server  string `json:"server,omitempty"` // version of the nodes
	// Progress and Cost: C3 and C4 are claimed. Histories from before there were
	// these claims do not tell what they need.
	Progress bool `json:"progress,omitempty"`
	Cost     bool `json:"cost,omitempty"`
	// RoundTrip is how long a request and its answer take while nothing is wrong. With it, C3 is
	// claimed for each call, within bounds that are multiples of it. Without it, a history that
	// names its Lock claims only that somebody gets a free name, as those of earlier versions do.
	RoundTrip time.Duration `json:"roundtrip,omitempty"`
	// ClockSkew is how far the clocks of the nodes are apart at most, without a fault.
	ClockSkew time.Duration `json:"clockskew,omitempty"`
}

// WriteAll writes a whole history.
func WriteAll(w io.Writer, h Header, records []Record) error {
	out := bufio.NewWriter(w)
	lines := json.NewEncoder(out)
	h.Version = Version
	_ = lines.Encode(h) // only the writer can fail, and Flush says so
	for _, r := range records {
		_ = lines.Encode(r)
	}
	return out.Flush()
}

// ReadAll reads a history as far as it can: with an error, which names the line, come
// the records before it, and an empty header if not even that could be read. A last
// line without an end is an error too: its writer was killed, and nobody knows what
// is missing. A history beyond the limits gives ErrTooLarge, and nothing else.
func ReadAll(r io.Reader) (Header, []Record, error) {
	limited := &limitedReader{r: r}
	h, records, err := readLines(limited)
	if limited.exceeded != nil { // It may have cut a line in two, whose error would mislead.
		return Header{}, nil, limited.exceeded
	}
	return h, records, err
}

func readLines(r io.Reader) (h Header, records []Record, err error) {
	var line, faults int
	var cut bool
	in := bufio.NewScanner(r)
	in.Buffer(nil, MaxLineSize+len("\n"))
	in.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		cut = cut || atEOF && len(data) > 0 && bytes.IndexByte(data, '\n') < 0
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
		err = fmt.Errorf("history, line %d: more than %d MiB: %w", line+1, MaxLineSize>>20, in.Err())
	case in.Err() != nil:
		err = fmt.Errorf("history, line %d: %w", line+1, in.Err())
	case cut:
		err = fmt.Errorf("history, line %d has no end, so the file was cut off: %w", line, io.ErrUnexpectedEOF)
	case line == 0:
		err = errors.New("history: the file is empty")
	}
	return h, records, err
}

func parseHeader(line []byte) (h Header, err error) {
	line = bytes.TrimPrefix(line, []byte("\ufeff")) // Some editors add a byte-order mark.
	if err = json.Unmarshal(line, &h); err == nil && h.Version != Version {
		err = fmt.Errorf("version %d; this program reads version %d", h.Version, Version)
	}
	return h, err
}
