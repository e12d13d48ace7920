package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

const (
	formatVersion = 1
	maxLineSize   = 4 << 20
)

// header is the first line of a history file.
type header struct {
	Version int   `json:"version"`
	Tokens  *bool `json:"tokens"`
}

// record is any later line. Its times count from the start of the run.
type record struct {
	Kind    string        `json:"kind"`
	Name    string        `json:"name"`
	Mode    string        `json:"mode"`
	Token   uint64        `json:"token"`
	Outcome string        `json:"outcome"`
	Call    time.Duration `json:"call"`
	Return  time.Duration `json:"return"`
	Until   time.Duration `json:"until"` // This is the expiry after the last renewal.
	End     time.Duration `json:"end"`   // The holder called Unlock, learnt of a loss or died.
	How     string        `json:"how"`
}

// history contains the parts of a history file that the model needs.
type history struct {
	holdsByName map[string][]hold
	hasTokens   bool
	hasHolder   bool
	isComplete  bool
}

// readHistory returns an error for a history that the model does not cover, or that would pass for lack of content.
func readHistory(file io.Reader) (*history, error) {
	h := &history{holdsByName: make(map[string][]hold)}
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, maxLineSize)
	hasHeader := false
	for line := 1; lines.Scan(); line++ {
		var err error
		switch {
		case len(bytes.TrimSpace(lines.Bytes())) == 0:
			continue
		case !hasHeader:
			hasHeader = true
			err = h.readHeader(lines.Bytes())
		default:
			err = h.readRecord(lines.Bytes(), line)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
	}
	switch {
	case lines.Err() != nil:
		return nil, lines.Err()
	case !h.hasHolder:
		return nil, errors.New("no client held a lock in this history")
	case !h.isComplete:
		return nil, errors.New(`the history is truncated: it has no "final" or "interrupt" record`)
	}
	return h, nil
}

func (h *history) readHeader(text []byte) error {
	text = bytes.TrimPrefix(text, []byte("\ufeff")) // Some editors add a byte-order mark.
	var head header
	if err := json.Unmarshal(text, &head); err != nil {
		return err
	}
	if head.Version != formatVersion || head.Tokens == nil {
		return fmt.Errorf("expected a version %d history header", formatVersion)
	}
	h.hasTokens = *head.Tokens
	return nil
}

func (h *history) readRecord(text []byte, line int) error {
	var r record
	if err := json.Unmarshal(text, &r); err != nil {
		return err
	}
	switch r.Kind {
	case "hold": // A multi-lock has one record per lock. A resumed lock has one, whose Return is that of Resume.
		ended, err := r.endOfHold()
		if err != nil {
			return err
		}
		return h.addHold(r, line, ended)
	case "recover": // After the faults, the suite acquires each lock once more. Only its token can be checked.
		if r.Outcome != "fail" {
			return h.addHold(r, line, r.Return)
		}
	case "final", "interrupt": // These follow the last hold.
		h.isComplete = true
	case "try": // A lock may refuse any call and still be safe.
	case "fault", "node", "event": // The model must hold under any fault.
	case "read", "write": // These are about the store behind the lock.
	case "candidacy", "visit", "leftover", "load", "stall": // These are about progress and cost.
	default:
		return fmt.Errorf("unsupported record kind %q", r.Kind)
	}
	return nil
}

// endOfHold returns when the holder stopped relying on its lock.
func (r record) endOfHold() (time.Duration, error) {
	switch {
	case r.End < r.Return:
		return 0, errors.New("the hold record's end time is before its start time")
	case r.How == "released": // The lock still claimed to be held at End, so the hold counts even beyond Until.
		return r.End, nil
	case r.How != "lost" && r.How != "crashed" && r.How != "abandoned":
		return 0, fmt.Errorf("unsupported value %q in the \"how\" field", r.How)
	case r.Until == 0:
		return 0, errors.New("the hold record has no expiry time")
	}
	return min(r.End, r.Until), nil
}

func (h *history) addHold(r record, line int, ended time.Duration) error {
	switch {
	case r.Mode != "" && r.Mode != "shared":
		return fmt.Errorf("unsupported lock mode %q", r.Mode)
	case r.Name == "":
		return errors.New("the lock has no name")
	case r.Return < r.Call:
		return errors.New("the call returns before it begins")
	}
	added := hold{line: line, shared: r.Mode == "shared", token: r.Token, called: r.Call, returned: r.Return, ended: ended}
	h.holdsByName[r.Name] = append(h.holdsByName[r.Name], added)
	h.hasHolder = h.hasHolder || added.wasReliedOn()
	return nil
}
