package redlocktest

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// A killed node must refuse connections even if its listening socket has been duplicated, as happens in a child process
// between fork and exec.
func TestKilledNodeRefusesWhileItsSocketHasACopy(t *testing.T) {
	n := New(t, 1).Nodes()[0]
	copied, err := n.listener.(*net.TCPListener).File()
	require.NoError(t, err)
	defer copied.Close()

	n.Kill()
	if _, err := net.Dial("tcp", n.Addr()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Fatalf("a dial to the killed node got %v, want a refusal", err)
	}
	require.NoError(t, n.Restart())
}
