package redlocktest

import (
	"net"
	"syscall"
)

// stopListening makes a TCP port refuse connections at once. Close alone does not: while any
// goroutine starts a program, the child holds a copy of the socket until its exec.
func stopListening(listener net.Listener) {
	if socket, err := listener.(*net.TCPListener).SyscallConn(); err == nil {
		_ = socket.Control(func(fd uintptr) {
			_ = syscall.Shutdown(int(fd), syscall.SHUT_RD)
		})
	}
	_ = listener.Close()
}
