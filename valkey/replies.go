// Code generated from ../rueidis/replies.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

import (
	"fmt"
	"io"
	"net"
	"sync/atomic"
)

// errUnsolicitedReply matches io.EOF, because a server that sends such a reply is about to close the connection.
var errUnsolicitedReply = fmt.Errorf("the server sent an unsolicited reply: %w", io.EOF)

// replyLimitConn ends its stream before a reply for which no command has been written.
//
// A server or proxy may send an unsolicited error before closing a connection. The client library would then panic in
// its reader goroutine, where the application cannot recover. The error may arrive in the same read as the last real
// reply, so it is not enough to know whether a pipeline is in flight.
type replyLimitConn struct {
	net.Conn
	// commands is used by Write alone, and replies by Read alone.
	commands, replies respScanner
	// repliesDue is the number of commands that have begun, less the number of replies that have begun.
	repliesDue atomic.Int64
	// ended is true once Read has met an unsolicited reply.
	ended bool
}

func (c *replyLimitConn) Write(data []byte) (int, error) {
	// Count the commands before writing, because a reply may arrive before the write returns.
	for rest := data; len(rest) > 0; rest = c.commands.skipValue(rest) {
		if c.commands.isBetweenValues() {
			c.repliesDue.Add(1)
		}
	}
	return c.Conn.Write(data)
}

func (c *replyLimitConn) Read(buffer []byte) (int, error) {
	if c.ended {
		return 0, errUnsolicitedReply
	}
	n, err := c.Conn.Read(buffer)
	for rest := buffer[:n]; len(rest) > 0; rest = c.replies.skipValue(rest) {
		if c.replies.isBetweenValues() && c.repliesDue.Add(-1) < 0 {
			c.ended = true
			return n - len(rest), errUnsolicitedReply
		}
	}
	return n, err
}

// respScanner finds the ends of the top-level values in a RESP2 stream, which may be split anywhere. It does not
// validate the stream, since the library does.
type respScanner struct {
	// linesLeft is the number of lines that the current value still has. Each element of an array has one.
	linesLeft int
	// bulkLeft is the number of bytes that the current bulk string still has, with its line break.
	bulkLeft int
	// kind is the first byte of the current line, or zero between lines.
	kind byte
	// length is the number in the current line so far, and isNull says that it is negative.
	length int
	isNull bool
}

func (s *respScanner) isBetweenValues() bool { return s.linesLeft == 0 && s.bulkLeft == 0 }

// skipValue consumes data up to the end of the current value, or of the next if none has begun. It returns the rest.
func (s *respScanner) skipValue(data []byte) []byte {
	if s.isBetweenValues() {
		s.linesLeft = 1
	}
	for len(data) > 0 && !s.isBetweenValues() {
		if s.bulkLeft > 0 {
			skipped := min(s.bulkLeft, len(data))
			s.bulkLeft -= skipped
			data = data[skipped:]
		} else {
			s.scanLineByte(data[0])
			data = data[1:]
		}
	}
	return data
}

func (s *respScanner) scanLineByte(b byte) {
	switch {
	case s.kind == 0:
		s.kind = b
	case b == '\n':
		s.endLine()
	case b == '-':
		s.isNull = true
	case '0' <= b && b <= '9':
		s.length = 10*s.length + int(b-'0')
	}
}

func (s *respScanner) endLine() {
	s.linesLeft--
	if !s.isNull {
		switch s.kind {
		case '$':
			s.bulkLeft = s.length + len("\r\n")
		case '*':
			s.linesLeft += s.length
		case '%': // Some servers answer HELLO with a map of RESP3, whichever version it names.
			s.linesLeft += 2 * s.length
		}
	}
	s.kind = 0
	s.length = 0
	s.isNull = false
}
