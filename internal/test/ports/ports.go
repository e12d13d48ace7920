// Package ports finds free TCP ports on the loopback interface, and keeps them for servers that are killed and
// started again.
package ports

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
)

// minPort and maxPort bound the ports of servers. The range lies below the ports that operating systems assign to
// outgoing connections, so that no such connection can occupy the port of a killed server before it restarts.
const (
	minPort = 20000
	maxPort = 32000
)

// ClusterBusOffset is what a server in cluster mode adds to its port to get the default port of its cluster bus.
const ClusterBusOffset = 10000

// maxAttempts is how many random ports a search tries.
const maxAttempts = 200

// Reserve finds a loopback address on which nothing listens, and reserves it until the reservation is closed.
func Reserve() (addr string, reservation io.Closer, err error) {
	for range maxAttempts {
		addr = Loopback(minPort + rand.IntN(maxPort-minPort))
		reservation, err = ReserveAddr(addr)
		if err == nil {
			return addr, reservation, nil
		}
	}
	return "", nil, fmt.Errorf("redlocktest: no free port between %d and %d: %w", minPort, maxPort, err)
}

// ReserveWithClusterBus is like Reserve, but also reserves the default port of the cluster bus, within the same range.
func ReserveWithClusterBus() (addr string, reservation io.Closer, err error) {
	for range maxAttempts {
		port := minPort + rand.IntN(maxPort-ClusterBusOffset-minPort)
		reservation, err = reservePair(port)
		if err == nil {
			return Loopback(port), reservation, nil
		}
	}
	return "", nil, fmt.Errorf("redlocktest: no free ports for a server and its cluster bus between %d and %d: %w",
		minPort, maxPort, err)
}

// pair holds the reservations of a server's port and of the port of its cluster bus.
type pair struct{ server, bus io.Closer }

func (p pair) Close() error { return errors.Join(p.server.Close(), p.bus.Close()) }

func reservePair(port int) (io.Closer, error) {
	server, err := ReserveAddr(Loopback(port))
	if err != nil {
		return nil, err
	}
	bus, err := ReserveAddr(Loopback(port + ClusterBusOffset))
	if err != nil {
		_ = server.Close()
		return nil, err
	}
	return pair{server: server, bus: bus}, nil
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
