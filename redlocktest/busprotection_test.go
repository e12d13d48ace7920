package redlocktest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// protectedServerScript imitates a server that enables cluster-bus-port-protected-mode by default. It hides the setting
// from the installed server, which may not know it. That server may also need it for cluster mode, so the script
// refuses in any mode, and the test does not enable the cluster.
const protectedServerScript = `#!/bin/sh
protected=yes
for argument; do
	shift
	if [ "$previous" = --cluster-bus-port-protected-mode ]; then
		protected=$argument
	elif [ "$argument" != --cluster-bus-port-protected-mode ]; then
		set -- "$@" "$argument"
	fi
	previous=$argument
done
if [ "$protected" = yes ]; then
	echo 'cluster-bus-port-protected-mode is enabled but tls-cluster is disabled' >&2
	exit 1
fi
exec "$INSTALLED_SERVER" "$@"`

func TestClusterBusProtectionIsDisabledOnDemand(t *testing.T) {
	RequireServer(t)
	installed, err := exec.LookPath("redis-server")
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "redis-server"), []byte(protectedServerScript), 0o700))
	t.Setenv("INSTALLED_SERVER", installed)
	t.Setenv("PATH", dir+string(filepath.ListSeparator)+os.Getenv("PATH"))

	f := New(t, 1, Processes())
	require.NoError(t, f.Node(0).Restart())

	// The caller's own arguments take precedence.
	_, err = Start(1, Processes(), Args("--cluster-bus-port-protected-mode", "yes"))
	if err == nil || !strings.Contains(err.Error(), "tls-cluster is disabled") {
		t.Errorf("got error %v, want the server's refusal", err)
	}
}
