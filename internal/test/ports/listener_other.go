//go:build !linux

package ports

import "net"

// StopListening closes a TCP listener. Only on Linux can it also shut down the copies of the socket that child
// processes hold.
func StopListening(listener net.Listener) {
	_ = listener.Close()
}
