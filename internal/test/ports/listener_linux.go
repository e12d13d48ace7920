package ports

import (
	"net"
	"syscall"
)

// StopListening makes a TCP port refuse connections immediately. Close alone is not enough: whenever any goroutine
// starts a program, the child process holds a copy of the socket until it calls exec.
func StopListening(listener net.Listener) {
	if socket, err := listener.(*net.TCPListener).SyscallConn(); err == nil {
		_ = socket.Control(func(fd uintptr) {
			_ = syscall.Shutdown(int(fd), syscall.SHUT_RD)
		})
	}
	_ = listener.Close()
}
