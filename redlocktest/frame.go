package redlocktest

import (
	"bytes"
	"errors"
	"iter"
	"slices"
	"strconv"
	"strings"
)

// maxHeader bounds a line, so that a stream that is not RESP is found out
// instead of being collected for ever.
const maxHeader = 1 << 20

var (
	errShort   = errors.New("the frame is not complete yet")
	errForeign = errors.New("not RESP")
)

// framer cuts one direction of a connection into commands or replies.
type framer struct {
	requests bool
	rest     []byte // the beginning of a frame
}

// add returns the frames that data completes. They are slices of one buffer
// that nobody writes to any more, one behind the other.
func (f *framer) add(data []byte) ([][]byte, error) {
	buf := data
	if len(f.rest) > 0 {
		buf = append(f.rest, data...)
	}
	var frames [][]byte
	for len(buf) > 0 {
		n, err := measure(buf, f.requests)
		if errors.Is(err, errShort) {
			break
		}
		if err != nil {
			f.rest = buf
			return frames, err
		}
		frames = append(frames, buf[:n:n])
		buf = buf[n:]
	}
	f.rest = buf // growing, it leaves alone what was cut off before it
	return frames, nil
}

// measure returns the length of the frame at the beginning of b: a command of
// RESP or of one line, or a reply of RESP2 or RESP3. It counts the values that
// are still open instead of descending into them.
func measure(b []byte, request bool) (int, error) {
	if request && b[0] != '*' {
		line, err := header(b)
		return len(line), err
	}
	at := 0
	for open := 1; open > 0; open-- {
		if at >= len(b) {
			return 0, errShort
		}
		line, err := header(b[at:])
		if err != nil {
			return 0, err
		}
		kind, size := line[0], 0
		if strings.IndexByte("$=!*~>%|", kind) >= 0 {
			size, err = strconv.Atoi(string(bytes.TrimSpace(line[1:])))
			if err != nil || size > 1<<30 {
				return 0, errForeign // streamed values, which Redis never sends, among them
			}
		}
		if request && at > 0 && kind != '$' {
			return 0, errForeign
		}
		at += len(line)
		switch kind {
		case '$', '=', '!':
			if size >= 0 {
				at += size + 2
			}
		case '*', '~', '>':
			open += max(size, 0)
		case '%':
			open += 2 * max(size, 0)
		case '|': // attributes go before the value that they belong to
			open += 2*max(size, 0) + 1
		case '+', '-', ':', '_', ',', '#', '(':
		default:
			return 0, errForeign
		}
	}
	if at > len(b) {
		return 0, errShort
	}
	return at, nil
}

// header returns the first line of b, its end included.
func header(b []byte) ([]byte, error) {
	i := bytes.IndexByte(b[:min(len(b), maxHeader)], '\n')
	switch {
	case i >= 0:
		return b[:i+1], nil
	case len(b) >= maxHeader:
		return nil, errForeign
	}
	return nil, errShort
}

// bulks are the strings with which a complete list begins, up to what is no string.
func bulks(frame []byte) iter.Seq[string] {
	return func(yield func(string) bool) {
		_, b, _ := bytes.Cut(frame, []byte("\n"))
		for len(b) > 0 && b[0] == '$' {
			line, rest, _ := bytes.Cut(b[1:], []byte("\n"))
			size, err := strconv.Atoi(string(bytes.TrimSpace(line)))
			if err != nil || size < 0 || size+2 > len(rest) || !yield(string(rest[:size])) {
				return
			}
			b = rest[size+2:]
		}
	}
}

// firstWord returns the name of a command, or the kind of a message that the
// node pushes.
func firstWord(frame []byte) string {
	all := bulks(frame)
	if frame[0] != '*' && frame[0] != '>' {
		all = strings.FieldsSeq(string(frame))
	}
	for w := range all {
		return w
	}
	return ""
}

// words returns all of a command. One that came as a line is split at its
// blanks; quotes mean nothing there.
func words(frame []byte) []string {
	if frame[0] != '*' {
		return strings.Fields(string(frame))
	}
	return slices.Collect(bulks(frame))
}
