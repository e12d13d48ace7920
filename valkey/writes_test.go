// Code generated from ../rueidis/writes_test.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

import (
	"io"
	"net"
	"testing"

	"github.com/quorumlock/redlock/redlocktest"
)

// sink is a connection whose writes all end with err.
type sink struct {
	net.Conn
	err error
}

func (s sink) Write(data []byte) (int, error) { return len(data), s.err }

// The library's own commands may come before a pipeline and after it, and a write may end anywhere.
func TestPipelineIsReportedWithItsLastByte(t *testing.T) {
	const (
		before   = "*2\r\n$4\r\nAUTH\r\n$6\r\nsecret\r\n"
		pipeline = "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*3\r\n$3\r\nSET\r\n$0\r\n\r\n$10\r\n1234567890\r\n"
		after    = "*1\r\n$4\r\nROLE\r\n"
		stream   = before + pipeline + after
	)
	builder := theirs(t, option(nil, redlocktest.New(t, 1).Node(0).Addr()))
	batch := buildBatch(builder, [][]any{{"GET", "k"}, {"SET", "", 1234567890}})
	for writeSize := 1; writeSize <= len(stream); writeSize++ {
		conn := watchedConn{Conn: sink{}, watcher: new(writeWatcher)}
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

	broken := watchedConn{Conn: sink{err: io.ErrClosedPipe}, watcher: new(writeWatcher)}
	broken.watcher.watch(batch, func() { t.Error("a write that has failed is reported") })
	_, _ = broken.Write([]byte(stream))
}
