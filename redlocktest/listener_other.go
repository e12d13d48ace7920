//go:build !linux

package redlocktest

import "net"

// stopListening closes a TCP port. Only Linux can also end the copies that child processes hold.
func stopListening(listener net.Listener) {
	_ = listener.Close()
}
