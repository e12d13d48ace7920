// Package resp encodes commands and parses replies in RESP, the protocol of Redis. It implements only the subset that
// package goredis needs on its own connections. Values have the types that go-redis gives to the result of a redis.Cmd.
package resp

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

const (
	// maxLineLength limits an error or a status. An error may quote a key.
	maxLineLength = 1 << 20
	// maxStringLength is the longest string that a server stores by default.
	maxStringLength = 512 << 20
	// maxListLength and maxListDepth are far above what any script returns.
	maxListLength = 1 << 24
	maxListDepth  = 16
	// maxPreallocatedElements keeps a wrong length from costing memory for elements that never come.
	maxPreallocatedElements = 1024
)

// ErrMalformedReply means that a reply is not valid RESP, or exceeds one of the limits above.
var ErrMalformedReply = errors.New("the server's reply does not follow the Redis protocol")

// AppendCommands appends the encoding of commands to a buffer. ok is false if only go-redis can send them, or read their
// results. That happens if a hook has added a command or an argument of another type.
func AppendCommands(buffer []byte, cmds []redis.Cmder) (extended []byte, ok bool) {
	for _, cmd := range cmds {
		generic, isGeneric := cmd.(*redis.Cmd)
		if !isGeneric {
			return buffer, false
		}
		words := generic.Args()
		buffer = appendHeader(buffer, '*', len(words))
		for _, word := range words {
			var digits [20]byte
			switch word := word.(type) {
			case string:
				buffer = appendString(buffer, word)
			case int:
				buffer = appendString(buffer, strconv.AppendInt(digits[:0], int64(word), 10))
			case int64:
				buffer = appendString(buffer, strconv.AppendInt(digits[:0], word, 10))
			case uint64:
				buffer = appendString(buffer, strconv.AppendUint(digits[:0], word, 10))
			default:
				return buffer, false
			}
		}
	}
	return buffer, true
}

func appendHeader(buffer []byte, kind byte, length int) []byte {
	if length < 10 {
		return append(buffer, kind, '0'+byte(length), '\r', '\n') // Most words are short, and strconv would double their cost.
	}
	buffer = append(buffer, kind)
	buffer = strconv.AppendInt(buffer, int64(length), 10)
	return append(buffer, '\r', '\n')
}

func appendString[Text string | []byte](buffer []byte, text Text) []byte {
	if len(text) > cap(buffer)-len(buffer) {
		// append would add only a quarter to a large buffer, and so copy a pipeline full of scripts many times.
		buffer = slices.Grow(buffer, len(buffer)+len(text))
	}
	buffer = appendHeader(buffer, '$', len(text))
	buffer = append(buffer, text...)
	return append(buffer, '\r', '\n')
}

// ReadValue reads one reply: an int64, a string, a server's error, nil, or a []any of these. depth is the number of lists
// around it. After an error the position of in is unknown.
//
// The connections use RESP2, unless the application's OnConnect function changes that. So the three types of RESP3 that
// our commands can get are read too, and given as in RESP2.
func ReadValue(in *bufio.Reader, depth int) (any, error) {
	line, err := readLine(in)
	if err != nil {
		return nil, err
	}
	kind, text := line[0], line[1:]
	switch kind {
	case '+':
		return string(text), nil
	case '-':
		return ServerError(text), nil
	case '_':
		return nil, nil
	}
	number, err := strconv.ParseInt(string(text), 10, 64)
	switch {
	case err != nil:
		return nil, malformed(line)
	case kind == ':':
		return number, nil
	case number == -1 && (kind == '$' || kind == '*'):
		return nil, nil
	case number < 0:
		return nil, malformed(line)
	case kind == '$' && number <= maxStringLength:
		return readString(in, int(number))
	case kind == '=' && number <= maxStringLength:
		return readVerbatimString(in, int(number))
	case kind == '*' && number <= maxListLength && depth < maxListDepth:
		return readList(in, int(number), depth+1)
	case kind == '%' && number <= maxListLength && depth < maxListDepth:
		return readList(in, 2*int(number), depth+1)
	}
	return nil, malformed(line)
}

// BufferParser reads replies without blocking. Its fields are reused to save allocations.
type BufferParser struct {
	bytes  bytes.Reader
	reader bufio.Reader
}

// ReadValue reads one reply if in has buffered all of it. Otherwise it leaves in unchanged.
func (p *BufferParser) ReadValue(in *bufio.Reader) (value any, isComplete bool) {
	buffered, _ := in.Peek(in.Buffered()) // Neither Peek nor Discard can fail on buffered bytes.
	p.bytes.Reset(buffered)
	p.reader.Reset(&p.bytes)
	value, err := ReadValue(&p.reader, 0)
	if err != nil {
		return nil, false
	}
	unread := p.bytes.Len() + p.reader.Buffered()
	_, _ = in.Discard(len(buffered) - unread)
	return value, true
}

// readLine returns a line that is not empty, without its end. The line is valid until the next read.
func readLine(in *bufio.Reader) ([]byte, error) {
	line, err := in.ReadSlice('\n')
	var beginning []byte
	for err == bufio.ErrBufferFull {
		beginning = append(beginning, line...)
		if len(beginning) > maxLineLength {
			return nil, malformed(beginning)
		}
		line, err = in.ReadSlice('\n')
	}
	if err != nil {
		return nil, err
	}
	if beginning != nil {
		line = append(beginning, line...)
	}
	end := len(line) - len("\r\n")
	if end < 1 || line[end] != '\r' {
		return nil, malformed(line)
	}
	return line[:end], nil
}

// readString takes memory only for the bytes that have come.
func readString(in *bufio.Reader, length int) (string, error) {
	var text strings.Builder
	for text.Len() < length {
		part, err := in.Peek(min(length-text.Len(), in.Size()))
		if err != nil {
			return "", err
		}
		text.Write(part)
		_, _ = in.Discard(len(part)) // The bytes are in the buffer, so this cannot fail.
	}
	var end [2]byte
	for i := range end {
		var err error
		if end[i], err = in.ReadByte(); err != nil {
			return "", err
		}
	}
	if string(end[:]) != "\r\n" {
		return "", ErrMalformedReply
	}
	return text.String(), nil
}

// readVerbatimString returns the text of a string that begins with the name of its format, such as "txt:".
func readVerbatimString(in *bufio.Reader, length int) (string, error) {
	const formatLength = len("txt:")
	text, err := readString(in, length)
	if err != nil {
		return "", err
	}
	if len(text) < formatLength || text[formatLength-1] != ':' {
		return "", ErrMalformedReply
	}
	return text[formatLength:], nil
}

func readList(in *bufio.Reader, length, depth int) (any, error) {
	list := make([]any, 0, min(length, maxPreallocatedElements))
	for range length {
		element, err := ReadValue(in, depth)
		if err != nil {
			return nil, err
		}
		list = append(list, element)
	}
	return list, nil
}

func malformed(line []byte) error {
	return fmt.Errorf("%w: %.40q", ErrMalformedReply, string(line[:min(len(line), 40)]))
}

// ServerError is an error of the server that go-redis has not read. It implements redis.Error, and go-redis's
// functions such as HasErrorPrefix recognise it by its text.
type ServerError string

func (e ServerError) Error() string { return string(e) }
func (ServerError) RedisError()     {}

// SetResult stores a result as go-redis does.
func SetResult(cmd *redis.Cmd, value any) {
	var err error
	switch reply := value.(type) {
	case nil:
		err = redis.Nil
	case error:
		err = reply
		value = nil
	}
	cmd.SetVal(value)
	cmd.SetErr(err)
}
