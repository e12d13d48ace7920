// Package resp finds the commands and replies in the byte streams of a Redis connection, so that a proxy can
// handle them one by one. It does no I/O and never changes a byte.
//
// A [Framer] splits one direction of a connection into frames. A frame is the bytes of one whole command or reply,
// in RESP2 or RESP3. [Words] and [FirstWord] decode the frame of a command. A [Matcher] sees the frames of both
// directions, and finds the command that each reply answers.
package resp

import (
	"bytes"
	"errors"
	"iter"
	"slices"
	"strconv"
	"strings"
)

const (
	// maxLineLength limits the length of a line, so that a stream that is not RESP is detected instead of being
	// buffered forever.
	maxLineLength = 1 << 20
	// maxDeclaredSize is the largest string length or element count that a frame may declare.
	maxDeclaredSize = 1 << 30
)

var (
	errIncompleteFrame = errors.New("the frame is not complete yet")
	errNotRESP         = errors.New("not RESP")
)

// Framer splits one direction of a connection into commands or replies.
type Framer struct {
	// ReadsCommands is true if the stream goes from a client to a server, and false if the stream carries replies.
	ReadsCommands bool
	// Unframed holds the received bytes that Add has not returned as a frame: the start of an incomplete frame,
	// or data that is not RESP.
	Unframed []byte
}

// Add takes the next bytes of the stream and returns the frames that they complete. The frames are consecutive
// slices of one buffer, and are never overwritten. An error means that the stream is not RESP after those frames.
func (f *Framer) Add(data []byte) ([][]byte, error) {
	buf := data
	if len(f.Unframed) > 0 {
		// Appending writes only behind the frames that were returned earlier, so those frames stay intact.
		buf = append(f.Unframed, data...)
	}
	var frames [][]byte
	for len(buf) > 0 {
		n, err := frameLength(buf, f.ReadsCommands)
		if errors.Is(err, errIncompleteFrame) {
			break
		}
		if err != nil {
			f.Unframed = buf
			return frames, err
		}
		frames = append(frames, buf[:n:n])
		buf = buf[n:]
	}
	f.Unframed = buf
	return frames, nil
}

// frameLength returns the length of the frame at the start of b. The frame is a command (a RESP array or an inline
// command), or a reply in RESP2 or RESP3. To avoid recursion, frameLength counts the nested values still to come.
func frameLength(b []byte, isCommand bool) (int, error) {
	if isCommand && b[0] != '*' {
		line, err := firstLine(b)
		return len(line), err
	}
	offset := 0
	for valuesLeft := 1; valuesLeft > 0; valuesLeft-- {
		if offset >= len(b) {
			return 0, errIncompleteFrame
		}
		line, err := firstLine(b[offset:])
		if err != nil {
			return 0, err
		}
		typeByte := line[0]
		size := 0
		if strings.IndexByte("$=!*~>%|", typeByte) >= 0 {
			size, err = strconv.Atoi(string(bytes.TrimSpace(line[1:])))
			if err != nil || size > maxDeclaredSize {
				return 0, errNotRESP // This also rejects RESP3's streamed values, which Redis never sends.
			}
		}
		if isCommand && offset > 0 && typeByte != '$' {
			return 0, errNotRESP
		}
		offset += len(line)
		switch typeByte {
		case '$', '=', '!':
			if size >= 0 {
				offset += size + len("\r\n")
			}
		case '*', '~', '>':
			valuesLeft += max(size, 0)
		case '%':
			valuesLeft += 2 * max(size, 0)
		case '|': // A map of attributes is followed by the value that the attributes describe.
			valuesLeft += 2*max(size, 0) + 1
		case '+', '-', ':', '_', ',', '#', '(':
		default:
			return 0, errNotRESP
		}
	}
	if offset > len(b) {
		return 0, errIncompleteFrame
	}
	return offset, nil
}

// firstLine returns the first line of b, including the line ending.
func firstLine(b []byte) ([]byte, error) {
	i := bytes.IndexByte(b[:min(len(b), maxLineLength)], '\n')
	switch {
	case i >= 0:
		return b[:i+1], nil
	case len(b) >= maxLineLength:
		return nil, errNotRESP
	}
	return nil, errIncompleteFrame
}

// leadingBulkStrings yields the elements of a complete array, and stops at the first that is not a bulk string.
func leadingBulkStrings(frame []byte) iter.Seq[string] {
	return func(yield func(string) bool) {
		_, b, _ := bytes.Cut(frame, []byte("\n"))
		for len(b) > 0 && b[0] == '$' {
			line, rest, _ := bytes.Cut(b[1:], []byte("\n"))
			size, err := strconv.Atoi(string(bytes.TrimSpace(line)))
			if err != nil || size < 0 || size+2 > len(rest) {
				return
			}
			if !yield(string(rest[:size])) {
				return
			}
			b = rest[size+2:]
		}
	}
}

// FirstWord returns the name of a command, or the kind of a message that a server pushes.
func FirstWord(frame []byte) string {
	words := leadingBulkStrings(frame)
	if frame[0] != '*' && frame[0] != '>' {
		words = strings.FieldsSeq(string(frame))
	}
	for word := range words {
		return word
	}
	return ""
}

// Words returns the name and the arguments of a command. An inline command is split at whitespace, without
// regard to quotes.
func Words(frame []byte) []string {
	if frame[0] != '*' {
		return strings.Fields(string(frame))
	}
	return slices.Collect(leadingBulkStrings(frame))
}
