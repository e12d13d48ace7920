//go:build linux

package controls

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// serverPipe is a named pipe in the probe's directory. It is open for writing as long as the probe's server is alive.
const serverPipe = "server.pipe"

// TestControl stands in for the test of the same name in package probe, which takes long to build. It starts a server,
// claims that the control was caught, and hangs.
func TestControl(t *testing.T) {
	if filepath.Base(os.Args[0]) != (probe{}).binary() {
		t.Skip("this is a helper of TestHangingControlIsReported")
	}
	pipe, err := os.OpenFile(serverPipe, os.O_WRONLY, 0)
	require.NoError(t, err)
	server := exec.Command("sleep", "120")
	server.Stdout = pipe
	server.Stderr = os.Stderr
	require.NoError(t, server.Start())
	fmt.Println(Mark + `{"caught":true}`)
	hangInSchedule()
}

func hangInSchedule() { time.Sleep(time.Hour) }

// A control that hangs is not caught. Its evidence names it and shows where it hung, and its processes are killed.
func TestHangingControlIsReported(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	p := probe{module: module, dir: t.TempDir(), customTimeLimit: 3 * time.Second}
	self, err := os.Executable()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(self, p.binary()))
	pipeName := filepath.Join(p.dir, serverPipe)
	require.NoError(t, syscall.Mkfifo(pipeName, 0o600))
	pipe, err := os.OpenFile(pipeName, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	require.NoError(t, err)
	defer pipe.Close()

	r := p.testControl(t.Context(), Control{Name: "endless"}, false)
	if r.Caught || r.Directed.Found {
		t.Errorf("the control counts as caught: %+v", r)
	}
	for _, want := range []string{`control "endless" did not finish within 3s`, "hangInSchedule"} {
		if !strings.Contains(r.Evidence, want) {
			t.Errorf("the evidence lacks %q:\n%s", want, r.Evidence)
		}
	}
	require.NoError(t, pipe.SetReadDeadline(time.Now().Add(30*time.Second)))
	if _, err := io.ReadAll(pipe); err != nil {
		t.Errorf("the probe's server is still running: %v", err)
	}
}
