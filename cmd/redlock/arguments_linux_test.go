package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/execcmd"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/shortdir"
)

// A socket path need not be valid UTF-8, either in --nodes or in REDLOCK_NODES.
func TestNonUTF8SocketPath(t *testing.T) {
	t.Parallel()
	s := newScript(t, nil)
	s.run("nodes 1")
	path := shortdir.New(t) + "/caf\xe9"
	listener, err := net.Listen("unix", path)
	require.NoError(t, err)
	defer listener.Close()
	go relay(listener, s.Node(0).Addr())

	job := []string{"--name", "a", "--try", "--", "echo", "ran"}
	for _, c := range []struct{ env, flags []string }{
		{flags: []string{"--nodes", "unix://" + path}},
		{env: []string{"REDLOCK_NODES=unix://" + path}},
	} {
		status, stdout, stderr := s.runRedlock(c.env, slices.Concat([]string{"exec"}, c.flags, job))
		if status != cli.ExitOK || stdout != "ran\n" {
			t.Errorf("%q: status %d, output %q, errors %q", c, status, stdout, stderr)
		}
	}
}

// relay connects the clients of a listener to a TCP address.
func relay(listener net.Listener, address string) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", address)
		if err != nil {
			_ = client.Close()
			continue
		}
		copyAndClose := func(to, from net.Conn) {
			_, _ = io.Copy(to, from)
			_ = to.Close()
		}
		go copyAndClose(server, client)
		go copyAndClose(client, server)
	}
}

// Names that exactly fill $REDLOCK_NAME reach the job. One more byte is a usage error.
func TestLockNamesAtEnvironmentSizeLimit(t *testing.T) {
	t.Parallel()
	s := newScript(t, nil)
	s.run("nodes 1")
	const count = 64
	length := execcmd.MaxNameBytes() / count
	args := []string{"exec"}
	for i := range count - 1 {
		args = append(args, fmt.Sprintf("--name=%0*d", length-1, i)) // A line break follows each.
	}
	last := strings.Repeat("x", execcmd.MaxNameBytes()-(count-1)*length)

	status, _, stderr := runInProcess(slices.Concat(args, []string{"--name", last + "x", "--", "true"})...)
	if status != execcmd.ExitUsage || !strings.Contains(stderr, "$REDLOCK_NAME is limited to") {
		t.Errorf("status %d, errors %.200q", status, stderr)
	}
	if os.Getpagesize() > 4096 {
		return // So many bytes may not fit into a command line either.
	}
	status, stdout, stderr := s.runRedlock(nil, slices.Concat(args, []string{"--name", last, "--", "printenv", "REDLOCK_NAME"}))
	if status != cli.ExitOK || len(stdout) != execcmd.MaxNameBytes()+1 {
		t.Errorf("status %d, %d bytes of output, errors %.200q", status, len(stdout), stderr)
	}
}
