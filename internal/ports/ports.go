// Package ports finds free TCP ports on the loopback interface, and keeps them for servers that are killed and
// started again.
package ports

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
)

// minPort and maxPort bound the ports of servers. The range lies below the ports that operating systems assign to
// outgoing connections, so that no such connection can occupy the port of a killed server before that restarts.
const (
	minPort = 20000
	maxPort = 32000
)

// Reserve finds a loopback address on which nothing listens, and reserves it until the reservation is closed.
func Reserve() (addr string, reservation io.Closer, err error) {
	for range 200 {
		addr = Loopback(minPort + rand.IntN(maxPort-minPort))
		reservation, err = ReserveAddr(addr)
		if err == nil {
			return addr, reservation, nil
		}
	}
	return "", nil, fmt.Errorf("redlocktest: no free port between %d and %d: %w", minPort, maxPort, err)
}

// ReserveAddr checks that a TCP port is free, and reserves it by binding the UDP port with the same number. The TCP
// port of a killed server looks free, but the UDP socket keeps other fleets from choosing it, even in other programs.
func ReserveAddr(addr string) (io.Closer, error) {
	udpSocket, err := net.ListenPacket("udp", addr)
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		_ = udpSocket.Close()
		return nil, err
	}
	StopListening(listener)
	return udpSocket, nil
}

// Loopback returns the address of a port on 127.0.0.1.
func Loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
