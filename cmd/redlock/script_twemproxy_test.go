package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/test/ports"
	"github.com/quorumlock/redlock/internal/test/require"
)

// startTwemproxy starts a twemproxy in front of the session's nodes, and makes it the only node of later commands.
func (s *script) startTwemproxy() {
	program, err := exec.LookPath("nutcracker")
	if err != nil {
		program, err = exec.LookPath("/usr/sbin/nutcracker")
	}
	if err != nil {
		skipUnlessRequired(s.t, "twemproxy", "nutcracker is not installed")
	}
	addr := "127.0.0.1:" + s.mustReservePort()
	config := fmt.Sprintf("pool:\n  listen: %s\n  redis: true\n  redis_auth: hunter2\n  hash: md5\n  servers:\n", addr)
	for _, n := range s.Nodes() {
		config += fmt.Sprintf("    - %s:1\n", n.Addr())
	}
	file := filepath.Join(s.t.TempDir(), "twemproxy.yml")
	require.NoError(s.t, os.WriteFile(file, []byte(config), 0o600))
	// On Debian, only root may write to the default log file.
	args := []string{"-c", file, "-o", "/dev/stderr", "--stats-addr", "127.0.0.1", "--stats-port", s.mustReservePort()}
	mustStart(s.t, exec.Command(program, args...))
	require.Eventually(s.t, clitest.HangTimeout, "twemproxy listens", func() bool {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	})
	s.vars["nodes"] = "redis://:hunter2@" + addr
}

// mustReservePort returns a port that no other test takes until this one ends.
func (s *script) mustReservePort() string {
	addr, reservation, err := ports.Reserve()
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = reservation.Close() })
	_, port, err := net.SplitHostPort(addr)
	require.NoError(s.t, err)
	return port
}
