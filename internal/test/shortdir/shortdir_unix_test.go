//go:build unix

package shortdir

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestUnsuitableTempDirIsAvoided(t *testing.T) {
	for _, name := range []string{strings.Repeat("long", 30), "a b"} {
		t.Run(name[:3], func(t *testing.T) {
			unsuitable := filepath.Join(New(t), name)
			require.NoError(t, os.Mkdir(unsuitable, 0o700))
			t.Setenv("TMPDIR", unsuitable)
			dir := New(t)
			require.Equal(t, dir+" contains a space", strings.Contains(dir, " "), false)
			listener, err := net.Listen("unix", filepath.Join(dir, "socket"))
			require.NoError(t, err)
			require.NoError(t, listener.Close())
		})
	}
}
