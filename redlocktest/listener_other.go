//go:build !linux

package redlocktest

import "net"

// stopListening closes a TCP listener. Only on Linux can it also shut down the copies of the socket that child
// processes hold.
func stopListening(listener net.Listener) {
	_ = listener.Close()
}
