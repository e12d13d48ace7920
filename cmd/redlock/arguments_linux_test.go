package main

import (
	"io"
	"net"
	"slices"
	"testing"
)

// The path of a socket need not be UTF-8, neither in --nodes nor in its variable.
func TestNodesKeepTheirBytes(t *testing.T) {
	t.Parallel()
	s := newScript(t, nil)
	s.play("nodes 1", "")
	path := t.TempDir() + "/caf\xe9"
	listener, err := net.Listen("unix", path)
	must(t, err)
	defer listener.Close()
	go relay(listener, s.Node(0).Addr())

	job := []string{"--name", "a", "--try", "--", "echo", "ran"}
	for _, c := range []struct{ env, flags []string }{
		{flags: []string{"--nodes", "unix://" + path}},
		{env: []string{"REDLOCK_NODES=unix://" + path}},
	} {
		status, stdout, stderr := s.redlock(c.env, slices.Concat([]string{"exec"}, c.flags, job))
		if status != exitOK || stdout != "ran\n" {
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
