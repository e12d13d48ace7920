package driver

import (
	"context"
	"io"
	"net"
	"syscall"
	"testing"
)

// failingConn accepts one byte of each write, and then fails.
type failingConn struct{ net.Conn }

func (failingConn) Write([]byte) (int, error) { return 1, io.ErrShortWrite }

type failingSocket struct {
	failingConn
	syscall.Conn
}

// Both fakes write one byte and return io.ErrShortWrite. Only failingSocket implements syscall.Conn.
func TestWritesAreReportedAndTheSocketStaysVisible(t *testing.T) {
	for conn, wantSocket := range map[net.Conn]bool{failingConn{}: false, failingSocket{}: true} {
		reports := 0
		reporting := ReportWrites(conn, func() { reports++ })
		if written, err := reporting.Write([]byte("PING")); written != 1 || err != io.ErrShortWrite || reports != 1 {
			t.Errorf("%T: %d bytes, error %v, %d reports", conn, written, err, reports)
		}
		if _, isSocket := reporting.(syscall.Conn); isSocket != wantSocket {
			t.Errorf("%T: the wrapper exposes a socket: %v", conn, isSocket)
		}
	}
}

// After a successful dial, the write must reach failingConn, which always returns io.ErrShortWrite.
func TestFailedDialIsReportedWhenTheConnectionIsUsed(t *testing.T) {
	for dialErr, wantErr := range map[error]error{syscall.ECONNREFUSED: syscall.ECONNREFUSED, nil: io.ErrShortWrite} {
		dial := WithoutDialErrors(func(context.Context, string, string) (net.Conn, error) { return failingConn{}, dialErr })
		conn, err := dial(t.Context(), "tcp", "unused")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write(nil); err != wantErr {
			t.Errorf("got %v, want %v", err, wantErr)
		}
	}
}
