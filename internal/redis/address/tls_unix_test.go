//go:build unix

package address

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/shortdir"
)

// Reading a pipe, a device or a huge file to its end could block forever or exhaust memory.
func TestEndlessTLSFilesAreRefused(t *testing.T) {
	t.Parallel()
	dir := shortdir.New(t)
	mustWriteSelfSignedCert(t, dir)
	require.Equal(t, "pipe", exec.Command("mkfifo", dir+"/pipe").Run(), nil)
	require.Equal(t, "file", os.WriteFile(dir+"/huge", nil, 0o600), nil)
	require.Equal(t, "size", os.Truncate(dir+"/huge", limits.PEMFileBytes+1), nil)
	for file, wantText := range map[string]string{
		dir + "/huge": "is larger than 16 MiB",
		dir + "/pipe": "is not a regular file",
		dir:           "is not a regular file",
		"/dev/zero":   "is not a regular file",
	} {
		files := strings.NewReplacer("BAD", file, "CRT", dir+"/a%20b.crt", "KEY", dir+"/a%20b.key")
		for _, query := range []string{"cacert=BAD", "cert=BAD&key=KEY", "cert=CRT&key=BAD"} {
			_, err := ParseOptions("rediss://h?" + files.Replace(query))
			if !errors.Is(err, ErrCertificate) || !strings.Contains(err.Error(), file+" "+wantText) {
				t.Errorf("%s with %s: %v, want %q", query, file, err, wantText)
			}
		}
	}
}
