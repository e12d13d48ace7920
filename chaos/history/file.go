package history

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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

// maxLine is how long a line may be. The header of a night has some megabytes
// of faults.
const maxLine = 16 << 20

// ReadAll reads a history as far as it can: with an error, which names the line, come
// the records before it, and an empty header if not even that could be read. A last
// line without an end is an error too: its writer was killed, and nobody knows what
// is missing.
func ReadAll(r io.Reader) (h Header, records []Record, err error) {
	in, line, cut := bufio.NewScanner(r), 0, false
	in.Buffer(nil, maxLine)
	in.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		cut = cut || atEOF && len(data) > 0 && bytes.IndexByte(data, '\n') < 0
		return bufio.ScanLines(data, atEOF)
	})
	for in.Scan() {
		if line++; line == 1 {
			if h, err = parseHeader(in.Bytes()); err != nil {
				return Header{}, nil, fmt.Errorf("history, line 1: %w", err)
			}
			continue
		}
		var record Record
		if err := json.Unmarshal(in.Bytes(), &record); err != nil {
			return h, records, fmt.Errorf("history, line %d: %w", line, err)
		}
		records = append(records, record)
	}
	switch {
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
	if err = json.Unmarshal(line, &h); err == nil && h.Version != Version {
		err = fmt.Errorf("version %d; this program reads version %d", h.Version, Version)
	}
	return h, err
}
