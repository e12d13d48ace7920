// Code generated from ../rueidis/writes_test.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

import (
	"io"
	"net"
	"testing"

	"github.com/quorumlock/redlock/redlocktest"
)

// discardConn discards all writes, and returns err from each.
type discardConn struct {
	net.Conn
	err error
}

func (s discardConn) Write(data []byte) (int, error) { return len(data), s.err }

// The watcher reports a pipeline exactly when its last byte has been written, however the stream is split into writes
// and even if the client library's own commands surround it. A failed write is not reported.
func TestPipelineIsReportedWithItsLastByte(t *testing.T) {
	const (
		before   = "*2\r\n$4\r\nAUTH\r\n$6\r\nsecret\r\n"
		pipeline = "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*3\r\n$3\r\nSET\r\n$0\r\n\r\n$10\r\n1234567890\r\n"
		after    = "*1\r\n$4\r\nROLE\r\n"
		stream   = before + pipeline + after
	)
	builder := newAppClient(t, clientOption(nil, redlocktest.New(t, 1).Node(0).Addr()))
	batch := buildBatch(builder, [][]any{{"GET", "k"}, {"SET", "", 1234567890}})
	for writeSize := 1; writeSize <= len(stream); writeSize++ {
		conn := watchedConn{Conn: discardConn{}, watcher: new(writeWatcher)}
		reported := false
		conn.watcher.watch(batch, func() { reported = true })
		for start := 0; start < len(stream); start += writeSize {
			end := min(start+writeSize, len(stream))
			_, _ = conn.Write([]byte(stream[start:end]))
			if reported != (end >= len(before+pipeline)) {
				t.Fatalf("after %q in writes of %d bytes, reported is %v", stream[:end], writeSize, reported)
			}
		}
	}

	broken := watchedConn{Conn: discardConn{err: io.ErrClosedPipe}, watcher: new(writeWatcher)}
	broken.watcher.watch(batch, func() { t.Error("a failed write was reported as complete") })
	_, _ = broken.Write([]byte(stream))
}
